// Turns the trace of one process into steps. A step is a trace record together with the Raft state
// that the node had after it, so the state at any time is one binary search away.

import { isReplication, leadershipAfter, mustReject } from './progress.mjs';

/** @import { Leadership } from './progress.mjs' */
/** @import { Status, Trace, TraceRecord } from './wire.mjs' */

/** @typedef {'starting' | 'follower' | 'pre-candidate' | 'candidate' | 'leader' | 'stopped'} Role */

/**
 * A round is one attempt of a node to collect pre-votes or votes.
 * @typedef {object} Round
 * @property {'pre_vote' | 'request_vote'} rpc
 * @property {number} term The term that the node wants to win.
 * @property {number} seq The record that began the round.
 * @property {string[]} asked
 * @property {string[]} granted The other nodes whose grants have arrived.
 */

/**
 * @typedef {object} RaftState
 * @property {Role} role
 * @property {number} term
 * @property {string} leader The leader that the node knows, or ''.
 * @property {string} vote The candidate that the node voted for in this term, or ''.
 * @property {Round | null} round
 * @property {Leadership | null} leadership
 * @property {number} commit
 * @property {number} lastIndex
 */

/**
 * @typedef {object} Step
 * @property {number} ms The time on the clock of the process.
 * @property {TraceRecord | null} record Null if the step comes from a status response.
 * @property {RaftState} state
 * @property {number} contact When the heartbeat timer was last reset. NaN if that is unknown.
 * @property {Step | null} response The outcome of a sent request, once it is known.
 */

/**
 * A boot is one run of a node's process.
 * @typedef {object} Boot
 * @property {string} id Empty if the node has no trace.
 * @property {boolean} [manual] Whether the process runs with --lab-manual.
 * @property {number} [heartbeatTimeout]
 * @property {number} offset Adding it to a time of the process gives the time of the browser.
 * @property {number} roundTrip The duration of the poll from which the offset was estimated.
 * @property {number} measured When that poll was made.
 * @property {number} seq The last record that has been read.
 * @property {number} knownUntil The time of the process up to which the trace has been read.
 * @property {Step[]} steps In order of time.
 * @property {Step[]} changes The steps at which the role or the term changed.
 * @property {TraceRecord[]} rejected The latest received requests that failed the consistency check.
 * @property {TraceRecord[]} snapshots The records of the latest stored snapshots.
 * @property {{from: number, to: number}[]} gaps Periods whose messages were overwritten unread, or dropped to limit memory use.
 * @property {Map<number, Step>} pending Sent requests without a response, by seq.
 */

// Two clocks drift apart by far less than this fraction, so an old estimate of the offset
// eventually gives way to a newer one with a longer round trip.
const maxDrift = 0.0005;

const maxKeptRecords = 64;

/** @type {RaftState} */
export const initialState = { role: 'starting', term: 0, leader: '', vote: '', round: null, leadership: null, commit: 0, lastIndex: 0 };

/**
 * @param {string} id
 * @param {number} offset
 * @returns {Boot}
 */
export function newBoot(id, offset) {
  return { id, offset, roundTrip: Infinity, measured: 0, seq: 0, knownUntil: 0, steps: [], changes: [], rejected: [], snapshots: [], gaps: [], pending: new Map() };
}

/**
 * Returns the position of the last item whose key is at most the limit, or -1.
 * @template T
 * @param {T[]} sorted
 * @param {(item: T) => number} key
 * @param {number} limit
 */
export function lastAtMost(sorted, key, limit) {
  let [low, high] = [0, sorted.length];
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (key(sorted[middle]) <= limit) low = middle + 1;
    else high = middle;
  }
  return low - 1;
}

/**
 * Returns the position of the last step at or before a time of the browser, or -1.
 * @param {Boot} boot
 * @param {number} t
 */
export const stepIndex = (boot, t) => lastAtMost(boot.steps, (step) => step.ms + boot.offset, t);

/**
 * Returns the last state that a node has reported at or before a time of the browser.
 * @param {{boots: Boot[]}} node
 * @param {number} t
 */
export function stateAt({ boots }, t) {
  const boot = boots.findLast((one) => stepIndex(one, t) >= 0);
  return boot?.steps[stepIndex(boot, t)].state ?? initialState;
}

/**
 * Returns the steps after one time of the browser, up to and including another.
 * @param {Boot} boot
 * @param {number} from
 * @param {number} to
 */
export const stepsBetween = (boot, from, to) => boot.steps.slice(stepIndex(boot, from) + 1, stepIndex(boot, to) + 1);

