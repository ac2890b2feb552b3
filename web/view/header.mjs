// The header: the state of the cluster in one line, the tabs, and notices about the web UI itself.

import { isUp, whyNoQuorum } from '../model/cluster.mjs';
import { host } from '../model/host.mjs';
import { isCutBetweenNodes, networkOf } from '../model/network.mjs';
import { formatRoute } from '../model/route.mjs';
import { count, list } from '../model/words.mjs';
import { isOpenedAt } from '../net/api.mjs';
import { clusterCommand, program, quote } from '../net/commands.mjs';
import { storage } from '../net/storage.mjs';
import { button, iconButton } from './controls.mjs';
import { h } from './dom.mjs';
import { modeButton, offerMode } from './mode.mjs';
import { circle, drawing, icon, path, stroke, termClass } from './shapes.mjs';

/** @import { App } from '../app.mjs' */
/** @import { Cluster } from '../model/cluster.mjs' */
/** @import { ViewName } from '../model/route.mjs' */

/** @type {[ViewName, string][]} */
const tabs = [['cluster', 'Cluster'], ['leases', 'Leases'], ['fencing', 'Fencing'], ['events', 'Events']];

/**
 * Summarizes the cluster. The first part is the most important.
 * @param {Cluster} cluster
 * @param {{replaying?: boolean, refusal?: string}} state The refusal says why the latest poll was refused.
 * @returns {{text: string, bad?: boolean}[]}
 */
export function headline(cluster, { replaying = false, refusal = '' } = {}) {
  const { nodes, leader, faults, manual, slow } = cluster;
  if (refusal && !nodes.some(isUp)) return [{ text: 'Requests are refused', bad: true }];
  // A node whose first poll is still in flight must not be counted as down.
  const awaited = !replaying && nodes.some((node) => node.presence === 'unknown' && !node.status);
  if (nodes.every((node) => node.presence === 'unknown') || (awaited && !leader)) return [{ text: 'Connecting…' }];
  const up = nodes.filter(isUp);
  if (up.length === 0) return [{ text: 'No node responds', bad: true }, { text: 'the last known state is shown' }];
  if (up.every((node) => node.role === 'starting')) return [{ text: 'The cluster is forming' }];

  const hasQuorum = !whyNoQuorum(cluster);
  const counted = hasQuorum ? nodes : nodes.filter((node) => node.voter);
  const responding = `${counted.filter(isUp).length} of ${count(counted.length, counted.length < nodes.length ? 'voter' : 'node')} up`;
  const stale = up.filter((node) => node.staleFor).map((node) => node.id);
  const candidates = up.filter((node) => node.role === 'candidate' && !node.staleFor).sort((a, b) => b.term - a.term);
  const [candidate] = candidates;
  const limits = faults.filter(({ fault }) => fault.fault === 'entry_limit');
  const limited = nodes.map(({ id }) => id).filter((id) => limits.some(({ node }) => node === id));
  const others = faults.filter((span) => !limits.includes(span) && !isCutBetweenNodes(span));
  const candidacy = candidate && (manual && candidates.length > 1
    ? `${candidates.length} candidates`
    : `${candidate.id} is a candidate in term ${candidate.term}`);
  return [
    !hasQuorum && { text: 'No quorum', bad: true },
    leader
      ? { text: `${leader.staleFor ? 'Last known leader' : 'Leader'}: ${leader.id}` }
      : hasQuorum && { text: stale.length > 0 ? 'No known leader' : 'No leader', bad: true },
    leader ? { text: `term ${leader.term}` } : candidacy && { text: candidacy },
    !awaited && { text: stale.length > 0 ? `no recent report from ${stale.length > 2 ? count(stale.length, 'node') : list(stale)}` : responding },
    ...networkOf(cluster).facts.map(({ label }) => ({ text: label, bad: true })),
    limited.length > 0 && { text: limited.length > 2 ? `limits on ${limited.length} nodes` : `limit on ${list(limited)}` },
    others.length > 0 && { text: count(others.length, 'fault'), bad: true },
    slow && !replaying && { text: 'updates are slow' },
  ].flatMap((part) => part || []);
}

/**
 * @param {App} app
 * @param {Cluster} cluster The cluster that is on the screen, which is not the live one during a replay.
 */
export function header(app, cluster) {
  const replaying = cluster !== app.cluster;
  const parts = headline(cluster, { replaying, refusal: app.poller.refusal });
  const logo = [circle(12, 12, 9.5, 'no-fill stroke-wire', stroke(4)), path('M12 2.5A9.5 9.5 0 1 1 2.5 12', 'no-fill round stroke-ink', stroke(4))];
  return h('header', null,
    h('h1', null, h('a.row.brand', { href: '#cluster' }, drawing(24, 24, logo), 'leasehold')),
    h('div.row.status', { role: 'status', 'aria-live': replaying ? 'off' : null },
      replaying
        ? h('span.chip', { key: 'replay' }, icon('replay'), 'Replay')
        : h('span.dot', { key: 'dot', class: cluster.leader ? termClass(cluster.leader.term) : 'red' }),
      h('span.headline', { class: parts.map(({ text }) => text).join(' · ').length > (replaying ? 44 : 50) && 'long' }, parts.map(({ text, bad }, i) => [
        i > 0 && h('span.separator', null, ' · '),
        i === 0 || bad ? h('b', { class: bad && 'bad' }, text) : h('span', null, text),
      ]))),
    h('nav', { 'aria-label': 'Views' }, tabs.map(([view, name]) =>
      h('a', { href: formatRoute(view), 'aria-current': view === app.route.view ? 'page' : null }, name))),
    h('div.row.tail', null,
      app.cluster.lab && modeButton(app),
      (app.api.locked || app.api.key) && iconButton('key', 'Change the API key', () => app.askForKey(), { key: 'key' }),
      h('a.btn.square', { href: '#reference', 'aria-label': 'Help', title: 'Help' }, icon('help')),
      iconButton('theme', 'Switch theme', switchTheme)));
}

