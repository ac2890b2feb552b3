// The leases as of one log index. Events keep the table current, but they contain no TTLs, values or
// older state, so those come from reads. Times are on the browser's monotonic clock, except for
// `grantedAt` and `renewedAt`, which are on the leader's wall clock.

import { leaseOfSlot } from './names.mjs';

/** @import { Received } from './events.mjs' */
/** @import { Lease } from './wire.mjs' */

/**
 * A LeaseState is never modified, so the past can share it with the present.
 * @typedef {object} LeaseState
 * @property {string} name
 * @property {'held' | 'cooling' | 'shared' | 'free'} state
 * @property {string} holder
 * @property {string} requestID
 * @property {number} token 0 unless the lease is held.
 * @property {number} generation 0 unless the lease is a slot that has been read.
 * @property {number} since The index of the entry that granted the lease or began the lock delay.
 * @property {number} ttl The length of the timer, which is the lock delay while cooling. NaN if unknown.
 * @property {number} startedAt When the timer last started. NaN if unknown.
 * @property {number} lockDelay
 * @property {string | null} value Null if unknown. Values are large, so those in a list are not kept.
 * @property {string} grantedAt
 * @property {string} renewedAt
 * @property {number} renewals
 * @property {number} waiters
 * @property {Waiter[]} queue The first waiters, as far as they are known.
 */

/** @typedef {{holder: string, index: number, slots?: number}} Waiter `slots` is 0 for a writer. Only a read reveals it. */

/**
 * A lease whose slots are in use. Lists omit it, so its queue is known only after a read of its name.
 * @typedef {object} SharedLease
 * @property {LeaseState} lease
 * @property {Set<string>} slots The names of its slots in the table.
 * @property {boolean} outdated Whether its queue may have changed since the last read began.
 * @property {number} readAt
 */

/**
 * What a node reported at `index` about the names that the read covers.
 * @typedef {{leases: Lease[], index: number, at: number, covers: (name: string) => boolean, single: boolean}} Read
 */

export const maxLeases = 10_000;
export const maxQueue = 20;

/** The number of slots that a reader requests, which is also the maximum. */
export const readerSlots = 1024;

/** A lease is close to expiry when at most this part of its TTL is left. */
export const lowFraction = 0.2;

// The table remembers more recent grants than it is asked for, so that it rarely has to search for them.
const recentKept = 64;

/** @type {Omit<LeaseState, 'name'>} */
const free = {
  state: 'free', holder: '', requestID: '', token: 0, generation: 0, since: 0, ttl: NaN, startedAt: NaN,
  lockDelay: 0, value: null, grantedAt: '', renewedAt: '', renewals: 0, waiters: 0, queue: [],
};

/**
 * Returns the milliseconds that are left on the timer of a lease, or NaN if that is unknown.
 * @param {LeaseState} lease
 * @param {number} t
 */
export const remaining = ({ ttl, startedAt }, t) => Math.min(ttl, Math.max(0, startedAt + ttl - t));

/**
 * Reports whether timers run. Only a leader keeps timers, and a new one starts them with its lead entry.
 * @param {{term: number} | null} leader
 * @param {number} term The term of the latest event, or 0 if that is unknown.
 */
export const timersRun = (leader, term) => leader !== null && (term === 0 || leader.term === term);

/**
 * Reports whether there is a leader that no later leader is known to have replaced.
 * @param {{term: number} | null} leader
 * @param {number} term The term of the latest event, or 0 if that is unknown.
 */
export const isLed = (leader, term) => leader !== null && leader.term >= term;

/** @param {Received} event A late event may be minutes old, so its arrival says nothing about the timer. */
const restart = (event) => ({ startedAt: event.late ? NaN : event.arrivedAt });

/**
 * Returns the state of a lease after an event, or undefined if the event does not reveal that state.
 * @param {LeaseState | undefined} lease
 * @param {Received} event
 * @returns {LeaseState | undefined}
 */
