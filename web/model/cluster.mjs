// Derives the state of the cluster at any time from the history.

import { allNodes, lifeOf } from './history.mjs';
import { endsProcess, outageAt } from './outages.mjs';
import { snapshotAt } from './snapshots.mjs';
import { initialState, stateAt, stepIndex } from './steps.mjs';

/** @import { FaultSpan, History, NodeHistory } from './history.mjs' */
/** @import { Outage, Silence } from './outages.mjs' */
/** @import { Snapshot } from './snapshots.mjs' */
/** @import { RaftState } from './steps.mjs' */
/** @import { Fault, Status } from './wire.mjs' */

/**
 * A node is 'indirect' if only its peers can see it, 'foreign' if it belongs to another cluster, and
 * 'unknown' if there is no report about it for that time.
 * @typedef {'up' | Silence | 'indirect' | 'foreign' | 'unknown'} Presence
 */

/**
 * @typedef {object} NodeFacts
 * @property {string} id
 * @property {string} address
 * @property {boolean} voter
 * @property {Presence} presence If the node is not up, its Raft state is the last known one.
 * @property {number} sinceContact How long ago the heartbeat timer was reset. NaN if that is unknown.
 * @property {boolean} manual Whether the node ran with --lab-manual at that time.
 * @property {number} heartbeatTimeout The timeout that the node had at that time, or NaN.
 * @property {number} staleFor The age of the Raft state of a node that is up, if its report is overdue, and otherwise 0.
 *   A stale state must not be combined with the states of other nodes.
 * @property {boolean} late Whether the time of the view is after the node's latest report, however briefly.
 * @property {Snapshot | null} snapshot
 * @property {Status | null} status The latest status, whatever the time of the view.
 */

/** @typedef {NodeFacts & RaftState} NodeView */

/**
 * @typedef {object} Cluster
 * @property {number} t
 * @property {NodeView[]} nodes
 * @property {NodeView | null} leader The running leader with the highest term.
 * @property {number} term The highest term of any node.
 * @property {number} majority
 * @property {NodeView[][]} groups The nodes that can reach each other. The group with the most voters is last.
 * @property {(from: string, to: string) => boolean} blocked Whether messages cannot pass.
 * @property {FaultSpan[]} faults The active faults.
 * @property {boolean} slow Whether reports arrive slowly, so that the picture may be seconds old.
 * @property {boolean} lab Whether any node runs with --lab.
 * @property {boolean} control Whether any node runs with --lab-control.
 * @property {boolean} manual Whether the nodes run with --lab-manual, so that no timer fires by itself.
 * @property {(from: string, to: string) => number} limit The highest index that one node may send to another, or Infinity.
 * @property {number} heartbeatTimeout
 */

// A node needs a moment to notice that a peer has started, or that a cut has ended.
const probeDelay = 1500;

/**
 * Returns the age at which a report is overdue. With a fixed age, a healthy cluster would flicker on any
 * computer that takes about that long for a poll.
 * @param {NodeHistory} node
 */
const overdue = ({ pace }) => Math.max(2000, 4 * pace);

/** @param {NodeView} node */
export const isUp = (node) => node.presence === 'up' || node.presence === 'indirect';

/** @type {(node: NodeView) => boolean} A node without a report counts, because nothing shows that it is down. */
export const mayRun = (node) => isUp(node) || node.presence === 'unknown';

/** @type {(cluster: Cluster) => boolean} Reports whether the leader may be a node whose first poll is still in flight. */
export const isConnecting = ({ leader, nodes }) => !leader && nodes.some((node) => node.presence === 'unknown' && !node.status);

/**
 * Returns the voters that may be able to respond to a node, including the node itself. A request needs both directions of a link.
 * @param {Cluster} cluster
 * @param {string} id
 */
export const votersReached = ({ nodes, blocked }, id) => nodes.filter((node) =>
  node.voter && mayRun(node) && (node.id === id || !(blocked(id, node.id) || blocked(node.id, id))));

