// The commands of everything that the user has done by hand in manual mode. Replayed on a new cluster, they do the same.
//
// An entry takes its position when its request is sent, because responses can arrive in another order. An action
// is hidden until the cluster accepts it. A client's request is shown immediately, and runs in the background (&)
// unless its response arrives before the next entry. Comments contain no text of a user, because zsh would run them.

import { redirected } from './api.mjs';
import { clusterCommand, curl, healCommand } from './commands.mjs';
import { storage } from './storage.mjs';

/** @import { Cluster } from '../model/cluster.mjs' */
/** @import { FaultSpan } from '../model/history.mjs' */
/** @import { Api, Result } from './api.mjs' */

const storageName = 'leasehold-transcript';

/** Converts a time of the page into one that stays valid after a reload. */
const absolute = (t = performance.now()) => performance.timeOrigin + t;

/** @typedef {{text: string}} Entry An action, a gap, or a client's request. */

/** @param {Entry | undefined} entry */
const isCommand = (entry) => entry?.text.startsWith('# Incomplete') === false;

export class Transcript {
  /** The number of requests of clients that wait for their response. */
  inFlight = 0;

  /** @type {(command: string) => void} Called for each action that the cluster has accepted. */
  onaction = () => {};

  /** @type {{life: string, changedAt: number, entries: Entry[]}} */
  #state = JSON.parse(storage('sessionStorage').getItem(storageName) ?? 'null') ?? { life: '', changedAt: 0, entries: [] };

  /**
   * @param {Api} api
   * @param {() => Cluster} cluster
   */
  constructor(api, cluster) {
    this.api = api;
    this.cluster = cluster;
  }

  get lines() { return this.#state.entries.flatMap(({ text }) => (text ? text.split('\n') : [])); }

  /** Whether the user has acted since the list began, and since the last scenario. */
  get isPlaying() { return isCommand(this.#state.entries.at(-1)); }

  /** Whether the user has acted, and the list explains everything since the cluster was new. */
  get isComplete() { return this.isPlaying && this.#state.entries.every(isCommand); }

  clear() { this.#save({ entries: [] }); }

  /** Starts anew if the cluster is another one. A new cluster in manual mode has no ID until its first commit. */
  follow() {
    const { life, nodes } = this.api.history;
    const { life: known, changedAt, entries } = this.#state;
    const isYounger = [...nodes.values()].every(({ status, statusAt }) => status && absolute(statusAt - status.uptime_ms) > changedAt);
    const isEmpty = entries.length === 0 && !known;
    const isWiped = !isEmpty && isYounger && this.#isNew();
    if (isWiped || (life && known && life !== known)) this.#save({ life, entries: [] });
    else if (life && !known) this.#save({ life });
  }

  /**
   * Notes that something has happened for which the list has no commands.
   * @param {string} cause
   */
  addGap(cause) {
    if (this.isPlaying) this.#append({ text: `# Incomplete: ${cause}.` });
  }

  /**
   * Lists an action that has just been sent, if the cluster accepts it.
   * @template T
   * @param {string} command
   * @param {Promise<Result<T>>} response
   */
  async addAction(command, response) {
    const entry = this.#add({ text: '' });
    const result = await response;
    // Only the cluster command waits for the messages that it causes, which the next line must not overtake. A cut causes none.
    const needsPause = /^curl | fault (?!cut )/.test(command);
    if (result.ok) entry.text = needsPause ? `${command}\nsleep 1` : command;
    else if ([0, 502, 504].includes(result.status)) entry.text = '# Incomplete: an action got no response, and may have taken effect.';
    else this.#save({ entries: this.#state.entries.filter((other) => other !== entry) });
    this.#save({ changedAt: absolute() });
    if (result.ok) this.onaction(command);
    return result;
  }

  /**
   * Lists a client's request that has just been sent, and later its response.
   * @template {Result<unknown> | null} R
   * @param {string | undefined} id The node. Without one, nothing was sent.
   * @param {string} route
   * @param {object} body
   * @param {Promise<R>} response
   */
  async addRequest(id, route, body, response) {
    return id && this.api.canReach(id) ? this.addCurl(curl(this.api, id, `/v1/${route}`, { body }), response) : response;
  }

  /**
   * Is like addRequest, for a curl line.
   * @template {Result<unknown> | null} R
   * @param {string} command
   * @param {Promise<R>} response
   */
  async addCurl(command, response) {
    const entry = this.#add({ text: `${command} &` });
    this.inFlight++;
    const result = await response;
    this.inFlight--;
    const hasHung = !result?.status || entry !== this.#state.entries.at(-1);
    entry.text = `${command}${hasHung ? ' &' : ''}\n# ${responseText(result)}`;
    this.#save({});
    return result;
  }

  /**
   * Returns the commands that end some of the active faults.
   * @param {FaultSpan[]} lifted
   */
  healCommands(lifted) {
    const { api } = this;
    const { faults, nodes } = this.cluster();
    // A node that has not reported since the last action may have a fault that is not known yet.
    const isCurrent = [...api.history.nodes.values()].every(({ responds, statusAt }) => !responds || absolute(statusAt) > this.#state.changedAt);
    const healAll = clusterCommand(api, 'heal');
    if (healAll && isCurrent && faults.every((span) => lifted.includes(span))) return healAll;
    // The cluster command removes a limit when it sets another limit for all of the same receivers.
    const receivers = (/** @type {FaultSpan} */ { node, fault }) => fault.peers ?? nodes.map(({ id }) => id).filter((id) => id !== node);
    const isRemoved = (/** @type {FaultSpan} */ span, /** @type {number} */ i) => healAll && span.fault.fault === 'entry_limit' &&
      lifted.slice(i + 1).some((later) => receivers(span).every((peer) => receivers(later).includes(peer)));
    return lifted.filter((span, i) => !isRemoved(span, i)).map(({ node, fault }) => healCommand(api, node, fault.id)).join('\n');
  }

  /** A fault that has ended counts too, because it has used up an ID. */
  #isNew() {
    const { nodes, faults } = this.api.history;
    return nodes.size > 0 && [...nodes.values()].every(({ id, responds, status, statusAt }) => responds && status?.term === 1 &&
      !faults.some(({ node, from }) => node === id && from > statusAt - status.uptime_ms));
  }

  /** @param {Entry} entry */
  #add(entry) {
    if (!this.cluster().manual) return entry;
    if (this.#state.entries.length === 0 && !this.#isNew()) this.#append({ text: '# Incomplete: the cluster was not new when this list began.' });
    return this.#append(entry);
  }

  /** @param {Entry} entry */
  #append(entry) {
    this.#save({ entries: [...this.#state.entries, entry], changedAt: absolute() });
    return entry;
  }

  /** @param {{life?: string, changedAt?: number, entries?: Entry[]}} change */
  #save(change) {
    storage('sessionStorage').setItem(storageName, JSON.stringify(Object.assign(this.#state, change)));
  }
}

/**
 * Summarizes the response to a client's request, as curl would receive it.
 * @param {Result<unknown> | null} result
 */
export function responseText(result) {
  if (!result?.status || (!result.ok && result.body.code === 'out_of_reach')) return 'no response';
  if (result === redirected) return '307 not_leader';
  if (!result.ok) return `${result.status} ${result.body.code}`;
  const { token } = /** @type {{token?: number}} */ (result.body);
  return `${result.status} OK${token ? `, token ${token}` : ''}`;
}
