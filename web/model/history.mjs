// The history is everything that the nodes have reported about Raft. It is a pure function of the
// reports: this directory has no clock, no network and no DOM. cluster.mjs derives the picture for
// any time from it, which is why the live view, the scrubber and the replay share their code.
//
// All times are milliseconds on the browser's monotonic clock, unless a comment says otherwise.

import { addEntries, addStored, forgetEntries } from './log.mjs';
import { addOutage, addRunning, endsProcess, outageAt, settleOutages } from './outages.mjs';
import { addCompaction } from './snapshots.mjs';
import { addStatus, addTrace, estimateOffset, forgetSteps, newBoot } from './steps.mjs';

/** @import { Log } from './log.mjs' */
/** @import { Outage, Silence } from './outages.mjs' */
/** @import { Compaction } from './snapshots.mjs' */
/** @import { Boot } from './steps.mjs' */
/** @import { Address, Fault, LogEntry, Member, Status, Trace } from './wire.mjs' */

/**
 * @typedef {object} NodeHistory
 * @property {string} id
 * @property {string} address
 * @property {Status | null} status The latest status.
 * @property {number} statusAt When it was requested.
 * @property {number} pace The recent average of the time between two of its reports.
 * @property {boolean} responds Whether the latest poll succeeded.
 * @property {Boot[]} boots Oldest first.
 * @property {Outage[]} outages Oldest first.
 * @property {{state?: Silence, earliest: number, latest: number}[]} commands The kills, pauses and starts in other nodes' traces that have not been applied yet. A start has no state.
 * @property {Log} log
 * @property {Compaction[]} compactions Oldest first.
 */

/**
 * A fault that ends early ends when it was last seen. The next status, at `endedBy`, no longer had it.
 * If that status has a new fault of the same kind, the old fault lasts until the new one begins, because no report shows a gap.
 * For the same reason, a fault lasts until the crash if that status comes from a new process.
 * @typedef {{node: string, fault: Fault, from: number, to: number, listedAt: number, endedBy?: number}} FaultSpan
 */

/** @typedef {{node: string, peer: string, from: number, to: number}} LostLink A node could not reach a peer. */

/** @typedef {{from: number, members: Member[]}} Membership The cluster's configuration from a time on. */

/**
 * @typedef {object} History
 * @property {string} life Identifies the cluster. It changes when the cluster is recreated or restored.
 * @property {Map<string, NodeHistory>} nodes The current members, in order of their IDs.
 * @property {Map<string, NodeHistory>} removed The nodes that only an earlier membership contains.
 * @property {Membership[]} memberships Oldest first. While it is empty, the nodes come from the peers in a status.
 * @property {string} only The only node that the browser can poll, or '' if it can poll all nodes.
 * @property {FaultSpan[]} faults
 * @property {LostLink[]} lostLinks
 * @property {boolean} slow Whether the reports arrive so slowly that the user should know.
 */

/**
 * @typedef {{type: 'poll', sentAt: number, status: Status, only: boolean, trace: TracePage | null}
 *   | {type: 'silence', id: string, at: number}
 *   | {type: 'process', id: string, state: string, commanded: boolean, sentAt: number, at: number}
 *   | {type: 'found', nodes: Address[]}
 *   | {type: 'members', members: Member[], at: number}
 *   | {type: 'log', id: string, entries: LogEntry[], commit: number, at: number}
 *   | {type: 'compacted', id: string, snapshot: number, replaced: number, at: number}
 *   | {type: 'tick', at: number}} Report
 */

/** @typedef {{body: Trace, sentAt: number, at: number}} TracePage */

/** The history covers this many milliseconds, or fewer if the nodes are very busy. */
export const retention = 300_000;

// An idle cluster of five nodes produces about 100,000 steps in five minutes.
const maxSteps = 120_000;
const maxBoots = 32;
const maxSpans = 1024;
const negligibleShift = 25;

/** @type {Record<string, Silence | undefined>} A dead process may have crashed, or shut down after a signal. */
const silences = { kill: 'down', dead: 'down', pause: 'paused', paused: 'paused', stopped: 'stopped' };

/** @returns {History} */
export const newHistory = () => ({ life: '', nodes: new Map(), removed: new Map(), memberships: [], only: '', faults: [], lostLinks: [], slow: false });

/**
 * Pads the numbers in an ID, so that n9 comes before n10.
 * @param {string} id
 */
const sortKey = (id) => id.replace(/\d+/g, (digits) => digits.padStart(10, '0'));

/** @param {NodeHistory[]} nodes */
const byID = (nodes) => new Map(nodes.sort((a, b) => (sortKey(a.id) < sortKey(b.id) ? -1 : 1)).map((node) => [node.id, node]));