/**
 * Returns the voters that may be able to reach a majority. Without such a voter, there is no quorum.
 * @param {Cluster} cluster
 */
export const connectedVoters = (cluster) => cluster.nodes.filter((node) => {
  const reached = votersReached(cluster, node.id);
  return reached.includes(node) && reached.length >= cluster.majority;
});

/**
 * Says why there is no quorum among the nodes that respond, as the start of a sentence. It returns '' if there may be one,
 * or if no node responds, which says more about the browser's connection than about the cluster.
 * @param {Cluster} cluster
 */
export function whyNoQuorum(cluster) {
  const { nodes, majority } = cluster;
  const voters = nodes.filter((node) => node.voter);
  const up = voters.filter(isUp).length;
  if (voters.length === 0 || !nodes.some(isUp) || connectedVoters(cluster).length > 0) return '';
  if (up >= majority) return `links are cut, so no voter reaches ${majority} of the ${voters.length} voters`;
  return `${up > 0 ? `only ${up}` : 'none'} of ${voters.length} voters ${up > 1 ? 'respond' : 'responds'}, and a majority is ${majority}`;
}

/**
 * Returns the highest commit index that a node has reported up to a time. Each restart resets the index to 0.
 * @param {NodeHistory | undefined} node
 * @param {number} t
 */
export const highestCommit = (node, t) => Math.max(0, ...node?.boots.map((boot) => stateAt({ boots: [boot] }, t).commit) ?? []);

/**
 * Returns how far the log was committed at the time of the cluster, or NaN if restarts have hidden that.
 * @param {History} history
 * @param {Cluster} cluster
 */
export function committedIndex(history, { t, nodes, majority }) {
  const reported = Math.max(0, ...allNodes(history).map((node) => highestCommit(node, t)));
  if (nodes.filter((node) => isUp(node) && node.commit > 0).length >= majority) return reported;
  // Any entry that a process finds on its disk may be committed. Only entry 1 exists in a new cluster too.
  const currentOrNext = allNodes(history).map(({ boots }) => boots.find((boot) => boot.knownUntil + boot.offset >= t) ?? boots.at(-1));
  const stored = Math.max(...currentOrNext.map((boot) => boot?.changes[0]?.state.lastIndex ?? 0));
  return stored > Math.max(1, reported) ? NaN : reported;
}

/**
 * @param {Fault} fault
 * @param {string} peer
 */
const covers = ({ peers }, peer) => !peers?.length || peers.includes(peer);

/**
 * @param {History} history
 * @param {number} t
 * @returns {Cluster}
 */
export function clusterAt(history, t) {
  const members = (history.memberships.findLast(({ from }) => from <= t) ?? history.memberships[0])?.members;
  const nodes = allNodes(history).flatMap((node) => {
    const suffrage = members ? members.find(({ id }) => id === node.id)?.suffrage : 'voter';
    return suffrage ? [{ ...nodeAt(history, node, t), voter: suffrage === 'voter' }] : [];
  });
  const statuses = nodes.flatMap((node) => node.status ?? []);
  const leaders = nodes.filter((node) => isUp(node) && node.role === 'leader').sort((a, b) => b.term - a.term);
  const isMember = (/** @type {string} */ id) => nodes.some((node) => node.id === id);
  const faults = history.faults.filter((span) => span.from <= t && t < span.to && isMember(span.node) && !hasDied(history, span, t));
  const blocked = (/** @type {string} */ from, /** @type {string} */ to) =>
    isCut(faults, from, to) || (hasLost(history, from, to, t) && hasLost(history, to, from, t));
  return {
    t,
    nodes,
    leader: leaders[0] ?? null,
    term: Math.max(0, ...nodes.map((node) => node.term)),
    majority: Math.floor(nodes.filter((node) => node.voter).length / 2) + 1,
    groups: groupsOf(nodes, blocked),
    blocked,
    faults,
    slow: history.slow,
    lab: statuses.some((status) => status.lab),
    control: statuses.some((status) => status.control),
    manual: (nodes.some(isUp) ? nodes.filter(isUp) : nodes).some((node) => node.manual),
    limit: (from, to) => limitOn(faults, from, to)?.fault.index ?? Infinity,
    heartbeatTimeout: nodes.find((node) => isUp(node) && node.heartbeatTimeout)?.heartbeatTimeout ?? NaN,
  };
}

