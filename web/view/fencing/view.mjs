// The Fencing view: what clients believe, beside what the committed log says and what the register accepts.

import { clusterAt, isConnecting } from '../../model/cluster.mjs';
import { minSpan, storyAt, windowOf } from '../../model/fencing.mjs';
import { host } from '../../model/host.mjs';
import { isName, nameRule } from '../../model/names.mjs';
import { capitalize } from '../../model/words.mjs';
import { program, serverFlag } from '../../net/commands.mjs';
import { clientNames, demoName } from '../../net/fencing.mjs';
import { button, cardHead, toggle, userText } from '../controls.mjs';
import { formField, showDialog } from '../dialogs.mjs';
import { h } from '../dom.mjs';
import { guideBar } from '../guide.mjs';
import { lanes } from './lanes.mjs';
import { registerCard } from './register.mjs';
import { logStrip } from './strip.mjs';
import { versusCard } from './versus.mjs';

/** @import { App } from '../../app.mjs' */
/** @import { Subject } from '../../model/watch.mjs' */
/** @import { Client } from '../../net/fencingclient.mjs' */

// A playback that is behind its stop catches up at this multiple of real time.
const playbackSpeed = 3;

// The height of the other rows, the gaps and the heading of the chart, as in style/fencing.css.
const chartMargin = 68 + 232 + 152 + 3 * 12 + 52;

// The playground's tour replaces the guide, and the chart must end above the tour's terminal.
const touringChartHeight = 236;

/** @param {App} app */
export function fencingView(app) {
  let drawnAt = app.now;
  return {
    get interval() { return app.fencing.running.length > 0 || app.fencing.playback ? 80 : 200; },
    draw() {
      const { fencing, now } = app;
      const { playback } = fencing;
      if (playback) playback.t = Math.min(now, playback.stop, playback.end, playback.t + (now - drawnAt) * playbackSpeed);
      drawnAt = now;
      const { lease = '', register = '' } = app.route.params;
      fencing.refresh({ lease: isName(lease) ? lease : '', register: isName(register) ? register : '' });
      return cards(app, [lease, register].some((name) => name && !isName(name)));
    },
  };
}

/**
 * @param {App} app
 * @param {boolean} invalidLink
 */
function cards(app, invalidLink) {
  const { fencing, layout } = app;
  const { playback } = fencing;
  const recording = playback?.recording ?? fencing.recording;
  const story = storyAt(recording, playback?.t ?? app.now);
  const origin = playback?.origin ?? NaN;
  const { from, to } = Number.isNaN(origin) ? windowOf(story) : { from: origin, to: Math.max(origin + minSpan, story.t) };
  const height = app.isTouring ? touringChartHeight : layout.height - chartMargin;
  const frame = { from, to, origin, narrow: layout.narrow, width: layout.width - (layout.narrow ? 24 : 32), height };
  const empty = story.actors.length === 0 && story.writes.length === 0 && !isDirected(app);
  const outside = !empty && recording.diaries.length === 0;
  const hasLeader = (playback ? clusterAt(app.history, story.t) : app.cluster).leader !== null || isConnecting(app.cluster);
  const frozen = story.actors.filter(({ moment }) => moment?.frozen).map(({ holder }) => holder);
  return [
    !app.isTouring && guideBar(app),
    versusCard(story, recording.watch, from, hasLeader, { head: stopButton(app), foot: clientButtons(app, frozen) }),
    registerCard(story, recording.watch, from, !outside && tokenSwitch(app)),
    h('section.card.chart', { 'aria-label': 'Belief and truth over time' },
      cardHead('Belief and truth over time',
        invalidLink ? h('span.bad', null, 'The link contains an invalid name.') : subjectLine(app, recording.watch.subject),
        chartButtons(app, empty)),
      empty ? emptyChart(app) : lanes(story, frame)),
    logStrip(app, story),
  ];
}

/**
 * Reports whether the scenario is directing the clients.
 * @param {App} app
 */
const isDirected = (app) => app.run?.scenario.view === 'fencing';

/**
 * A button that the scenario disables. It stays focusable, so that the focus is not lost.
 * @param {App} app
 * @param {string} label
 * @param {() => unknown} act
 * @param {Parameters<typeof button>[2]} props
 */