/**
 * Returns the current and the removed members, in order of their IDs.
 * @param {History} history
 */
export const allNodes = ({ nodes, removed }) => [...(removed.size > 0 ? byID([...nodes.values(), ...removed.values()]) : nodes).values()];

/** @param {Status | null} status */
export const lifeOf = (status) => status?.life_id || status?.cluster_id || '';

/**
 * Reports whether a node is in the cluster that the history follows. A node names its cluster only after
 * it has applied an entry. In manual mode, that can take any time, so the node is not waited for.
 * @param {History} history
 * @param {Status | null} status
 */
export const belongs = (history, status) => (lifeOf(status) ? lifeOf(status) === history.life : Boolean(status?.manual));

/**
 * Adds a report to the history.
 * @param {History} history
 * @param {Report} report
 */
export function record(history, report) {
  if (report.type === 'poll') return addPoll(history, report);
  if (report.type === 'found') return report.nodes.forEach((node) => ensureNode(history, node));
  if (report.type === 'members') return setMembers(history, report.members, report.at);
  if (report.type === 'tick') return forget(history, report.at);
  const node = history.nodes.get(report.id);
  if (!node) return;
  if (report.type === 'log') return addEntries(node.log, report.entries, report.commit, report.at);
  if (report.type === 'compacted') return addCompaction(node, report.snapshot, report.replaced, report.at);
  const heard = Math.min(node.statusAt, report.at);
  if (report.type === 'silence') {
    node.responds = false;
    return addOutage(history, node, { state: 'unreachable', earliest: heard, latest: report.at, commanded: false });
  }
  const state = silences[report.state];
  if (!state) return addRunning(node, report.sentAt);
  node.responds = false;
  addCommands(history, node);
  const { commanded, sentAt, at } = report;
  addOutage(history, node, { state, earliest: commanded ? sentAt : heard, latest: at, commanded, confirmed: sentAt });
}

/**
 * Returns a copy that keeps its past while the original forgets it. Its nodes include the removed ones.
 * @param {History} history
 * @returns {History}
 */
export function snapshot(history) {
  const copy = (/** @type {NodeHistory} */ node) => ({
    ...node,
    boots: node.boots.map((boot) => ({ ...boot, steps: [...boot.steps], changes: [...boot.changes], gaps: [...boot.gaps] })),
    outages: node.outages.map((outage) => ({ ...outage })),
    log: new Map(node.log),
  });
  const nodes = byID(allNodes(history).map(copy));
  return { ...history, nodes, removed: new Map(), faults: [...history.faults], lostLinks: [...history.lostLinks] };
}

/**
 * Limits a snapshot to the given members, at all times.
 * @param {History} history
 * @param {Member[]} members
 */
export function limitTo(history, members) {
  setMembers(history, members, -Infinity);
  history.memberships = [{ from: -Infinity, members }];
}

/**
 * @param {History} history
 * @param {Address} member
 */
function ensureNode(history, { id, address }) {
  let node = history.nodes.get(id);
  if (!node) {
    node = history.removed.get(id) ?? { id, address, status: null, statusAt: -Infinity, pace: 0, responds: false, boots: [], outages: [], commands: [], log: new Map(), compactions: [] };
    history.removed.delete(id);
    history.nodes = byID([...history.nodes.values(), node]);
  }
  return node;
}

/**
 * @param {History} history
 * @param {Member[]} members
 * @param {number} at
 */
function setMembers(history, members, at) {
  if (members.length === 0) return;
  const summary = (/** @type {Member[]} */ list) => list.map(({ id, suffrage }) => `${id} ${suffrage}`).join();
  if (summary(members) !== summary(history.memberships.at(-1)?.members ?? [])) history.memberships = [...history.memberships, { from: at, members }];
  for (const [id, node] of history.nodes) {
    if (members.some((member) => member.id === id)) continue;
    history.nodes.delete(id);
    history.removed.set(id, { ...node, responds: false });
  }
  for (const member of members) ensureNode(history, member).address = member.address;
}

/**
 * @param {History} history
 * @param {Extract<Report, {type: 'poll'}>} report
 */
