// Sends requests to the nodes. The web UI talks to every member, directly or through a gateway, so it
// keeps working when any node goes down.

import { clusterAt, votersReached, whyNoQuorum } from '../model/cluster.mjs';
import { failureText } from '../model/words.mjs';
import { storage } from './storage.mjs';

/** @import { Cluster } from '../model/cluster.mjs' */
/** @import { History } from '../model/history.mjs' */
/** @import { Problem } from '../model/wire.mjs' */

/**
 * The outcome of a request. The status is 0 if there was no response.
 * @template T
 * @typedef {{ok: true, status: number, body: T, node: string} | {ok: false, status: number, body: Problem}} Result
 */

/**
 * @typedef {object} Options
 * @property {string} [method] The default is POST if there is a body, and GET otherwise.
 * @property {object} [body]
 * @property {AbortSignal} [signal]
 * @property {boolean} [poll] Whether the request is a poll. Behind a gateway, polls have their own connections.
 * @property {boolean} [keepalive] Whether the request continues after the page has been closed.
 * @property {number} [timeout] In milliseconds. The default is ten seconds.
 */

const keyName = 'leasehold-key';
const gatewayHeader = 'X-Leasehold-Gateway';
const tick = 250;

/**
 * Waits for a time, or until the signal aborts.
 * @param {number} ms
 * @param {AbortSignal} [signal]
 * @returns {Promise<void>}
 */
export function sleep(ms, signal) {
  return new Promise((resolve) => {
    const wake = () => {
      clearTimeout(timer);
      signal?.removeEventListener('abort', wake);
      resolve();
    };
    const timer = setTimeout(wake, signal?.aborted ? 0 : ms);
    signal?.addEventListener('abort', wake);
  });
}

/**
 * Reports whether the web UI was opened at an address. Browsers omit the default port.
 * @param {string} address
 */
export const isOpenedAt = (address) => URL.parse(`${location.protocol}//${address}`)?.host === location.host;

/**
 * Moves the web UI from localhost to 127.0.0.1 if that is the address of the node that served it,
 * because the other nodes accept only that origin. A different port means a tunnel, and the node's
 * address may then belong to another program on this machine.
 * @param {string} address
 */
export function leaveLocalhost(address) {
  const url = URL.parse(`${location.protocol}//${address}/${location.hash}`);
  if (location.hostname === 'localhost' && url?.hostname === '127.0.0.1' && url.port === location.port) location.replace(url);
}

/**
 * @param {number} status
 * @param {string} code
 * @param {string} detail
 * @returns {{ok: false, status: number, body: Problem}}
 */
export const failure = (status, code, detail) => ({ ok: false, status, body: { code, detail } });

/** @type {Result<null>} The outcome of an action that has no response of its own. */
export const success = { ok: true, status: 200, body: null, node: '' };

/** Stands for a redirect, which the web UI never follows. */
export const redirected = failure(503, 'no_leader', 'The node is not the leader. Try again at the leader.');

/** @type {(id: string) => Result<never>} The outcome of a request that has certainly reached no node. */
export const notSent = (id) => failure(503, 'out_of_reach', `The web UI cannot reach ${id}, so the request was not sent. Try again.`);

/** @param {Cluster} cluster */
function noLeaderAdvice(cluster) {
  const why = whyNoQuorum(cluster);
  if (why) return `No quorum: ${why}. First start, resume or reconnect a voter.`;
  const advice = cluster.manual ? 'In the Cluster view, click a node and choose “Time out now”.' : 'Try again when the header shows one.';
  return `The web UI knows no leader at the moment. ${advice}`;
}

/**
 * Says what must change before a node can commit a request, or returns '' if no obstacle is known.
 * @param {Cluster} cluster
 * @param {string} id
 */
