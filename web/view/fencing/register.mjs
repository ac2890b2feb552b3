// The card with the register's value and verdicts.

import { isTroublesome, notableWrite } from '../../model/fencing.mjs';
import { cardHead, userText } from '../controls.mjs';
import { h } from '../dom.mjs';
import { at, circle, cross, drawing, icon, stroke, text, tick } from '../shapes.mjs';
import { isolate, nameOf, toneOf } from './holders.mjs';

/** @import { Story, Write } from '../../model/fencing.mjs' */
/** @import { Watch } from '../../model/watch.mjs' */
/** @import { Child } from '../dom.mjs' */

const rowCount = 3;

// The event of a write can arrive this many milliseconds before its author reports the value.
const reportDelay = 500;

/**
 * @param {Story} story
 * @param {Watch} watch
 * @param {number} since The start of the time axis.
 * @param {Child} control
 */
export function registerCard(story, watch, since, control) {
  const notable = notableWrite(story, since);
  const latest = story.writes.slice(-rowCount).reverse();
  // The write that the verdict is about keeps its row while newer writes arrive.
  const rows = notable && !latest.includes(notable) ? [...latest.slice(0, -1), notable] : latest;
  return h('section.card.register', { 'aria-label': 'Register' },
    cardHead('Register', 'The data that the lease protects', control),
    notable ? verdict(notable, story, watch) : h('div.row.verdict', null,
      h('div', null, h('b', null, 'No write yet'), h('p', null, 'A register rejects a token that is lower than one it has accepted.'))),
    rows.length > 0 && h('ul', { 'aria-label': 'Latest writes' }, rows.map(row)));
}

/**
 * @param {Write} write
 * @param {Story} story
 * @param {Watch} watch
 * @returns {[title: string, detail: string]}
 */
function explain(write, { writes }, { content }) {
  const { index, token, highest, accepted, stale } = write;
  if (!accepted && token < highest) return [`Write rejected: ${token} < ${highest}`, 'The register has already accepted a higher token.'];
  if (!accepted) return [`Write rejected: token ${token}`, stale ? 'The grant of this token has ended.' : 'The token is stale.'];
  if (stale && token) return ['Stale write accepted', 'The register had not yet seen a higher token.'];
  const victim = writes.findLast((other) => other.accepted && other.index < index && other.actor !== write.actor)?.actor;
  if (stale) return ['Stale write accepted', `It had no token${victim ? `, and overwrote ${nameOf(victim)}’s data` : ' that the register could check'}.`];
  const value = content && !write.actor?.diary ? `The register contains “${isolate(content, 24)}”.` : '';
  if (!token) return ['Accepted without a token', value || 'The register cannot check who is writing.'];
  return [`Write accepted: token ${token}`, value || `The register now requires token ${token} or higher.`];
}

/**
 * Draws the symbol of a verdict, centred on the origin. Its radius is 11.
 * @param {Write} write
 */
export function verdictMark({ accepted, stale, token }) {
  if (!accepted) return [circle(0, 0, 11, 'fill-bad'), cross('stroke-card')];
  if (stale) return [circle(0, 0, 11, 'fill-bad'), text(0, 0, '!', 'middle bold fill-card', 15)];
  return token ? [circle(0, 0, 11, 'fill-solid'), tick('stroke-on')] : [circle(0, 0, 10, 'fill-card stroke-solid', stroke(2)), tick('stroke-solid')];
}

/**
 * @param {Write} write
 * @param {Story} story
 * @param {Watch} watch
 */
function verdict(write, story, watch) {
  const [title, detail] = explain(write, story, watch);
  return h('div.row.verdict', { class: isTroublesome(write) ? 'red' : toneOf(write.actor) },
    drawing(40, 40, at(20, 20, verdictMark(write), '', 1.8)),
    h('div', null, h('b', null, title), h('p', null, detail)),
    counter(story));
}

/**
 * Draws the counter of the clients in the web UI, with its previous value if it has gone back.
 * @param {Story} story
 */
function counter({ writes, t }) {
  const known = writes.filter((write) => write.accepted && (write.value !== undefined || t - write.t > reportDelay));
  const value = known.at(-1)?.value;
  if (value === undefined) return null;
  const previous = known.at(-2)?.value ?? 0;
  return h('p.counter.push', null, 'Counter', value < previous ? h('strong.bad', null, `${previous} → ${value}`) : h('strong', null, value));
}

/** @param {Write} write */
function row({ index, actor, token, value, accepted, stale }) {
  return h('li.write', { key: index },
    h('span.dim.num', null, `Entry ${index}`),
    actor ? h('b.clip', null, userText(actor.holder)) : h('span.dim', null, 'unknown'),
    h('span', null, h('span.chip', { class: token > 0 && toneOf(actor) }, token ? `token ${token}` : 'no token'),
      value !== undefined && h('span.num.wide', null, ` wrote ${value}`)),
    accepted
      ? h('span.row', { class: stale && 'bad' }, icon('ok'), stale ? h('b', null, 'Accepted, stale') : 'Accepted')
      : h('b.row.bad', null, icon('close'), '412 stale_token'));
}
