// Polls the status, the trace and the log of every node, and reports the results to the history.
//
// Each node has one loop, so the reports about a node are in order. A node that does not respond is
// left alone until a peer can reach it again, because the browser logs every failed request.

import { belongs, record } from '../model/history.mjs';
import { host } from '../model/host.mjs';
import { versionAt } from '../model/log.mjs';
import { isOpenedAt, leaveLocalhost, sleep } from './api.mjs';

/** @import { History, NodeHistory, TracePage } from '../model/history.mjs' */
/** @import { LogEntry, Member, Status, Trace } from '../model/wire.mjs' */
/** @import { Api } from './api.mjs' */

const period = 200;
const pollTimeout = 1500;
// Behind a gateway, a request to a paused node blocks a connection that the other nodes need.
const silentTimeout = 500;
// A gateway may need three seconds to find a node that responds.
const gatewayTimeout = 5000;
const retryPeriod = 2000;
const membersPeriod = 1000;
const processPeriod = 5000;
const compactionPeriod = 1000;
const tailLength = 32;
// The rings of a node fit into nine pages.
const mostPages = 12;

/**
 * @param {Status | null} status
 * @param {string} id
 */
const reaches = (status, id) => status?.peers?.some((peer) => peer.id === id && peer.reachable);

export class Poller {
  /**
   * Older log entries that are on the screen, in addition to the end of each log.
   * @type {number[]}
   */
  wanted = [];

  /** Whether the web UI is restarting the whole cluster. That explains every silence, and no node could be asked about it. */
  restarting = false;

  /** Why a node or the gateway has refused the latest poll. It is empty if that poll was not refused. */
  refusal = '';

  /** @type {Set<string>} */
  #polled = new Set();

  /**
   * When a silent node was last polled, and when the process control was last asked about it.
   * @type {Map<string, {polled: number, checked: number}>}
   */
  #silent = new Map();

  /** The API key with which the process control was refused. */
  #refusedKey = /** @type {string | null} */ (null);

  /**
   * The reads of each node's log that returned nothing new, so that they are not repeated.
   * @type {Map<string, string>}
   */
  #fruitless = new Map();

  /** @type {Map<string, number>} When the beginning of each node's log was last read. */
  #beginningRead = new Map();

  /** Aborting it ends the pause between two polls. */
  #pause = new AbortController();

  /**
   * @param {History} history
   * @param {Api} api
   */
  constructor(history, api) {
    this.history = history;
    this.api = api;
  }

