// Runs a guided scenario. A scenario is an async function that acts on the real cluster and then
// describes what happened. Each step waits for the user, and no timer runs across a step.

import { failureText, modeName } from '../model/words.mjs';
import { sleep } from '../net/api.mjs';

/** @import { App } from '../app.mjs' */
/** @import { ViewName } from '../model/route.mjs' */
/** @import { Result } from '../net/api.mjs' */
/** @import { Icon } from '../view/shapes.mjs' */

/**
 * @typedef {object} Scenario
 * @property {string} name
 * @property {Icon} icon
 * @property {string} teaser
 * @property {string} pitch
 * @property {ViewName} view The view in which it takes place.
 * @property {boolean} [manual] The mode that it needs, if it needs one. A scenario in manual mode asks for predictions.
 * @property {boolean} [kills] Whether it kills nodes.
 * @property {[title: string, text: string][]} steps General descriptions. A run fills in its own facts.
 * @property {(app: App) => string} obstacle Says why the scenario cannot start now, or returns ''.
 * @property {(app: App, run: Run) => Promise<void>} play
 */

/**
 * A list beside the text of a step.
 * @typedef {{title: string, lines: string[], code?: boolean, current?: number}} Aside
 */

/** @typedef {Partial<Pick<Run, 'alternative' | 'choices' | 'prediction' | 'aside' | 'followers'>>} Extras */

/** @typedef {Pick<Run, 'step' | 'panel' | 'title' | 'text' | 'prediction' | 'aside'>} ShownStep */

/** Ends a scenario with a message for the user. */
export class ScenarioError extends Error {}

/**
 * Returns the body of a successful response, and ends the scenario otherwise.
 * @template T
 * @param {Result<T>} result
 */
export function must(result) {
  if (!result.ok) throw new ScenarioError(failureText(result.body));
  return result.body;
}

/**
 * Names a node that is not in the mode that a scenario needs, or returns ''. It reads the latest
 * statuses, because the picture of the cluster can trail a switch.
 * @param {App} app
 * @param {Scenario} scenario
 */
export function wrongMode({ history }, { manual }) {
  const node = [...history.nodes.values()].find(({ responds, status }) => responds && Boolean(status?.manual) !== manual);
  return node && manual !== undefined ? `The scenario needs ${modeName(manual)}, but ${node.id} now runs in ${modeName(!manual)}.` : '';
}

/** One run of a scenario. Once it has ended, every method that waits rejects. */
export class Run {
  step = 1;
  title = '';
  text = '';

  /** The label of the button that continues, or '' while the scenario is working. */
  action = '';

  /** The label of a second button beside it, or ''. Its position is 1. */
  alternative = '';

  /** @type {string[]} The labels of the buttons that continue instead, if the step asks a question. */
  choices = [];

  /** @type {{text: string, right: boolean} | undefined} What the user expected of this step. */
  prediction;

  /** @type {Aside | undefined} */
  aside;

  /** @type {string[]} The followers whose replication the logs show in detail. */
  followers = [];

  /** The part of the paper's figure that the step shows, such as "(a)", or ''. */
  panel = '';

  /** Says which nodes and entries play which part in that figure, or is ''. */
  parts = '';

  /** @type {ShownStep[]} Everything that the user has read and left behind. */
  earlier = [];

  /** Says what the run needs and has lost, which ends the run, or returns ''. A scenario replaces it when its needs change. */
  loss = () => '';

  /** Says what may be delaying the run, or returns ''. Unlike a loss, it may pass, so only a timeout reports it. */
  hindrance = () => '';

  #ended = new AbortController();

  /** @type {(choice: number) => void} */
  #proceed = () => {};

  /** @type {(() => unknown)[]} */
  #cleanups = [];

  /**
   * @param {Scenario} scenario
   * @param {() => void} redraw
   */
  constructor(scenario, redraw) {
    this.scenario = scenario;
    this.redraw = redraw;
  }

