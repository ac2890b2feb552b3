// Finds the turning points in the history: elections, snapshots, outages and faults. The timeline marks
// them, and the Events view lists them.

import { allNodes } from './history.mjs';
import { endOf, isCutBetweenNodes, networkChanges, sameMoment } from './network.mjs';
import { endsProcess, isEndDated } from './outages.mjs';
import { stepIndex, stepsBetween } from './steps.mjs';

/** @import { FaultSpan, History, NodeHistory } from './history.mjs' */
/** @import { NetworkChange } from './network.mjs' */
/** @import { Silence } from './outages.mjs' */
/** @import { Boot } from './steps.mjs' */

/**
 * @typedef {object} Election
 * @property {'elected'} kind
 * @property {number} t When the node became the leader.
 * @property {string} node
 * @property {number} term
 * @property {boolean} replayable Whether the winner's trace contains the election.
 * @property {string[]} voters The other nodes whose votes it had when it won.
 * @property {string} predecessor The last leader that the winner knew, or ''.
 * @property {number} lostAt When that leader fell silent, was cut off or stepped down. NaN if that is unknown.
 * @property {boolean} [sinceStepDown] Whether lostAt is the time at which that leader stepped down.
 *   The duration of a failover counts from this time.
 * @property {boolean} manual Whether the user started the election, so that the time since the loss means nothing.
 */

/**
 * @typedef {Election | NetworkChange
 *   | {kind: 'stepped-down', t: number, node: string, term: number, alone: boolean}
 *   | {kind: 'snapshot', t: number, node: string, index: number, term: number, sender: string}
 *   | {kind: 'silent', t: number, node: string, state: Silence, commanded: boolean, wasLeader: boolean, bound?: Bound}
 *   | {kind: 'returned', t: number, node: string, state: Silence, restarted: boolean, bound?: Bound}
 *   | {kind: 'fault' | 'fault-ended', t: number, span: FaultSpan, bound?: Bound}} Milestone
 *
 * A leader that steps down `alone` has not learned of a higher term: it has lost its majority.
 * A snapshot has a `sender` if the node has installed it instead of taking it.
 */

/** @typedef {'after' | 'by'} Bound No report gives the time of the milestone. It happened after `t`, or by `t`. */

/**
 * Returns the milestones up to a time, oldest first.
 * @param {History} history
 * @param {number} now
 * @param {number} since Earlier changes of the network may be left out, because they are expensive to find.
 * @returns {Milestone[]}
 */
export function milestones(history, now, since = -Infinity) {
  const nodes = allNodes(history);
  const outages = nodes.flatMap(ofOutages);
  const all = [...nodes.flatMap(ofRoles), ...nodes.flatMap(ofSnapshots), ...outages, ...ofFaults(history), ...networkChanges(history, outages, since, now)]
    .filter(({ t }) => t <= now)
    .sort((a, b) => a.t - b.t);
  /** @type {Map<string, number>} When each leader was lost, since the last election. */
  const losses = new Map();
  /** @type {Map<string, number>} Since when each node has been cut off. */
  let cuts = new Map();
  for (const milestone of all) {
    if (milestone.kind === 'elected') {
      const times = [cuts, losses].flatMap((map) => map.get(milestone.predecessor) ?? []);
      milestone.lostAt = times.length > 0 && !milestone.manual ? Math.min(...times) : NaN;
      milestone.sinceStepDown = all.some(({ kind, t }) => kind === 'stepped-down' && t === milestone.lostAt);
      cuts.clear();
      losses.clear();
    } else if (milestone.kind === 'stepped-down' || (milestone.kind === 'silent' && milestone.wasLeader && !milestone.bound)) {
      if (!losses.has(milestone.node)) losses.set(milestone.node, milestone.t);
    } else if (milestone.kind === 'network') {
      const cutAt = milestone.bound ? NaN : milestone.t;
      cuts = new Map(milestone.cutOff.map((node) => [node, cuts.get(node) ?? cutAt]));
    } else if (milestone.kind === 'returned' && !milestone.restarted) {
      losses.delete(milestone.node); // A leader can survive a short pause.
    }
  }
  return all;
}

/**
 * Returns how the time of a milestone is to be read, if it is only a bound. The Events view shows this
 * word. The timeline does not mark such a milestone, and no duration counts from it.
 * @param {Milestone} milestone
 */
export const boundOf = (milestone) => ('bound' in milestone ? milestone.bound : undefined);