function obstacleAt(cluster, id) {
  const { leader, majority, manual, limit } = cluster;
  if (!leader || whyNoQuorum(cluster)) return noLeaderAdvice(cluster);
  const reached = votersReached(cluster, id);
  // In automatic mode, the majority elects another leader by itself.
  if (reached.length < majority) return manual ? `${id} reaches no majority, so first start, resume or reconnect a voter.` : '';
  const receivers = reached.filter((voter) => limit(id, voter.id) > leader.lastIndex);
  return id === leader.id && receivers.length < majority ? `A limit keeps the entries of ${id} from a majority, so first lift that limit.` : '';
}

export class Api {
  /** The ID of the node that responds at the URL of the web UI. Behind a proxy it can change, and behind a gateway it stays empty. */
  home = '';

  /** Whether a gateway serves the web UI. The first response reveals that. */
  gateway = false;

  /** Whether a node has refused the API key. No request is sent until there is a new key. */
  locked = false;

  /** Called before each request that may change the cluster. */
  onwrite = () => {};

  /** A proxy may serve the web UI under a path prefix. */
  #homeURL = new URL('.', location.href).href.slice(0, -1);

  /** @type {RequestCredentials} */
  #pollCredentials = 'same-origin';

  /** @type {Map<string, AbortController>} */
  #connections = new Map();

  /** @type {Set<string>} */
  #avoided = new Set();

  /**
   * @param {History} history
   * @param {() => string | undefined} leader Returns the ID of the current leader.
   * @param {() => void} onLocked
   */
  constructor(history, leader, onLocked) {
    this.history = history;
    this.leader = leader;
    this.onLocked = onLocked;
  }

  get key() { return storage('sessionStorage').getItem(keyName) ?? ''; }

  set key(key) {
    storage('sessionStorage').setItem(keyName, key);
    this.locked = false;
  }

  /**
   * Reports whether requests may be sent to a node. The nodes accept cross-origin requests only from
   * a member's own address, so a proxy or a tunnel to a node reaches only that node.
   * @param {string} id
   */
  canReach(id) {
    return !this.#avoided.has(id) && (id === this.home || (!this.history.only && this.history.nodes.has(id)));
  }

  /**
   * Returns the URL at which the browser reaches a node.
   * @param {string} id
   */
  urlOf(id) {
    if (id === this.home) return this.#homeURL;
    return this.gateway ? `${this.#homeURL}/nodes/${encodeURIComponent(id)}` : `${location.protocol}//${this.history.nodes.get(id)?.address}`;
  }

  /**
   * Aborts all requests to a node. A paused node keeps its connections open without responding.
   * @param {string} id
   */
  disconnect(id) {
    this.#connections.get(id)?.abort();
    this.#connections.delete(id);
  }

  /**
   * Sends nothing to a node while the task runs. The browser logs every broken connection as an
   * error, so the web UI disconnects from a node before it has the node killed.
   * @template T
   * @param {string} id
   * @param {() => Promise<T>} task
   */
  async avoiding(id, task) {
    this.#avoided.add(id);
    this.disconnect(id);
    try {
      return await task();
    } finally {
      this.#avoided.delete(id);
    }
  }

  /**
   * Starts a request and returns the raw response, for streams. It rejects if there is no response.
   * @param {string} id
   * @param {string} path
   * @param {Options} options
   */
  async open(id, path, { body, method = body ? 'POST' : 'GET', signal, poll, keepalive } = {}) {
    if (this.locked || !this.canReach(id)) throw new Error(`cannot send a request to ${id}`);
    const connection = this.#connections.get(id) ?? new AbortController();
    this.#connections.set(id, connection);
    const isRead = method === 'GET' || Reflect.get(body ?? {}, 'action') === 'status'; // All actions of /v1/control use POST.
    if (!isRead) this.onwrite();
    const { key } = this;
    const response = await fetch(this.urlOf(id) + path, {
      method,
      headers: { ...(key && { 'X-Leasehold-Key': key }), ...(body && { 'Content-Type': 'application/json' }) },
      body: body && JSON.stringify(body),
      signal: signal ? AbortSignal.any([signal, connection.signal]) : connection.signal,
      keepalive,
      redirect: 'manual',
      credentials: poll ? this.#pollCredentials : 'same-origin',
    });
    if (!this.gateway && response.headers.has(gatewayHeader)) this.#useGateway();
    if (response.status === 401 && !this.locked && key === this.key) {
      this.locked = true;
      this.onLocked();
    }
    return response;
  }

