// Takes the blocks of commands of the tour in order. Only the first block that is not complete, the current block,
// can be run or completed.
//
// If tourlog.mjs can recognize a block's effect, only that effect completes the block. The commands of any other block
// must have run, and must have printed its example output. It makes no difference whether the student has clicked Run
// or typed them. No block is completed while a known fact contradicts its text.
//
// The terminal runs one input at a time, and the current block changes only between inputs. The log arrives separately,
// and may trail the output. So a run fails only after a brief wait for the log, and a later effect still completes the block.

import { contradiction, expectations, remedy } from './tourlog.mjs';
import { hasCommands, isCommand, isExpected } from './tourtext.mjs';

/** @import { App } from '../../web/app.mjs' */
/** @import { Ending } from './session.mjs' */
/** @import { Terminal } from './terminal.mjs' */
/** @import { Expectation } from './tourlog.mjs' */
/** @import { Step } from './tourtext.mjs' */

/** @typedef {{element: Element, position: number, expected: Expectation}} Block The position is that of its step. */

const longestLag = 5000;

/**
 * What the student has done for the current block. Its commands may be spread over several inputs.
 * @typedef {object} Attempt
 * @property {string} text The inputs that have finished.
 * @property {string} output What they have printed.
 * @property {boolean} hasPrinted Whether they include the block's commands and its example output.
 * @property {{failsAt: number, ending?: Ending}} [run] The latest input that had all of the commands.
 */

/** @type {() => Attempt} */
const newAttempt = () => ({ text: '', output: '', hasPrinted: false });

export class Progress {
  /** @type {(block: Element) => void} */
  oncomplete = () => {};

  /** @type {Block[]} */
  #blocks;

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
    this.#blocks = steps.flatMap(({ title, elements }, position) =>
      elements.filter(isCommand).map((element, i) => ({ element, position, expected: expectations[title]?.[i] ?? {} })));
  }

  /** The current block, or undefined if all blocks are complete. */
  get current() { return this.#blocks.at(this.#completed); }

  /** The position of the latest step whose commands have run. */
  get reached() { return this.#blocks[this.#attempt.run ? this.#completed : this.#completed - 1]?.position ?? 0; }

  /** Whether the current block is running, or waiting for the log. */
  get isRunning() { return performance.now() < (this.#attempt.run?.failsAt ?? 0); }

  /** @type {(block: Element) => boolean} */
  isComplete(block) { return this.#blocks.findIndex(({ element }) => element === block) < this.#completed; }

  /** Completes the current block if it has given its result. */
  update() {
    const { current, facts } = this;
    if (!current || this.terminal.session.isBusy) return;
    const hasResult = current.expected.isDone?.(facts) ?? this.#attempt.hasPrinted;
    if (!hasResult || contradiction(current.expected, facts)) return;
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
    if (!current) return;
    const isRun = hasCommands(current.element, text, variables);
    if (isRun) this.#attempt = { ...newAttempt(), run: { failsAt: Infinity } };
    const attempt = this.#attempt;
    const ending = await ended;
    if (ending === 'finished') {
      attempt.text += `\n${text}`;
      attempt.output += `\n${this.terminal.latestOutput}`;
      attempt.hasPrinted = hasCommands(current.element, attempt.text, variables) && isExpected(current.element, attempt.output);
    }
    if (isRun) attempt.run = { failsAt: attempt.hasPrinted ? performance.now() + longestLag : 0, ending };
    this.update();
  }

  /** @type {(position: number) => string} Returns what the log adds to the answer of a step's question. */
  explanation(position) {
    return this.#blocks.filter((block) => block.position === position).map(({ expected }) => expected.explain?.(this.facts) ?? '').join('');
  }

  /** Says why the current block has failed or is bound to fail, and what to do. Otherwise it is ''. */
  get warning() {
    const { current, facts } = this;
    if (!current || this.isRunning) return '';
    if (this.terminal.script.manual) return 'The tour needs a cluster in automatic mode. Click “Start over”.';
    const cause = contradiction(current.expected, facts);
    if (cause) return `${cause} To see its result, click “Start over”.`;
    const { run } = this.#attempt;
    if (!run) return '';
    const observed = run.ending === 'stopped' ? 'These commands were stopped.' : 'These commands did not give the result that the tour expects.';
    return `${observed} ${remedy(current.expected, current.element.textContent ?? '', facts) || 'Run them again, or click “Start over”.'}`;
  }
}
