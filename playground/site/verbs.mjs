// The terminal's version of scripts/cluster.sh. It has the commands that the web UI
// can perform too, and lists them in "Your commands" with the IDs of the nodes that they have acted on.

import { clip, list } from '../../web/model/words.mjs';
import { sleep, success } from '../../web/net/api.mjs';
import { clusterCommand, limitCommand, nodeCommand } from '../../web/net/commands.mjs';
import { compact, limit, switchMode, timeOut } from '../../web/net/manual.mjs';
import { must } from '../../web/scenarios/guide.mjs';
import { nodes, nodesThatAre } from './connection.mjs';

/** @import { App } from '../../web/app.mjs' */
/** @import { Status } from '../../web/model/wire.mjs' */
/** @import { Result } from '../../web/net/api.mjs' */
/** @import { Script } from './script.mjs' */
/** @import { Job } from './session.mjs' */

export const clusterUsage = `scripts/cluster.sh COMMAND
  status
  kill | start | restart NODE…
  pause | resume NODE…
  partition NODE… | isolate NODE | heal
  restart --manual | --no-manual
  timeout NODE | compact NODE
  limit NODE INDEX [PEER…]
NODE is n1 to n5, leader or follower.`;

// The script in manual mode returns when the nodes have not changed for the shorter time, or after the longer time.
const [quietTime, settleTime] = [300, 3000];
const electionTime = 30_000;
const pollPeriod = 100;

const helpAdvice = 'To see what it can run, type: scripts/cluster.sh help';
const newClusterAdvice = 'To start anew, in either mode, click “New cluster”.';

/** One command. Its methods throw an error whose message is meant for the user. */
export class Invocation {
  /**
   * @param {App} app
   * @param {Script} script
   * @param {Job} job
   */
  constructor(app, script, job) {
    this.app = app;
    this.script = script;
    this.job = job;
  }

  /** @param {string[]} args The arguments of scripts/cluster.sh. */
  async cluster([verb = 'help', ...args]) {
    if (['help', '-h'].includes(verb) || [verb, ...args].includes('--help')) return this.#say(clusterUsage);
    if (verb.startsWith('-')) throw new Error(`Write the flag ${clip(verb, 40)} after the command, as in: scripts/cluster.sh restart --manual`);
    const words = args.flatMap((arg) => arg.split(',')).filter(Boolean);
    const isMode = verb === 'restart' && /^--(no-)?manual$/.test(words.join(' '));
    const flags = !isMode && list(words.filter((word) => word.startsWith('-')).map((flag) => clip(flag, 40)));
    if (flags) throw new Error(`The playground cannot run “${clip(verb, 40)}” with ${flags}. ${verb === 'start' ? newClusterAdvice : helpAdvice}`);
    const hasSize = verb === 'start' && words.some((word) => /^\d+$/.test(word));
    if (verb === 'wipe' || hasSize) throw new Error(`The playground always has five nodes. ${newClusterAdvice}`);
    if (verb === 'partition' && args.filter((arg) => /\w,\w/.test(arg)).length > 1) throw new Error('“partition” takes only one side. The other nodes form the second side.');
    if (['status', 'heal'].includes(verb) && words.length > 0) throw new Error(`“${verb}” takes no arguments.`);
    switch (verb) {
      case 'status':
        return this.#status();
      case 'kill': case 'pause': case 'resume': case 'start': case 'restart':
        return isMode ? this.#switchMode(words[0] === '--manual') : this.#controlAll(verb, words);
      case 'partition': case 'isolate': case 'heal':
        return this.#partition(verb, words);
      case 'timeout': case 'compact': case 'limit':
        return this.#drive(verb, words);
    }
    throw new Error(`The playground cannot run “${clip(verb, 40)}”. ${helpAdvice}`);
  }

  /** @param {number} seconds The wait is listed, because a fault or a lease may end during it. */
  async sleep(seconds) {
    const { transcript } = this.app;
    const began = performance.now();
    await sleep(1000 * seconds, this.job.signal);
    const slept = this.job.signal.aborted ? ((performance.now() - began) / 1000).toFixed(1) : seconds;
    if (transcript.lines.length > 0) await transcript.addAction(`sleep ${slept}`, Promise.resolve(success));
  }

  /** @param {string} line */
  #say(line) { this.job.print(`${line}\n`); }