  /** Whether the server of the web UI has failed to name a node. */
  get hasFoundNothing() { return this.#silent.has(''); }

  /** Runs for as long as the page is open. */
  async run() {
    for (let membersAt = -Infinity; ; await sleep(period / 2)) {
      const ids = this.history.only || this.history.nodes.size === 0 ? [this.api.home] : this.history.nodes.keys();
      for (const id of ids) this.#follow(id);
      if (performance.now() - membersAt < membersPeriod) continue;
      record(this.history, { type: 'tick', at: performance.now() });
      if (this.#readMembers()) membersAt = performance.now();
    }
  }

  /** Polls every responding node immediately, or as soon as its current poll has ended. */
  hurry() {
    this.#pause.abort();
    this.#pause = new AbortController();
  }

  /**
   * Polls a silent node as soon as possible, because it has been started or resumed.
   * @param {string} id
   */
  expect(id) {
    this.#silent.delete(id);
  }

  /**
   * Kills, pauses, resumes or starts a node's process, or asks for its state. The command runs on
   * another node if there is one.
   * @param {string} id
   * @param {'kill' | 'pause' | 'resume' | 'start' | 'status'} action
   * @param {Api} [api] Sends the request.
   */
  async control(id, action, api = this.api) {
    const operator = this.operatorFor(id) ?? id;
    const silences = action === 'kill' || action === 'pause';
    const send = async () => {
      const sentAt = performance.now();
      const keepalive = action === 'start'; // A scenario restarts the node that it has killed even while its tab closes.
      /** @type {import('./api.mjs').Result<{state: string}>} */
      const result = await api.request(operator, '/v1/control', { body: { node: id, action }, timeout: 60_000, keepalive });
      if (!result.ok) return result;
      const { state } = result.body;
      record(this.history, { type: 'process', id, state, commanded: silences, sentAt, at: performance.now() });
      if (state !== 'running') this.#silent.set(id, { polled: performance.now(), checked: performance.now() });
      else if (action !== 'status') this.expect(id);
      return result;
    };
    return silences && operator !== id ? this.api.avoiding(id, send) : send();
  }

  /**
   * Returns a responding node that can control the process of a node, preferably another one.
   * In the playground, the page serves that route for every node, even for one that is down.
   * @param {string} id
   */
  operatorFor(id) {
    const reachable = [...this.history.nodes.values()].filter((node) => this.api.canReach(node.id));
    const able = host.isPlayground ? reachable : reachable.filter((node) => node.responds && node.status?.control);
    return (able.find((node) => node.id !== id) ?? able[0])?.id;
  }

  #responding() {
    return [...this.history.nodes.values()].filter((node) => node.responds && this.api.canReach(node.id));
  }

  /**
   * Polls a node once, unless a poll is in progress or not due.
   * @param {string} id Empty for the server of the web UI, which is polled only until it has named a node.
   */
  async #follow(id) {
    if (this.#polled.has(id) || this.api.locked || !this.api.canReach(id)) return;
    this.#polled.add(id);
    try {
      while (this.#isDue(id) && this.api.canReach(id)) {
        const [began, { signal }] = [performance.now(), this.#pause];
        const more = await this.#poll(id);
        await sleep(more ? 0 : began + period - performance.now(), signal);
      }
      await this.#checkProcess(id);
    } finally {
      this.#polled.delete(id);
    }
  }

  /** @param {string} id */
  #isDue(id) {
    if (!id && this.history.nodes.size > 0) return false;
    const silent = this.#silent.get(id);
    if (!silent) return !this.api.locked;
    const others = this.#responding().filter((node) => node.id !== id && node.status?.peers?.length);
    // A peer counts a node as reachable for up to a second after it has gone down.
    const seen = others.some((node) => node.statusAt > silent.polled + 1000 && reaches(node.status, id));
    // A node that is running but partitioned is seen by nobody, so it must be polled to find out.
    const outage = this.history.nodes.get(id)?.outages.at(-1);
    const unexplained = !outage || outage.state === 'unreachable' || outage.revoked !== undefined || !this.operatorFor(id);
    return seen || (unexplained && performance.now() - silent.polled > retryPeriod);
  }

  /**
   * Asks the process control why a node is silent.
   * @param {string} id
   */
  async #checkProcess(id) {
    const silent = this.#silent.get(id);
    if (!silent || this.restarting || performance.now() - silent.checked < processPeriod || !this.operatorFor(id) || this.#refusedKey === this.api.key) return;
    silent.checked = performance.now();
    const { status } = await this.control(id, 'status');
    if (status === 403) this.#refusedKey = this.api.key;
  }

  /**
   * Returns whether the node has more trace records.
   * @param {string} id
   */
  async #poll(id) {
    const { api, history } = this;
    const sentAt = performance.now();
    /** @type {import('./api.mjs').Result<Status>} */
    const result = await this.#get(id, '/v1/status');
    this.refusal = !result.ok && result.status === 403 ? result.body.detail : '';
    if (!result.ok) {
      if (result.status !== 401 && api.canReach(id)) this.#lose(id);
      return false;
    }
    const status = result.body;
    this.#silent.delete(id);
    if (api.gateway && !id) {
      record(history, { type: 'found', nodes: [status, ...status.peers ?? []] });
      return false;
    }
    if (id === api.home) api.home = status.id;
    const trace = status.lab ? await this.#readTrace(status.id) : null;
    if (this.#silent.has(status.id)) return false;
    const only = status.id === api.home ? !isOpenedAt(status.address) : false;
    if (only) leaveLocalhost(status.address);
    record(history, { type: 'poll', sentAt, status, only, trace });
    const node = history.nodes.get(status.id);
    if (node && belongs(history, status) && !trace?.body.more) {
      await this.#readBeginning(node, status);
      if (!this.#silent.has(node.id)) await this.#readLog(node, status);
    }
    return trace?.body.more ?? false;
  }

  /**
   * Sends one request of a poll. Behind a gateway, the polls of paused nodes can take all connections,
   * so a request can time out before it has left the browser. It is therefore repeated if the node is
   * reachable according to a node that responds.
   * @template T
   * @param {string} id
   * @param {string} path
   * @returns {Promise<import('./api.mjs').Result<T>>}
   */
  async #get(id, path) {
    const { api } = this;
    if (!id) return api.request(id, path, { timeout: gatewayTimeout });
    if (!api.gateway) return api.request(id, path, { timeout: pollTimeout });
    const timeout = this.#silent.has(id) ? silentTimeout : pollTimeout;
    // A hidden tab may count only one tick per minute, and would block the connection for that long.
    // The playground has unlimited connections, and its nodes are not silent while its time stands still.
    const signal = globalThis.document?.hidden && !host.isPlayground ? AbortSignal.timeout(timeout) : undefined;
    const result = await api.request(id, path, { poll: true, timeout, signal });
    if (result.status !== 0 || !api.canReach(id)) return result;
    /** @type {import('./api.mjs').Result<Status>} */
    const witness = await api.request('', '/v1/status', { poll: true, timeout: gatewayTimeout });
    const isReachable = witness.ok && (witness.body.id === id || reaches(witness.body, id));
    return isReachable ? api.request(id, path, { poll: true, timeout: gatewayTimeout }) : result;
  }

  /** @param {string} id */
  #lose(id) {
    const at = performance.now();
    this.#silent.set(id, { polled: at, checked: this.#silent.get(id)?.checked ?? -Infinity });
    this.api.disconnect(id);
    record(this.history, { type: 'silence', id, at });
    if (this.restarting) record(this.history, { type: 'process', id, state: 'stopped', commanded: false, sentAt: at, at });
  }