/**
 * @param {History} history
 * @param {NodeHistory} node
 * @param {number} t
 * @returns {Omit<NodeView, 'voter'>}
 */
function nodeAt(history, node, t) {
  const { manual = false, heartbeatTimeout = NaN } = node.boots.findLast(({ offset }) => offset <= t) ?? node.boots[0] ?? {};
  const { id, address, status } = node;
  const facts = { id, address, status, manual, heartbeatTimeout, sinceContact: NaN, staleFor: 0, late: false, snapshot: snapshotAt(node, t) };
  if (node.responds && lifeOf(node.status) && lifeOf(node.status) !== history.life) return { ...facts, ...initialState, presence: 'foreign' };
  if (history.only ? history.only !== node.id : node.boots.length === 0) return { ...facts, ...hearsay(history, node, t) };

  const outage = outageAt(node, t);
  const boot = node.boots.findLast((one) => stepIndex(one, t) >= 0);
  // The trace is empty until Raft starts, which happens only when the cluster has formed.
  const forming = node.boots.some((one) => one.steps.length === 0 && one.offset <= t);
  if (!boot) return { ...facts, ...initialState, presence: outage?.state ?? (forming ? 'up' : 'unknown') };
  const step = boot.steps[stepIndex(boot, t)];
  // The timer advances only as far as the trace proves that no heartbeat has arrived.
  const ms = t - boot.offset;
  const observed = step.record ? Math.min(ms, boot.knownUntil) : step.ms;
  const inGap = boot.gaps.some(({ from, to }) => from < ms && ms < to);
  const restarting = node.boots.some((later) => later.offset > boot.offset && later.offset <= t);
  const state = restarting ? { ...step.state, role: initialState.role } : step.state;
  const witness = outage && witnessOf(history, node.id, outage, t);
  if (witness) {
    const { leader, term } = stateAt(witness, t);
    const leads = leader === id && !endsProcess(outage); // peers name a crashed leader until the next election
    return { ...facts, ...state, presence: 'indirect', role: leads ? 'leader' : 'follower', term: leads ? term : state.term };
  }
  const staleFor = !outage && !restarting && ms - boot.knownUntil > overdue(node) ? ms - boot.knownUntil : 0;
  return { ...facts, ...state, presence: outage?.state ?? 'up', sinceContact: inGap ? NaN : observed - step.contact, staleFor, late: ms > boot.knownUntil };
}

/**
 * Reports whether the process that had a fault has ended, and the fault with it.
 * @param {History} history
 * @param {FaultSpan} span
 * @param {number} t
 */
const hasDied = ({ nodes, removed }, span, t) => (nodes.get(span.node) ?? removed.get(span.node))?.outages
  .some((outage) => endsProcess(outage) && span.listedAt <= outage.latest && outage.from < t);

/** @type {(history: History, id: string, peer: string, t: number) => boolean} */
const isLinkLost = ({ lostLinks }, id, peer, t) => lostLinks.some((link) => link.node === id && link.peer === peer && link.from <= t && t < link.to);

/**
 * Returns a peer that has heard from a silent node since the browser last learned of the outage.
 * That proves only that the node is running.
 * @param {History} history
 * @param {string} id
 * @param {Outage} outage
 * @param {number} t
 */
function witnessOf(history, id, { latest, confirmed = latest, to }, t) {
  const since = Math.max(latest, confirmed);
  if (to < Infinity || t <= since) return null;
  return [...history.nodes.values()].find((other) => {
    const heard = other.statusAt - (other.status?.peers?.find((peer) => peer.id === id)?.last_heard_ms ?? Infinity);
    return other.responds && heard > since && !isLinkLost(history, other.id, id, t);
  });
}

