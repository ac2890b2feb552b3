// Filters, counts and sorts the leases for the Leases view.

import { lowFraction, remaining } from './leases.mjs';
import { nameOrder } from './names.mjs';

/** @import { LeaseState } from './leases.mjs' */

/** @typedef {'all' | 'queued' | 'expiring' | 'cooling'} Category */
/** @typedef {'name' | 'holder' | 'token' | 'expiry' | 'queue' | 'age' | 'renewals'} Column */
/** @typedef {{prefix: string, category: Category, column: Column, descending: boolean}} Query */

/**
 * @typedef {object} Listing
 * @property {LeaseState[]} rows
 * @property {Record<Category | 'held' | 'waiters', number>} counts They cover all leases with the prefix.
 * @property {{prefix: string, size: number}[]} groups The longer prefixes that end at the next "/", largest first.
 */

/**
 * @param {Iterable<LeaseState>} leases
 * @param {Query} query
 * @param {{t: number, running: boolean}} clock
 * @returns {Listing}
 */
export function listLeases(leases, query, { t, running }) {
  const matching = [...leases].filter(({ name }) => name.startsWith(query.prefix));
  const categories = {
    all: matching,
    queued: matching.filter((lease) => lease.waiters > 0),
    expiring: matching.filter((lease) => running && lease.state === 'held' && remaining(lease, t) <= lowFraction * lease.ttl),
    cooling: matching.filter((lease) => lease.state === 'cooling'),
  };
  const { all, queued, expiring, cooling } = categories;
  const held = all.filter((lease) => lease.state === 'held').length;
  const waiters = queued.reduce((sum, lease) => sum + lease.waiters, 0);
  return {
    rows: sorted(categories[query.category], query),
    counts: { all: all.length, queued: queued.length, expiring: expiring.length, cooling: cooling.length, held, waiters },
    groups: groupsOf(matching, query.prefix),
  };
}

/** @type {Record<Column, (lease: LeaseState) => string | number>} */
const sortKeys = {
  name: (lease) => nameOrder(lease.name),
  holder: (lease) => lease.holder,
  token: (lease) => lease.token,
  expiry: (lease) => lease.startedAt + lease.ttl || Infinity,
  queue: (lease) => lease.waiters,
  age: (lease) => -lease.token || -Infinity, // a lower token is an older grant
  renewals: (lease) => lease.renewals,
};

/**
 * @param {string | number} a
 * @param {string | number} b
 */
const compare = (a, b) => Number(a > b) - Number(a < b);

/**
 * @param {LeaseState[]} leases
 * @param {Query} query
 */
function sorted(leases, { column, descending }) {
  const [key, direction] = [sortKeys[column], descending ? -1 : 1];
  return leases.toSorted((a, b) => direction * compare(key(a), key(b)) || compare(a.name, b.name));
}

/**
 * @param {LeaseState[]} leases
 * @param {string} prefix
 */
function groupsOf(leases, prefix) {
  const groups = Map.groupBy(leases, ({ name }) => name.slice(0, name.indexOf('/', prefix.length) + 1));
  groups.delete(''); // the names without a further "/"
  return [...groups].map(([group, members]) => ({ prefix: group, size: members.length })).sort((a, b) => b.size - a.size || compare(a.prefix, b.prefix));
}