function afterEvent(lease, event) {
  const { name = '', holder = '', index, place } = event;
  const [waiters, queue] = [lease?.waiters ?? 0, lease?.queue ?? []];
  const dequeued = () => ({ waiters: Math.max(0, waiters - 1), queue: queue.filter((waiter) => waiter.index !== place) });
  if (event.kind === 'granted') {
    const grant = { holder, requestID: event.request_id ?? '', token: index, since: index, grantedAt: event.at, renewedAt: event.at };
    return { name, ...free, state: 'held', ...grant, ...restart(event), ...(place ? dequeued() : { waiters, queue }) };
  }
  if (!lease) return undefined;
  switch (event.kind) {
    case 'renewed':
      return { ...lease, ...restart(event), renewedAt: event.at, renewals: lease.renewals + 1 };
    case 'released': case 'expired': case 'revoked': case 'reclaimed': case 'reopened':
      return { name, ...free, waiters, queue };
    case 'cooling':
      return { ...lease, state: 'cooling', since: index, ttl: event.lock_delay_ms ?? NaN, lockDelay: event.lock_delay_ms ?? 0, ...restart(event) };
    case 'queued':
      return { ...lease, waiters: waiters + 1, queue: queue.length === waiters && waiters < maxQueue ? [...queue, { holder, index }] : queue };
    case 'abandoned':
      return { ...lease, ...dequeued() };
    default:
      return lease;
  }
}

/**
 * @param {Lease} lease
 * @param {Read} read
 * @returns {LeaseState}
 */
function fromWire(lease, { at, single }) {
  const held = lease.state === 'held';
  const ttl = (held ? lease.ttl_ms : lease.lock_delay_ms) ?? NaN;
  // A slot repeats the queue of its lease, but the table keeps each queue only once.
  const { waiters = 0, queue = [] } = leaseOfSlot(lease.name) ? {} : lease;
  return {
    name: lease.name,
    state: lease.state,
    holder: lease.holder ?? '',
    requestID: lease.request_id ?? '',
    token: held ? lease.token ?? 0 : 0,
    generation: lease.generation ?? 0,
    since: (held ? lease.token : lease.cooling_since) ?? 0,
    ttl,
    startedAt: at + (lease.remaining_ms ?? NaN) - ttl,
    lockDelay: lease.lock_delay_ms ?? 0,
    value: single ? lease.value ?? '' : null,
    grantedAt: lease.granted_at ?? '',
    renewedAt: lease.renewed_at ?? '',
    renewals: lease.renewals,
    waiters,
    queue: queue.map((waiter) => ({ slots: 0, ...waiter })),
  };
}

/**
 * Adds what was known before to a lease that has been read again. Lists have no queues, and only the
 * leader reports the remaining time.
 * @param {LeaseState} lease
 * @param {LeaseState | undefined} known The same lease at the same index.
 * @returns {LeaseState}
 */
function completed(lease, known) {
  if (known?.since !== lease.since) return lease;
  return {
    ...lease,
    startedAt: Number.isNaN(lease.startedAt) ? known.startedAt : lease.startedAt,
    value: lease.value ?? known.value,
    queue: known.queue.length > lease.queue.length && known.waiters === lease.waiters ? known.queue : lease.queue,
  };
}

export class LeaseTable {
  /** @type {Map<string, LeaseState>} The leases that are held or cooling. */
  leases = new Map();

  /** @type {Map<string, SharedLease>} The leases that have slots in `leases`. */
  shared = new Map();

  /** Whether leases were left out because the table is full. */
  truncated = false;

  /** The term of the latest event, or 0 if there has been none. */
  term = 0;

  /** Changes whenever a lease does. */
  version = 0;

  /** @type {string[]} The names of the latest grants, newest first. */
  #recent = [];

  /** @param {string} prefix Events about names without this prefix add no leases. */
  constructor(prefix = '') {
    this.prefix = prefix;
  }

  /**
   * Returns the fencing token of a lease, or 0 if it is not held.
   * @param {string} name
   */
  tokenOf(name) {
    return this.leases.get(name)?.token ?? 0;
  }

  /**
   * Returns a lease that is held, cooling or shared.
   * @param {string} name
   */
  find(name) {
    return this.leases.get(name) ?? this.shared.get(name)?.lease;
  }

