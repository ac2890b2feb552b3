// Acts on a cluster in manual mode for a scripted scenario. Every action waits for its result on the nodes.

import { isCut } from '../model/cluster.mjs';
import { versionAt } from '../model/log.mjs';
import { clusterCommand, curl, faultCommand, limitCommand, nodeCommand } from '../net/commands.mjs';
import { cut } from '../net/faults.mjs';
import { compact, limit, manualTTL, timeOut } from '../net/manual.mjs';
import { answeredVotes } from './facts.mjs';
import { must, ScenarioError } from './guide.mjs';

/** @import { App } from '../app.mjs' */
/** @import { Cluster, NodeView } from '../model/cluster.mjs' */
/** @import { Lease } from '../model/wire.mjs' */
/** @import { Result } from '../net/api.mjs' */
/** @import { Run } from './guide.mjs' */

// The request IDs of the scenarios begin with this prefix, so that no other client's grant is released.
const requestPrefix = 'web-scenario-';

// Each lost election leads to a candidate with a better log or a later term, so a few elections are enough.
const mostElections = 12;

/** @param {Cluster} cluster */
const currentLeader = ({ leader, term }) => (leader?.term === term ? leader : null);

/**
 * Releases the leases that scenarios have acquired, and returns the names of the other leases under demo/.
 * @param {App} app
 */
export async function releaseLeases({ api }) {
  /** @type {Result<{leases: Lease[]}>} */
  const listed = await api.requestLeader('/v1/leases?prefix=demo/');
  const { leases } = must(listed);
  const own = leases.filter((lease) => lease.request_id?.startsWith(requestPrefix));
  for (const { name, holder, token } of own) must(await api.requestLeader('/v1/release', { body: { name, holder, token } }));
  return leases.filter((lease) => !own.includes(lease)).map(({ name }) => name);
}

export class Stage {
  /**
   * @param {App} app
   * @param {Run} run
   */
  constructor(app, run) {
    this.app = app;
    this.run = run;
  }

  /** Waits until every responding node has reported again, and returns the cluster. */
  async refresh() {
    const now = performance.now();
    this.app.poller.hurry();
    await this.run.until('the nodes to report', () => [...this.app.history.nodes.values()].every((node) => !node.responds || node.statusAt >= now));
    return this.app.current();
  }

  /** Starts or resumes every node that is down, and ends all faults. */
  async restore() {
    const { app, run } = this;
    for (const { id } of app.current().nodes.filter(({ presence }) => presence !== 'up')) {
      const { state } = must(await app.poller.control(id, 'status'));
      if (state !== 'running') must(await app.poller.control(id, state === 'paused' ? 'resume' : 'start'));
    }
    await run.until('all nodes to run', () => app.current().nodes.every((node) => node.presence === 'up' && node.role !== 'starting'));
    await this.perform('heal');
  }

