// Follows GET /v1/events on one node at a time. All nodes report the same events for the same index,
// so the stream can resume on any other node after the last whole entry.
//
// One loop owns the stream, and is in one of three states:
//
//   idle       No node is suitable, or the tab is hidden. The loop checks again shortly.
//   connected  It reads from one node. A watchdog aborts the connection if the node falls silent,
//              another node is preferable, or the cluster is replaced.
//   resting    A connection has ended. Its node is avoided for a moment if it ended by itself.
//
// A chunk may still be delivered after the watchdog has fired, so the loop checks the signal after
// every await. A node may have been wiped since its last status, so no event counts until the first
// heartbeat of the connection has named the expected cluster.

import { newDecoder, RecentEvents } from '../model/events.mjs';
import { lifeOf } from '../model/history.mjs';
import { host } from '../model/host.mjs';
import { sleep } from './api.mjs';

/** @import { Message, Received } from '../model/events.mjs' */
/** @import { History } from '../model/history.mjs' */
/** @import { LeaseEvent, LogEntry, Status } from '../model/wire.mjs' */
/** @import { Api } from './api.mjs' */

/**
 * What a listener receives:
 * - entry: all events of one log entry. Entries arrive in order, and exactly once.
 * - gap: the events after the index `after`, up to and including `upTo`, are no longer available.
 * - reset: the cluster was recreated or restored, so all earlier events are void.
 * @typedef {{type: 'entry', index: number, events: Received[]} | Gap | {type: 'reset'}} Notice
 */

/** @typedef {{type: 'gap', after: number, upTo: number, arrivedAt: number}} Gap */

// The stream starts at most this many entries and events in the past. A node keeps at least 10,000 events.
const [backlogEntries, backlogEvents] = [1000, 5000];
const sampledEntries = 16; // read from the log to estimate the number of events per entry

const checkPeriod = 100;
const silenceTimeout = 3000; // a node sends a heartbeat every second
const avoidPeriod = 1000;
const lagPeriod = 2000;
const maxBusy = 15; // the milliseconds after which reading yields to the rest of the page
const maxGaps = 32;

// All tabs share the browser's six connections to a node, so a hidden tab gives up its stream. The playground
// has no such limit, and its tour reads the events in a hidden tab too.
const hiddenTimeout = 10_000;

export class EventStream {
  recent = new RecentEvents();

  /** @type {Gap[]} */
  gaps = [];

  /** Every entry up to this index has been delivered or skipped. NaN until the stream has started. */
  index = NaN;

  /** Whether the stream began at the start of the log, and has had no gap. */
  isComplete = false;

  /** The node that the stream is connected to, or ''. */
  node = '';

  /** @type {Set<(notice: Notice) => void>} */
  #listeners = new Set();

  /** @type {Map<string, number>} Until when each node is avoided. */
  #avoided = new Map();

  /** The highest applied index of any node, sampled twice. A node below the older sample lags. */
  #progress = { older: 0, newer: 0, at: -Infinity };

  #life = '';
  #started = false;
  #seq = 0;
  #visibleAt = performance.now();

  /**
   * @param {History} history
   * @param {Api} api
   */
  constructor(history, api) {
    this.history = history;
    this.api = api;
  }

  /** Whether stale reads may go to the stream's node. A restarted node has applied only its snapshot until it learns the commit index. */
  get isReadable() {
    return this.node !== '' && this.history.nodes.get(this.node)?.status?.commit_index !== 0;
  }

