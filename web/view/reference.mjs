// The help: the scenarios, every symbol, and the keys.

import { host } from '../model/host.mjs';
import { cases, scenarios } from '../scenarios/index.mjs';
import { drawFigure, drawLabel } from './cluster/figure.mjs';
import { cardHead } from './controls.mjs';
import { h } from './dom.mjs';
import { at, conflictMark, drawing, glyph, glyphNames, icon, logCell, rect, termClass } from './shapes.mjs';

/** @import { App } from '../app.mjs' */
/** @import { Scenario } from '../scenarios/guide.mjs' */
/** @import { Figure } from './cluster/figure.mjs' */
/** @import { Child } from './dom.mjs' */
/** @import { Glyph } from './shapes.mjs' */

const keys = [['Space', 'play or pause'], ['← →', 'step by message'], ['Esc', 'back to live'], ['/', 'filter'], ['?', 'help']];

/**
 * @param {Child} picture
 * @param {string} caption
 */
const sample = (picture, caption) => h('figure', null, picture, h('figcaption', null, caption));

/** @param {Pick<Scenario, 'name' | 'icon' | 'steps'>} scenario */
const stepsCard = (scenario) => h('section.card.steps', null,
  h('div.head', null, icon(scenario.icon), h('h2', null, scenario.name)),
  h('ol', null, scenario.steps.map(([title, text]) => h('li', null, h('div', null, h('b', null, title), h('p', null, text))))));

/** @param {App} app */
export function referenceView({ cluster: { heartbeatTimeout } }) {
  const fills = heartbeatTimeout ? `ring fills in ${heartbeatTimeout / 1000} s` : 'ring shows its timer';
  /** @type {Omit<Figure, 'id'>[]} */
  const figures = [
    { title: 'Leader', term: 3, note: 'sends heartbeats' },
    { title: 'Follower', term: 3, note: fills, timer: 0.4 },
    { title: 'Follower', term: 3, note: 'may time out now', timer: 1 },
    { title: 'Follower', term: 3, note: 'manual mode: no timer' },
    { title: 'Pre-candidate', term: 3, note: 'ring counts pre-votes', votes: 1, needed: 3 },
    { title: 'Candidate', term: 4, note: 'ring counts votes', votes: 2, needed: 3 },
    { title: 'Unreachable', term: 3, note: 'cause unknown' },
    { title: 'Paused', term: 3, note: host.isPlayground ? 'keeps its memory' : 'SIGSTOP' },
    { title: 'Down', term: 3, note: host.isPlayground ? 'keeps only its disk' : 'its process has ended' },
  ];
  const box = { x: 0, y: 12, width: 66, height: 46 };
  const uncommitted = logCell(box, { term: 3, kind: 'renew', uncommitted: true });
  const terms = [1, 2, 3, 4, 5].map((term, i) => at(i * 76, 0, [
    rect(0, 0, 66, 8, 3, `fill-solid ${termClass(term)}`),
    logCell(box, { term, kind: term > 1 ? 'acquire' : 'configuration' }),
  ]));
  return [
    scenarios.filter(({ manual }) => !manual).map(stepsCard),
    // Their steps would give away the answers.
    stepsCard({ icon: 'hand', name: 'Scenarios in manual mode', steps: [...scenarios, ...cases].filter(({ manual }) => manual).map(({ name, pitch }) => [name, pitch]) }),
    h('section.card.symbols', null,
      cardHead('How to read the pictures', h('span.wide', null, 'Colour identifies a term. Red means trouble. Nothing is shown by colour alone.'),
        h('span.legend.push.wide', null, keys.map(([key, action]) => h('span', null, h('kbd', null, key), action)))),
      h('div.samples', null, figures.map((figure) => {
        const node = { id: 'n1', ...figure };
        const shape = at(75, 58, [drawFigure(node, 35), drawLabel(node, 40, 'below', 15)], termClass(figure.term));
        return drawing(150, 162, shape, { role: 'img', 'aria-label': `${figure.title}: ${figure.note}` });
      })),
      h('div.samples', null,
        /** @type {Glyph[]} */ (Object.keys(glyphNames)).map((kind) => sample(drawing(60, 58, at(30, 32, glyph(kind, '12'), termClass(3), 1.2)), glyphNames[kind])),
        sample(drawing(370, 58, terms, { 'aria-hidden': true, class: 'terms' }), 'Each term on the screen has its own colour'),
        sample(drawing(66, 58, uncommitted), 'Not known to be committed'),
        sample(drawing(66, 58, [uncommitted, conflictMark(61, 16)]), 'Conflicting'))),
  ];
}
