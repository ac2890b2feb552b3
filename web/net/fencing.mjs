// The state behind the Fencing view: the clients that run in the web UI, and the lease and the
// register that are being watched. It outlives the view, so the clients keep running in other views.

import { addEvents, addLease, addRegister, chooseSubject, newWatch } from '../model/watch.mjs';
import { program } from './commands.mjs';
import { Client } from './fencingclient.mjs';

/** @import { Recording } from '../model/fencing.mjs' */
/** @import { Subject } from '../model/watch.mjs' */
/** @import { Lease, Register } from '../model/wire.mjs' */
/** @import { Api, Result } from './api.mjs' */
/** @import { EventStream, Notice } from './events.mjs' */

/**
 * A recording that is shown instead of the present. The time moves towards `stop` and stays there.
 * @typedef {object} Playback
 * @property {Recording | null} recording Null while the recording is still being made.
 * @property {number} origin The time that the axis calls 0 s, or NaN for an axis with times of day.
 * @property {number} t
 * @property {number} stop
 * @property {number} end The end of the recording, or Infinity.
 */

export const demoName = 'demo/workers';
export const clientNames = ['alice', 'bob', 'carol'];

// A browser has six connections per origin, and the rest of the web UI needs four.
const maxWaiters = 2;
const refreshPeriod = 500;

// While its register is being written, the view does not jump to another one.
const loyalty = 3000;

export class Fencing {
  watch = newWatch({ lease: '', register: '' }, 0);
  sendsTokens = true;

  /** @type {Client[]} Stopped clients stay until the subject changes, so that their past is still shown. */
  clients = [];

  /** @type {Playback | null} */
  playback = null;

  #refreshedAt = -Infinity;
  #choice = '';
  #reading = false;

  /** @type {BroadcastChannel | undefined} */
  #tabs;

  /** @type {unknown} The events as they were after the latest reads. */
  #eventsAtRead = null;

  /**
   * @param {Api} api
   * @param {EventStream} events
   */
  constructor(api, events) {
    this.api = api;
    this.events = events;
    events.subscribe((notice) => this.#receive(notice));
  }

  /** Says why no client can start at this address, or is ''. */
  get obstacle() {
    const leader = this.api.leader();
    if (!leader || this.api.canReach(leader)) return '';
    return `The web UI cannot reach the leader, ${leader}, from this address. To reach all nodes, use “${program(this.api)} gateway”.`;
  }

  get running() { return this.clients.filter((client) => client.now.state !== 'stopped'); }

  /** @returns {Recording} */
  get recording() { return { watch: this.watch, diaries: this.clients.map((client) => client.diary) }; }

  /**
   * Returns a recording that no longer changes.
   * @returns {Recording}
   */
  snapshot() {
    return { watch: { ...this.watch }, diaries: this.clients.map((client) => ({ ...client.diary })) };
  }

  /**
   * Forgets the stopped clients and the past, and watches a name for new clients.
   * @param {string} name The name of both the lease and the register.
   * @param {number} since The index at which the past ends.
   */
  prepare(name, since = this.events.index || 0) {
    this.#follow({ lease: name, register: name }, since);
  }

  /** Creates the next client on the current subject. The caller starts it. */
  addClient() {
    if (this.api.gateway) this.#stopOtherTabs();
    const holder = clientNames.find((name) => !this.running.some((client) => client.diary.holder === name)) ?? '';
    const client = new Client(holder, {
      api: this.api,
      subject: this.watch.subject,
      sendsTokens: () => this.sendsTokens,
      mayWait: () => this.running.filter(({ now }) => now.state === 'waiting').length < maxWaiters,
    });
    this.clients = [...this.clients.filter(({ diary }) => diary.holder !== holder), client];
    return client;
  }

  /** Behind a gateway, the waiters of several tabs would take all six connections, so only one tab runs clients. */
  #stopOtherTabs() {
    this.#tabs ??= new BroadcastChannel('leasehold-fencing');
    this.#tabs.onmessage = () => this.stopClients('Another tab of this browser has started a client. Only one tab can run clients at this address, so the clients of this tab have stopped.');
    this.#tabs.postMessage('stop');
  }

  async stopClients(failure = '') {
    await Promise.all(this.clients.map((client) => client.stop(failure)));
  }

  /**
   * Keeps the subject and the reads up to date. The view calls it for every frame.
   * @param {Partial<Subject>} chosen
   */
  refresh({ lease, register }) {
    const [now, choice] = [performance.now(), `${lease} ${register}`];
    const changed = choice !== this.#choice;
    if (this.playback || (!changed && now - this.#refreshedAt < refreshPeriod)) return;
    this.#refreshedAt = now;
    if (this.running.length === 0) {
      this.#choice = choice;
      const current = this.watch.subject;
      const subject = chooseSubject(this.events.recent.all(), { lease, register }, current);
      const busy = now - (this.watch.events.findLast((event) => event.register && event.term)?.t ?? -Infinity) < loyalty;
      const differs = subject.lease !== current.lease || subject.register !== current.register;
      if (differs && (changed || !busy || subject.register === current.register)) this.#follow(subject, 0);
    }
    this.#read();
  }

  /**
   * @param {Subject} subject
   * @param {number} since
   */
  #follow(subject, since) {
    this.clients = [];
    this.watch = newWatch(subject, performance.now() - Date.now(), since);
    const gapEnd = this.events.gaps.at(-1)?.upTo ?? 0;
    addEvents(this.watch, this.events.recent.all().filter(({ index }) => index > gapEnd));
  }

  /** @param {Notice} notice */
  #receive(notice) {
    if (notice.type === 'entry') {
      addEvents(this.watch, notice.events);
    } else if (notice.type === 'gap') {
      // Drawing across the gap would claim that nothing happened in it. The reads restore the present.
      this.watch = newWatch(this.watch.subject, this.watch.offset, this.watch.since);
    } else {
      for (const client of this.clients) client.discard();
      this.playback = null;
      this.#follow({ lease: '', register: '' }, 0);
    }
  }

  /** Reads the lease and the register if an event has changed them. Stale reads work at any node, and without a leader. */
  async #read() {
    const { api, events, watch } = this;
    if (this.#reading || this.#eventsAtRead === watch.events || !events.isReadable) return;
    this.#reading = true;
    const { lease, register } = watch.subject;
    const [node, before, sentAt] = [events.node, watch.events, performance.now()];
    /** @type {Result<Lease> | null} */
    const leaseRead = lease ? await api.request(node, `/v1/leases/${lease}?consistency=stale`) : null;
    /** @type {Result<Register> | null} */
    const registerRead = register && leaseRead?.status !== 0 ? await api.request(node, `/v1/registers/${register}?consistency=stale`) : null;
    const unchanged = watch.events === before;
    if (leaseRead?.ok) addLease(watch, leaseRead.body, events.index, sentAt);
    if (registerRead?.ok) addRegister(watch, registerRead.body, events.index);
    const complete = [leaseRead, registerRead].every((read) => !read || (read.ok && (read.body.index ?? 0) <= events.index));
    if (unchanged && complete) this.#eventsAtRead = watch.events;
    this.#reading = false;
  }
}
