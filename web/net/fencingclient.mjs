// A client of the Fencing view, such as Alice. It acquires a lease, renews it, and increments
// a counter in a register. It reads the counter once per grant, because it trusts the lease to keep
// other writers out. It knows only the responses to its own requests.
//
// One loop owns the client, which is in one of these states:
//
//   idle     It has no lease and no request for one.
//   waiting  Its acquire is in flight. After a failover it repeats the request with the same ID, and
//            so keeps its position in the queue.
//   holding  It believes that it holds the lease.
//   stopped  The loop is ending or has ended.
//
// Freezing is independent of the state. A frozen client sends nothing and reads no response, but a
// request that is in flight stays open, as with SIGSTOP. A holder always wakes up just before a write.
//
// Stopping can race with a grant: the client may disconnect after the cluster has granted its request.
// It therefore looks up its latest request and releases whatever grant it finds.

import { failureText } from '../model/words.mjs';
import { sleep } from './api.mjs';

/** @import { Diary, Moment } from '../model/fencing.mjs' */
/** @import { Subject } from '../model/watch.mjs' */
/** @import { Api, Result } from './api.mjs' */

/**
 * @typedef {object} Environment
 * @property {Pick<Api, 'requestLeader'>} api
 * @property {Subject} subject
 * @property {() => boolean} sendsTokens
 * @property {() => boolean} mayWait Whether the browser has a connection to spare for a waiting request.
 */

export const clientTTL = 5000;
const period = 1000;
const workTime = 150; // between a renewal and the write that follows it
const retryDelay = 300;
const maxAttempts = 10;
const requestTimeout = 4000;
const maxWait = 600_000;
const maxRecords = 2000;

/** The note of a client that gives up its grant before its first write, and then acquires the lease again. */
export const unreadable = 'The register could not be read.';

export class Client {
  /**
   * Called after each confirmed renewal and each write, before the client does anything else.
   * @type {(action: 'renew' | 'write', result: Result<unknown>) => void}
   */
  after = () => {};

  /** Says why the client has stopped although neither the user nor a scenario has asked for that, or is ''. */
  failure = '';

  #environment;
  #stopping = new AbortController();
  #thawed = Promise.resolve();
  #thaw = () => {};
  #finished = Promise.resolve();
  #attempts = 0;

  /** The ID of an acquire that may still be queued, or whose grant may still be live. */
  #request = '';

  /**
   * @param {string} holder
   * @param {Environment} environment
   */
  constructor(holder, environment) {
    this.#environment = environment;
    /** @type {Diary} */
    this.diary = { holder, id: `${holder}-${crypto.getRandomValues(new Uint32Array(1))[0]}-`, ttl: clientTTL, moments: [], written: [] };
  }

  /** @returns {Moment} */
  get now() {
    return this.diary.moments.at(-1) ?? { t: 0, state: 'idle', frozen: false, token: 0, confirmedAt: 0, note: '' };
  }

  get #running() { return !this.#stopping.signal.aborted; }

  /** Resolves when the client has stopped. */
  start() {
    this.#note({});
    this.#finished = this.#run();
    return this.#finished;
  }