  /**
   * Lists an action that has just been sent, and waits for its effects.
   * @template T
   * @param {string} command
   * @param {Promise<Result<T>>} response
   */
  async #list(command, response) {
    const body = must(await this.app.transcript.addAction(command, response));
    await this.settle();
    return body;
  }

  /** In manual mode, waits until the messages of a command seem to have arrived, so that the next command does not overtake them. */
  async settle() {
    if (!this.script.manual) return;
    const began = performance.now();
    for (let [last, changedAt] = ['', began]; performance.now() < Math.min(changedAt + quietTime, began + settleTime); await sleep(pollPeriod)) {
      const state = String((await this.#statuses()).map((s) => [s.role, s.term, s.leader?.id, s.last_index, s.commit_index, s.snapshot_index]));
      if (state !== last) [last, changedAt] = [state, performance.now()];
    }
  }

  async #statuses() {
    /** @type {Result<Status>[]} */
    const results = await Promise.all(nodesThatAre('running').map((id) => this.app.api.request(id, '/v1/status')));
    return results.flatMap((result) => (result.ok ? [result.body] : []));
  }

  /** Returns the leader of the latest term. In automatic mode, it waits for an election. */
  async #leader() {
    for (const began = performance.now(); ; await sleep(pollPeriod)) {
      this.job.signal.throwIfAborted();
      const statuses = await this.#statuses();
      const [leader] = statuses.filter(({ role }) => role === 'leader').sort((a, b) => b.term - a.term);
      if (leader) return leader.id;
      const mayElect = !this.script.manual && 2 * statuses.length > nodes.size && performance.now() - began < electionTime;
      if (!mayElect) throw new Error('No running node is the leader. Name a node, such as n2.');
    }
  }

  /**
   * Returns the IDs that the words stand for. Each "follower" is another node, and n1 is chosen last.
   * @param {string[]} words
   */
  async #resolve(words) {
    const unknown = words.find((word) => !nodes.has(word) && word !== 'leader' && word !== 'follower');
    if (unknown) throw new Error(`“${clip(unknown, 40)}” is not a node. Write n1 to n5, leader or follower.`);
    const leader = words.includes('leader') ? await this.#leader() : '';
    const statuses = words.includes('follower') ? await this.#statuses() : [];
    const followers = statuses.filter(({ id, role }) => role === 'follower' && !words.includes(id)).map(({ id }) => id);
    const ids = words.map((word) => ({ leader, follower: word === 'follower' && followers.pop() })[word] ?? word);
    if (!ids.every((id) => typeof id === 'string')) throw new Error('Too few followers are running. Name a node, such as n2.');
    return [...new Set(ids)];
  }

  async #status() {
    const statuses = await this.#statuses();
    const rows = [...nodes].map(([id, { state }]) => {
      const status = statuses.find((one) => one.id === id);
      return [id, state, status?.role ?? '-', status?.term ?? '-', status?.applied_index ?? '-'];
    });
    const widths = [5, 8, 10, 5, 0];
    for (const row of [['NODE', 'STATE', 'ROLE', 'TERM', 'APPLIED'], ...rows]) this.#say(row.map((cell, i) => String(cell).padEnd(widths[i])).join(' '));
    if (2 * statuses.length <= nodes.size) this.#say(`there is no quorum: ${statuses.length} of ${nodes.size} voters respond, and a majority is ${(nodes.size >> 1) + 1}`);
    for (const { id, faults = [] } of statuses) {
      for (const { fault, index, peers } of faults) this.#say(`${id}: ${fault}${index ? ` ${index}` : ''} to ${peers?.join() ?? 'all nodes'}`);
    }
  }

  /**
   * @param {'kill' | 'pause' | 'resume' | 'start' | 'restart'} verb
   * @param {string[]} words
   */
  async #controlAll(verb, words) {
    const { api, poller } = this.app;
    if (words.length === 0 && verb !== 'start') throw new Error(`“${verb}” needs one or more nodes, such as n2 or n2,n3.`);
    const ids = words.length > 0 ? await this.#resolve(words) : nodesThatAre('dead');
    const required = { kill: ['running', 'paused'], pause: ['running'], resume: ['paused'], start: ['dead'], restart: ['running', 'paused', 'dead'] }[verb];
    const unfit = ids.find((id) => !required.includes(nodes.get(id)?.state ?? ''));
    if (unfit) throw new Error(`Nothing happened, because ${unfit} is ${nodes.get(unfit)?.state}.`);
    if (ids.length === 0) this.#say('all nodes have been started already');
    for (const id of ids) {
      const control = (/** @type {Exclude<typeof verb, 'restart'>} */ action) => poller.control(id, action, this.script.api);
      const response = verb === 'restart' ? control('kill').then(() => control('start')) : control(verb);
      await this.#list(nodeCommand(api, verb, id), response);
      this.#say({
        kill: `killed ${id}; start it again with: scripts/cluster.sh start ${id}`,
        pause: `paused ${id} for up to ten minutes; resume it with: scripts/cluster.sh resume ${id}`,
        resume: `resumed ${id}`,
        start: `started ${id}`,
        restart: `crashed ${id}, and started it again`,
      }[verb]);
    }
    if (words.length === 0 && !this.script.manual) await this.#catchUp();
  }

  /** Gives the restarted nodes a moment to learn the commit index, without which they apply nothing. */
  async #catchUp() {
    for (const began = performance.now(); performance.now() - began < settleTime; await sleep(pollPeriod)) {
      if ((await this.#statuses()).every((status) => status.applied_index > 0)) return;
    }
  }

  /** @param {boolean} manual */
  async #switchMode(manual) {
    const { run, transcript, poller } = this.app;
    const mode = manual ? 'manual' : 'automatic';
    if (run) throw new Error('End the scenario before you switch the mode.');
    if (manual === this.script.manual) throw new Error(`The cluster is already in ${mode} mode. To start anew, click “New cluster”.`);
    transcript.addGap('the mode was switched');
    must(await switchMode(poller, manual));
    this.#say(`restarted all nodes in ${mode} mode, with their logs${manual ? '; a Raft puzzle needs “New cluster” instead' : ''}`);
  }

  /**
   * @param {'partition' | 'isolate' | 'heal'} verb
   * @param {string[]} words
   */
  async #partition(verb, words) {
    if (verb === 'isolate' && words.length !== 1) throw new Error('“isolate” needs one node, such as n1.');
    const side = await this.#resolve(words);
    const others = [...nodes.keys()].filter((id) => !side.includes(id));
    if (verb === 'partition' && (side.length === 0 || others.length === 0)) throw new Error('“partition” needs the nodes of one side, such as n1,n2.');
    if (verb !== 'heal' && nodesThatAre('running').length === 0) throw new Error('No node is running. Start or resume a node first.');
    await this.#list(clusterCommand(this.app.api, `${verb} ${side}`.trim()), this.script.partition(side).then(() => success));
    this.#say(verb === 'heal'
      ? 'healed the network: no partition or other injected fault remains'
      : `partitioned the network: ${side.join(' ')} | ${others.join(' ')}\nthis partition replaces all earlier cuts`);
  }

  /**
   * @param {'timeout' | 'compact' | 'limit'} verb
   * @param {string[]} words
   */
  async #drive(verb, [word, index, ...peerWords]) {
    const { api } = this.app;
    if (!this.script.manual) throw new Error(`“${verb}” works only in manual mode. Click “New cluster” to start in that mode.`);
    if (verb === 'limit' && !/^[1-9]\d{0,14}$/.test(index)) throw new Error('“limit” needs a node and a log index, and optionally the receivers, as in: limit n1 4 n2,n3');
    if (verb !== 'limit' && (!word || index)) throw new Error(`“${verb}” needs one node, such as n1.`);
    const [id] = await this.#resolve([word]);
    const { state } = nodes.get(id) ?? {};
    if (state !== 'running') throw new Error(`Nothing happened, because ${id} is ${state}.`);
    if (verb === 'limit') {
      const peers = peerWords.length > 0 ? await this.#resolve(peerWords) : undefined;
      await this.#list(limitCommand(api, id, Number(index), peers), limit(api, id, Number(index), peers));
      this.#say(`${id} sends no entry above index ${index} to ${peers ? list(peers) : 'any node'}`);
    } else if (verb === 'compact') {
      const snapshot = await this.#list(nodeCommand(api, verb, id), compact(api, id));
      this.#say(`${id} has replaced its log up to index ${snapshot.snapshot_index} with a snapshot`);
    } else {
      const { term } = await this.#list(nodeCommand(api, verb, id), timeOut(api, id));
      const status = (await this.#statuses()).find((one) => one.id === id);
      this.#say(`${id} has timed out, and asks for votes in term ${term}`);
      if (status) this.#say(`${id} is now ${status.role === 'leader' ? 'the' : 'a'} ${status.role} in term ${status.term}`);
    }
  }
}