const themeName = 'leasehold-theme';

export function restoreTheme() {
  document.documentElement.dataset.theme = storage('localStorage').getItem(themeName) ?? '';
}

function switchTheme() {
  const system = matchMedia('(prefers-color-scheme: dark)').matches ? 'dark' : 'light';
  const next = (document.documentElement.dataset.theme || system) === 'dark' ? 'light' : 'dark';
  storage('localStorage').setItem(themeName, next === system ? '' : next);
  restoreTheme();
}

/**
 * Offers to end manual mode, and says what a scenario or anybody else has left behind. A new cluster needs no offer.
 * @param {App} app
 */
function leftovers(app) {
  const { nodes, faults, leader, term } = app.cluster;
  const limited = [...new Set(faults.filter(({ fault }) => fault.fault === 'entry_limit').map(({ node }) => node))];
  const limits = `${limited.length > 1 ? 'limits hold' : 'a limit holds'} back the entries of ${list(limited)}`;
  const parts = new Set([
    ...nodes.filter((node) => !isUp(node) && node.presence !== 'unknown').map(({ id, presence }) => `${id} is ${presence}`),
    ...faults.map(({ node, fault }) => (fault.fault === 'entry_limit' ? limits : fault.fault === 'cut' ? 'links are cut' : `${node} has a fault`)),
  ]);
  if (parts.size === 0 && term <= 1) return null;
  if (!leader) parts.add('there is no leader');
  const details = parts.size > 0 ? `: ${list([...parts])}` : '';
  const restore = () => offerMode(app, false, 'In automatic mode, the nodes elect a leader and serve clients by themselves.');
  return [`The cluster is in manual mode, and will not recover from a failure by itself${details}. `, button('Restore the cluster…', restore)];
}

/**
 * Explains limits and problems that the drawings do not show.
 * @param {App} app
 */
export function notices(app) {
  const { cluster, history, api, poller, run, route } = app;
  const linkTo = (/** @type {string} */ address) => h('a', { href: `${location.protocol}//${address}/${location.hash}` }, address);
  const up = cluster.nodes.filter((node) => node.presence === 'up');
  const statuses = up.flatMap((node) => node.status ?? []);
  const home = statuses.find((status) => status.id === api.home);
  const diverged = statuses.find((a) => statuses.some((b) => a.applied_index === b.applied_index && a.cluster_id === b.cluster_id && a.state_hash !== b.state_hash));
  const elsewhere = !api.gateway && cluster.nodes.find((node) => node.presence === 'unreachable' && !isOpenedAt(node.address));
  const hasPolled = poller.hasFoundNothing || cluster.nodes.some((node) => node.presence !== 'unknown');
  const refusal = !api.locked && up.length === 0 && poller.refusal;
  const allSilent = !api.locked && !refusal && !history.only && up.length === 0 && hasPolled;
  const start = clusterCommand(api, 'start');
  const mirrors = api.gateway || poller.restarting ? [] : up.filter(({ id }) => id !== api.home).slice(0, 3);
  const isHomeDown = cluster.nodes.some((node) => node.id === api.home && !isUp(node) && node.presence !== 'unknown');
  const lines = [
    api.locked && 'The nodes require an API key. Enter one with the key button above.',
    refusal && `The requests of the web UI are refused: ${refusal}.`,
    home && history.only && [
      `At this address, the browser can reach only ${home.id}. To see all nodes, open the web UI at that node’s own address, ${home.address}, or through `,
      h('code', null, `${program(api)} gateway --server ${quote(home.address)}`), '.',
    ],
    allSilent && host.isPlayground && !poller.restarting && 'No node responds. In the Cluster view, click a node to restart or resume it.',
    allSilent && !host.isPlayground && [
      start ? ['No node responds. Resume the nodes if they are paused, or start them again with ', h('code', null, start), '.']
        : 'No node responds. If the nodes have stopped, start them again in the way in which you started them.',
      api.gateway && ' If the nodes are running, check the gateway, which needs a restart after the cluster was wiped or restored.',
      elsewhere && [' If the nodes are running, the node that served this page may no longer be a member; try ', linkTo(elsewhere.address), '.'],
    ],
    mirrors.length > 0 && (isHomeDown || run?.scenario.kills) && [
      `This page came from ${api.home}, which ${isHomeDown ? 'is down' : 'the scenario may kill'}. If a reload fails, open the web UI at `,
      mirrors.map(({ address }, i) => [i > 0 && ' or ', linkTo(address)]), '.',
    ],
    cluster.manual && up.length > 0 && !run && !poller.restarting && !app.transcript.isComplete && leftovers(app),
    run && route.view !== run.scenario.view &&
      [`The scenario “${run.scenario.name}” is still running. `, h('a', { href: formatRoute(run.scenario.view) }, 'Return to it'), '.'],
    diverged && `The nodes have different states at index ${diverged.applied_index}. This is a bug or a damaged disk.`,
    ...statuses.map((status) => status.waiting && status.uptime_ms > 3000 && `${status.id} is not ready: ${status.waiting}`),
  ].filter(Boolean);
  return lines.length > 0 && h('aside.notices', { 'aria-label': 'Notices' }, lines.map((line) => h('p', null, line)));
}