/**
 * Returns the latest election that can be replayed.
 * @param {Milestone[]} all
 */
export const lastElection = (all) => all.filter((milestone) => milestone.kind === 'elected').findLast((election) => election.replayable);

/**
 * @param {NodeHistory} node
 * @returns {Milestone[]}
 */
function ofRoles({ id: node, boots }) {
  return boots.flatMap((boot) => boot.changes.flatMap(/** @returns {Milestone[]} */ ({ ms, state }, i) => {
    const t = ms + boot.offset;
    const before = boot.changes[i - 1]?.state;
    if (!before) return [];
    if (state.role === 'leader' && (before.role !== 'leader' || !boot.id)) {
      const round = stepsBetween(boot, boot.changes[i - 1].ms + boot.offset - 0.001, t).findLast((step) => step.state.round)?.state.round;
      const predecessor = leaderBefore(boot, t);
      return [{ kind: 'elected', t, node, term: state.term, replayable: Boolean(round), voters: round?.granted ?? [], predecessor, lostAt: NaN, manual: Boolean(boot.manual) }];
    }
    if (before.role !== 'leader' || state.role === 'leader') return [];
    // Raft changes its role as soon as it sees a higher term, and stores that term later.
    const deposed = stepsBetween(boot, t - 100, t + 100).some(({ state: { term }, record }) =>
      Math.max(term, record?.rpc === 'pre_vote' ? 0 : Math.max(record?.request_term ?? 0, record?.response_term ?? 0)) > before.term);
    return [{ kind: 'stepped-down', t, node, term: before.term, alone: !deposed && !boot.manual && state.role === 'follower' }];
  }));
}

/**
 * @param {NodeHistory} node
 * @returns {Milestone[]}
 */
function ofSnapshots({ id: node, boots }) {
  return boots.flatMap(({ snapshots, offset }) => snapshots.map(({ t_us: us, log_index: index = 0, log_term: term = 0, peer: sender = '' }) =>
    ({ kind: 'snapshot', t: us / 1000 + offset, node, index, term, sender })));
}

/**
 * Returns the last leader that a node knew before it won an election at a time, or ''.
 * @param {Boot} boot
 * @param {number} t
 */
function leaderBefore(boot, t) {
  const won = stepIndex(boot, t);
  for (let i = won; i >= 0; i--) {
    const { leader, term } = boot.steps[i].state;
    if (leader && term < boot.steps[won].state.term) return leader;
  }
  return '';
}

/**
 * @param {NodeHistory} node
 * @returns {Milestone[]}
 */
function ofOutages({ id: node, outages, boots }) {
  return outages.flatMap(/** @returns {Milestone[]} */ ({ state, commanded, from, latest, dated, led, to }, i) => {
    const boot = boots.findLast(({ offset }) => offset <= from);
    const wasLeader = boot ? boot.changes.findLast(({ ms }) => ms + boot.offset <= from)?.state.role === 'leader' : led && dated;
    const silent = /** @type {const} */ ({ kind: 'silent', t: from, node, state, commanded, wasLeader, bound: dated ? undefined : 'after' });
    if (outages[i + 1]?.from < to) return [silent];
    const startedBy = endsProcess(outages[i]) ? outages[i + 1]?.from ?? Infinity : to + sameMoment;
    const next = boots.find(({ offset, knownUntil }) => offset > from && offset <= startedBy && offset + knownUntil > latest);
    if (next) return [silent, { kind: 'returned', node, state, restarted: true, ...startOf(next, from) }];
    return [silent, { kind: 'returned', t: to, node, state, restarted: false, bound: isEndDated(boots, outages[i]) ? undefined : 'by' }];
  });
}

/**
 * Returns when a process started. A slow poll gives only a range, whose beginning precedes all that the process has done.
 * @param {Boot} boot
 * @param {number} earliest
 * @returns {{t: number, bound?: Bound}}
 */
function startOf({ id, offset, roundTrip }, earliest) {
  return id && roundTrip > sameMoment ? { t: Math.max(earliest, offset - roundTrip / 2), bound: 'after' } : { t: offset };
}

/** @type {(history: History) => Milestone[]} */
const ofFaults = ({ faults }) => faults
  .filter((span) => !isCutBetweenNodes(span))
  .flatMap((span) => [{ kind: 'fault', t: span.from, span }, { kind: 'fault-ended', ...endOf(span), span }]);