  /**
   * Applies the events of the next log entry.
   * @param {Received[]} events
   */
  applyEntry(events) {
    /** @type {Map<string, LeaseState>} */
    const changed = new Map();
    for (const event of events) {
      this.term = event.term;
      if (event.kind === 'leader') this.leases.forEach((lease, name) => changed.set(name, { ...lease, ...restart(event) }));
      const shared = event.name && this.shared.get(leaseOfSlot(event.name) || event.name);
      if (shared && (event.place || event.kind === 'queued')) shared.outdated = true;
      if (!event.name || !(this.leases.has(event.name) || event.name.startsWith(this.prefix))) continue;
      const lease = afterEvent(changed.get(event.name) ?? this.find(event.name), event);
      if (lease) changed.set(event.name, lease);
    }
    for (const lease of changed.values()) this.#put(lease);
    const granted = events.find((event) => event.kind === 'granted')?.name;
    if (granted && this.leases.has(granted)) this.#recent = [granted, ...this.#recent.filter((name) => name !== granted)].slice(0, recentKept);
  }

  /**
   * Replaces the leases that a read covers. The table must have reached the index of the read. It may
   * be further, so the later events are applied to the result of the read first.
   * @param {Read} read
   * @param {Received[]} overlap The events since the read was requested.
   */
  applyRead(read, overlap) {
    const fresh = new Map(read.leases.map((lease) => [lease.name, fromWire(lease, read)]));
    for (const event of overlap.filter(({ index }) => index > read.index)) {
      if (event.kind === 'leader') fresh.forEach((lease, name) => fresh.set(name, { ...lease, ...restart(event) }));
      const lease = event.name && read.covers(event.name) && afterEvent(fresh.get(event.name), event);
      if (lease) fresh.set(lease.name, lease);
    }
    for (const name of this.leases.keys()) {
      if (!fresh.has(name) && read.covers(name)) this.#put({ name, ...free });
    }
    for (const lease of fresh.values()) {
      const known = this.leases.get(lease.name);
      if (!known) this.#recent = [];
      if (!known && read.single && lease.since > 0) this.#makeRoom();
      this.#put(completed(lease, known));
    }
  }

  /**
   * Returns the leases that were granted last, newest first.
   * @param {number} limit
   */
  newest(limit) {
    if (this.#recent.length < Math.min(limit, this.leases.size)) {
      this.#recent = [...this.leases.values()].sort((a, b) => b.since - a.since).slice(0, recentKept).map(({ name }) => name);
    }
    return this.#recent.slice(0, limit).flatMap((name) => this.leases.get(name) ?? []);
  }

  /** @param {LeaseState} lease */
  #put(lease) {
    const { name } = lease;
    if (this.leases.get(name) === lease) return;
    this.version++;
    const shared = this.shared.get(name);
    if (shared && lease.state === 'shared') shared.lease = lease;
    if (lease.state === 'free' || lease.state === 'shared') {
      if (this.leases.delete(name) && this.#recent.includes(name)) this.#recent = this.#recent.filter((other) => other !== name);
    } else if (this.leases.size < maxLeases || this.leases.has(name)) {
      this.leases.set(name, lease);
    } else {
      this.truncated = true;
    }
    this.#trackSlot(name);
  }

  /**
   * Updates `shared` after a name has entered or left the table.
   * @param {string} slot
   */
  #trackSlot(slot) {
    const name = leaseOfSlot(slot);
    if (!name) return;
    const shared = this.shared.get(name) ?? { lease: { name, ...free, state: 'shared' }, slots: new Set(), outdated: true, readAt: -Infinity };
    if (this.leases.has(slot)) shared.slots.add(slot);
    else shared.slots.delete(slot);
    if (shared.slots.size > 0) this.shared.set(name, shared);
    else this.shared.delete(name);
  }

  /** A lease that was read by name is on the screen, so it displaces the last lease of a full table. */
  #makeRoom() {
    if (this.leases.size < maxLeases) return;
    this.#put({ name: [...this.leases.keys()].reduce((last, name) => (name > last ? name : last)), ...free });
    this.truncated = true;
  }
}