function addPoll(history, { sentAt, status, only, trace }) {
  // A term never falls, so this node has been wiped. A cluster that has committed nothing has no ID to show that.
  const isWiped = !history.life && status.term === 1 && (history.nodes.get(status.id)?.status?.term ?? 0) > 1;
  if (isWiped) Object.assign(history, newHistory());
  history.only = only ? status.id : '';
  const knowsMembers = history.memberships.length > 0;
  if (knowsMembers && !history.nodes.has(status.id) && lifeOf(status) === history.life) return;
  const previousAt = ensureNode(history, status).statusAt;
  followPace(history, ensureNode(history, status), sentAt - previousAt);
  Object.assign(ensureNode(history, status), { status, statusAt: sentAt, responds: true });
  followLife(history);
  if (lifeOf(status) && lifeOf(status) !== history.life) return;
  if (!knowsMembers) status.peers?.forEach((peer) => ensureNode(history, peer));

  const node = ensureNode(history, status);
  followLinks(history, status, sentAt);
  let since = sentAt;
  if (trace) {
    since = addTracePage(history, node, trace) ?? sentAt;
  } else if (!status.lab || !node.boots.at(-1)?.id) {
    // Without a trace, a node has restarted if its uptime has gone back, or if it had a trace before.
    const last = node.boots.at(-1);
    const boot = last && status.uptime_ms >= last.knownUntil - 1 && !last.id ? last : addBoot(node, '', sentAt - status.uptime_ms);
    boot.offset = Math.max(boot.offset, sentAt - status.uptime_ms);
    setModes(boot, status);
    addStatus(boot, status);
  }
  addCommands(history, node);
  settleOutages(history, since);
  followFaults(history, status, previousAt, sentAt); // needs the settled time of a crash
}

/**
 * @param {History} history
 * @param {NodeHistory} node
 * @param {number} interval The time since its previous report.
 */
function followPace(history, node, interval) {
  if (node.responds) node.pace = Math.max(interval / 2, node.pace + (interval - node.pace) / 4); // it rises faster than it falls
  const limit = history.slow ? 500 : 2000; // two limits keep the label steady
  history.slow = [...history.nodes.values()].some(({ responds, pace }) => responds && pace > limit);
}

/**
 * Turns the kills, pauses and starts of a node into outages. After a reload they may be long past, so this
 * must wait until the node or the process control has reported on the present.
 * @param {History} history
 * @param {NodeHistory} node
 */
function addCommands(history, node) {
  for (const { state, earliest, latest } of node.commands.splice(0).sort((a, b) => a.latest - b.latest)) {
    const outage = outageAt(node, latest);
    if (state) addOutage(history, node, { state, earliest, latest, commanded: true });
    // The trace of the started process may have been lost since. A later confirmation belongs to a later crash.
    else if (outage?.state === 'down' && (outage.confirmed ?? -Infinity) < latest) outage.to = latest;
  }
}

/**
 * Returns the time of the first new step, if there is one.
 * @param {History} history
 * @param {NodeHistory} node
 * @param {TracePage} page
 */
function addTracePage(history, node, { body, sentAt, at }) {
  const boot = node.boots.find(({ id }) => id === body.boot_id) ?? addBoot(node, body.boot_id, 0);
  const offsets = offsetsOf(node);
  estimateOffset(boot, body.now_us / 1000, sentAt, at);
  if (boot.seq > 0) redateLog(node, offsets);
  setModes(boot, node.status);
  const steps = addTrace(boot, body);
  const lastIndex = steps.at(-1)?.state.lastIndex ?? 0;
  for (const { ms, record: traced } of steps) {
    if (traced?.stored === 'append' || traced?.stored === 'delete') addStored(node.log, traced, ms + boot.offset, lastIndex);
    if (traced?.type !== 'control' || !traced.success) continue;
    const [target, state] = [history.nodes.get(traced.peer ?? ''), silences[traced.action ?? '']];
    const earliest = (traced.began_us ?? 0) / 1000 + boot.offset;
    if (!target || (!state && traced.action !== 'start')) continue;
    target.commands.push({ state, earliest, latest: ms + boot.offset });
    if (target.boots.length > 0 || target.outages.some((outage) => outage.confirmed !== undefined)) addCommands(history, target);
  }
  return steps.length > 0 ? steps[0].ms + boot.offset : undefined;
}

/** @param {NodeHistory} node */
export const offsetsOf = ({ boots }) => boots.map(({ offset }) => offset);

/**
 * Moves the times in a node's log by as much as its clocks have been corrected, unless that is negligible.
 * @param {NodeHistory} node
 * @param {number[]} offsets The offsets of its boots before the correction.
 */
export function redateLog({ boots, log }, offsets) {
  const shifts = boots.map(({ offset }, i) => offset - offsets[i]);
  if (shifts.every((shift) => Math.abs(shift) < negligibleShift)) return;
  const shiftAt = (/** @type {number} */ t) => shifts[offsets.findLastIndex((offset) => offset <= t)] ?? 0;
  for (const [index, versions] of log) log.set(index, versions.map((one) => (one.traced ? { ...one, from: one.from + shiftAt(one.from) } : one)));
}

/**
 * A restart can change the flags of a node, so each process keeps its own.
 * @param {Boot} boot
 * @param {Status | null} status
 */
function setModes(boot, status) {
  Object.assign(boot, { manual: status?.manual, heartbeatTimeout: status?.heartbeat_timeout_ms });
}

