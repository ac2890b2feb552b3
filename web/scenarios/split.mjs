// "Split the network": cuts the leader off from the majority, writes to both sides, and heals the cut.

import { snapshot } from '../model/history.mjs';
import { milestones } from '../model/milestones.mjs';
import { cellFinder, firstConflict } from '../model/table.mjs';
import { count, duration, list } from '../model/words.mjs';
import { sleep } from '../net/api.mjs';
import { cut, heal } from '../net/faults.mjs';
import { must, ScenarioError } from './guide.mjs';
import { awaitTraces, nextLeader, raftObstacle, stableLeader } from './raft.mjs';

/** @import { App } from '../app.mjs' */
/** @import { NodeView } from '../model/cluster.mjs' */
/** @import { FaultSpan } from '../model/history.mjs' */
/** @import { Lease } from '../model/wire.mjs' */
/** @import { Result } from '../net/api.mjs' */
/** @import { Run } from './guide.mjs' */

/** @typedef {{results: {acquire?: {token: number}}[]}} Batch */
/** @typedef {Pick<FaultSpan, 'node' | 'fault'>[]} Cuts */

// The lease outlasts the longest cut, so that it does not expire while the user reads.
const ttl = 600_000;

// The request IDs of this tab begin with this prefix, so the cleanup never releases another client's grant.
const requestPrefix = `split-${Math.random().toString(36).slice(2)}-`;
let requestCount = 0;

/** @type {import('./guide.mjs').Scenario} */
export const split = {
  name: 'Split the network',
  icon: 'split',
  teaser: 'See the logs diverge, then recover',
  pitch: 'Cut the leader off from the majority and see the logs diverge.',
  view: 'cluster',
  steps: [
    ['The leader is cut off from the majority', 'All nodes keep running, but the leader’s side can no longer reach the other side.'],
    ['The old leader cannot commit', 'It appends two requests, but they do not reach a majority. After a heartbeat timeout without a majority, it steps down.'],
    ['The logs have diverged, but only the majority can commit', 'The old leader appended its entries before stepping down. The new leader committed different entries at those indexes.'],
    ['The network heals', 'The minority learns of the new term, and the new leader overwrites its uncommitted entries. No client was told that those requests had succeeded.'],
  ],
  obstacle: raftObstacle,

  async play(app, run) {
    const { api, player, history } = app;
    const { span } = player;
    player.goLive();
    player.span = 6000;
    run.defer(() => {
      player.goLive();
      player.span = span;
    });
    run.working(1, 'Splitting the network', 'The old leader steps down within a second, so the events are recorded first and then replayed.');

    // If the user ends the scenario before the majority has a leader, the late requests commit after
    // all. So the cleanup releases whatever the scenario's clients hold.
    const suffix = app.leases.table.tokenOf('demo/late') ? `-${app.cluster.leader?.lastIndex}` : '';
    const names = [`demo/late${suffix}`, `demo/other${suffix}`];
    /** @type {Cuts} */
    const cuts = [];
    run.defer(() => releaseAll(app, names));
    run.defer(() => heal(api, cuts.splice(0)));
    const { old, leader, minority, majority, splitAt, entries, overlap, appendedAt, requests } = await strandLeader(app, run, names, cuts);
    const token = must(await acquire(app, leader.id, [[names[0], 'grace']])).results[0].acquire?.token;
    const end = Math.max(performance.now() + 700, splitAt + 3500);
    await awaitTraces(app, run, end);

    const steppedDown = milestones(history, end).findLast((mark) => mark.kind === 'stepped-down' && mark.node === old.id)?.t ?? end;
    const replay = recordUntil(app, splitAt, end);
    const size = minority.length + majority.length;

    replay(splitAt - 1000, appendedAt - 0.05);
    await run.show(1, split.steps[0][0], `All ${size} nodes keep running, but ${list(minority)} can no longer reach ${list(majority)}. ${old.id} does not know that yet.`);

    replay(appendedAt - 0.05, steppedDown + 1);
    await run.show(2, split.steps[1][0], `${old.id} appends ${requests}, but only ${minority.length} of ${size} nodes can store ${requests === 'a request' ? 'it' : 'them'}. ` +
      `After ${duration(steppedDown - splitAt)} without a majority, it steps down.`);

    if (token) app.selectedLease = { name: names[0], token };
    replay(steppedDown + 1, end);
    await run.show(3, split.steps[2][0], `${old.id} appended ${entries} before stepping down. ` +
      `The new leader, ${leader.id}, committed different entries ${overlap}.`, 'Heal the network');

    player.goLive();
    run.working(4, 'Healing the network', 'The links are restored. This, too, is recorded first and then replayed.');
    const healedAt = performance.now();
    must(await heal(api, cuts.splice(0)));
    const healed = await stableLeader(app, run);
    await run.until('the logs to agree', () => app.current().nodes.every((node) => node.commit >= leader.commit));
    const agreedAt = performance.now() + 700;
    await awaitTraces(app, run, agreedAt);
    recordUntil(app, healedAt, agreedAt)(healedAt - 1500, agreedAt);
    const learns = minority.length > 1 ? `${list(minority)} learn` : `${old.id} learns`;
    await run.show(4, split.steps[3][0], `${learns} of term ${healed.term}, and ${healed.id} overwrites ${entries}. ` +
      'No client was told that those requests had succeeded.', 'Finish');
  },
};

