// Keeps the lease table current from the event stream, and reads what the events do not contain.
//
// All reads are stale reads at the node of the event stream, which is normally the leader. They work
// without a quorum, and cause no Raft messages that would show up in the drawings.
//
// One loop sends one read at a time, while entries keep arriving. These are the races:
// - The response is ahead of the stream. The loop waits until the stream has reached its index.
// - The stream is ahead of the response. The events since the request are kept as the overlap, and the
//   table applies them to the response.
// - A gap, a reset or another prefix replaces the table. A response for the old table is dropped.

import { LeasePast, summarize } from '../model/leasepast.mjs';
import { LeaseTable, maxLeases, maxQueue } from '../model/leases.mjs';
import { leaseOfSlot } from '../model/names.mjs';
import { sleep } from './api.mjs';

/** @import { Received } from '../model/events.mjs' */
/** @import { LeaseState, Read, SharedLease } from '../model/leases.mjs' */
/** @import { Lease } from '../model/wire.mjs' */
/** @import { Api } from './api.mjs' */
/** @import { EventStream, Notice } from './events.mjs' */

/**
 * What is on the screen.
 * @typedef {object} Interest
 * @property {string} prefix A valid prefix of names. It is listed separately if the table is full.
 * @property {string} selected The lease whose value and queue are shown.
 * @property {string[]} visible
 * @property {boolean} queues Whether the queues of the visible leases are shown.
 */

const pageSize = 1000;
const checkPeriod = 50;
const readTimeout = 5000;
const retryPeriod = 1000;
const rereadPeriod = 500;

// A renewal may change a TTL without saying so in its event, so the pages are read again in turn.
// They are read faster while the timers of some leases are unknown.
const [slowSweep, fastSweep] = [2000, 300];

export class LeaseFeed {
  table = new LeaseTable();
  past = new LeasePast();

  /** Whether the table has been listed to its end, or until it was full. */
  ready = false;

  /** @type {Interest} */
  #interest = { prefix: '', selected: '', visible: [], queues: false };

  /** @type {Received[] | null} */
  #overlap = null;

  /** The pass through the pages: the last name so far, the leases so far, and when the last page was read. */
  #sweep = { after: '', listed: 0, at: -Infinity };

  /** Whether an entry has arrived since the current pass began. */
  #outdated = false;

  /** @type {Map<string, {at: number, lease: LeaseState | undefined}>} The last reads of the leases on the screen. */
  #reads = new Map();

  /**
   * @param {Api} api
   * @param {EventStream} events
   */
  constructor(api, events) {
    this.api = api;
    this.events = events;
    events.subscribe((notice) => this.#onNotice(notice));
  }

  /**
   * Tells the feed what to read first. A view calls it in every frame.
   * @param {Interest} interest
   */
  show(interest) {
    this.#interest = interest;
  }

  /** Runs for as long as the page is open. */
  async run() {
    for (; ; await sleep(this.ready || !this.events.isReadable ? checkPeriod : 0)) {
      const { prefix } = this.#interest;
      const { table } = this;
      if (prefix !== table.prefix && (table.truncated || !prefix.startsWith(table.prefix))) this.#startOver(prefix, this.events.index);
      if (!this.events.isReadable || this.api.locked || !this.api.canReach(this.events.node)) continue;
      const name = this.ready && this.#nextLease();
      if (name) await this.#readLease(name);
      const shared = this.#nextShared();
      if (shared) await this.#readShared(shared);
      if (this.#isPageDue()) await this.#readPage();
    }
  }

  /** @param {Notice} notice */
  #onNotice(notice) {
    if (notice.type === 'entry') {
      if (!this.ready && this.events.isComplete) this.#rememberBeginning(notice.index, notice.events);
      this.table.applyEntry(notice.events);
      this.#overlap?.push(...notice.events);
      this.#outdated = true;
      this.#remember();
    } else if (notice.type === 'gap') {
      this.#startOver(this.table.prefix, notice.after);
    } else {
      this.past = new LeasePast();
      this.#startOver('', 0);
    }
  }

  /**
   * @param {string} prefix
   * @param {number} index The last index at which the old table was right.
   */
  #startOver(prefix, index) {
    this.past.add(index + 1, null);
    this.table = new LeaseTable(prefix);
    this.ready = false;
    this.#sweep = { after: '', listed: 0, at: -Infinity };
    this.#reads.clear();
  }