  /**
   * Reads the trace up to its end and joins the pages. If each page were reported on its own, a web UI
   * that has just been opened would show the node's past as its present.
   * @param {string} id
   * @returns {Promise<TracePage | null>}
   */
  async #readTrace(id) {
    let { id: bootID, seq } = this.history.nodes.get(id)?.boots.at(-1) ?? { id: '', seq: 0 };
    let read = /** @type {TracePage | null} */ (null);
    for (let page = 0; page < mostPages && (!read || read.body.more); page++) {
      const sentAt = performance.now();
      /** @type {import('./api.mjs').Result<Trace>} */
      const result = await this.#get(id, `/v1/trace?after=${seq}`);
      // A node that has sent a page is not silent, and the next poll continues after that page.
      if (result.status === 0 && !read && this.api.canReach(id)) this.#lose(id);
      if (!result.ok || result.body.node !== id) break;
      const { body } = result;
      if (seq > 0 && body.boot_id !== bootID) {
        [seq, read] = [0, null]; // The node has restarted.
        continue;
      }
      read = { body: { ...body, records: [...read?.body.records ?? [], ...body.records] }, sentAt, at: performance.now() };
      [bootID, seq] = [body.boot_id, body.records.at(-1)?.seq ?? seq];
    }
    return read;
  }

  /**
   * Finds out which entries a snapshot has replaced. Raft deletes them some time after it has stored the snapshot.
   * @param {NodeHistory} node
   * @param {Status} status
   */
  async #readBeginning(node, { snapshot_index: snapshot = 0 }) {
    const isRecent = performance.now() - (this.#beginningRead.get(node.id) ?? -Infinity) < compactionPeriod;
    if (isRecent || snapshot <= (node.compactions.at(-1)?.replaced ?? 0)) return;
    this.#beginningRead.set(node.id, performance.now());
    const entries = await this.#readEntries(node.id, 1, 1);
    if (!entries) return;
    const replaced = Math.min(snapshot, (entries[0]?.index ?? Infinity) - 1);
    record(this.history, { type: 'compacted', id: node.id, snapshot, replaced, at: performance.now() });
  }

  /**
   * Returns entries of a node's log, or null if the request fails.
   * @param {string} id
   * @param {number} from
   * @param {number} limit
   */
  async #readEntries(id, from, limit) {
    /** @type {import('./api.mjs').Result<{entries: LogEntry[]}>} */
    const result = await this.#get(id, `/v1/log?from=${from}&limit=${limit}`);
    if (result.status === 0 && this.api.canReach(id)) this.#lose(id);
    return result.ok && result.node === id ? result.body.entries : null;
  }

  /**
   * Reads the entries on the screen that are not known for certain.
   * @param {NodeHistory} node
   * @param {Status} status
   */
  async #readLog(node, { last_index: last, commit_index: commit, snapshot_index: snapshot = 0, term }) {
    const tail = Array.from({ length: Math.min(last, tailLength) }, (_, i) => last - i);
    // An entry that was uncommitted when it was read may have been replaced since.
    const replaced = node.compactions.at(-1)?.replaced ?? 0;
    const isCurrent = (/** @type {number} */ index) => index <= replaced || versionAt(node.log, index, Infinity)?.confirmed;
    const missing = [...new Set([...tail, ...this.wanted])].filter((index) => index <= last && !isCurrent(index)).sort((a, b) => a - b);
    const attempt = `${this.history.life} ${term} ${commit} ${missing}`;
    if (missing.length === 0 || this.#fruitless.get(node.id) === attempt) return;
    for (let rest = missing; rest.length > 0;) {
      const run = rest.filter((index) => index < rest[0] + tailLength);
      rest = rest.slice(run.length);
      const entries = await this.#readEntries(node.id, run[0], run[run.length - 1] - run[0] + 1);
      if (!entries) return;
      record(this.history, { type: 'log', id: node.id, entries, commit, at: performance.now() });
      // A follower that has installed a snapshot may keep older entries, so its log can have a hole.
      const absent = run.findLast((index) => index <= snapshot && index < (entries[0]?.index ?? Infinity)) ?? 0;
      record(this.history, { type: 'compacted', id: node.id, snapshot, replaced: absent, at: performance.now() });
    }
    this.#fruitless.set(node.id, attempt);
  }

  /** Starts a read of the members, and returns whether there was a node to ask. */
  #readMembers() {
    const { history } = this;
    const { life } = history;
    const members = this.#responding().filter((node) => belongs(history, node.status));
    const known = history.memberships.length > 0;
    const source = members.find((node) => node.id === this.api.leader()) ?? (known && !history.only ? undefined : members[0]);
    if (!source) return known;
    /** @type {Promise<import('./api.mjs').Result<{members: Member[]}>>} */
    const request = this.api.request(source.id, '/v1/cluster', { timeout: pollTimeout });
    request.then((result) => {
      if (result.ok && life === history.life) record(history, { type: 'members', members: result.body.members, at: performance.now() });
    });
    return true;
  }
}