  get signal() { return this.#ended.signal; }

  /**
   * Says what the scenario is doing. There is no button until the next call of show.
   * @param {number} step
   * @param {string} title
   * @param {string} text
   * @param {Extras} extras
   */
  working(step, title, text, { prediction, aside, followers = [] } = {}) {
    this.signal.throwIfAborted();
    Object.assign(this, { step, title, text, action: '', choices: [], prediction, aside, followers });
    this.redraw();
  }

  /**
   * Shows a step, and waits until the user presses its button or one of its choices. It returns the position of that choice.
   * @param {number} step
   * @param {string} title
   * @param {string} text
   * @param {string} action
   * @param {Extras} extras
   */
  async show(step, title, text, action = 'Next', extras = {}) {
    this.working(step, title, text, extras);
    Object.assign(this, { action, alternative: extras.alternative ?? '', choices: extras.choices ?? [] });
    /** @type {number} */
    const choice = await new Promise((resolve) => { this.#proceed = resolve; });
    this.signal.throwIfAborted();
    this.earlier.push({ step, panel: this.panel, title, text, prediction: extras.prediction, aside: extras.aside });
    return choice;
  }

  /**
   * Waits until a function returns a truthy value, and returns that value.
   * @template T
   * @param {string} what Completes the sentence "The scenario timed out while waiting for …".
   * @param {() => T} find
   * @param {number} timeout
   * @returns {Promise<NonNullable<Exclude<T, false>>>}
   */
  async until(what, find, timeout = 30_000) {
    // Counting attempts instead of time gives a hidden tab, whose timers are slow, the same chance.
    for (let attempt = 0; attempt < timeout / 50; attempt++) {
      this.signal.throwIfAborted();
      const found = find();
      if (found) return /** @type {NonNullable<Exclude<T, false>>} */ (found);
      await sleep(50, this.signal);
    }
    throw new ScenarioError(`The scenario timed out while waiting for ${what}. ${this.hindrance()}`.trim());
  }

  /**
   * Registers a function that restores the cluster however the run ends. The last one runs first.
   * @param {() => unknown} cleanup
   */
  defer(cleanup) {
    this.#cleanups.push(cleanup);
  }

  /** Ends the run as soon as it has a loss, whether it is working or waiting for the user. */
  async watch() {
    while (!this.signal.aborted && !this.loss()) await sleep(100, this.signal);
    if (!this.signal.aborted) this.end(new ScenarioError(this.loss()));
  }

  next(choice = 0) {
    if (!this.action && this.choices.length === 0) return;
    Object.assign(this, { action: '', choices: [] });
    this.#proceed(choice);
  }

  /** @param {ScenarioError} [error] It is omitted if the run has not failed. */
  end(error) {
    this.#ended.abort(error);
    this.#proceed(0);
  }

  async cleanUp() {
    this.end();
    Object.assign(this, { title: 'Cleaning up', text: 'The scenario is undoing what it did to the cluster.', action: '', choices: [], prediction: undefined, aside: undefined });
    this.redraw();
    for (const cleanup of this.#cleanups.reverse()) await cleanup();
  }
}

/**
 * Plays a scenario to its end, unless another one is running. It returns why the scenario has failed, or ''.
 * @param {App} app
 * @param {Scenario} scenario
 */
export async function startScenario(app, scenario) {
  if (app.run) return '';
  const run = new Run(scenario, () => app.redraw());
  app.run = run;
  app.navigate(scenario.view);
  app.transcript.addGap('a scenario has acted on the cluster');
  run.loss = () => wrongMode(app, scenario);
  run.watch();
  try {
    await scenario.play(app, run);
  } catch (error) {
    if (error instanceof ScenarioError) return run.loss() || error.message; // a request may have failed because of the loss
    if (!run.signal.aborted) throw error;
  } finally {
    await run.cleanUp();
    app.run = null;
    app.redraw();
  }
  return '';
}
