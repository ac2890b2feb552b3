// Decides which tasks of the tour are still open, and warns if the text does not fit what has happened.
//
// A task is a question or a block of commands. If tourlog.mjs can recognize a block's effect, only that effect
// completes the block. Any other block must have been run or typed, and must have printed its example output.
// No block is completed while a known fact contradicts its text.
//
// A block is closed when it is complete, or when the student gives it up. A closed block can only be read. A step
// without an open block is passed once the student has gone to work on a later step.
//
// The terminal runs one input at a time, but the log arrives separately, and may trail the output. So the verdict
// on a run waits briefly for the log, and a block is still completed if its effect appears later.

import { sleep } from '../../web/net/api.mjs';
import { contradiction, expectations } from './tourlog.mjs';
import { hasCommands, isCommand, isExpected, isQuestion } from './tourtext.mjs';

/** @import { App } from '../../web/app.mjs' */
/** @import { Ending } from './session.mjs' */
/** @import { Terminal } from './terminal.mjs' */
/** @import { Expectation } from './tourlog.mjs' */
/** @import { Step } from './tourtext.mjs' */

const [longestLag, pollPeriod] = [5000, 50];

export class Progress {
  /** @type {Element | null} The block that the terminal is running. */
  running = null;

  /** @type {(block: Element) => void} */
  onclose = () => {};

  /** @type {Set<Element>} The open tasks. */
  #open;

  /** @type {Set<Element>} The blocks that have given their result. */
  #complete = new Set();

  /** @type {Map<Element, Expectation>} What each block expects. */
  #blocks = new Map();

  /** @type {Map<Element, Ending>} How the latest run of a block ended, if that run did not give the block's result. */
  #surprises = new Map();

  /** The position of the furthest step with a complete block, or of a later step in which commands have run since. */
  #reached = 0;

  /** What the student has typed since the last block was closed, and what that has printed. */
  #typed = { text: '', output: '' };

