// The log of one node, as the node has reported it over time. The trace says when an entry was
// appended or deleted, and GET /v1/log says what the entry contains.

/** @import { LogEntry, TraceRecord } from './wire.mjs' */

/**
 * A version is what one position of a log contained from a certain time on.
 * @typedef {object} Version
 * @property {number} from
 * @property {number} term 0 if the entry was deleted.
 * @property {string} kind
 * @property {boolean} traced Whether the time comes from the trace.
 * @property {boolean} confirmed Whether the entry was committed when it was read, so that it cannot change.
 * @property {LogEntry | null} entry The decoded entry, if it has been read.
 */

/** @typedef {Map<number, Version[]>} Log The versions of each index, oldest first. */

const maxIndexes = 4096;

/**
 * Applies a trace record about appended or deleted entries.
 * @param {Log} log
 * @param {TraceRecord} record
 * @param {number} t
 * @param {number} lastIndex The end of the log after all new records. Entries far before it would be forgotten immediately.
 */
export function addStored(log, record, t, lastIndex) {
  const { log_index: first = 0, entries: count = 0, log_term: term = 0, kind = '' } = record;
  for (let index = Math.max(first, Math.max(lastIndex, first + count) - maxIndexes); index < first + count; index++) {
    const versions = log.get(index);
    // A read of the log may have overtaken the trace.
    const read = versions?.find((version) => !version.traced && version.term === term);
    const version = { from: t, term: record.stored === 'append' ? term : 0, kind, traced: true, confirmed: false, entry: read?.entry ?? null };
    log.set(index, versions ? [...versions.filter((other) => other !== read), version].sort((a, b) => a.from - b.from) : [version]);
  }
}

/**
 * Adds entries that were read from the node at time t.
 * @param {Log} log
 * @param {LogEntry[]} entries
 * @param {number} commit The node's commit index before the read.
 * @param {number} t
 */
export function addEntries(log, entries, commit, t) {
  for (const { renewals, ...fields } of entries) {
    // An entry may list hundreds of renewals, which would take most of the memory of the web UI.
    const entry = renewals ? { ...fields, renewalCount: renewals.length } : fields;
    const versions = log.get(entry.index) ?? [];
    const same = versions.findLast((version) => version.term === entry.term);
    const confirmed = entry.index <= commit;
    if (same) Object.assign(same, { entry, confirmed });
    if (same && (same.traced || same === versions.at(-1))) continue;
    const from = versions.length === 0 ? -Infinity : t;
    log.set(entry.index, [...versions, { from, term: entry.term, kind: entry.kind, traced: false, confirmed, entry }]);
  }
}

/**
 * Returns the entry at an index at time t, or undefined if it is unknown.
 * @param {Log | undefined} log
 * @param {number} index
 * @param {number} t
 */
export const versionAt = (log, index, t) => log?.get(index)?.findLast((version) => version.from <= t);

/**
 * Returns when a node last stored an entry other than those with which a leader begins its term, up to time t.
 * @param {Log} log
 * @param {number} t
 */
export const lastRequestAt = (log, t) => Math.max(...[...log.values()].flat()
  .filter(({ from, term, kind }) => term > 0 && from <= t && kind !== 'noop' && kind !== 'lead').map(({ from }) => from));

/**
 * Returns the entries that were overwritten in a period.
 * @param {Log} log
 * @param {number} since
 * @param {number} until
 */
export const replacedEntries = (log, since, until) => [...log].flatMap(([index, versions]) => {
  const [old, current] = versions.filter(({ from, term }) => term > 0 && from <= until).slice(-2);
  return current && current.from >= since && current.term !== old.term ? [{ index, term: old.term }] : [];
});

/**
 * Forgets the indexes that were learned first.
 * @param {Log} log
 */
export function forgetEntries(log) {
  for (const index of log.keys()) {
    if (log.size <= maxIndexes) return;
    log.delete(index);
  }
}