/**
 * @param {NodeHistory} node
 * @param {string} id
 * @param {number} offset
 */
function addBoot(node, id, offset) {
  const boot = newBoot(id, offset);
  node.boots = [...node.boots, boot].slice(-maxBoots);
  return boot;
}

/**
 * Wiped nodes form a new cluster under the old addresses, possibly while other nodes still run in
 * the old cluster. The history follows the cluster with the most responding nodes, and starts over
 * when that is another one.
 * @param {History} history
 */
function followLife(history) {
  const responding = [...history.nodes.values()].filter((node) => node.responds);
  const lives = responding.map((node) => lifeOf(node.status)).filter(Boolean);
  const size = (/** @type {string} */ life) => lives.filter((other) => other === life).length;
  // A new cluster in manual mode has no name until the user holds its first election. If a majority
  // has only the first entry, nothing has ever been committed.
  const isNew = lives.length === 0 && responding.every(({ status }) => status?.manual && status.last_index === 1 && 2 * responding.length > (status.peers?.length ?? 0) + 1);
  const largest = isNew ? '' : lives.reduce((best, life) => (size(life) > size(best) ? life : best), history.life);
  if (largest === history.life) return;
  if (history.life) {
    const nodes = responding.filter((node) => lifeOf(node.status) === largest);
    Object.assign(history, newHistory(), { only: history.only });
    for (const node of nodes) Object.assign(ensureNode(history, node), { status: node.status, statusAt: node.statusAt, responds: true });
  }
  history.life = largest;
}

/**
 * @param {History} history
 * @param {Status} status
 * @param {number} previousAt When the previous status was requested.
 * @param {number} at
 */
function followFaults(history, { id: node, faults = [], uptime_ms: uptime }, previousAt, at) {
  const restarted = at - uptime > previousAt;
  const active = history.faults.filter((span) => span.node === node && span.to > previousAt);
  const begun = [];
  for (const fault of faults) {
    const to = at + fault.remaining_ms;
    const span = !restarted && active.find((known) => known.fault.id === fault.id);
    if (span) Object.assign(span, { to, listedAt: at });
    else begun.push({ node, fault, from: to - fault.duration_ms, to, listedAt: at });
  }
  const outages = history.nodes.get(node)?.outages ?? [];
  const pause = outages.findLast(({ state }) => state === 'paused');
  const resumedAt = pause && !restarted ? Math.min(pause.to, at) : -Infinity; // a paused node cannot end a fault
  const crash = restarted ? outages.find(({ state, latest }) => state !== 'paused' && latest >= previousAt) : undefined;
  const isCrashDated = crash?.dated && endsProcess(crash); // an unreachable node may have kept running
  for (const span of active) {
    const endedEarly = restarted || (span.to > at && !faults.some(({ id }) => id === span.fault.id));
    if (!endedEarly) continue;
    const successor = restarted ? undefined : begun.find(({ fault }) => fault.fault === span.fault.fault);
    const end = Math.max(previousAt, resumedAt, span.from + 1, (successor ?? crash)?.from ?? -Infinity);
    Object.assign(span, { to: Math.min(span.to, end), endedBy: successor || isCrashDated ? undefined : at });
  }
  if (begun.length > 0) history.faults = [...history.faults, ...begun].slice(-maxSpans);
}

/**
 * @param {History} history
 * @param {Status} status
 * @param {number} at
 */
function followLinks(history, { id: node, peers }, at) {
  for (const { id: peer, reachable } of peers ?? []) {
    const open = history.lostLinks.findLast((link) => link.node === node && link.peer === peer && link.to === Infinity);
    if (open && reachable) open.to = at;
    if (!open && !reachable) history.lostLinks = [...history.lostLinks, { node, peer, from: at, to: Infinity }].slice(-maxSpans);
  }
}

/**
 * @param {History} history
 * @param {number} now
 */
function forget(history, now) {
  const boots = [...history.nodes.values()].flatMap((node) => node.boots);
  const excess = 1 - maxSteps / boots.reduce((sum, boot) => sum + boot.steps.length, 0);
  for (const boot of boots) {
    const oldest = excess > 0 ? boot.steps[Math.floor(boot.steps.length * excess)]?.ms + boot.offset : -Infinity;
    forgetSteps(boot, Math.max(now - retention, oldest || -Infinity));
  }
  for (const node of history.nodes.values()) forgetEntries(node.log);
  history.memberships = history.memberships.filter((_, i, all) => (all[i + 1]?.from ?? now) > now - retention);
  for (const id of history.removed.keys()) {
    if (!history.memberships.some(({ members }) => members.some((member) => member.id === id))) history.removed.delete(id);
  }
}