/** @param {TraceRecord | null} record */
export const isVote = (record) => record?.rpc === 'pre_vote' || record?.rpc === 'request_vote';

/**
 * Estimates the offset of a process's clock. The node read its clock at some point during the poll,
 * so the poll with the shortest round trip gives the best estimate.
 * @param {Boot} boot
 * @param {number} ms What the clock of the process showed.
 * @param {number} sentAt
 * @param {number} receivedAt
 */
export function estimateOffset(boot, ms, sentAt, receivedAt) {
  const roundTrip = receivedAt - sentAt;
  const predicted = ms + boot.offset;
  const contradicted = predicted < sentAt - boot.roundTrip || predicted > receivedAt + boot.roundTrip;
  if (contradicted || roundTrip < boot.roundTrip + (receivedAt - boot.measured) * maxDrift) {
    Object.assign(boot, { offset: (sentAt + receivedAt) / 2 - ms, roundTrip, measured: receivedAt });
  }
}

/**
 * Adds a page of the trace, and returns the new steps.
 * @param {Boot} boot
 * @param {Trace} trace
 */
export function addTrace(boot, trace) {
  const first = boot.steps.length;
  for (const record of trace.records) {
    if (record.seq <= boot.seq) continue;
    const previous = boot.steps.at(-1);
    const ms = record.t_us / 1000;
    const lost = record.seq > boot.seq + 1;
    if (lost) addGap(boot, previous?.ms ?? 0, ms);
    const state = stateAfter(previous?.state ?? initialState, record, lost);
    const contact = resetsTimer(previous?.state ?? state, record) ? ms : lost ? NaN : previous?.contact ?? NaN;
    const step = { ms, record, state, contact, response: null };
    addStep(boot, step);
    boot.seq = record.seq;
    if (mustReject(record)) boot.rejected = [...boot.rejected, record].slice(-maxKeptRecords);
    if (record.stored === 'snapshot') boot.snapshots = [...boot.snapshots, record].slice(-maxKeptRecords);
    if (record.type === 'sent') boot.pending.set(record.seq, step);
    const request = record.type === 'response' && boot.pending.get(record.request ?? 0);
    if (request) {
      request.response = step;
      boot.pending.delete(record.request ?? 0);
    }
  }
  boot.knownUntil = trace.more ? boot.steps.at(-1)?.ms ?? 0 : trace.now_us / 1000;
  return boot.steps.slice(first);
}

/**
 * Adds what a node without a trace reports in its status.
 * @param {Boot} boot
 * @param {Status} status
 */
export function addStatus(boot, status) {
  const previous = boot.steps.at(-1)?.state;
  const ms = Math.max(status.uptime_ms, boot.knownUntil);
  // A status says "candidate" in both phases. Only a node that has just raised its term is collecting real votes,
  // so a candidate counts as a pre-candidate except during one heartbeat timeout after that.
  const raisedAt = previous && previous.term < status.term ? ms : previous?.role === 'candidate' ? boot.changes.at(-1)?.ms : undefined;
  const collectsVotes = raisedAt !== undefined && ms - raisedAt < status.heartbeat_timeout_ms;
  const state = update(previous ?? initialState, {
    ...initialState,
    role: status.role === 'candidate' && !collectsVotes && !status.manual ? 'pre-candidate' : /** @type {Role} */ (status.role),
    term: status.term,
    leader: status.leader?.id ?? '',
    commit: status.commit_index,
    lastIndex: status.last_index,
  });
  addStep(boot, { ms, record: null, state, contact: ms - (status.last_contact_ms ?? NaN), response: null });
  boot.knownUntil = ms;
}

/**
 * @param {Boot} boot
 * @param {Step} step
 */
function addStep(boot, step) {
  const before = boot.changes.at(-1)?.state;
  if (before?.role !== step.state.role || before.term !== step.state.term) boot.changes.push(step);
  boot.steps.push(step);
}

/**
 * @param {Boot} boot
 * @param {number} from
 * @param {number} to
 */
function addGap(boot, from, to) {
  const last = boot.gaps.at(-1);
  if (last && from - last.to < 100) last.to = to;
  else boot.gaps.push({ from, to });
}

/**
 * Raft resets the heartbeat timer of a follower when the leader contacts it, when it grants a vote,
 * and when it has just been the leader itself.
 * @param {RaftState} state The state before the record.
 * @param {TraceRecord} record
 */