function clientButton(app, label, act, props) {
  const press = () => {
    if (isDirected(app)) return;
    app.fencing.playback = null;
    act();
  };
  return button(label, press, { 'aria-disabled': isDirected(app), ...props });
}

/**
 * @param {App} app
 * @param {string[]} frozen The clients that are frozen at the time that is shown.
 */
function clientButtons(app, frozen) {
  const { fencing } = app;
  const clients = isDirected(app) ? fencing.clients : fencing.running;
  const freezeButton = (/** @type {Client} */ client) => {
    const { holder } = client.diary;
    const wakes = isDirected(app) ? frozen.includes(holder) : client.now.frozen;
    return clientButton(app, `${wakes ? 'Wake' : 'Freeze'} ${capitalize(holder)}`, () => (wakes ? client.wake() : client.freeze()),
      { key: holder, icon: wakes ? 'play' : 'freeze' });
  };
  return [
    clients.map(freezeButton),
    clients.length < clientNames.length && clientButton(app, 'Add client', () => runClient(app), { key: 'add', icon: 'plus' }),
  ];
}

/** @param {App} app */
async function runClient(app) {
  const { fencing } = app;
  if (fencing.obstacle) {
    app.notify(fencing.obstacle, { bad: true });
    return;
  }
  if (fencing.running.length === 0) {
    app.navigate('fencing');
    fencing.prepare(demoName);
  }
  const client = fencing.addClient();
  await client.start();
  if (client.failure) app.notify(client.failure, { bad: true });
}

/** @param {App} app */
const stopButton = (app) => !isDirected(app) && app.fencing.running.length > 0
  && clientButton(app, 'Stop clients', () => app.fencing.stopClients(), { class: 'small push' });

/** @param {App} app */
function tokenSwitch(app) {
  const control = toggle('Send tokens', app.fencing.sendsTokens, (on) => { if (!isDirected(app)) app.fencing.sendsTokens = on; }, 'push');
  control.props['aria-disabled'] = isDirected(app);
  return control;
}

/**
 * @param {App} app
 * @param {Subject} subject
 */
function subjectLine(app, { lease, register }) {
  if (isDirected(app)) return h('span.wide', null, 'A recording of a real run. The cluster keeps running while you read.');
  if (!lease && !register) return null;
  return h('span', null, lease && ['Lease ', userText(lease)], lease && register && ' · ', register && ['Register ', userText(register)]);
}

/**
 * @param {App} app
 * @param {boolean} empty
 */
function chartButtons(app, empty) {
  const { fencing } = app;
  const hold = () => {
    fencing.playback = fencing.playback ? null : { recording: fencing.snapshot(), origin: NaN, t: app.now, stop: app.now, end: app.now };
  };
  return !isDirected(app) && h('span.row.push', { key: 'buttons' },
    !empty && button(fencing.playback ? 'Back to live' : 'Hold picture', hold, { key: 'hold', class: `small ${fencing.playback ? 'main' : ''}` }),
    button('Watch…', () => askForSubject(app), { class: 'small' }));
}

/** @param {App} app */
function askForSubject(app) {
  const { params } = app.route;
  showDialog({
    title: 'Watch a lease and a register',
    body: [
      h('p', null, 'If you give only one name, the view finds the other from the tokens in use. With no name, it follows the register that was written last.'),
      formField('Lease', { name: 'lease', value: params.lease ?? '' }),
      formField('Register', { name: 'register', value: params.register ?? '' }),
      app.fencing.running.length > 0 && h('p.dim', null, 'This stops the clients in this tab.'),
    ],
    confirm: 'Watch',
    async submit(fields) {
      const [lease, register] = [fields.lease.trim(), fields.register.trim()];
      if ([lease, register].some((name) => name && !isName(name))) return nameRule;
      await app.fencing.stopClients();
      app.fencing.playback = null;
      app.navigate('fencing', { lease, register });
      return '';
    },
  });
}

/** @param {App} app */
const emptyChart = ({ api }) => h('div.empty-chart', null,
  h('h3', null, 'A client can believe that it holds a lease that it has lost.'),
  h('p', null, 'Start the scenario “Freeze a client”, or add clients and freeze one yourself.',
    !host.isPlayground && ' You can also run a client in a terminal, and this view will follow it:'),
  !host.isPlayground && h('code.command', null, `${program(api)} hold ${serverFlag(api)} --holder alice --ttl 2s --count pages jobs/count`));