  /**
   * @param {App} app
   * @param {Terminal} terminal
   * @param {Step[]} steps
   */
  constructor(app, terminal, steps) {
    this.app = app;
    this.terminal = terminal;
    this.steps = steps;
    this.facts = { app, log: app.events.recent, variables: terminal.session.variables };
    for (const { title, elements } of steps) {
      elements.filter(isCommand).forEach((block, i) => this.#blocks.set(block, expectations[title]?.[i] ?? {}));
    }
    this.#open = new Set(steps.flatMap(({ elements }) => elements.filter((element) => isCommand(element) || isQuestion(element))));
  }

  /** @type {(task: Element) => boolean} */
  isOpen(task) { return this.#open.has(task); }

  /** @type {(block: Element) => boolean} Reports whether an open block has failed, or is bound to fail. */
  hasFailed(block) { return this.#surprises.has(block) || this.#contradiction(block) !== ''; }

  /** @type {(block: Element) => boolean} */
  isComplete(block) { return this.#complete.has(block); }

  get hasBegun() { return this.#complete.size > 0; }

  /** @type {(step: Step) => Element | undefined} */
  #firstIncompleteBlock = ({ elements }) => elements.find((element) => isCommand(element) && !this.isComplete(element));

  /** @type {(block: Element) => number} Returns the position of the block's step. */
  #positionOf = (block) => this.steps.findIndex(({ elements }) => elements.includes(block));

  /** @type {(step: Step) => Element | undefined} */
  #firstOpenBlock = ({ elements }) => elements.find((element) => isCommand(element) && this.isOpen(element));

  /** @type {(block: Element) => string} */
  #contradiction = (block) => contradiction(this.#blocks.get(block) ?? {}, this.facts);

  /** @param {Element} question */
  answer(question) { this.#open.delete(question); }

  /** @type {(block: Element) => void} Closes a block. A question before it is closed too, because its answer is now known. */
  close(block) {
    const { elements } = this.steps[this.#positionOf(block)];
    for (const task of elements.slice(0, elements.indexOf(block) + 1)) this.#open.delete(task);
    this.#typed = { text: '', output: '' };
    this.onclose(block);
  }

  /** @param {Element} block */
  #succeed(block) {
    this.#complete.add(block);
    this.#reached = Math.max(...[...this.#complete].map(this.#positionOf));
    this.close(block);
  }

  /** @type {(block: Element, hasPrinted: boolean) => boolean} */
  #hasWorked(block, hasPrinted) {
    const hasResult = this.#blocks.get(block)?.isDone?.(this.facts) ?? hasPrinted;
    return hasResult && !this.#contradiction(block);
  }

  /** Completes the blocks whose effects have appeared in the log. */
  readLog() {
    if (this.running) return;
    for (const block of this.steps.map(this.#firstOpenBlock)) if (block && this.#hasWorked(block, false)) this.#succeed(block);
  }

  /**
   * Follows a run that the tour has started, with or without the student's edits.
   * @param {Element} block
   * @param {Promise<Ending>} ending
   */
  async followRun(block, ending) {
    if (this.isComplete(block)) return; // The block was completed while its commands waited in the input field.
    this.running = block;
    this.#reached = Math.max(this.#reached, this.#positionOf(block));
    const how = await ending;
    const hasPrinted = how === 'finished' && isExpected(block, this.terminal.latestOutput);
    const deadline = performance.now() + longestLag;
    while (hasPrinted && !this.#hasWorked(block, hasPrinted) && performance.now() < deadline) await sleep(pollPeriod);
    this.running = null;
    if (this.#hasWorked(block, hasPrinted)) this.#succeed(block);
    else this.#surprises.set(block, how);
  }

  /**
   * Follows an input that the student has typed. The lines of a block may be spread over several inputs.
   * @param {Step} step
   * @param {string} text
   * @param {Promise<Ending>} ending
   */
  async followInput(step, text, ending) {
    this.#reached = Math.max(this.#reached, this.steps.indexOf(step));
    const block = this.#firstOpenBlock(step);
    if (await ending !== 'finished' || !block || !this.isOpen(block)) return;
    const typed = this.#typed;
    typed.text += `\n${text}`;
    typed.output += `\n${this.terminal.latestOutput}`;
    const hasPrinted = hasCommands(block, typed.text, this.facts.variables) && isExpected(block, typed.output);
    if (this.#hasWorked(block, hasPrinted)) this.#succeed(block);
  }

  /** @type {(step: Step) => string} Returns what the log adds to the answer of a step's question. */
  explanation({ elements }) {
    return elements.map((element) => this.#blocks.get(element)?.explain?.(this.facts) ?? '').join('');
  }

  /**
   * Says why the results of a step differ from its text, or may differ. It advises only what can still succeed.
   * @param {Step} step
   */
  warning(step) {
    const position = this.steps.indexOf(step);
    const block = this.#firstOpenBlock(step);
    const incomplete = this.#firstIncompleteBlock(step);
    if (!block && position < this.#reached) {
      const passed = incomplete ? 'You have passed this step without completing it.' : 'You have passed this step.';
      return `${passed} The picture may have moved on since then, so it may not match the text.`;
    }
    if (this.terminal.script.manual) return 'The tour needs a cluster in automatic mode. Click “Start over”.';
    const running = this.running ? this.#positionOf(this.running) : position;
    if (running < position) return `The commands of step ${running + 1} are still running.`;
    const earlier = this.steps.slice(0, position);
    const skipped = earlier.map(this.#firstOpenBlock).find(Boolean);

    if (block && block !== this.running && this.hasFailed(block)) {
      const cause = this.#contradiction(block);
      const isPrerequisite = skipped && this.#blocks.get(skipped)?.lease === this.#blocks.get(block)?.lease;
      const wasStopped = this.#surprises.get(block) === 'stopped';
      const observed = cause || (wasStopped ? 'These commands were stopped.' : 'These commands did not give the result that the tour expects.');
      const { leader, faults } = this.app.current();
      if (isPrerequisite && !this.#contradiction(skipped)) return `${observed} Complete step ${this.#positionOf(skipped) + 1} first, or click “Start over”.`;
      if (cause) return `${observed} To see its result, click “Start over”.`;
      const mayRetry = wasStopped && leader && faults.length === 0;
      return `${observed} ${mayRetry ? 'Run them again.' : 'The terminal shows what happened.'}`;
    }
    if (incomplete && !this.isOpen(incomplete)) return 'The text describes the expected result, which your commands did not give.';
    const unfinished = earlier.findIndex(this.#firstIncompleteBlock);
    return unfinished >= 0 ? `You have not completed step ${unfinished + 1}, so your results may differ from the text.` : '';
  }
}
