// Decides which tasks of the tour are still open, and warns if the text does not fit what has happened.
//
// A task is a question or a block of commands. If tourlog.mjs can recognize a block's effect, only that effect
// completes the block. Any other block must have been run or typed, and must have printed its example output.
// No block is completed while a known fact contradicts its text.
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
  /** @type {{block: Element, ended: Promise<unknown>} | null} The block that the terminal is running. */
  running = null;

  /** @type {(block: Element) => void} */
  oncomplete = () => {};

  /** @type {Set<Element>} */
  #open;

  /** @type {Map<Element, Expectation>} Every block, in the order of the tour. */
  #blocks = new Map();

  /** @type {Map<Element, Ending>} The blocks that have run, but have never given their result, with their latest ending. */
  #surprises = new Map();

  /** @type {Element | null} The block that ran last, if that run was a repetition without the expected output. */
  #repeatedInVain = null;

  /** What the student has typed since the last block was completed, and what that has printed. */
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
    this.#open = new Set([...this.#blocks.keys(), ...steps.flatMap(({ elements }) => elements.filter(isQuestion))]);
  }

  /** @type {(task: Element) => boolean} */
  isOpen(task) { return this.#open.has(task); }

  /** @type {(block: Element) => boolean} Reports whether an open block has failed, or is bound to fail. */
  hasFailed(block) { return this.#surprises.has(block) || this.#contradiction(block) !== ''; }

  /** The complete block that comes last in the tour. */
  get lastComplete() { return [...this.#blocks.keys()].findLast((block) => !this.isOpen(block)); }

  /** @type {(step: Step) => Element | undefined} */
  #firstOpenBlock = ({ elements }) => elements.find((element) => isCommand(element) && this.isOpen(element));

  /** @type {(block: Element) => string} */
  #contradiction = (block) => contradiction(this.#blocks.get(block) ?? {}, this.facts);

  /** @param {Element} question */
  answer(question) { this.#open.delete(question); }

  /** @type {(block: Element) => void} Closes a block. A question before it is closed too, because its answer is now known. */
  #close(block) {
    const elements = this.steps.find((step) => step.elements.includes(block))?.elements ?? [];
    for (const task of elements.slice(0, elements.indexOf(block) + 1)) this.#open.delete(task);
    this.#typed = { text: '', output: '' };
    this.oncomplete(block);
  }

  /** @type {(block: Element) => void} Closes a block that has not given its result. */
  giveUp(block) {
    this.#surprises.set(block, 'failed');
    this.#close(block);
  }

  /** @param {Element} block */
  #succeed(block) {
    this.#surprises.delete(block);
    this.#close(block);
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
  followRun(block, ending) {
    const ended = this.#judge(block, ending).then(() => {
      if (this.running?.ended === ended) this.running = null;
    });
    [this.running, this.#repeatedInVain] = [{ block, ended }, null];
    return ended;
  }

  /** @type {(block: Element, ending: Promise<Ending>) => Promise<void>} */
  async #judge(block, ending) {
    const how = await ending;
    const hasPrinted = how === 'finished' && isExpected(block, this.terminal.latestOutput);
    if (!this.isOpen(block)) {
      if (hasPrinted) this.#surprises.delete(block);
      else this.#repeatedInVain = block;
      return;
    }
    const deadline = performance.now() + longestLag;
    while (hasPrinted && !this.#hasWorked(block, hasPrinted) && performance.now() < deadline) await sleep(pollPeriod);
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
    if (this.terminal.script.manual) return 'The tour needs a cluster in automatic mode. Click “Start over”.';
    const block = this.#firstOpenBlock(step);
    const idle = step.elements.filter((element) => element !== this.running?.block);
    const earlier = this.steps.slice(0, this.steps.indexOf(step)).map(this.#firstOpenBlock);
    const running = earlier.findIndex((one) => one && one === this.running?.block);
    if (running >= 0) return `The commands of step ${running + 1} are still running.`;
    const skipped = earlier.find(Boolean);
    const skippedStep = `step ${earlier.indexOf(skipped) + 1}`;

    if (block && idle.includes(block) && this.hasFailed(block)) {
      const cause = this.#contradiction(block);
      const isPrerequisite = skipped && this.#blocks.get(skipped)?.lease === this.#blocks.get(block)?.lease;
      const wasStopped = this.#surprises.get(block) === 'stopped';
      const observed = cause || (wasStopped ? 'These commands were stopped.' : 'These commands did not give the result that the tour expects.');
      const { leader, faults } = this.app.current();
      if (isPrerequisite && !this.#contradiction(skipped)) return `${observed} Complete ${skippedStep} first, or click “Start over”.`;
      if (cause) return `${observed} To see its result, click “Start over”.`;
      const mayRetry = wasStopped && !isPrerequisite && leader && faults.length === 0;
      return `${observed} ${mayRetry ? 'Run them again.' : 'The terminal shows what happened.'}`;
    }
    if (idle.some((element) => this.#surprises.has(element))) return 'The text describes the expected result, which your commands did not give.';
    if (idle.some((element) => element === this.#repeatedInVain)) return 'The repetition did not give the result of the first run. You can continue the tour.';
    return skipped ? `You have not completed ${skippedStep}, so your results may differ from the text.` : '';
  }
}