  /**
   * Returns a function that unsubscribes. Earlier events are in `recent`.
   * @param {(notice: Notice) => void} listener
   */
  subscribe(listener) {
    this.#listeners.add(listener);
    return () => { this.#listeners.delete(listener); };
  }

  /** Runs for as long as the page is open. */
  async run() {
    for (; ; await sleep(checkPeriod)) {
      if (this.#life !== this.history.life) this.#reset();
      const status = this.#choose('');
      if (status) await this.#follow(status);
    }
  }

  #reset() {
    const hadCluster = this.#life !== '';
    this.#life = this.history.life;
    this.#started = false;
    this.#progress = { older: 0, newer: 0, at: -Infinity };
    this.index = NaN;
    this.gaps = [];
    this.recent.clear();
    if (hadCluster) this.#notify({ type: 'reset' });
  }

  /**
   * Returns the status of the node to read from: the leader if possible, and otherwise the node that
   * has applied the most. The current node wins a tie.
   * @param {string} current
   * @returns {Status | undefined}
   */
  #choose(current) {
    const now = performance.now();
    if (!globalThis.document?.hidden || host.isPlayground) this.#visibleAt = now;
    if (!this.#life || this.#life !== this.history.life || this.api.locked || now - this.#visibleAt > hiddenTimeout) return undefined;
    const usable = [...this.history.nodes.values()]
      .filter(({ id, responds, statusAt }) => responds && this.api.canReach(id) && statusAt > (this.#avoided.get(id) ?? -Infinity))
      .flatMap(({ status }) => (status && lifeOf(status) === this.#life ? [status] : []))
      .sort((a, b) => b.applied_index - a.applied_index || Number(b.id === current) - Number(a.id === current));
    if (now - this.#progress.at > lagPeriod) this.#progress = { older: this.#progress.newer, newer: usable[0]?.applied_index ?? 0, at: now };
    const leader = this.api.leader();
    return usable.find((status) => status.id === leader && status.applied_index >= this.#progress.older) ?? usable[0];
  }

  /**
   * Reads from one node until the connection ends.
   * @param {Status} status
   */
  async #follow(status) {
    const connection = new AbortController();
    let heardAt = performance.now();
    let switching = false;
    const watchdog = setInterval(() => {
      switching ||= this.#choose(status.id)?.id !== status.id;
      if (switching || performance.now() - heardAt > silenceTimeout) connection.abort();
    }, checkPeriod);
    try {
      await this.#read(status, connection.signal, () => {
        // After a stall of the browser, buffered events would seem to have just happened. On a new connection they are late.
        if (performance.now() - heardAt > silenceTimeout) connection.abort();
        heardAt = performance.now();
      });
    } catch {
      if (!switching) this.#avoided.set(status.id, performance.now() + avoidPeriod);
    } finally {
      clearInterval(watchdog);
      connection.abort();
      this.node = '';
    }
  }

  /**
   * Returns after it has skipped events that the node no longer has. Otherwise it ends by throwing.
   * @param {Status} status
   * @param {AbortSignal} signal
   * @param {() => void} heard
   */
  async #read(status, signal, heard) {
    if (Number.isNaN(this.index)) this.index = await this.#firstIndex(status, signal);
    if (!this.#started) this.isComplete = this.index === 0;
    const response = await this.api.open(status.id, `/v1/events?since=${this.index}`, { signal });
    if (response.status === 410) return this.#skip(status.id, (await response.json()).index);
    if (!response.ok || !response.body) throw new Error(`${status.id} refused the event stream`);
    const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
    const decode = newDecoder();
    let openedAt = NaN; // the index that the node had applied when the connection was opened
    for (let restedAt = performance.now(); ;) {
      const { value } = await reader.read();
      if (value === undefined) throw new Error(`${status.id} ended the event stream`);
      for (const message of decode(value)) {
        heard();
        this.#check(message, status, signal);
        if (message.type === 'compacted') return this.#skip(status.id);
        if (message.type === 'entry') {
          this.#deliver(message.events, openedAt);
        } else {
          if (Number.isNaN(openedAt)) openedAt = message.index;
          [this.node, this.#started, this.index] = [status.id, true, Math.max(this.index, message.since)];
        }
        if (performance.now() - restedAt < maxBusy) continue;
        await sleep(0);
        restedAt = performance.now();
      }
    }
  }

  /**
   * Returns where the backlog begins. Asking for events that the node no longer has would cause an error
   * on the console. It may have none before its snapshot, and an entry may renew hundreds of leases.
   * @param {Status} status
   * @param {AbortSignal} signal
   */
  async #firstIndex({ id, applied_index: applied, snapshot_index: snapshot = 0 }, signal) {
    let eventsPerEntry = 1;
    if (applied > sampledEntries) {
      /** @type {import('./api.mjs').Result<{entries: LogEntry[]}>} */
      const sample = await this.api.request(id, `/v1/log?from=${applied - sampledEntries + 1}&limit=${sampledEntries}`, { signal });
      if (sample.ok) eventsPerEntry = Math.max(1, ...sample.body.entries.map((entry) => entry.renewals?.length ?? 1));
    }
    return Math.max(applied - Math.min(backlogEntries, Math.floor(backlogEvents / eventsPerEntry)), Math.min(snapshot, applied));
  }

  /**
   * Throws if a message must not be used.
   * @param {Message} message
   * @param {Status} status
   * @param {AbortSignal} signal
   */
  #check(message, status, signal) {
    signal.throwIfAborted();
    const foreign = message.type === 'heartbeat' && message.cluster_id !== status.cluster_id;
    if (foreign || this.#life !== this.history.life) throw new Error(`${status.id} belongs to another cluster`);
  }

  /**
   * @param {LeaseEvent[]} entry
   * @param {number} openedAt
   */
  #deliver(entry, openedAt) {
    const { index } = entry[0];
    if (index <= this.index) return;
    const arrivedAt = performance.now();
    const events = entry.map((event) => Object.assign(event, { arrivedAt, late: index <= openedAt, seq: ++this.#seq }));
    this.index = index;
    this.recent.add(events);
    this.#notify({ type: 'entry', index, events });
  }

  /**
   * Continues at the present. On a busy cluster, the oldest event that the node still has would be
   * gone by the time of the next request. Only the initial backlog is worth one such attempt.
   * @param {string} id
   * @param {number} [floor] The node has the events after this index.
   */
  #skip(id, floor = 0) {
    const applied = this.history.nodes.get(id)?.status?.applied_index ?? 0;
    const after = this.index;
    this.index = Math.max(after, floor, this.#started ? applied : Math.ceil((floor + applied) / 2));
    this.isComplete = false;
    if (!this.#started) return;
    /** @type {Gap} */
    const gap = { type: 'gap', after, upTo: this.index, arrivedAt: performance.now() };
    this.gaps = [...this.gaps, gap].slice(-maxGaps);
    this.#notify(gap);
  }

  /** @param {Notice} notice */
  #notify(notice) {
    for (const listener of this.#listeners) {
      try {
        listener(notice);
      } catch (error) {
        reportError(error); // a bug in one listener must not look like a broken connection
      }
    }
  }
}
