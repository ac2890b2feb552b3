// The snapshots of one node. The trace says when a snapshot was stored. Only a read of the log says which
// entries it has replaced, because a node usually keeps some of them for slow followers.

import { versionAt } from './log.mjs';

/** @import { NodeHistory } from './history.mjs' */

/** @typedef {{from: number, index: number, replaced: number}} Compaction A snapshot, as a read of the log has found it. */

/**
 * @typedef {object} Snapshot
 * @property {number} index The last entry that the snapshot covers.
 * @property {number} term The term of that entry, or 0 if no report gives it.
 * @property {number} replaced The last entry that the log no longer has.
 */

const maxCompactions = 64;

/**
 * Notes that a node has a snapshot, and that its log lacks the entries up to an index.
 * @param {NodeHistory} node
 * @param {number} index
 * @param {number} replaced
 * @param {number} t The time of the read.
 */
export function addCompaction(node, index, replaced, t) {
  const last = node.compactions.at(-1);
  if (replaced <= (last?.replaced ?? 0)) return;
  node.compactions = [...node.compactions, { from: t, index: Math.max(index, replaced), replaced }].slice(-maxCompactions);
}

/**
 * Returns the snapshot that a node had at a time, or null.
 * @param {NodeHistory} node
 * @param {number} t
 * @returns {Snapshot | null}
 */
export function snapshotAt({ boots, compactions, log }, t) {
  const traced = boots.flatMap(({ snapshots, offset, manual }) => snapshots.map((record) => ({ record, manual, from: record.t_us / 1000 + offset })));
  const stored = traced.findLast(({ from }) => from <= t);
  const storedIndex = stored?.record.log_index ?? 0;
  const read = compactions.findLast(({ from, index }) => from <= t || index <= storedIndex);
  const index = Math.max(storedIndex, read?.index ?? 0);
  if (index === 0) return null;
  // A snapshot from the leader replaces everything that it covers, and so does every snapshot in manual mode.
  const complete = traced.findLast(({ from, manual, record }) => from <= t && (manual || record.peer))?.record.log_index ?? 0;
  const entry = versionAt(log, index, t);
  const term = traced.find(({ record }) => record.log_index === index)?.record.log_term ?? (entry?.confirmed ? entry.term : 0);
  return { index, term, replaced: Math.max(complete, read?.replaced ?? 0) };
}