  /**
   * The backlog does not tell how much time a lease had left, but it does prove that there was no lease
   * before the first grant. That is enough to replay the first election.
   * @param {number} index
   * @param {Received[]} events
   */
  #rememberBeginning(index, events) {
    if (this.past.isEmpty) this.past.add(0, summarize(new LeaseTable(), ''));
    if (events.some(({ kind }) => kind === 'granted')) this.past.add(index, null);
  }

  #remember() {
    if (this.ready && this.table.prefix === '') this.past.add(this.events.index, summarize(this.table, this.#interest.selected));
  }

  /**
   * Reports whether a read would reveal the timer of a lease. Only the leader knows when a timer started.
   * @param {LeaseState} lease
   * @param {boolean} atLeader
   */
  #lacksTimer(lease, atLeader) {
    return Number.isNaN(lease.ttl) || (atLeader && Number.isNaN(lease.startedAt));
  }

  /** Returns the name of a lease on the screen that needs to be read. */
  #nextLease() {
    const { selected, visible, queues } = this.#interest;
    const names = [selected, ...visible].filter(Boolean);
    const atLeader = this.events.node === this.api.leader();
    for (const name of this.#reads.keys()) if (!names.includes(name)) this.#reads.delete(name);
    return names.find((name) => {
      const [lease, last] = [this.table.leases.get(name), this.#reads.get(name)];
      if (last && last.lease?.since === lease?.since && performance.now() - last.at < rereadPeriod) return false;
      if (!lease) return name === selected && !this.table.shared.has(name) && (this.table.truncated || !name.startsWith(this.table.prefix));
      // Lists have no values, and a renewal may change the value.
      if (name === selected && (lease.value === null || lease.renewals !== last?.lease?.renewals)) return true;
      if (name === selected && lease.queue.some(({ slots }) => slots === undefined)) return true;
      return this.#lacksTimer(lease, atLeader) || ((queues || name === selected) && lease.queue.length < Math.min(lease.waiters, maxQueue));
    });
  }

  #isPageDue() {
    const idle = performance.now() - this.#sweep.at;
    if (!this.ready || (idle > slowSweep && (this.#outdated || this.#sweep.after))) return true;
    if (idle < fastSweep) return false;
    const atLeader = this.events.node === this.api.leader();
    for (const lease of this.table.leases.values()) if (this.#lacksTimer(lease, atLeader)) return true;
    return false;
  }

  /** Returns a shared lease whose queue needs to be read, preferably a lease on the screen. */
  #nextShared() {
    const { selected, visible } = this.#interest;
    const onScreen = [selected, ...visible].flatMap((name) => this.table.shared.get(leaseOfSlot(name) || name) ?? []);
    return [...onScreen, ...this.table.shared.values()].find(({ outdated, readAt }) => outdated && performance.now() - readAt >= rereadPeriod);
  }

  /** @param {SharedLease} shared */
  async #readShared(shared) {
    Object.assign(shared, { outdated: false, readAt: performance.now() });
    if (!await this.#readLease(shared.lease.name)) shared.outdated = true;
  }

  /**
   * Returns whether the read succeeded.
   * @param {string} name
   */
  async #readLease(name) {
    const toRead = (/** @type {Lease} */ lease) => ({ leases: [lease], covers: (/** @type {string} */ other) => other === name, single: true });
    if (!await this.#read(`/v1/leases/${name}?consistency=stale`, toRead)) return false;
    this.#reads.set(name, { at: performance.now(), lease: this.table.leases.get(name) });
    this.#remember();
    return true;
  }

  async #readPage() {
    const { table } = this;
    const { prefix } = table;
    const { after, listed } = this.#sweep;
    if (after === '') this.#outdated = false;
    /** @param {{leases: Lease[], next: string, index: number}} body */
    const toRead = ({ leases, next }) => {
      // No later page would correct the leases beyond the limit, so the last page removes them.
      const isDropped = (/** @type {string} */ name) => listed + leases.length >= maxLeases && name !== this.#interest.selected;
      const covers = (/** @type {string} */ name) => name.startsWith(prefix) && name > after && (next === '' || name <= next || isDropped(name));
      return { leases, covers, single: false };
    };
    const page = await this.#read(`/v1/leases?${new URLSearchParams({ prefix, after, limit: String(pageSize), consistency: 'stale' })}`, toRead);
    if (!page || table !== this.table) {
      this.#outdated = true;
      return;
    }
    const total = listed + page.leases.length;
    const ended = page.next === '' || total >= maxLeases;
    if (ended) table.truncated = page.next !== '' || (table.truncated && table.leases.size >= maxLeases);
    this.ready ||= ended;
    this.#sweep = { after: ended ? '' : page.next, listed: ended ? 0 : total, at: performance.now() };
    this.#remember();
  }

  /**
   * Reads leases into the table, and returns the response if that succeeded.
   * @template {{index?: number}} T
   * @param {string} path
   * @param {(body: T) => Omit<Read, 'index' | 'at'>} toRead
   * @returns {Promise<T | null>}
   */
  async #read(path, toRead) {
    const { table, events } = this;
    const [from, deadline] = [events.index, performance.now() + readTimeout];
    /** @type {Received[]} */
    const overlap = [];
    this.#overlap = overlap;
    /** @type {import('./api.mjs').Result<T>} */
    const result = await this.api.request(events.node, path, { timeout: readTimeout });
    const at = performance.now();
    const index = result.ok ? result.body.index ?? 0 : NaN;
    while (events.index < index && table === this.table && performance.now() < deadline) await sleep(10);
    this.#overlap = null;
    if (table !== this.table) return null;
    // A node that the stream has just moved to may be behind it, and the overlap does not reach back that far.
    if (!result.ok || index < from || index > events.index) {
      await sleep(result.ok ? checkPeriod : retryPeriod);
      return null;
    }
    table.applyRead({ ...toRead(result.body), index, at }, overlap);
    return result.body;
  }
}