/**
 * Keeps the history of a period, and returns a function that plays a part of it.
 * @param {App} app
 * @param {number} start
 * @param {number} end
 */
function recordUntil({ history, player }, start, end) {
  const past = snapshot(history);
  return (/** @type {number} */ from, /** @type {number} */ to) => {
    player.span = end - start < 6000 ? 6000 : 60_000;
    player.rewind(past, end);
    player.play(from, to);
  };
}

/**
 * Cuts the leader off, sends it requests that it cannot commit, and waits for its successor. If other
 * clients are writing, the leader may append their requests instead. On a busy machine it may step
 * down before it has appended any, and then this function starts over.
 * @param {App} app
 * @param {Run} run
 * @param {string[]} names
 * @param {Cuts} cuts Receives the cuts that are active.
 */
async function strandLeader(app, run, names, cuts) {
  for (let attempt = 0; attempt < 5; attempt++) {
    const old = await stableLeader(app, run);
    const { minority, majority } = sidesOf(app, old);
    const splitAt = performance.now();
    const results = await Promise.all(minority.map((id) => cut(app.api, id, majority)));
    results.forEach((result, i) => result.ok && cuts.push({ node: minority[i], fault: result.body }));
    results.forEach(must);
    await acquire(app, old.id, [[names[0], 'frank'], [names[1], 'heidi']]);
    const leader = await nextLeader(app, run, old.term);
    await awaitTraces(app, run, performance.now());
    const divergence = divergenceOf(app, old.id);
    if (divergence) return { old, leader, minority, majority, splitAt, ...divergence };
    must(await heal(app.api, cuts.splice(0)));
    await awaitTraces(app, run, performance.now() + 1000);
  }
  throw new ScenarioError('The leader stepped down before the requests reached it, so the logs did not diverge. This machine may be too busy.');
}

/**
 * Divides the nodes into the leader with as many of its neighbours as a majority can spare, and the rest.
 * @param {App} app
 * @param {NodeView} leader
 */
function sidesOf(app, leader) {
  const { nodes, majority } = app.current();
  const voters = nodes.filter((node) => node.voter).map(({ id }) => id);
  const size = voters.length - majority;
  const start = Math.max(0, Math.min(voters.indexOf(leader.id) - (voters.indexOf(leader.id) < voters.length / 2 ? size - 1 : 0), voters.length - size));
  const minority = voters.slice(start, start + size);
  return { minority, majority: nodes.map(({ id }) => id).filter((id) => !minority.includes(id)) };
}

/**
 * Sends acquires as one batch, which the leader appends in a single write.
 * @param {App} app
 * @param {string} id
 * @param {[name: string, holder: string][]} leases
 * @returns {Promise<Result<Batch>>}
 */
const acquire = ({ api }, id, leases) => {
  const calls = leases.map(([name, holder]) => ({ acquire: { name, holder, ttl_ms: ttl, request_id: requestPrefix + ++requestCount } }));
  return api.request(id, '/v1/batch?via=page', { body: { calls } });
};

/**
 * Describes the entries with which the old leader's log conflicts, or returns null if there are none.
 * @param {App} app
 * @param {string} id
 */
function divergenceOf(app, id) {
  const cluster = app.current();
  const node = cluster.nodes.find((one) => one.id === id);
  const first = firstConflict(cluster, cellFinder([app.history], cluster, cluster.t));
  const version = app.history.nodes.get(id)?.log.get(first)?.at(-1);
  if (!node || !version) return null;
  const n = node.lastIndex - first + 1;
  const entries = n === 1 ? `entry ${first}` : `entries ${first} ${n === 2 ? 'and' : 'to'} ${node.lastIndex}`;
  const overlap = node.lastIndex <= (cluster.leader?.commit ?? 0) ? 'at those indexes' : `from index ${first} on`;
  return { entries, overlap, requests: ['a request', 'two requests'][n - 1] ?? count(n, 'request'), appendedAt: version.from };
}

/**
 * Releases the leases that the scenario's clients hold. The fate of their requests is certain only
 * when all nodes follow one leader, so it waits for that, for half a minute at most.
 * @param {App} app
 * @param {string[]} names
 */
async function releaseAll(app, names) {
  if (names.includes(app.selectedLease?.name ?? '')) app.selectedLease = null;
  for (let attempt = 0, rest = names; attempt < 60 && rest.length > 0; attempt++) {
    await sleep(500);
    const { leader, nodes } = app.current();
    if (!leader || nodes.some((node) => node.presence === 'up' && (node.term !== leader.term || node.leader !== leader.id))) continue;
    const released = await Promise.all(rest.map((name) => release(app, name)));
    rest = rest.filter((_, i) => !released[i]);
  }
}

/**
 * Returns whether the scenario's clients are known not to hold a lease any more.
 * @param {App} app
 * @param {string} name
 */
async function release({ api }, name) {
  /** @type {Result<Lease>} */
  const lease = await api.requestLeader(`/v1/leases/${name}`);
  if (!lease.ok) return lease.status === 401 || lease.status === 403;
  const { holder, token, request_id: requestID } = lease.body;
  return !requestID?.startsWith(requestPrefix) || (await api.requestLeader('/v1/release', { body: { name, holder, token } })).ok;
}
