// Plays a scenario that is written as a script for manual mode. Each step asks for a prediction, runs its
// commands, waits for its facts, and explains them. No timer runs on the nodes, so the user sets the pace.
//
// A script is written for a new cluster, in which n1 leads term 2 and every log ends at index 3. The
// player brings the real cluster into such a state, and translates the script:
//
//   n1 … n5            the voters, in order
//   @2, #4             a term and an index, shifted by as much as the real cluster is ahead
//   demo/db            a lease, with a suffix if another client holds it
//   MINORITY, LAST     n1 with as many nodes as a majority can spare, and the last voter

import { advice } from '../net/commands.mjs';
import { observe } from './facts.mjs';
import { ScenarioError } from './guide.mjs';
import { labObstacle } from './raft.mjs';
import { releaseLeases, Stage } from './stage.mjs';

/** @import { App } from '../app.mjs' */
/** @import { Cluster } from '../model/cluster.mjs' */
/** @import { Run, Scenario } from './guide.mjs' */

/**
 * @typedef {object} Step
 * @property {string} [panel] The part of the paper's figure that the step shows.
 * @property {[question: string, situation: string]} ask
 * @property {string[]} choices The right choice begins with an asterisk.
 * @property {string[]} commands See Stage.perform. Commands that are joined by "; " share a line on the screen.
 * @property {string[]} facts See facts.mjs. They must hold together, and imply everything that the next step relies on.
 * @property {[outcome: string, explanation: string]} tell
 * @property {string} [followers] The followers whose nextIndex and matchIndex the explanation is about.
 */

/**
 * @typedef {object} Script
 * @property {Step[]} steps
 * @property {{name: string, steps: Step[]}[]} [endings] The user chooses one of two after the steps. Both have the same length.
 * @property {[question: string, situation: string]} [fork] Introduces the endings.
 * @property {string} [parts] Says which nodes and entries play which part in the paper's figure.
 * @property {boolean} [anySize] Whether three voters are enough. Otherwise the script needs exactly five nodes.
 */

/**
 * @param {Pick<Scenario, 'name' | 'icon' | 'teaser' | 'pitch'> & Script} script
 * @returns {Scenario}
 */
export const scripted = (script) => ({
  ...script,
  view: 'cluster',
  manual: true,
  kills: kills(script),
  steps: [...script.steps, ...script.endings?.[0].steps ?? []].map(({ ask }) => ask),
  obstacle: (app) => labObstacle(app) || controlObstacle(app.cluster, script) || sizeObstacle(app, script),
  play: (app, run) => new Performance(app, run, script).play(),
});

/** @param {Script} script */
const kills = ({ steps }) => steps.some(({ commands }) => commands.some((line) => line.startsWith('kill')));

/**
 * @param {App} app
 * @param {Script} script
 */
function sizeObstacle({ api, cluster: { nodes } }, { anySize }) {
  if (anySize || (nodes.length === 5 && nodes.every((node) => node.voter))) return '';
  const remedy = nodes.length < 5
    ? advice(api, `Run “add”${nodes.length === 3 ? ' twice' : ''} while the cluster has a leader.`, 'Add nodes, or start a new cluster with five.')
    : advice(api, 'Remove the others with “remove NODE”.', 'Remove the other nodes, or start a new cluster with five.');
  return `This scenario needs five voting nodes, as in the Raft paper, but the cluster has ${nodes.length} nodes. ${remedy}`;
}

/**
 * @param {Cluster} cluster
 * @param {Script} script
 */
function controlObstacle({ control, nodes }, script) {
  if (control) return '';
  if (kills(script)) return 'This scenario kills real processes, which the web UI cannot do in this cluster. Run it in a local cluster of five nodes instead.';
  return nodes.every((node) => node.presence === 'up') ? '' : 'This scenario needs all nodes. First start or resume the nodes that are down.';
}

/**
 * Summarizes what only a command can change. Entries are left out, because another client's lease may expire at any time.
 * @param {Cluster} cluster
 */
const fingerprint = ({ term, nodes, faults }) => JSON.stringify([
  term, nodes.map(({ presence }) => presence === 'down' || presence === 'paused' || presence === 'stopped'), faults.map(({ node, fault }) => node + fault.id),
]);

class Performance {
  #translate = (/** @type {string} */ text) => text;

  /** The fingerprint of the cluster after the last step, or '' before the first step. */
  #expected = '';

  /**
   * @param {App} app
   * @param {Run} run
   * @param {Script} script
   */
  constructor(app, run, script) {
    this.app = app;
    this.run = run;
    this.script = script;
    this.stage = new Stage(app, run);
  }

