// Derives a leader's nextIndex and matchIndex (figure 2 of the Raft paper) from its own trace.
// hashicorp/raft does not reveal them, but they follow from the requests and their responses.

/** @import { TraceRecord } from './wire.mjs' */

/**
 * What a leader knows about one follower. An index is NaN while the trace does not show it.
 * @typedef {object} Progress
 * @property {string} peer
 * @property {number} next
 * @property {number} match
 * @property {TraceRecord | null} request The latest request that was more than a heartbeat, or its response once that has come.
 * @property {TraceRecord | null} rejection The latest response that rejected a request.
 * @property {TraceRecord | null} snapshot The latest response that accepted a snapshot.
 */

/**
 * The latest term that a node has led. It stays after the node has stepped down.
 * @typedef {object} Leadership
 * @property {number} term
 * @property {number} firstNext The nextIndex with which the term began, or NaN if records are missing since then.
 * @property {Progress[]} followers
 */

/** @param {TraceRecord} record */
export const isReplication = ({ rpc }) => rpc === 'append_entries' || rpc === 'heartbeat' || rpc === 'install_snapshot';

/** @param {TraceRecord | null | undefined} record */
export const isRejection = (record) => record?.type === 'response' && isReplication(record) && !record.success && !record.error;

/**
 * Reports whether a response comes from a later term than its request.
 * @param {TraceRecord | null | undefined} record
 */
export const isStale = (record) => (record?.response_term ?? 0) > (record?.request_term ?? 0);

/**
 * Returns the last index that a follower has if it accepts a request.
 * @param {TraceRecord} request
 */
export const lastIndexOf = ({ log_index: previous = 0, entries = 0 }) => previous + entries;

/**
 * @param {Leadership} leadership
 * @param {string} peer
 * @returns {Progress}
 */
export function progressOf({ firstNext, followers }, peer) {
  return followers.find((one) => one.peer === peer) ??
    { peer, next: firstNext, match: Number.isNaN(firstNext) ? NaN : 0, request: null, rejection: null, snapshot: null };
}

/**
 * Applies a record. It returns the same object if nothing has changed, as on an idle leader.
 * @param {Leadership | null} before
 * @param {TraceRecord} record
 * @param {boolean} lost Whether the records before this one were overwritten unread.
 * @returns {Leadership | null}
 */
export function leadershipAfter(before, record, lost) {
  let leadership = before;
  if (record.role === 'leader' && before?.term !== record.term && (record.type === 'role' || lost)) {
    leadership = { term: record.term, firstNext: record.type === 'role' ? record.last_index + 1 : NaN, followers: [] };
  } else if (before && lost) {
    leadership = { ...before, firstNext: NaN, followers: before.followers.map((one) => ({ ...one, next: NaN, match: NaN, request: null })) };
  }
  const isOwn = (record.type === 'sent' || record.type === 'response') && isReplication(record);
  if (!leadership || !isOwn || record.request_term !== leadership.term) return leadership;
  const old = progressOf(leadership, record.peer ?? '');
  const progress = progressAfter(old, record);
  return progress === old ? leadership : { ...leadership, followers: [...leadership.followers.filter((one) => one !== old), progress] };
}

/**
 * @param {Progress} progress
 * @param {TraceRecord} record
 * @returns {Progress}
 */
function progressAfter(progress, record) {
  const { type, rpc, success, error, log_index: previous = 0, entries = 0 } = record;
  if (isRejection(record)) {
    // After a failed consistency check, only the next request shows how far the leader has gone back.
    return { ...progress, request: record, rejection: record, next: isStale(record) ? progress.next : NaN };
  }
  if (rpc === 'heartbeat') return progress; // It names no entry.
  const isIdle = rpc === 'append_entries' && entries === 0 && previous === progress.match && progress.request?.success;
  if (isIdle && !error) return progress;
  if (success) {
    const match = lastIndexOf(record);
    return { ...progress, request: record, match, next: match + 1, snapshot: rpc === 'install_snapshot' ? record : progress.snapshot };
  }
  const isRetry = type === 'sent' && progress.request?.error && progress.request.log_index === record.log_index;
  return isRetry ? progress : { ...progress, request: record, next: rpc === 'append_entries' ? previous + 1 : progress.next };
}

/**
 * Reports whether the state in which a node received a request makes it reject that request.
 * @param {TraceRecord} record
 */
export function mustReject(record) {
  const { type, rpc, log_index: previous = 0, log_term: term, compared_term: compared } = record;
  return type === 'received' && rpc === 'append_entries' && (previous > record.last_index || Boolean(compared && compared !== term));
}