  /**
   * Makes a node the leader, and waits until all nodes have applied its whole log.
   * @param {string} wanted
   */
  async crown(wanted) {
    let candidate = wanted;
    for (let election = 0; election < mostElections; election++) {
      await this.refresh();
      const cluster = await this.run.until('the logs to agree', () => {
        const now = this.app.current();
        const newest = currentLeader(now);
        return (!newest || now.nodes.every((node) => node.term === newest.term && node.lastIndex === newest.lastIndex && this.#hasApplied(node))) && now;
      });
      const leader = currentLeader(cluster);
      if (leader?.id === wanted) return leader;
      if (leader) candidate = wanted;
      // A candidate that was waiting at a cut may have won in the meantime, and then refuses to time out.
      const result = await timeOut(this.app.api, candidate);
      if (result.status === 409) continue;
      candidate = (await this.#outcome(candidate, must(result).term)).find(({ success }) => !success)?.to ?? candidate;
    }
    throw new ScenarioError(`${wanted} did not become the leader. Make sure that nobody else is driving the cluster, and start the scenario again.`);
  }

  /**
   * Waits until an election has ended, or has lost with the responses of all voters in reach. It returns the responses.
   * @param {string} id
   * @param {number} term
   */
  async #outcome(id, term) {
    await this.refresh();
    return this.run.until(`the election of ${id}`, () => {
      const { nodes, faults, majority } = this.app.current();
      const node = nodes.find((one) => one.id === id);
      if (!node || node.term < term) return null;
      const votes = answeredVotes(this.app.history, id, term);
      const voters = nodes.filter((one) => one !== node && one.voter && one.presence !== 'down' && !isCut(faults, id, one.id));
      const lost = votes.length >= voters.length && votes.filter(({ success }) => success).length + 1 < majority;
      return (node.term > term || node.role === 'leader' || node.leader !== '' || lost) && votes;
    });
  }

  /**
   * Returns the shell command that does the same as a line of a script.
   * @param {string} line
   */
  commandFor(line) {
    const { api, poller } = this.app;
    const [verb, id, ...rest] = line.split(' ');
    switch (verb) {
      case 'acquire':
        return curl(api, id, '/v1/acquire', { body: { name: rest[0], holder: rest[1], ttl_ms: manualTTL } });
      case 'read': case 'peek':
        return curl(api, id, `/v1/leases/${rest[0]}${verb === 'peek' ? '?consistency=stale' : ''}`);
      case 'limit':
        return limitCommand(api, id, Number(rest[0]), rest[1]?.split(','));
      case 'cut':
        return faultCommand(api, id, { fault: 'cut' });
      case 'partition': case 'isolate': {
        const side = id.split(',');
        const peers = [...api.history.nodes.keys()].filter((node) => !side.includes(node));
        return clusterCommand(api, line) || side.map((node) => faultCommand(api, node, { fault: 'cut', peers })).join('; ');
      }
      case 'heal':
        return clusterCommand(api, line) || '# On each node: leasehold fault heal --server NODE';
      default:
        return nodeCommand(api, verb, id, poller.operatorFor(id));
    }
  }

  /**
   * Performs a line of a script. For the request of a client, it returns what the client has learned.
   * @param {string} line
   * @returns {Promise<string | void>}
   */
  async perform(line) {
    const { api, poller } = this.app;
    const [verb, id, ...rest] = line.split(' ');
    const running = this.app.current().nodes.filter((node) => node.presence !== 'down').map((node) => node.id);
    this.run.signal.throwIfAborted();
    switch (verb) {
      case 'acquire':
        return this.#acquire(id, rest);
      case 'read': case 'peek':
        return this.#read(id, rest, verb === 'peek');
      case 'timeout':
        await this.#outcome(id, must(await timeOut(api, id)).term);
        break;
      case 'limit':
        must(await limit(api, id, Number(rest[0]), rest[1]?.split(',')));
        break;
      case 'compact':
        must(await compact(api, id));
        break;
      case 'cut':
        must(await cut(api, id));
        break;
      case 'partition': case 'isolate': {
        const side = id.split(',');
        const opposite = (/** @type {string} */ node) => running.filter((other) => side.includes(other) !== side.includes(node));
        (await Promise.all(running.map((node) => cut(api, node, opposite(node))))).forEach(must);
        break;
      }
      case 'heal':
        (await Promise.all(running.map((node) => api.request(node, '/v1/faults', { method: 'DELETE' })))).forEach(must);
        break;
      case 'kill':
        must(await poller.control(id, 'kill'));
        break;
      case 'start':
        must(await poller.control(id, 'start'));
        await this.run.until(`${id} to start`, () => this.app.current().nodes.some((node) => node.id === id && node.presence === 'up' && node.role === 'follower'));
        break;
      default:
        throw new Error(`unknown command: ${line}`);
    }
  }

  /**
   * A new leader serves clients only after it has applied its first entries.
   * @param {string} id
   */
  #ready(id) {
    return this.run.until(`${id} to apply its log`, () => this.app.current().nodes.some((node) => node.id === id && this.#hasApplied(node)));
  }

  /**
   * Reports whether a node has applied its whole log. A change of members does not raise the applied index.
   * @param {NodeView} node
   */
  #hasApplied({ id, status, commit, lastIndex }) {
    const log = this.app.history.nodes.get(id)?.log;
    return status?.applied_index === lastIndex || (commit === lastIndex && versionAt(log, lastIndex, Infinity)?.kind === 'configuration');
  }

  /**
   * @param {string} id
   * @param {string[]} values The lease, the holder, and the status that the script expects.
   */
  async #acquire(id, [name, holder, status]) {
    await this.#ready(id);
    const body = { name, holder, ttl_ms: manualTTL, request_id: requestPrefix + Math.random().toString(36).slice(2) };
    /** @type {Result<{token: number}>} */
    const result = await this.app.api.request(id, '/v1/acquire?via=page', { body, timeout: 60_000, signal: this.run.signal });
    this.run.signal.throwIfAborted();
    const told = `${holder} was told ${result.status} ${result.ok ? `OK, with token ${result.body.token}` : result.body.code}.`;
    if (result.status !== Number(status)) throw new ScenarioError(`The scenario expected the status ${status}, but ${told} Start it again.`);
    return told;
  }

  /**
   * @param {string} id
   * @param {string[]} values The lease, and the holder that the script expects.
   * @param {boolean} stale
   */
  async #read(id, [name, holder], stale) {
    await this.#ready(id);
    /** @type {Result<Lease>} */
    const result = await this.app.api.request(id, `/v1/leases/${name}?${stale ? 'consistency=stale' : 'via=page'}`);
    const lease = must(result);
    if (lease.holder !== holder) throw new ScenarioError(`The scenario expected ${holder} to hold ${name}, but ${lease.holder ?? 'nobody'} holds it. Start it again.`);
    return `${id} says that ${holder} holds ${name} with token ${lease.token}.`;
  }
}
