// Lays the nodes' logs side by side, and describes their entries.

import { versionAt } from './log.mjs';
import { clip, count, list } from './words.mjs';

/** @import { Cluster, NodeView } from './cluster.mjs' */
/** @import { History } from './history.mjs' */
/** @import { Snapshot } from './snapshots.mjs' */
/** @import { LogEntry } from './wire.mjs' */

/**
 * One node's entry at one index.
 * @typedef {object} Cell
 * @property {number} index
 * @property {number} term 0 if the node has an entry there, but has not reported which.
 * @property {Snapshot | null} snapshot The snapshot that has replaced the entry. The term is then 0.
 * @property {string} kind
 * @property {LogEntry | null} entry
 * @property {boolean} uncommitted Whether the index is above the commit index that is shown for this node.
 * @property {boolean} conflicts Whether the newest leader has another term at this index.
 */

/** @typedef {(node: NodeView, index: number) => Cell | null} CellFinder Returns null where a log has no entry. */

// A replay corrects the clocks, but the versions of a log keep their times. They differ by less than this.
const clockCorrection = 50;

// A name must leave room for the rest of a sentence.
const longestName = 48;

const unknown = { term: 0, kind: '', entry: null };

/**
 * @param {NodeView} node
 * @param {number} index
 */
const isReplaced = ({ snapshot }, index) => index <= (snapshot?.replaced ?? 0);

/**
 * @param {History[]} histories The history that is shown. Entries that it lacks are looked up in the next one.
 * @param {Cluster} cluster
 * @param {number} t The time at which the logs are read. It is Infinity for the latest reports.
 * @returns {CellFinder}
 */
export function cellFinder(histories, cluster, t) {
  const { leader } = cluster;
  /**
   * @param {NodeView} node
   * @param {number} index
   */
  function find(node, index) {
    if (index > node.lastIndex) return null;
    if (isReplaced(node, index)) return unknown;
    for (const history of histories) {
      const log = history.nodes.get(node.id)?.log;
      const version = versionAt(log, index, t) ?? versionAt(log, index, t + clockCorrection);
      if (version?.term === 0) return null;
      if (version && version.term <= node.term) return version;
    }
    return unknown;
  }
  const ceiling = commitCeiling(cluster, find);
  return (node, index) => {
    const own = find(node, index);
    if (!own) return null;
    // A leader that has missed an election says nothing about the logs of nodes in a later term.
    const leaders = leader && leader.term >= node.term && !leader.staleFor && !node.staleFor && find(leader, index)?.term;
    const conflicts = Boolean(own.term && leaders && leaders !== own.term);
    const snapshot = isReplaced(node, index) ? node.snapshot : null;
    return { index, term: own.term, kind: own.kind, entry: own.entry, snapshot, uncommitted: !snapshot && index > Math.min(node.commit, ceiling), conflicts };
  };
}

/**
 * Returns the highest commit index that may be shown beside the logs. Nodes report at different moments, so
 * one node's commit index can be newer than the logs of the majority that has made it possible. The commit
 * then waits for their reports. A silent node will not report, and may have stored anything.
 * @param {Cluster} cluster
 * @param {(node: NodeView, index: number) => {term: number} | null} entryOf
 */
export function commitCeiling({ nodes, majority }, entryOf) {
  const voters = nodes.filter((node) => node.voter);
  if (!voters.some((node) => node.presence === 'up' && node.late)) return Infinity;
  const newest = nodes.reduce((a, b) => (b.commit > a.commit ? b : a));
  const ends = voters.map((node) => {
    if (node.presence !== 'up') return Infinity;
    const differs = (/** @type {number} */ index) => {
      const [own, committed] = [entryOf(node, index)?.term, entryOf(newest, index)?.term];
      return own && committed && own !== committed;
    };
    let end = Math.min(node.lastIndex, newest.commit);
    while (end > node.commit && differs(end)) end--;
    return end;
  });
  return ends.sort((a, b) => b - a)[majority - 1];
}

/**
 * Chooses the indexes to show: the end of the logs, and a pinned index if that has scrolled away.
 * @param {Cluster} cluster
 * @param {number} columns
 * @param {number} pinned 0 if there is none.
 */
export function visibleIndexes({ nodes }, columns, pinned) {
  const last = Math.max(columns, ...nodes.map((node) => node.lastIndex));
  const indexes = Array.from({ length: columns }, (_, i) => last - columns + 1 + i);
  return pinned > 0 && pinned < indexes[0] ? [pinned, ...indexes.slice(1)] : indexes;
}

/**
 * Returns the lowest index at which a log conflicts with the leader's, or 0. Only uncommitted entries can conflict.
 * @param {Cluster} cluster
 * @param {CellFinder} cellOf
 */
export function firstConflict({ nodes, leader }, cellOf) {
  const found = nodes.filter((node) => node.presence === 'up').flatMap((node) => {
    let index = Math.min(node.lastIndex, leader?.lastIndex ?? 0);
    while (index > node.commit && cellOf(node, index - 1)?.conflicts) index--;
    return cellOf(node, index)?.conflicts ? [index] : [];
  });
  return found.length > 0 ? Math.min(...found) : 0;
}

/**
 * Says what an entry asks for. The log does not say whether the state machine grants the request.
 * @param {LogEntry} entry
 */
export function describeEntry(entry) {
  const { kind, token, node, members = [], renewalCount = 0, wait_ms: wait } = entry;
  const [name, holder, register] = [entry.name, entry.holder, entry.register].map((text) => clip(text ?? '', longestName));
  switch (kind) {
    case 'configuration': return `The members are ${list(members.map(({ id }) => id))}.`;
    case 'noop': return 'A no-op, the first entry of every new leader. Committing it also commits all earlier entries.';
    case 'lead': return `${node?.id} now keeps the lease timers, and every TTL restarts.`;
    case 'acquire': return `${holder} asks for ${entry.slots ? `one of ${count(entry.slots, 'slot')} of ` : ''}${name}${wait ? ', and is willing to wait' : ''}.`;
    case 'renew': return `${holder} asks to renew ${name} with token ${token}.`;
    case 'renew-many': return `${holder} asks to renew ${count(renewalCount, 'lease')}.`;
    case 'release': return `${holder} releases ${name} with token ${token}.`;
    case 'expire': return `The leader reports that the TTL of ${name} with token ${token} has run out.`;
    case 'reopen': return `The leader reports that the lock delay of ${name} has ended.`;
    case 'admit': return `The leader reports that a slot of ${name} is free for the first waiter.`;
    case 'abandon': return `A client leaves the queue for ${name}.`;
    case 'revoke': return `An operator revokes ${name} with token ${token}.`;
    case 'write': return `A client writes to the register ${register} ${token ? `with token ${token}` : 'without a token'}.`;
    default: return `An entry of the kind “${kind}”.`;
  }
}

/**
 * Names an entry in a few words.
 * @param {Cell} cell
 */
export function nameEntry({ kind, entry }) {
  if (kind === 'acquire' && entry) return `${clip(entry.holder ?? '', longestName)}’s request for ${clip(entry.name ?? '', longestName)}`;
  if (kind === 'noop') return 'a no-op';
  return `${/^[aeiou]/.test(kind) ? 'an' : 'a'} ${kind} entry`;
}