  /**
   * A browser opens six connections to the gateway for all tabs, and six more for requests without cookies.
   * Polls use the latter, so that streams and waiters cannot block them, unless a proxy requires a login.
   */
  async #useGateway() {
    this.gateway = true;
    const response = await fetch(`${this.#homeURL}/livez`, { credentials: 'omit', redirect: 'manual' }).catch(() => null);
    if (response?.headers.has(gatewayHeader)) this.#pollCredentials = 'omit';
  }

  /**
   * Sends a request to one node. It never rejects.
   * @template T
   * @param {string} id
   * @param {string} path
   * @param {Options} options
   * @returns {Promise<Result<T>>}
   */
  async request(id, path, { timeout = 10_000, ...options } = {}) {
    if (this.locked) return failure(401, 'unauthenticated', 'The nodes require an API key.');
    if (!this.canReach(id)) return failure(503, 'out_of_reach', `The web UI cannot reach ${id} from this address, so nothing was sent.`);
    const request = new AbortController();
    const abort = () => request.abort();
    // The timeout counts ticks, so that a stall of the browser does not make a node look silent.
    let ticks = 0;
    const timer = setInterval(() => ++ticks * tick >= timeout && abort(), tick);
    options.signal?.addEventListener('abort', abort);
    if (options.signal?.aborted) abort();
    try {
      const response = await this.open(id, path, { ...options, signal: request.signal });
      if (response.type === 'opaqueredirect') return redirected;
      if (response.headers.has('X-Leasehold-Not-Sent')) return notSent(id); // any other 502 is an unknown outcome
      const body = await response.json();
      const node = response.headers.get('X-Leasehold-Node') ?? id; // not readable from another origin
      return response.ok ? { ok: true, status: response.status, body, node } : { ok: false, status: response.status, body };
    } catch {
      return failure(0, 'no_response', `${id || 'The node'} did not respond, so the request may or may not have been applied.`);
    } finally {
      clearInterval(timer);
      options.signal?.removeEventListener('abort', abort);
    }
  }

  /**
   * Sends a request, and replaces the node's advice to retry if the web UI, which sees all nodes, knows of an obstacle.
   * @template T
   * @param {string} id
   * @param {string} path
   * @param {Options} [options]
   * @returns {Promise<Result<T>>}
   */
  async requestWithAdvice(id, path, options) {
    /** @type {Result<T>} */
    const result = await this.request(id, path, options);
    if (result.ok || result.status < 503) return result;
    const { code, detail = '' } = result.body; // A proxy may respond with other JSON.
    const cause = detail.replace(/; [^;]*\bretry\b.*/, '');
    const obstacle = cause !== detail && obstacleAt(clusterAt(this.history, performance.now()), id);
    return obstacle ? failure(result.status, code, `${failureText({ code, detail: cause })} ${obstacle}`) : result;
  }

  /**
   * Sends a request to the leader. With the parameter via, a node that has lost its leadership
   * responds with 503 instead of a redirect, which a browser could not follow to another origin.
   * @template T
   * @param {string} path
   * @param {Options} [options]
   * @returns {Promise<Result<T>>}
   */
  async requestLeader(path, options) {
    const leader = this.leader();
    if (!leader) return failure(503, 'no_leader', noLeaderAdvice(clusterAt(this.history, performance.now())));
    return this.requestWithAdvice(leader, `${path}${path.includes('?') ? '&' : '?'}via=page`, options);
  }
}
