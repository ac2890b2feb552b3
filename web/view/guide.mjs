// The bar at the top of a view: the choice of scenarios, the welcome, or the current step.

import { isUp } from '../model/cluster.mjs';
import { host } from '../model/host.mjs';
import { startScenario, wrongMode } from '../scenarios/guide.mjs';
import { cases, scenarios } from '../scenarios/index.mjs';
import { iconButton, shellCommand } from './controls.mjs';
import { showDialog } from './dialogs.mjs';
import { h } from './dom.mjs';
import { offerMode } from './mode.mjs';
import { icon } from './shapes.mjs';

/** @import { App } from '../app.mjs' */
/** @import { Run, Scenario } from '../scenarios/guide.mjs' */

/** @type {Pick<Scenario, 'name' | 'icon' | 'teaser' | 'pitch'>} */
const paper = { name: 'The paper’s cases', icon: 'hand', teaser: 'Figure 8 and four more', pitch: 'Predict a split vote, Figures 7 and 8, and more, step by step.' };

/** @type {Pick<Scenario, 'name' | 'icon' | 'pitch'>} */
const tour = { name: 'Take the tour', icon: 'play', pitch: 'Predict what a lease does when things fail.' };

const numerals = ['No', 'One', 'Two', 'Three', 'Four', 'Five', 'Six', 'Seven', 'Eight', 'Nine'];

/**
 * Plays a scenario, and offers to switch the mode before and after it. If the scenario cannot start, a dialog says why.
 * @param {App} app
 * @param {Scenario} scenario
 */
export async function offerScenario(app, scenario) {
  const { name, manual } = scenario;
  if (app.run) {
    const running = app.run.scenario;
    app.navigate(running.view);
    return showDialog({ title: name, body: h('p', null, `The scenario “${running.name}” is still open. Continue it, or end it before you start a new scenario.`) });
  }
  const obstacle = scenario.obstacle(app);
  if (obstacle) return showDialog({ title: name, body: h('p', null, obstacle) });
  const reason = `“${name}” needs ${manual ? 'manual mode, in which no election starts by itself' : 'election timers that fire by themselves'}.`;
  const needsSwitch = manual !== undefined && (manual !== app.cluster.manual || wrongMode(app, scenario));
  if (needsSwitch && !await offerMode(app, manual, reason)) return;
  app.focus('.guide .main');
  const failure = await startScenario(app, scenario);
  const title = failure && `“${name}” could not finish`;
  const isStillManual = manual && !wrongMode(app, scenario) && app.current().nodes.some(isUp);
  if (!isStillManual) return failure && showDialog({ title, body: h('p', null, failure) }); // a toast would expire unseen in a background tab
  const stay = `${failure || 'The scenario has ended.'} In manual mode, you can continue by hand.`;
  await offerMode(app, false, stay, { title, cancel: 'Stay in manual mode' });
}

/**
 * Lets the user choose one of the paper's cases.
 * @param {App} app
 */
async function chooseCase(app) {
  let chosen = /** @type {Scenario | null} */ (null);
  await showDialog({
    title: paper.name,
    body: [
      h('p', null, 'Each case runs on five real nodes, and you predict each step.'),
      h('div.cases', null, cases.map((scenario) => h('button.pick', { onclick: () => { chosen = scenario; } }, pickContent(scenario, scenario.pitch),
        h('span.dim.push', null, scenario.teaser)))),
    ],
  });
  if (chosen) await offerScenario(app, chosen);
}

/**
 * Returns the scenarios for a first visit, and the way to the paper's cases.
 * @param {App} app
 */
const picksOf = (app) => [...scenarios.map((scenario) => ({ ...scenario, onclick: () => offerScenario(app, scenario) })), { ...paper, onclick: () => chooseCase(app) }];

/**
 * @param {Pick<Scenario, 'name' | 'icon'>} scenario
 * @param {string} text
 */
const pickContent = (scenario, text) => [h('span.art', null, icon(scenario.icon)), h('span.pick-text', null, h('b', null, scenario.name), h('span', null, text))];

/**
 * Draws the current step, or the choice of scenarios if none is running.
 * @param {App} app
 */
