// The bar above the web UI. It says where the nodes run, and whether the computer keeps up with them.

import { sleep } from '../../web/net/api.mjs';
import { button } from '../../web/view/controls.mjs';
import { showDialog } from '../../web/view/dialogs.mjs';
import { h, render } from '../../web/view/dom.mjs';
import { nodesThatAre, send } from './connection.mjs';
import { puzzleRow } from './puzzles.mjs';
import { externalLink, startNewCluster } from './tour.mjs';

/** @import { App } from '../../web/app.mjs' */
/** @import { Terminal } from './terminal.mjs' */

/** @typedef {{repository: string, manual: string}} Links Both are empty if the build was not given the repository. */

// The computer counts as too slow while more than a few of the recent requests to a node were slow.
const [slowResponse, samplePeriod] = [500, 1000];
const [toleratedSamples, samples] = [3, 20];

const explainLocalCluster = (/** @type {Links} */ { repository }) => showDialog({
  title: 'Run leasehold on your computer',
  body: [
    h('p', null, 'These nodes run the real code of leasehold and hashicorp/raft. But they share one thread of your browser, and their disks and their network are only its memory.'),
    h('p', null, 'In a local cluster, the nodes are separate programs that talk over TCP and keep their data on disk. You can add and remove nodes, connect your own programs, take the labs, and have your exercises checked.'),
    h('p', null, 'To start a local cluster, install Go 1.27 or later, git, make, curl and bash, and run this command in a clone of ',
      repository ? externalLink(repository, repository) : 'leasehold', ':'),
    h('code.command', null, 'make cluster NODES=5'),
  ],
});

const askForNewCluster = () => showDialog({
  title: 'Start a new cluster',
  body: [
    h('p', null, 'This discards the nodes, their logs and “Your commands”. Each Raft puzzle begins with a new cluster in manual mode, in which no election starts by itself.'),
    h('div.choices', null, h('label.field', null, h('input', { type: 'checkbox', name: 'manual', checked: true }), 'Start in manual mode')),
  ],
  confirm: 'Start',
  submit: ({ manual }) => startNewCluster(manual ? '?manual' : ''),
});

/**
 * Reports whether a node takes long to respond. A node that crashes or is paused meanwhile is not slow.
 * @returns {Promise<boolean>}
 */
async function respondsSlowly() {
  const [id] = nodesThatAre('running');
  const signal = AbortSignal.timeout(slowResponse);
  await send(id, '/livez', { signal }).catch(() => {});
  return signal.aborted && nodesThatAre('running').includes(id);
}

/**
 * Draws the bar for as long as the page is open.
 * @param {App} app
 * @param {Terminal} terminal
 * @param {Links} links
 * @param {import('./puzzles.mjs').Puzzle[] | null} puzzles Null unless the student has come to solve them.
 */
export async function showBar(app, terminal, links, puzzles) {
  /** @type {boolean[]} */
  let recent = [];
  const draw = () => render(/** @type {HTMLElement} */ (document.getElementById('bar')), [h('section.row', { 'aria-label': 'Playground' },
    h('p', { role: 'status' }, recent.filter(Boolean).length > toleratedSamples
      ? h('b.bad', null, 'This computer is too slow for five nodes at the moment, so they may time out. Close other tabs and programs.')
      : [h('b', null, 'Playground.'), ' Five real nodes run in this tab. A reload starts a new cluster.']),
    links.repository && h('p.row', null, externalLink(links.repository, 'Source code'), externalLink(links.manual, 'Manual')),
    button('Run it on your computer…', () => explainLocalCluster(links), { class: 'small push' }),
    button('New cluster…', askForNewCluster, { class: 'small' }),
    button('Tour', () => app.tour?.toggle(), { class: 'small main tour', 'aria-expanded': app.tour?.isOpen }),
    button('Terminal', () => terminal.toggle(), { class: 'small main terminal', 'aria-expanded': terminal.isOpen })),
  puzzles && puzzleRow(puzzles, draw)]);
  document.body.classList.toggle('with-puzzles', puzzles !== null);
  dispatchEvent(new Event('resize')); // The web UI fits its cards into the remaining space.
  terminal.addEventListener('change', draw);
  // The commands of a puzzle would be lost with the cluster.
  onbeforeunload = (event) => { if (app.transcript.isPlaying) event.preventDefault(); };
  for (; ; await sleep(samplePeriod)) {
    draw();
    recent = [...recent, await respondsSlowly()].slice(-samples);
  }
}
