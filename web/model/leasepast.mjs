// Remembers what the Leases card needs for earlier log indexes: the number of leases, and a few of
// them. Renewals of all other leases add nothing, so a busy cluster does not shorten this past.

/** @import { LeaseState, LeaseTable } from './leases.mjs' */

/**
 * @typedef {object} Summary
 * @property {LeaseState[]} leases The latest grants, newest first, followed by the selected lease.
 * @property {number} total
 * @property {boolean} truncated Whether there were more leases than that.
 * @property {number} term The term of the latest event.
 */

/** @typedef {{index: number, summary: Summary | null}} Moment It lasts until the next one. Null is unknown. */

export const maxMoments = 5000;
const newestKept = 6;
const lookAhead = 200;

/**
 * @param {LeaseTable} table
 * @param {string} selected
 * @returns {Summary}
 */
export function summarize(table, selected) {
  const leases = table.newest(newestKept);
  const chosen = table.leases.get(selected);
  if (chosen && !leases.includes(chosen)) leases.push(chosen);
  return { leases, total: table.leases.size, truncated: table.truncated, term: table.term };
}

/**
 * Returns the rows of the card in order of their names: the selected lease and the latest grants.
 * @param {Summary} summary
 * @param {string} selected
 * @param {number} limit
 */
export function cardRows({ leases }, selected, limit) {
  return leases
    .toSorted((a, b) => Number(b.name === selected) - Number(a.name === selected))
    .slice(0, limit)
    .sort((a, b) => (a.name < b.name ? -1 : 1));
}

/**
 * @param {Summary | null} a
 * @param {Summary | null} b
 */
function isSame(a, b) {
  if (!a || !b) return a === b;
  const sameLeases = a.leases.length === b.leases.length && a.leases.every((lease, i) => lease === b.leases[i]);
  return sameLeases && a.total === b.total && a.truncated === b.truncated && a.term === b.term;
}

export class LeasePast {
  /** @type {Moment[]} Oldest first. */
  #moments = [];

  /** @type {Moment[] | null} */
  #held = null;

  get isEmpty() { return this.#moments.length === 0; }

  /**
   * Records the leases from an index on. Null records that they are unknown.
   * @param {number} index
   * @param {Summary | null} summary
   */
  add(index, summary) {
    if (isSame(this.#moments.at(-1)?.summary ?? null, summary)) return;
    while ((this.#moments.at(-1)?.index ?? -1) >= index) this.#moments.pop();
    this.#moments.push({ index, summary });
    if (this.#moments.length >= 2 * maxMoments) this.#moments = this.#moments.slice(-maxMoments);
  }

  /**
   * While the user looks at the past, the moments that existed at the start are not forgotten.
   * @param {boolean} looking
   */
  hold(looking) {
    // Trimming replaces the array, so the held one keeps growing until then and is never cut.
    this.#held = looking ? this.#held ?? this.#moments : null;
  }

  /**
   * Returns the leases at an index, or null if they are unknown.
   * @param {number} index
   * @returns {Summary | null}
   */
  at(index) {
    const isHeld = this.#held && index >= this.#held[0]?.index && index <= this.#held[this.#held.length - 1].index;
    const moments = this.#held && isHeld ? this.#held : this.#moments;
    const position = moments.findLastIndex((moment) => moment.index <= index);
    const summary = moments[position]?.summary;
    if (!summary) return null;
    // The TTL of a new grant is read a moment after its event.
    const withTTL = (/** @type {LeaseState} */ lease) => {
      const later = moments.slice(position, position + lookAhead).flatMap((moment) => moment.summary?.leases ?? []);
      return { ...lease, ttl: later.find((other) => other.since === lease.since && other.ttl > 0)?.ttl ?? NaN };
    };
    return { ...summary, leases: summary.leases.map((lease) => (Number.isNaN(lease.ttl) ? withTTL(lease) : lease)) };
  }
}
