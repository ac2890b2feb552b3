// The bar at the top of a view: the choice of scenarios, the welcome, or the current step.

import { startScenario } from '../scenarios/guide.mjs';
import { scenarios } from '../scenarios/index.mjs';
import { iconButton } from './controls.mjs';
import { showDialog } from './dialogs.mjs';
import { h } from './dom.mjs';
import { icon } from './shapes.mjs';

/** @import { App } from '../app.mjs' */
/** @import { Run, Scenario } from '../scenarios/guide.mjs' */

const numerals = ['No', 'One', 'Two', 'Three', 'Four', 'Five', 'Six', 'Seven', 'Eight', 'Nine'];

/**
 * @param {App} app
 * @param {Scenario} scenario
 */
async function start(app, scenario) {
  const obstacle = scenario.obstacle(app);
  if (obstacle) return showDialog({ title: scenario.name, body: h('p', null, obstacle) });
  app.focus('.guide .main');
  await startScenario(app, scenario);
}

/**
 * Draws the current step, or the choice of scenarios if none is running.
 * @param {App} app
 */
export function guideBar(app) {
  if (app.run) return currentStep(app.run);
  return h('section.card.picks', { key: 'picks', 'aria-label': 'Guided scenarios' },
    h('div', null, h('h2', null, 'Guided scenarios'), h('p', null, 'Run on your real nodes')),
    scenarios.map((scenario) => h('button.pick', { type: 'button', onclick: () => start(app, scenario) },
      h('span.art', null, icon(scenario.icon)),
      h('span.pick-text', null, h('b', null, scenario.name), h('span', null, scenario.teaser)),
      h('span.btn.push', null, icon('play'), h('span.wide', null, 'Start')))));
}

/** @param {Run} run */
function currentStep(run) {
  const { name, steps } = run.scenario;
  return h('section.guide', { key: 'guide', 'aria-label': name },
    h('div.where', null,
      h('span.row', null, icon(run.scenario.icon), name),
      h('p.row', null, steps.map((_, i) => h('i', { class: i < run.step && 'on' })), `${run.step} of ${steps.length}`)),
    h('div.step-text', { role: 'status' }, h('h2', null, run.title), h('p', null, run.text)),
    h('span.row.push', null,
      // The button stays while the scenario works, so that it keeps the focus.
      h('button.btn.main', { type: 'button', 'aria-disabled': !run.action, onclick: () => run.next() },
        run.action || 'Working…', run.action && icon('go')),
      iconButton('close', 'End scenario', () => run.end())));
}

/**
 * Greets the user of a cluster that has never had a lease.
 * @param {App} app
 */
export function welcome(app) {
  const size = app.cluster.nodes.length;
  const processes = size === 1
    ? 'One real process has elected itself and is ready to grant leases.'
    : `${numerals[size] ?? size} real processes have elected a leader and are ready to grant leases.`;
  return h('section.welcome', { key: 'welcome', 'aria-label': 'Welcome' },
    h('div', null,
      h('h2', null, 'Your Raft cluster is running.'),
      h('p', null, `${processes} Break something and see how they recover. You can click any node, or start with a guided scenario.`)),
    scenarios.map((scenario, i) => h('button', { type: 'button', class: i === 0 && 'on', onclick: () => start(app, scenario) },
      h('span.row', null, icon(scenario.icon), h('b', null, scenario.name)),
      h('span.pitch', null, scenario.pitch),
      h('span.row', null, i === 0 ? 'Start here' : 'Start', icon('go')))));
}
