// Controls the nodes and the partition, in place of scripts/cluster.sh (cli/internal/clusterctl).
//
// The check of a puzzle replays commands with the real script, so they must have the same effect here. In
// particular, a partition replaces all cuts, reaches a paused node when it resumes, and reaches a crashed
// node when it starts.

import { Api } from '../../web/net/api.mjs';
import { cut, heal } from '../../web/net/faults.mjs';
import { must } from '../../web/scenarios/guide.mjs';
import { nodes, nodesThatAre, signalNode, startNode } from './connection.mjs';

/** @import { App } from '../../web/app.mjs' */
/** @import { Fault } from '../../web/model/wire.mjs' */
/** @import { Result } from '../../web/net/api.mjs' */

const day = 86_400_000;
const longestPause = 600_000;

/** The terminal and the web UI may call a Script concurrently. It performs one change at a time. */
export class Script {
  /** @type {string[]} One side of the partition. It is empty if there is no partition. */
  #side = [];

  /** @type {Set<string>} The paused nodes that have missed a partition or a heal. */
  #pending = new Set();

  /** @type {Map<string, number>} The timers that end pauses. */
  #wakers = new Map();

  /** @type {Promise<unknown>} Fulfilled when all changes so far have ended. */
  #turn = Promise.resolve();

  /** Called after a switch between automatic and manual mode. */
  onmode = () => {};

  /**
   * @param {App} app
   * @param {boolean} manual
   */
  constructor({ history, transcript }, manual) {
    /** The script does not use the Api of the web UI, because the tour takes each write of that Api for an action of the student. */
    this.api = new Api(history, () => undefined, () => {});
    this.api.gateway = true;
    this.manual = manual;
    transcript.onaction = (command) => this.#complete(command);
  }

  /**
   * Performs an action of POST /v1/control, and returns the state of the node.
   * @param {string} action
   * @param {string} id
   */
  control(action, id) {
    return this.#inTurn(async () => {
      if (action === 'kill' || action === 'pause') await this.#forgetHealedPartition(); // the remaining nodes may not show it
      const { state } = nodes.get(id) ?? {};
      if (action === 'kill') this.#signal(id, action);
      if (action === 'pause' && state === 'running') this.#pause(id);
      if (action === 'resume' && state === 'paused') await this.#resume(id);
      if (action === 'start' && state === 'dead') await this.#start(id);
      if (action === (this.manual ? 'automatic' : 'manual')) this.#switchMode();
      return nodes.get(id)?.state ?? 'dead';
    });
  }

  /**
   * Separates some nodes from the others. Without nodes, it ends all faults instead.
   * @param {string[]} side
   */
  partition(side) {
    return this.#inTurn(async () => {
      this.#setPartition(side);
      for (const id of nodesThatAre('running')) await this.#updateFaults(id);
    });
  }

  /**
   * The web UI heals and limits without this class, and then lists a command of the script, which does a
   * little more. This method does the rest.
   * @param {string} command
   */
  #complete(command) {
    const [, verb, id] = command.split(' ');
    if (verb === 'heal') this.#setPartition([]);
    if (verb === 'limit') this.#inTurn(() => this.#endOverriddenLimits(id));
  }

  /**
   * Ends the limits that a node's newest limit overrides for all their receivers.
   * @param {string} id
   */
  async #endOverriddenLimits(id) {
    if (nodes.get(id)?.state !== 'running') return;
    const receiversOf = (/** @type {Fault | undefined} */ limit) => limit?.peers ?? [...nodes.keys()].filter((other) => other !== id);
    const limits = await this.#faultsOf(id, 'entry_limit');
    const newest = receiversOf(limits.pop());
    const overridden = limits.filter((old) => receiversOf(old).every((peer) => newest.includes(peer)));
    await heal(this.api, overridden.map((fault) => ({ node: id, fault })));
  }

  /** @param {string[]} side */
  #setPartition(side) {
    this.#side = side;
    this.#pending = new Set(nodesThatAre('paused'));
  }

  /**
   * @template T
   * @param {() => Promise<T>} change
   */
  #inTurn(change) {
    const result = this.#turn.then(change);
    this.#turn = result.catch(() => {});
    return result;
  }

  /**
   * @param {string} id
   * @param {'kill' | 'pause' | 'resume'} action
   */
  #signal(id, action) {
    clearTimeout(this.#wakers.get(id));
    signalNode(id, action);
  }

  /** @param {string} id */
  #pause(id) {
    this.#signal(id, 'pause');
    this.#wakers.set(id, setTimeout(() => this.control('resume', id), longestPause));
  }

  /** @param {string} id */
  async #resume(id) {
    this.#signal(id, 'resume');
    if (!this.#pending.has(id)) return;
    await this.#forgetHealedPartition();
    await this.#updateFaults(id);
    this.#pending.delete(id);
  }

  /** @param {string} id */
  async #start(id) {
    await this.#forgetHealedPartition();
    this.#pending.delete(id);
    startNode(id, this.manual, this.#opposite(id));
  }

  #switchMode() {
    this.manual = !this.manual;
    for (const id of nodes.keys()) this.#signal(id, 'kill');
    this.#setPartition([]);
    for (const id of nodes.keys()) startNode(id, this.manual);
    this.onmode();
  }

  /** @type {(id: string) => string[]} Returns the nodes that the partition separates from a node. */
  #opposite = (id) => [...nodes.keys()].filter((other) => this.#side.includes(other) !== this.#side.includes(id));

  /**
   * @param {string} id
   * @param {string} kind
   */
  async #faultsOf(id, kind) {
    /** @type {Result<{faults: Fault[]}>} */
    const result = await this.api.request(id, '/v1/faults');
    return must(result).faults.filter(({ fault }) => fault === kind);
  }

  /** The web UI can heal the cuts too. A partition has ended if a responding node lacks one of its cuts. */
  async #forgetHealedPartition() {
    if (this.#side.length === 0) return;
    for (const id of nodesThatAre('running').filter((one) => !this.#pending.has(one))) {
      const cuts = await this.#faultsOf(id, 'cut').catch(() => null); // a silent node must not prevent its own crash
      const isCut = (/** @type {string} */ peer) => cuts?.some(({ peers }) => peers?.includes(peer) ?? true);
      if (cuts && !this.#opposite(id).every(isCut)) this.#side = [];
    }
  }

  /**
   * Makes the faults of a running node match the partition.
   * @param {string} id
   */
  async #updateFaults(id) {
    if (this.#side.length === 0) {
      must(await this.api.request(id, '/v1/faults', { method: 'DELETE' }));
      return;
    }
    // The old cuts end last, so that no message slips through.
    const old = await this.#faultsOf(id, 'cut');
    must(await cut(this.api, id, this.#opposite(id), day));
    must(await heal(this.api, old.map((fault) => ({ node: id, fault }))));
  }
}
