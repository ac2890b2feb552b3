// Derives the contents of the timeline's lanes: each node's roles, and the entries that it stored.

import { clusterAt, highestCommit } from './cluster.mjs';

/** @import { History, NodeHistory } from './history.mjs' */
/** @import { Silence } from './outages.mjs' */
/** @import { Role } from './steps.mjs' */

/** @typedef {{from: number, to: number, state: Role | Silence, term: number}} Band */

/**
 * Entries that a leader appended at about the same time.
 * @typedef {object} Burst
 * @property {number} t
 * @property {string} leader
 * @property {number} term
 * @property {number} first
 * @property {number} last
 * @property {string[]} followers The other nodes that stored the first entry promptly.
 * @property {boolean} committed
 */

// A node that stores an entry later than this after the leader is catching up.
const prompt = 500;

/**
 * Returns a node's roles and outages in a period.
 * @param {NodeHistory} node
 * @param {number} from
 * @param {number} to
 * @returns {Band[]}
 */
export function bandsOf({ boots, outages }, from, to) {
  /** @type {Band[]} */
  let bands = boots.flatMap(({ changes, offset, knownUntil }, i) => changes.map(({ ms, state }, k) => {
    const end = changes[k + 1]?.ms ?? knownUntil;
    const crash = k === changes.length - 1 ? outages.find((outage) => outage.to > end + offset)?.from : undefined;
    const until = Math.min(boots[i + 1]?.offset ?? Infinity, Math.max(end + offset, crash ?? -Infinity));
    return { from: ms + offset, to: until, state: state.role, term: state.term };
  })).filter((band) => band.to > from && band.from < to);
  for (const outage of outages.filter((one) => one.to > from && one.from < to)) {
    bands = bands.flatMap((band) => [{ ...band, to: Math.min(band.to, outage.from) }, { ...band, from: Math.max(band.from, outage.to) }]);
    bands = [...bands.filter((band) => band.from < band.to), { from: outage.from, to: outage.to, state: outage.state, term: 0 }];
  }
  return bands.map((band) => ({ ...band, from: Math.max(from, band.from), to: Math.min(to, band.to) })).filter((band) => band.from < band.to);
}

/**
 * Returns the periods in which a node's messages are unknown, because its trace has overflowed.
 * @param {NodeHistory} node
 * @param {number} from
 * @param {number} to
 */
export const gapsOf = ({ boots }, from, to) => boots
  .flatMap(({ gaps, offset }) => gaps.map((gap) => ({ from: Math.max(from, gap.from + offset), to: Math.min(to, gap.to + offset) })))
  .filter((gap) => gap.from < gap.to);

/**
 * Returns the entries that leaders appended in a period.
 * @param {History} history
 * @param {number} from
 * @param {number} to
 * @param {number} resolution Entries within this time of each other form one burst.
 * @param {boolean} all Whether to include the entries with which a leader begins its term.
 * @returns {Burst[]}
 */
export function burstsOf(history, from, to, resolution, all) {
  const { nodes } = clusterAt(history, to);
  /** @type {Burst[]} */
  const bursts = [];
  for (const { id: leader, boots, log } of history.nodes.values()) {
    const terms = new Set(boots.flatMap((boot) => boot.changes).filter(({ state }) => state.role === 'leader').map(({ state }) => state.term));
    if (terms.size === 0) continue;
    const appended = [];
    for (const [index, versions] of log) {
      for (const { from: t, traced, term, kind } of versions) {
        if (traced && terms.has(term) && from <= t && t <= to && (all || (kind !== 'noop' && kind !== 'lead'))) appended.push({ index, t, term });
      }
    }
    for (const { index, t, term } of appended.sort((a, b) => a.t - b.t || a.index - b.index)) {
      const burst = bursts.at(-1);
      if (burst?.term === term && t - burst.t < resolution) burst.last = index;
      else bursts.push({ t, leader, term, first: index, last: index, followers: [], committed: false });
    }
  }
  const stores = (/** @type {string} */ id, /** @type {number} */ index, /** @type {number} */ term, /** @type {number} */ by) =>
    history.nodes.get(id)?.log.get(index)?.findLast((version) => version.from <= by && version.from > -Infinity)?.term === term;
  for (const burst of bursts) {
    const { t, leader, first, last, term } = burst;
    burst.followers = nodes.map(({ id }) => id).filter((id) => id !== leader && stores(id, first, term, Math.min(to, t + prompt)));
    burst.committed = nodes.some(({ id }) => highestCommit(history.nodes.get(id), to) >= last && stores(id, last, term, to));
  }
  return bursts;
}
