// Takes the blocks of commands of the tour in order. Only the first block that is not complete, the current block,
// can be run or completed.
//
// If tourlog.mjs can recognize a block's effect, only that effect completes the block. The commands of any other block
// must have run, and must have printed its example output. It makes no difference whether the student has clicked Run
// or typed them. No block is completed while its lease has a wrong holder.
//
// A student can do anything to the cluster, so the tour does not judge what has been done. It records only that the
// student has done something of their own, and offers one repair: a new cluster that catches up with the step.
//
// The terminal runs one input at a time, and the current block changes only between inputs. The log arrives separately,
// and may trail the output. So a run fails only after a brief wait for the log, and a later effect still completes the block.

import { expectations, wrongHolder } from './tourlog.mjs';
import { hasCommands, isAsPrinted, isCommand, isExpected } from './tourtext.mjs';

/** @import { App } from '../../web/app.mjs' */
/** @import { Ending } from './session.mjs' */
/** @import { Terminal } from './terminal.mjs' */
/** @import { Expectation } from './tourlog.mjs' */
/** @import { Step } from './tourtext.mjs' */

/**
 * @typedef {object} Block
 * @property {Element} element
 * @property {number} position The position of its step.
 * @property {number} number It counts the blocks of that step from 1.
 * @property {Expectation} expected
 */

const longestLag = 5000;

const unexpected = 'These commands did not give the result that the tour expects.';

/** @type {Record<Ending, string>} */
const failures = { finished: unexpected, failed: unexpected, stopped: 'These commands were stopped.' };

/**
 * What the student has done for the current block. Its commands may be spread over several inputs.
 * @typedef {object} Attempt
 * @property {string} text The inputs that have finished.
 * @property {string} output What they have printed.
 * @property {boolean} isWhole Whether they include all of the block's commands.
 * @property {boolean} hasPrinted Whether they have also printed its example output.
 * @property {boolean} hasInput Whether any input has ended.
 * @property {boolean} hasBegun Whether an input has had all of the commands, or some of them as printed.
 * @property {number} failsAt When the wait for the result of all commands ends.
 * @property {string} failure What has gone wrong with the latest input, if that was the block as printed.
 */

/** @type {() => Attempt} */
const newAttempt = () => ({ text: '', output: '', isWhole: false, hasPrinted: false, hasInput: false, hasBegun: false, failsAt: 0, failure: '' });

export class Progress {
  /** @type {(block: Element) => void} */
  oncomplete = () => {};

  /** Whether the student has run a command of their own, stopped a command, or acted on the cluster through the web UI. */
  hasOwnActions = false;

  /** @type {Block[]} */
  blocks;

  /** The number of blocks that are complete. */
  #completed = 0;

  #attempt = newAttempt();

  /**
   * @param {App} app
   * @param {Terminal} terminal
   * @param {Step[]} steps
   */
  constructor(app, terminal, steps) {
    this.terminal = terminal;
    this.facts = { app, log: app.events.recent, variables: terminal.session.variables };
    app.api.onwrite = () => { this.hasOwnActions = true; };
    this.blocks = steps.flatMap(({ title, elements }, position) =>
      elements.filter(isCommand).map((element, i) => ({ element, position, number: i + 1, expected: expectations[title]?.[i] ?? {} })));
  }

  /** The current block, or undefined if all blocks are complete. */
  get current() { return this.blocks.at(this.#completed); }

  /** The position of the latest step whose commands have run. */
  get reached() { return this.blocks[this.#attempt.hasBegun ? this.#completed : this.#completed - 1]?.position ?? 0; }

  /** Whether the current block is running, or waiting for the log. */
  get isRunning() { return performance.now() < this.#attempt.failsAt; }

  /** @type {(block: Element) => boolean} */
  isComplete(block) { return this.blocks.findIndex(({ element }) => element === block) < this.#completed; }

  /** Completes the current block if it has given its result. */
  update() {
    const { current, facts } = this;
    if (!current || this.terminal.session.isBusy) return;
    // A student who types the block line by line may cause its effect early. The remaining lines must still belong to the current block.
    if (!this.#attempt.isWhole && !this.hasOwnActions) return;
    const hasResult = current.expected.isDone?.(facts) ?? this.#attempt.hasPrinted;
    if (!hasResult || wrongHolder(current.expected, facts)) return;
    this.#completed++;
    this.#attempt = newAttempt();
    this.oncomplete(current.element);
  }

  /**
   * Follows an input of the terminal, which has just started.
   * @param {string} text
   * @param {Promise<Ending>} ended
   */
  async follow(text, ended) {
    const { current, facts: { variables } } = this;
    const isOwn = !current || !isAsPrinted(current.element, text);
    this.hasOwnActions ||= isOwn;
    if (!current) return;
    const isRun = hasCommands(current.element, text, variables);
    if (isRun) this.#attempt = { ...newAttempt(), failsAt: Infinity };
    const attempt = this.#attempt;
    attempt.hasBegun ||= isRun || !isOwn;
    const ending = await ended;
    this.hasOwnActions ||= ending === 'stopped';
    attempt.hasInput = true;
    attempt.failure = isRun && !isOwn ? failures[ending] : '';
    if (ending === 'finished') {
      attempt.text += `\n${text}`;
      attempt.output += `\n${this.terminal.latestOutput}`;
      attempt.isWhole = hasCommands(current.element, attempt.text, variables);
      attempt.hasPrinted = attempt.isWhole && isExpected(current.element, attempt.output);
    }
    if (isRun) attempt.failsAt = attempt.hasPrinted ? performance.now() + longestLag : 0;
    this.update();
  }

  /** @type {(position: number) => string} Returns what the log adds to the answer of a step's question. */
  explanation(position) {
    return this.blocks.filter((block) => block.position === position).map(({ expected }) => expected.explain?.(this.facts) ?? '').join('');
  }

  /** Says why the current block has failed or is bound to fail. Otherwise it is ''. */
  get warning() {
    const { current, facts } = this;
    if (!current || this.isRunning) return '';
    if (this.terminal.script.manual) return 'The tour needs a cluster in automatic mode.';
    return wrongHolder(current.expected, facts) || this.#attempt.failure;
  }

  /** Whether an input has ended without completing the current block. */
  get isIncomplete() { return this.#attempt.hasInput && !this.isRunning; }
}
