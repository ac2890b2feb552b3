// Starts the nodes, and then the web UI. The UI takes the replaced fetch for a gateway.

import { isUp } from '../../web/model/cluster.mjs';
import { host } from '../../web/model/host.mjs';
import { list } from '../../web/model/words.mjs';
import { sleep } from '../../web/net/api.mjs';
import { cases, scenarios } from '../../web/scenarios/index.mjs';
import { offerScenario } from '../../web/view/guide.mjs';
import { restoreTheme } from '../../web/view/header.mjs';
import { showBar } from './bar.mjs';
import { isStopped } from './clock.mjs';
import { load, nodes, nodesThatAre, send, setClocksStopped, startNode } from './connection.mjs';
import { saveButton } from './puzzles.mjs';
import { Script } from './script.mjs';
import { Terminal } from './terminal.mjs';
import { linkName, Tour } from './tour.mjs';

/** @import { App } from '../../web/app.mjs' */
/** @import { Scenario } from '../../web/scenarios/guide.mjs' */

const slowStart = 15_000;
const forgottenAfter = 300_000;

/** @type {{size: number, puzzles: import('./puzzles.mjs').Puzzle[], links: import('./bar.mjs').Links}} What the build has put into the page. */
const build = JSON.parse(document.getElementById('build')?.textContent ?? '');

const loading = /** @type {HTMLElement} */ (document.getElementById('loading'));
const home = new URL('.', location.href).href;

/**
 * @param {number} fraction
 * @param {string} text
 */
function showProgress(fraction, text) {
  loading.querySelector('progress')?.setAttribute('value', String(fraction));
  loading.querySelector('[role=status]')?.replaceChildren(text);
}

/**
 * Sends a request of the web UI to the node that its path names, or else to any running node. The script
 * serves POST /v1/control, so that this route also works while all nodes are down.
 * @param {Script} script
 * @param {string} url
 * @param {RequestInit} options
 */
async function fetchFromNode(script, url, options) {
  const [, id = nodesThatAre('running')[0], path] = /^(?:nodes\/(\w+)\/)?(.*)/.exec(url.slice(home.length)) ?? [];
  if (path === 'v1/control') {
    const { node, action } = JSON.parse(String(options.body));
    return Response.json({ node, action, state: await script.control(action, node) });
  }
  const response = await send(id, `/${path}`, options);
  response.headers.set('X-Leasehold-Gateway', 'true');
  // The web UI recognizes a redirect by its type, which the constructor of Response cannot set.
  return response.status === 307 ? Object.defineProperty(response, 'type', { value: 'opaqueredirect' }) : response;
}

/**
 * Waits until all nodes are ready, have a leader in automatic mode, and can play the scenario.
 * @param {App} app
 * @param {boolean} manual
 * @param {Scenario} [scenario]
 */
async function awaitCluster(app, manual, scenario) {
  for (const began = performance.now(); ; await sleep(50)) {
    const [dead] = nodesThatAre('dead');
    if (dead) throw new Error(`${dead} has failed, perhaps because the browser is short of memory`);
    app.cluster = app.current(); // A page that is out of sight draws no frames, which would update it.
    const ready = app.cluster.nodes.filter((node) => isUp(node) && node.role !== 'starting').length;
    if (ready === nodes.size && (manual || app.cluster.leader) && !scenario?.obstacle(app)) return;
    const step = ready < nodes.size ? 'Starting the nodes…' : 'Electing a leader…';
    const isSlow = performance.now() - began > slowStart;
    showProgress(0.8 + 0.03 * ready, isSlow ? `${step} This computer is slow or busy. Close other tabs and programs, or use a faster computer.` : step);
  }
}

/** Stops the time whenever the tab has been hidden for long, so that a forgotten tab does not drain a battery. */
function stopWhileForgotten(/** @type {App} */ app) {
  let timer = 0;
  const follow = () => {
    clearTimeout(timer);
    if (document.hidden) timer = setTimeout(() => setClocksStopped(true), forgottenAfter);
    if (document.hidden || !isStopped()) return;
    setClocksStopped(false);
    app.notify('This tab was hidden for over five minutes, so time stood still for the nodes and their leases.');
  };
  document.addEventListener('visibilitychange', follow);
  follow();
}

/** Starts the playground. The parameter "scenario" of the URL opens a scenario, "tour" opens a step of the tour, and "manual" selects manual mode. */
export async function start() {
  const query = new URLSearchParams(location.search);
  const all = [...scenarios, ...cases];
  const scenario = all.find((one) => linkName(one) === query.get('scenario'));
  const manual = scenario?.manual ?? query.has('manual');

  restoreTheme();
  const megabytes = (/** @type {number} */ bytes) => (bytes / 1e6).toFixed(1);
  await load((bytes) => showProgress(0.7 * bytes / build.size, `Downloading leasehold: ${megabytes(bytes)} of ${megabytes(build.size)} MB`));
  showProgress(0.75, 'Starting the nodes…');
  for (const id of nodes.keys()) startNode(id, manual);

  host.isPlayground = true;
  const { app } = await import('../../web/main.mjs');
  const script = new Script(app, manual);
  Reflect.set(globalThis, 'fetch', fetchFromNode.bind(null, script));
  app.start();
  stopWhileForgotten(app);
  app.transcript.clear();
  app.transcriptButton = () => saveButton(app, build.puzzles);
  await awaitCluster(app, manual, scenario);

  const terminal = new Terminal(app, script);
  const tour = new Tour(app, terminal);
  app.tour = tour;
  showBar(app, terminal, build.links, query.has('manual') ? build.puzzles : null);
  loading.remove();
  if (scenario) offerScenario(app, scenario);
  else if (query.has('scenario')) app.notify(`This link names no scenario. The names are ${list(all.map(linkName))}.`, { bad: true });
  else if (query.has('tour')) tour.begin(Number(query.get('tour')));
}