  async play() {
    const { app, run } = this;
    const { steps, endings = [], fork = ['', ''] } = this.script;
    await this.#prepare();
    await this.#playSteps(steps, 1, [endings.length > 0 ? 'Next' : 'Finish']);
    if (endings.length > 0) {
      const [question, situation] = fork.map(this.#translate);
      const first = endings[await this.#ask(steps.length, question, situation, endings.map(({ name }) => this.#translate(name)))];
      const other = endings.find((ending) => ending !== first);
      if (await this.#playSteps(first.steps, steps.length + 1, ['Finish', 'Play the other ending']) > 0 && other) {
        await this.#prepare();
        for (const [i, step] of steps.entries()) await this.#act(step, i + 1, 'Repeating the first steps');
        const [{ ask, ...next }, ...rest] = other.steps;
        const resumed = { ...next, ask: /** @type {Step['ask']} */ ([ask[0], `The first steps were repeated with new numbers. ${ask[1]}`]) };
        await this.#playSteps([resumed, ...rest], steps.length + 1, ['Finish']);
      }
    }
    // If the user leaves earlier, the cluster stays as it is, so that the user can continue by hand.
    run.defer(() => releaseLeases(app).catch((error) => app.notify(error.message, { bad: true })));
  }

  async #prepare() {
    const { app, run } = this;
    const [{ id }] = app.current().nodes.filter((node) => node.voter);
    app.selectedLease = null;
    run.panel = '';
    run.working(1, 'Preparing the cluster', `The scenario starts all nodes, ends all faults, and makes ${id} the leader.`);
    app.player.goLive();
    await this.#begin();
    this.#expected = '';
  }

  /** Establishes the state in which a script begins, and the translation for that state. */
  async #begin() {
    const { app, stage } = this;
    const { nodes, majority } = app.current();
    const voters = nodes.filter((node) => node.voter).map(({ id }) => id);
    await stage.restore();
    await stage.crown(voters[0]);
    const taken = await releaseLeases(app);
    const { term, lastIndex } = await stage.crown(voters[0]);
    this.#translate = (text) => text.replace(/\bn[1-5]\b|[@#]\d+|demo\/\w+|MINORITY|LAST/g, (word) => {
      const n = Number(word.slice(1));
      if (word === 'MINORITY') return voters.slice(0, -majority).join();
      if (word === 'LAST') return voters[voters.length - 1];
      if (word.startsWith('demo/')) return taken.includes(word) ? `${word}-${term}` : word;
      return word[0] === 'n' ? voters[n - 1] : String(word[0] === '@' ? n - 2 + term : n - 3 + lastIndex);
    });
    this.run.parts = this.#translate(this.script.parts ?? '');
  }

  /**
   * Plays steps, and returns the position of the button with which the user has left the last step.
   * @param {Step[]} steps
   * @param {number} first The number of the first step.
   * @param {string[]} lastActions
   */
  async #playSteps(steps, first, lastActions) {
    const { app, run } = this;
    let pressed = 0;
    for (const [i, step] of steps.entries()) {
      run.panel = step.panel ?? '';
      const [question, situation] = step.ask.map(this.#translate);
      const choices = step.choices.map((choice) => this.#translate(choice.replace('*', '')));
      const choice = await this.#ask(first + i, question, situation, choices, this.#commands(step, 'After your prediction, the scenario runs'));
      const lines = await this.#act(step, first + i, question);
      const [outcome, explanation] = step.tell.map(this.#translate);
      const prediction = { text: choices[choice], right: step.choices[choice].startsWith('*') };
      app.focus('.guide .main');
      const [action, alternative] = i === steps.length - 1 ? lastActions : ['Next'];
      const followers = this.#translate(step.followers ?? '').split(',');
      pressed = await run.show(first + i, outcome, explanation, action, { alternative, prediction, followers, aside: { title: 'What the nodes report', lines } });
    }
    return pressed;
  }

  /**
   * @param {number} number
   * @param {string} question
   * @param {string} situation
   * @param {string[]} choices
   * @param {Run['aside']} [aside]
   */
  #ask(number, question, situation, choices, aside) {
    this.app.focus('.guide .options'); // not its first choice, or a repeated Enter would answer the question
    return this.run.show(number, question, situation, '', { choices, aside });
  }

  /**
   * @param {Step} step
   * @param {string} title
   * @param {number} [current]
   */
  #commands({ commands }, title, current) {
    const lines = commands.map((line) => this.#translate(line).split('; ').map((command) => this.stage.commandFor(command)).join('; '));
    return { title, lines, code: true, current };
  }

  /**
   * Runs the commands of a step, and returns the sentences that describe the result.
   * @param {Step} step
   * @param {number} number
   * @param {string} title
   */
  async #act(step, number, title) {
    const { app, run, stage } = this;
    const working = (/** @type {number} */ i) => {
      const waits = step.commands[i]?.endsWith(' 504') ? 'The client is waiting for a response.' : 'The scenario is waiting for the nodes.';
      run.working(number, title, waits, { aside: this.#commands(step, 'Running', i) });
    };
    app.player.goLive();
    working(0);
    // Until the first command, the user or another client may have changed the cluster without harm.
    if (!this.#expected) {
      await this.#begin();
    } else if (fingerprint(await stage.refresh()) !== this.#expected) {
      throw new ScenarioError('The cluster has been changed by hand or by another tab, so the next step no longer fits it.');
    }
    const told = [];
    for (const [i, line] of step.commands.entries()) {
      working(i);
      for (const command of this.#translate(line).split('; ')) told.push(await stage.perform(command) ?? []);
    }
    const seen = await run.until('the result of the step. Stop other clients of the cluster, and start it again', () => {
      const cluster = app.current();
      const sentences = step.facts.map((fact) => observe(this.#translate(fact), app.history, cluster));
      return sentences.every(Boolean) && sentences.flatMap((one) => one ?? []);
    });
    this.#expected = fingerprint(await stage.refresh());
    return [...seen, ...told.flat()];
  }
}