/**
 * Describes a node that the browser cannot poll by what its peers say about it.
 * @param {History} history
 * @param {NodeHistory} node
 * @param {number} t
 * @returns {RaftState & {presence: Presence}}
 */
function hearsay(history, node, t) {
  const outage = outageAt(node, t);
  if (outage && outage.state !== 'unreachable') return { ...initialState, presence: outage.state };
  const reaches = (/** @type {NodeHistory} */ { id, status }) => status?.peers?.some((peer) => peer.id === node.id) && !isLinkLost(history, id, node.id, t);
  const witness = [...history.nodes.values()].find((other) => other.responds && (!history.only || history.only === other.id) && reaches(other));
  if (!witness) return { ...initialState, presence: outage || history.only ? 'unreachable' : 'unknown' };
  if (!outage && !history.only) return { ...initialState, presence: 'unknown' }; // its first poll is in flight
  const { leader, term } = stateAt(witness, t);
  return { ...initialState, presence: 'indirect', ...(leader === node.id && { role: 'leader', term }) };
}

/**
 * @param {FaultSpan[]} faults
 * @param {string} from
 * @param {string} to
 */
export function isCut(faults, from, to) {
  return faults.some(({ node, fault }) => fault.fault === 'cut' &&
    ((node === from && covers(fault, to) && fault.direction !== 'in') || (node === to && covers(fault, from) && fault.direction !== 'out')));
}

/**
 * Returns the entry limit that applies from one node to another, which is the newest.
 * @param {FaultSpan[]} faults
 * @param {string} from
 * @param {string} to
 */
export const limitOn = (faults, from, to) =>
  faults.findLast(({ node, fault }) => fault.fault === 'entry_limit' && node === from && from !== to && covers(fault, to));

/**
 * Reports whether a running node has been unable to reach a running peer for a while, and no cut explains that.
 * @param {History} history
 * @param {string} id
 * @param {string} peer
 * @param {number} t
 */
function hasLost(history, id, peer, t) {
  const since = t - probeDelay;
  if (!history.lostLinks.some((link) => link.node === id && link.peer === peer && link.from <= since && t < link.to)) return false;
  const recent = (/** @type {{from: number, to: number}} */ span) => span.from <= t && span.to > since;
  const faults = history.faults.filter(recent);
  return !isCut(faults, id, peer) && !isCut(faults, peer, id) && !history.nodes.get(peer)?.outages.some(recent);
}

/**
 * Divides the nodes into the sides of a partition. The blocked links come from the active cuts, and from
 * the peers that each node reports as reachable. A cut that divides nothing is marked on its link instead.
 * @param {NodeView[]} nodes
 * @param {Cluster['blocked']} blocked
 */
function groupsOf(nodes, blocked) {
  /** @type {NodeView[][]} */
  let groups = [];
  const linked = (/** @type {NodeView} */ a, /** @type {NodeView} */ b) => !blocked(a.id, b.id) || !blocked(b.id, a.id);
  for (const node of nodes.filter(mayRun)) {
    const joined = groups.filter((group) => group.some((other) => linked(node, other)));
    groups = [...groups.filter((group) => !joined.includes(group)), [...joined.flat(), node]];
  }
  const voters = (/** @type {NodeView[]} */ group) => group.filter((node) => node.voter).length;
  groups.sort((a, b) => voters(a) - voters(b));
  // A silent node connects no groups. It is drawn in the largest group from which it is not cut off.
  for (const node of nodes.filter((one) => !mayRun(one))) {
    const group = groups.findLast((members) => members.some((other) => linked(node, other)));
    if (group) group.push(node);
    else groups.unshift([node]);
  }
  return groups.map((group) => nodes.filter((node) => group.includes(node)));
}