  freeze() {
    if (this.now.frozen || !this.#running) return;
    this.#thawed = new Promise((resolve) => { this.#thaw = resolve; });
    this.#note({ frozen: true });
  }

  wake() {
    if (this.now.frozen) this.#note({ frozen: false });
    this.#thaw();
  }

  /** Resolves when the client has left the queue and released its lease, or has failed to do so. */
  stop(failure = '') {
    if (this.#running) this.failure = failure;
    this.#note({ state: 'stopped', frozen: false });
    this.#stopping.abort();
    this.#thaw();
    return this.#finished;
  }

  /** Stops without another request, because the cluster that granted the lease no longer exists. */
  discard() {
    this.#request = '';
    this.stop();
  }

  /** @param {Partial<Moment>} change */
  #note(change) {
    if (this.#running) this.diary.moments = [...this.diary.moments, { ...this.now, ...change, t: performance.now() }].slice(-maxRecords);
  }

  /**
   * Waits for a time, and then for as long as the client is frozen. Returns whether it is still running.
   * @param {number} ms
   */
  async #rest(ms) {
    if (ms > 0) await sleep(ms, this.#stopping.signal);
    while (this.now.frozen) await this.#thawed;
    return this.#running;
  }

  async #run() {
    for (let delay = 0; await this.#rest(delay); delay = retryDelay) {
      if (!await this.#acquire()) continue;
      await this.#hold();
      await this.#rest(period);
      await this.#withdraw();
    }
    await this.#withdraw();
  }

  /** Returns whether the client has the lease. */
  async #acquire() {
    const { api, subject, mayWait } = this.#environment;
    if (this.now.state !== 'waiting' && !mayWait()) return false;
    if (this.now.state !== 'waiting') this.#note({ state: 'waiting' });
    this.#request ||= this.diary.id + ++this.#attempts;
    const body = { name: subject.lease, holder: this.diary.holder, ttl_ms: clientTTL, wait_ms: maxWait, request_id: this.#request };
    /** @type {Result<{token: number, remaining_ms: number}>} */
    const result = await api.requestLeader('/v1/acquire', { body, signal: this.#stopping.signal, timeout: maxWait + requestTimeout });
    const answeredAt = performance.now();
    if (!await this.#rest(0)) return false;
    if (result.ok) {
      this.#note({ state: 'holding', token: result.body.token, confirmedAt: answeredAt - (clientTTL - result.body.remaining_ms), note: '' });
    } else if (result.status >= 400 && result.status < 500) {
      this.#request = '';
      // Only an ended wait is worth another attempt. Any other refusal, such as a missing role, would repeat.
      if (result.body.code === 'wait_timeout' || result.body.code === 'request_ended') {
        this.#note({ state: 'idle' });
      } else {
        this.stop(failureText(result.body));
      }
    }
    return result.ok;
  }

  /** Works until the client learns that it has lost the lease. */
  async #hold() {
    let counter = await this.#read();
    if (counter === null) return this.#note({ state: 'idle', note: unreadable });
    while (await this.#rest(workTime)) {
      const began = performance.now() - workTime;
      await this.#write(++counter);
      if (this.now.state !== 'holding') break;
      await sleep(began + period - performance.now(), this.#stopping.signal);
      if (this.#running && !this.now.frozen) await this.#renew();
      if (this.now.state !== 'holding') break;
    }
  }

  /** Returns the counter, or null if it cannot be read. Any other content of the register counts as 0. */
  async #read() {
    const { api, subject } = this.#environment;
    for (let attempt = 0; attempt < maxAttempts; attempt++) {
      /** @type {Result<{value: string}>} */
      const result = await api.requestLeader(`/v1/registers/${subject.register}`, { timeout: requestTimeout });
      if (result.ok) return /^\d{1,9}$/.test(result.body.value) ? Number(result.body.value) : 0;
      if (!await this.#rest(retryDelay)) break;
    }
    return null;
  }

  /** @param {number} value */
  async #write(value) {
    const { api, subject, sendsTokens } = this.#environment;
    const { token } = this.now;
    const body = { value: String(value), ...(sendsTokens() ? { token } : { unfenced: true }) };
    /** @returns {Promise<Result<{index: number}>>} */
    const send = () => api.requestLeader(`/v1/registers/${subject.register}`, { method: 'PUT', body, timeout: requestTimeout });
    let result = await send();
    // A write must not be repeated, unless it is certain that nothing happened.
    for (let attempt = 1; attempt < maxAttempts && !result.ok && result.body.code === 'no_leader' && await this.#rest(retryDelay); attempt++) {
      result = await send();
    }
    if (result.ok) this.diary.written = [...this.diary.written, { index: result.body.index, value }].slice(-maxRecords);
    if (this.now.frozen || !this.#running) return; // it will wake up before its next write
    if (!result.ok && result.status === 412) this.#note({ state: 'idle', note: `The register rejected a write with token ${token}.` });
    this.after('write', result);
  }

  async #renew() {
    const { api, subject } = this.#environment;
    const { token, confirmedAt } = this.now;
    const sentAt = performance.now();
    if (sentAt > confirmedAt + clientTTL) {
      this.#note({ state: 'idle', note: `No renewal of token ${token} was confirmed within the TTL.` });
      return;
    }
    const body = { name: subject.lease, holder: this.diary.holder, token };
    const result = await api.requestLeader('/v1/renew', { body, timeout: requestTimeout });
    if (result.ok) {
      this.#note({ confirmedAt: sentAt });
      if (this.#running) this.after('renew', result);
    } else if (result.status === 410 && !this.now.frozen) {
      this.#note({ state: 'idle', note: `The cluster refused to renew token ${token}.` });
    }
  }

  /** Waits until the latest acquire has left the queue, and releases its grant. If that fails, the grant expires. */
  async #withdraw() {
    const { api, subject } = this.#environment;
    for (let attempt = 0; attempt < maxAttempts; attempt++) {
      await sleep(retryDelay / 2);
      if (!this.#request) return;
      /** @type {Result<{state: string, token: number}[]>} */
      const result = await api.requestLeader(`/v1/requests/${this.#request}`, { timeout: requestTimeout });
      if (!result.ok || result.body[0]?.state === 'queued') continue;
      const body = { name: subject.lease, holder: this.diary.holder, token: result.body[0]?.token };
      if (result.body[0]?.state === 'granted') await api.requestLeader('/v1/release', { body, timeout: requestTimeout });
      break;
    }
    this.#request = '';
  }
}