function resetsTimer(state, record) {
  if (state.role === 'leader') return true;
  if (record.type === 'stored') return record.stored === 'vote';
  return record.type === 'received' && isReplication(record) && (record.request_term ?? 0) >= state.term;
}

/**
 * @param {RaftState} before
 * @param {TraceRecord} record
 * @param {boolean} lost Whether the records before this one were overwritten unread.
 * @returns {RaftState}
 */
function stateAfter(before, record, lost) {
  // Raft stores a term before it adopts the term in memory, which is what every record reports.
  const term = Math.max(before.term, record.term, record.stored_term ?? 0);
  const round = roundAfter(before.round, record, term > before.term);
  const knowsLeader = record.type === 'role' || record.type === 'received';
  const appended = record.stored === 'append' ? (record.log_index ?? 0) + (record.entries ?? 0) - 1 : null;
  return update(before, {
    role: roleOf(record.role, round),
    term,
    leader: knowsLeader ? record.leader ?? '' : before.leader,
    vote: record.stored === 'vote' ? record.peer ?? '' : term > before.term ? '' : before.vote,
    round,
    leadership: leadershipAfter(before.leadership, record, lost),
    commit: record.commit_index,
    lastIndex: appended ?? Math.max(record.last_index, record.stored === 'snapshot' ? record.log_index ?? 0 : 0),
  });
}

/**
 * A node counts as a follower until it asks for a pre-vote or raises its term, because some elections skip Pre-Vote.
 * @param {string} role The role that Raft reports.
 * @param {Round | null} round
 * @returns {Role}
 */
function roleOf(role, round) {
  if (role === 'candidate') return round?.rpc === 'request_vote' ? 'candidate' : round ? 'pre-candidate' : 'follower';
  return role === 'leader' || role === 'follower' ? role : 'stopped';
}

/**
 * @param {Round | null} round
 * @param {TraceRecord} record
 * @param {boolean} raisesTerm
 * @returns {Round | null}
 */
function roundAfter(round, record, raisesTerm) {
  const { type, rpc, seq, peer = '', request_term: term = 0 } = record;
  if (record.role !== 'candidate') return null;
  if (raisesTerm && record.stored === 'term') return { rpc: 'request_vote', term: record.stored_term ?? 0, seq, asked: [], granted: [] };
  if (rpc !== 'pre_vote' && rpc !== 'request_vote') return round;
  const current = round?.rpc === rpc && round.term === term ? round : null;
  if (type === 'response' && current && record.success && (record.request ?? 0) >= current.seq) {
    return { ...current, granted: [...new Set([...current.granted, peer])] };
  }
  // A pre-vote request may leave after the node has already begun the election itself.
  if (type !== 'sent' || (round?.rpc === 'request_vote' && rpc === 'pre_vote' && term <= round.term)) return round;
  // All rounds of pre-votes are for the same term, so only a repeated request reveals a new round.
  if (current && (rpc === 'request_vote' || !current.asked.includes(peer))) return { ...current, asked: [...current.asked, peer] };
  return { rpc, term, seq, asked: [peer], granted: [] };
}

/**
 * Returns the old state if the new one is equal, so that most steps share their state.
 * @param {RaftState} a
 * @param {RaftState} b
 */
function update(a, b) {
  const equal = a.role === b.role && a.term === b.term && a.leader === b.leader && a.vote === b.vote && a.round === b.round &&
    a.leadership === b.leadership && a.commit === b.commit && a.lastIndex === b.lastIndex;
  return equal ? a : b;
}

const maxRareSteps = 2048;
const maxPending = 1024;

/**
 * Forgets the ordinary steps before a time of the browser. Like the node itself, it keeps elections
 * for longer, so that the last one can be replayed however old it is.
 * @param {Boot} boot
 * @param {number} t
 */
export function forgetSteps(boot, t) {
  const end = stepIndex(boot, t);
  if (end <= 0) return;
  const isRare = (/** @type {Step} */ { record }) =>
    record && (isVote(record) || record.rpc === 'timeout_now' || record.type === 'role' || record.stored_term);
  const rare = boot.steps.slice(0, end).filter(isRare).slice(-maxRareSteps);
  if (rare.length === end) return;
  if (boot.id) {
    const to = boot.steps[end].ms;
    boot.gaps = [{ from: 0, to }, ...boot.gaps.filter((gap) => gap.to > to)];
  }
  boot.steps = rare.concat(boot.steps.slice(end));
  boot.changes = boot.changes.slice(-maxRareSteps);
  for (const seq of [...boot.pending.keys()].slice(0, -maxPending)) boot.pending.delete(seq);
}