export function guideBar(app) {
  if (app.run) return currentStep(app.run);
  return h('section.card.picks', { key: 'picks', 'aria-label': 'Guided scenarios' },
    h('div', null, h('h2', null, 'Guided scenarios'), h('p', null, 'Run on your real nodes')),
    picksOf(app).map((pick) => h('button.pick', { type: 'button', onclick: pick.onclick }, pickContent(pick, pick.teaser), h('span.btn.square.push', null, icon('play')))));
}

/** @param {NonNullable<Run['prediction']>} prediction */
const predictionText = ({ right, text }) => (right ? 'Your prediction was right.' : `You predicted “${text}”.`);

/**
 * Shows the texts of the earlier steps. They are in a dialog because the drawings no longer match them.
 * @param {Run} run
 */
const showEarlierSteps = ({ scenario, earlier }) => showDialog({
  title: `${scenario.name}: earlier steps`,
  body: h('div.earlier', { tabindex: 0, role: 'group', 'aria-label': 'Earlier steps' }, h('div', null, earlier.map(({ step, panel, title, text, prediction, aside }) => [
    h('h3', { class: prediction && 'outcome' }, !prediction && `${step}. ${panel} `, title),
    h('p', null, text),
    prediction && h('p.dim', null, [...aside?.lines ?? [], predictionText(prediction)].join(' ')),
  ]))),
});

/** @param {Run} run */
function currentStep(run) {
  const { scenario: { name, steps, manual }, choices, prediction, aside } = run;
  return h('section.guide', { key: 'guide', class: manual && 'scripted', 'aria-label': name },
    h('div.where', null,
      h('span.row', null, icon(run.scenario.icon), `${name} ${run.panel}`),
      h('p.row', null, steps.map((_, i) => h('i', { class: i < run.step && 'on' })), `${run.step} of ${steps.length}`),
      run.earlier.length > 0 && h('button.plain', { key: 'earlier', type: 'button', onclick: () => showEarlierSteps(run) }, 'Earlier steps'),
      manual && h('button.plain.leave', { type: 'button', title: 'The cluster stays as it is, so you can continue by hand.', onclick: () => run.end() }, 'Leave scenario')),
    h('div.step', null,
      h('div.step-text', { role: 'status' }, h('h2', null, run.title), h('p', null, run.text)),
      choices.length > 0 && h('div.row.options', { key: run.title, role: 'group', 'aria-label': 'Choices', tabindex: -1 },
        choices.map((choice, i) => h('button.btn', { type: 'button', onclick: () => run.next(i) }, choice))),
      choices.length === 0 && h('div.row.proceed', null,
        // The button stays while the scenario works, so that it keeps the focus.
        h('button.btn.main', { type: 'button', 'aria-disabled': !run.action, onclick: () => run.next() }, run.action || 'Working…', run.action && icon('go')),
        run.action && run.alternative && h('button.btn.alternative', { type: 'button', onclick: () => run.next(1) }, run.alternative),
        prediction && h('span.row.prediction', null, icon(prediction.right ? 'ok' : 'unequal'), predictionText(prediction)),
        !manual && iconButton('close', 'End scenario', () => run.end()))),
    aside && h('div.aside', null, h('h3', null, aside.title),
      h('ul', null, aside.lines.map((line, i) => h('li', { class: i === aside.current && 'on' }, aside.code ? shellCommand(line) : line)))));
}

/**
 * Greets the user of a cluster that has never had a lease.
 * @param {App} app
 */
export function welcome(app) {
  const size = app.cluster.nodes.length;
  const processes = size === 1
    ? 'One real process has elected itself and is ready to grant leases.'
    : `${numerals[size] ?? size} real ${host.isPlayground ? 'nodes in this tab' : 'processes'} have elected a leader and are ready to grant leases.`;
  const picks = app.tour ? [{ ...tour, onclick: () => app.tour?.toggle() }, ...picksOf(app)] : picksOf(app);
  return h('section.welcome', { key: 'welcome', 'aria-label': 'Welcome' },
    h('div', null,
      h('h2', null, 'Your Raft cluster is running.'),
      h('p', null, `${processes} Click a node to break something, or start with ${app.tour ? 'the tour' : 'a guided scenario'}.`)),
    picks.map((scenario, i) => h('button', { type: 'button', class: i === 0 && 'on', onclick: scenario.onclick },
      h('span.row', null, icon(scenario.icon), h('b', null, scenario.name)),
      h('span.pitch', null, scenario.pitch),
      h('span.row', null, i === 0 ? 'Start here' : 'Start', icon('go')))));
}
