// Acquires leases for the user, and keeps the requests that wait in a queue.
//
// A waiting request is sent, queued (its event has arrived), and finally granted, refused or given up.
// If the leader changes, the request is repeated with the same ID, which keeps its position. A grant
// may coincide with giving up. The lease then still counts as ours, because its request ID says so.

import { sleep } from './api.mjs';
import { storage } from './storage.mjs';

/** @import { LeaseState } from '../model/leases.mjs' */
/** @import { Api, Result } from './api.mjs' */
/** @import { EventStream } from './events.mjs' */

/** @typedef {{name: string, holder: string, ttl_ms: number, value?: string, lock_delay_ms?: number, slots?: number}} Request */
/** @typedef {{name: string, token: number}} Granted The name is that of a slot if the request has `slots`. */
/** @typedef {{place: number, stop: () => void}} Wait The place is the index of the entry that queued it, or 0. */

/** Each waiting request occupies one of the browser's six connections to the leader. */
export const maxWaits = 2;

export const longestWait = 600_000;
const retryPeriod = 250;
const storageName = 'leasehold-requests';

/** @type {() => string[]} Returns the IDs of the acquires that this tab has sent, also before a reload. */
const sentIDs = () => JSON.parse(storage('sessionStorage').getItem(storageName) ?? '[]');

/**
 * Returns a new request ID, and stores it first, because a reload may lose the response. A duplicated tab
 * starts with a copy of the storage, so a stored prefix or counter would be shared by two tabs.
 */
function newRequestID() {
  const id = `web-${crypto.getRandomValues(new BigUint64Array(1))[0].toString(36)}`;
  storage('sessionStorage').setItem(storageName, JSON.stringify([...sentIDs(), id]));
  return id;
}

export class LeaseClient {
  /** @type {Set<Wait>} */
  waits = new Set();

  /**
   * @param {Api} api
   * @param {EventStream} events
   */
  constructor(api, events) {
    this.api = api;
    this.events = events;
  }

  /**
   * Reports whether a lease was acquired in this tab.
   * @param {LeaseState} lease
   */
  owns(lease) {
    return sentIDs().includes(lease.requestID);
  }

  /**
   * @param {Request} request
   * @param {string} [node] Receives the request instead of the leader.
   * @returns {Promise<Result<Granted>>}
   */
  acquire(request, node) {
    const body = { ...request, request_id: newRequestID() };
    return node ? this.api.requestWithAdvice(node, '/v1/acquire', { body, timeout: 60_000 }) : this.api.requestLeader('/v1/acquire', { body });
  }

  /**
   * Acquires a lease, waiting in its queue if necessary. The result is null if the wait was given up.
   * @param {Request} request
   * @param {number} patience In milliseconds.
   * @param {() => void} onQueued
   * @returns {Promise<Result<Granted> | null>}
   */
  async acquireOrWait(request, patience, onQueued) {
    // The browser would log the server's timeout as an error, so the client disconnects at its own deadline.
    const body = { ...request, request_id: newRequestID(), wait_ms: longestWait };
    const stopped = new AbortController();
    const wait = { place: 0, stop: () => stopped.abort() };
    const timer = setTimeout(wait.stop, patience);
    const unsubscribe = this.events.subscribe((notice) => {
      if (notice.type === 'reset') wait.stop();
      if (notice.type !== 'entry' || !notice.events.some((event) => event.kind === 'queued' && event.request_id === body.request_id)) return;
      wait.place = notice.index;
      onQueued();
    });
    this.waits.add(wait);
    try {
      for (; !stopped.signal.aborted; await sleep(retryPeriod, stopped.signal)) {
        /** @type {Result<Granted>} */
        const result = await this.api.requestLeader('/v1/acquire', { body, signal: stopped.signal, timeout: longestWait });
        const interrupted = result.status === 0 || result.status === 503;
        if (!interrupted || (wait.place === 0 && !stopped.signal.aborted)) return result;
      }
      return null;
    } finally {
      this.waits.delete(wait);
      clearTimeout(timer);
      unsubscribe();
    }
  }
}
