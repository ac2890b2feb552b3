// The tour pane. It shows one step of docs/tour.md at a time, and runs that step's commands in the terminal.
//
// A step is shown only up to its first open task: a question that has been neither answered nor skipped, or a
// block of commands that has not yet run to its end. So no result is on the screen before the student has seen it happen.
//
// The terminal runs one input at a time. A block is refused while another input runs, unless that input only
// repeats a block. A repetition is stopped instead, because it may wait long for a cluster that has changed.

import { parseRoute } from '../../model/route.mjs';
import { cases, scenarios } from '../../scenarios/index.mjs';
import { button, cardHead, iconButton } from '../../view/controls.mjs';
import { h, render } from '../../view/dom.mjs';
import { offerScenario } from '../../view/guide.mjs';
import { isCommand, isQuestion, readSteps, rightChoice, wrongChoice } from './tourtext.mjs';

/** @import { App } from '../../app.mjs' */
/** @import { Scenario } from '../../scenarios/guide.mjs' */
/** @import { Child } from '../../view/dom.mjs' */
/** @import { Terminal } from './terminal.mjs' */

/** The choice of a student who has skipped the question. The other choices count from 1. */
const noChoice = 0;

/** @type {(href: string, label: Child) => Child} It opens another tab, because leaving this page would discard the cluster. */
export const externalLink = (href, label) => h('a', { href, target: '_blank', rel: 'noopener' }, label);

function startOver() {
  history.replaceState(null, '', '?tour');
  location.reload();
}

export class Tour {
  isOpen = false;

  #root = /** @type {HTMLElement} */ (document.getElementById('tour'));
  #steps = readSteps();
  #position = 0;

  /** The questions and the blocks of commands that are still open. */
  #tasks = new Set(this.#steps.flatMap(({ elements }) => elements).filter((element) => isQuestion(element) || isCommand(element)));

  /** @type {Map<number, number>} The student's choices, by the position of the step. */
  #choices = new Map();

  /** @type {{block: Element, reachesEnd: Promise<boolean>} | null} The block that the terminal is running. */
  #running = null;

  /** @type {Element | null} The block that ran last, if it ended early. */
  #failed = null;

  /** Whether a step has run after a later step. That can save bob's token as alice's, for example. */
  #isOutOfOrder = false;

  /**
   * @param {App} app
   * @param {Terminal} terminal
   */
  constructor(app, terminal) {
    this.app = app;
    this.terminal = terminal;
    terminal.addEventListener('change', () => (this.isOpen && !terminal.isOpen ? this.toggle() : this.#draw()));
    terminal.script.onmode = () => terminal.draw();
  }

  get #step() { return this.#steps[this.#position]; }

  /** Opens or closes the tour, together with the terminal. The tour keeps its position. */
  toggle() {
    this.isOpen = !this.isOpen;
    document.body.classList.toggle('with-tour', this.isOpen);
    this.terminal.show(this.isOpen);
    this.#go(this.#position);
    if (this.isOpen && this.app.layout.narrow) scrollTo(0, document.querySelector('main')?.offsetTop ?? 0);
  }

  /** @param {number} position */
  #go(position) {
    this.#position = position;
    if (this.isOpen) this.#showPicture();
    this.#draw();
    const target = /** @type {HTMLElement | null} */ (document.querySelector(this.isOpen ? '#tour article' : '#bar .tour'));
    if (document.hasFocus()) target?.focus();
  }

  /** Opens the view of the step, and ends a replay, which would hide the effects of the commands. */
  #showPicture() {
    if (this.app.run) return; // A scenario needs its own view.
    const { view, params } = parseRoute(this.#step.view);
    this.app.navigate(view, params);
    this.app.player.goLive();
    this.app.fencing.playback = null;
  }

  #draw() {
    if (!this.isOpen) return render(this.#root, null);
    const position = this.#position;
    const { title, elements } = this.#step;
    const firstTask = elements.findIndex((element) => this.#tasks.has(element));
    const shown = firstTask < 0 ? elements : elements.slice(0, firstTask + 1);
    const onward = { class: firstTask < 0 && 'main' };
    render(this.#root, h('section', { 'aria-label': 'Tour' },
      cardHead('Tour', `Step ${position + 1} of ${this.#steps.length}`, iconButton('close', 'Close the tour', () => this.toggle(), { class: 'push' })),
      h('article', { key: position, tabindex: 0, 'aria-label': title, 'aria-live': 'polite' },
        h('h3', null, title),
        shown.map((element) => this.#element(element))),
      h('p.bad.warning', { role: 'status' }, this.#warning()),
      h('div.row.turn', null,
        button('Start over', startOver, { title: 'Begin the tour again on a new cluster' }),
        button('Back', () => this.#go(position - 1), { class: 'push', disabled: position === 0 }),
        position < this.#steps.length - 1 ? button('Next', () => this.#go(position + 1), onward) : button('Finish', () => this.toggle(), onward))));
  }

  /** @type {(element: Element) => Child} */
  #element(element) {
    if (isCommand(element)) return this.#commands(element);
    if (isQuestion(element)) return this.#question(element);
    const choice = this.#choices.get(this.#position);
    if (wrongChoice(element)) return wrongChoice(element) === choice && h('p.explanation', null, [...element.childNodes].map(this.#prose));
    if (choice && rightChoice(element) === choice) return h('p', null, h('b', null, 'Your prediction was right.'), [...element.childNodes].slice(1).map(this.#prose));
    return this.#prose(element);
  }

  /** @type {(node: Node) => Child} */
  #prose = (node) => {
    if (!(node instanceof Element)) return node.textContent;
    const children = [...node.childNodes].map(this.#prose);
    if (node.localName !== 'a') return h(node.localName, null, children);
    const href = node.getAttribute('href') ?? '';
    const scenario = [...scenarios, ...cases].find(({ name }) => name === node.textContent);
    if (scenario) return h('a', { href, onclick: (/** @type {Event} */ event) => this.#leaveFor(scenario, event) }, children);
    if (href.startsWith('#')) return h('a', { href }, children);
    // The build was not given the repository, so the student has to look the file up.
    if (href.startsWith('/')) return [children, ' (', h('code', null, href.slice(1)), ' in the source code)'];
    return externalLink(href, children);
  };

  /** @type {(scenario: Scenario, click: Event) => void} */
  #leaveFor(scenario, click) {
    click.preventDefault();
    this.toggle();
    if (!this.app.run) offerScenario(this.app, scenario);
  }

  /** @param {Element} question */
  #question(question) {
    const position = this.#position;
    const { elements } = this.#step;
    const block = elements.slice(elements.indexOf(question)).find(isCommand);
    const isSettled = block && (!this.#tasks.has(block) || this.#running?.block === block);
    const choose = (/** @type {number} */ choice) => {
      if (isSettled) return;
      this.#choices.set(position, choice);
      this.#tasks.delete(question);
      this.#draw();
      /** @type {HTMLElement | null} */ (this.#root.querySelector('.commands .main'))?.focus();
    };
    return h('div.question', { role: 'group', 'aria-label': 'Your prediction' },
      [...question.children].map((item, i) => button(`${i + 1}. ${item.textContent}`, () => choose(i + 1), {
        'aria-pressed': this.#choices.get(position) === i + 1, 'aria-disabled': Boolean(isSettled),
      })),
      this.#tasks.has(question) && h('button.skip', { type: 'button', onclick: () => choose(noChoice) }, 'Skip the question'));
  }

  /** @param {Element} block */
  #commands(block) {
    const { terminal } = this;
    const text = block.textContent?.trim() ?? '';
    const isDone = !this.#tasks.has(block);
    const onRun = (/** @type {Promise<boolean>} */ reachesEnd) => this.#record(block, reachesEnd);
    const run = async () => {
      if (this.#mayReplace(block)) {
        terminal.session.interrupt();
        await this.#running?.reachesEnd;
      }
      this.#showPicture();
      terminal.submit(text, onRun);
    };
    const mustWait = terminal.session.isBusy && !this.#mayReplace(block);
    const label = this.#running?.block === block ? 'Running…' : isDone ? 'Run again' : 'Run';
    return h('div.commands', null, text.split('\n').map((line) => h('code', null, line)), h('div.row', null,
      button(label, run, { icon: isDone ? 'ok' : 'play', class: !isDone && 'main', 'aria-disabled': mustWait }),
      button('Edit', () => terminal.propose(text, onRun), { title: 'Copy the commands to the terminal, where Enter runs them' })));
  }

  /** @type {(block: Element) => boolean} Reports whether the terminal is only repeating another block. */
  #mayReplace(block) {
    const running = this.#running?.block;
    return running !== undefined && running !== block && !this.#tasks.has(running);
  }

  /**
   * Follows a run of a block, and reveals the text below the block when its first run has reached its end.
   * @param {Element} block
   * @param {Promise<boolean>} reachesEnd
   */
  async #record(block, reachesEnd) {
    this.#isOutOfOrder ||= this.#hasRunAfter(this.#steps.findIndex(({ elements }) => elements.includes(block)));
    [this.#running, this.#failed] = [{ block, reachesEnd }, null];
    this.#draw();
    const hasEnded = await reachesEnd;
    [this.#running, this.#failed] = [null, hasEnded ? null : block];
    const reveals = hasEnded && this.#tasks.delete(block);
    this.#draw();
    if (reveals) this.#scrollTo(block);
  }

  /** @type {(block: Element) => void} Scrolls as far into the text below a block as is possible without hiding its beginning. */
  #scrollTo(block) {
    const shown = this.#root.querySelectorAll('.commands')[this.#step.elements.filter(isCommand).indexOf(block)];
    const article = shown?.parentElement;
    if (shown instanceof HTMLElement) article?.scrollTo(0, shown.offsetTop + shown.offsetHeight);
  }

  /** @param {number} position */
  #hasRunAfter(position) {
    return this.#steps.slice(position + 1).some(({ elements }) => elements.some((element) => isCommand(element) && !this.#tasks.has(element)));
  }

  /** Says why the outputs may differ from the text. Without bob's write, for example, alice's late write succeeds. */
  #warning() {
    if (this.terminal.script.manual) return 'The tour needs a cluster in automatic mode. Click “Start over”.';
    if (this.#failed && this.#step.elements.includes(this.#failed)) {
      const advice = this.#tasks.has(this.#failed) ? 'Run them again, or click “Start over”.' : 'Continue the tour, or click “Start over” to see this step again.';
      return `The commands ended early, and the terminal says why. ${advice}`;
    }
    if (this.#isOutOfOrder) return 'You have run the steps out of order. If your results differ from the text, click “Start over”.';
    if (this.#hasRunAfter(this.#position)) return 'You have run a later step, so these commands may now give other results.';
    const isSkipped = (/** @type {Element} */ element) => isCommand(element) && this.#tasks.has(element) && element !== this.#running?.block;
    const skipped = this.#steps.slice(0, this.#position).findIndex(({ elements }) => elements.some(isSkipped));
    return skipped >= 0 && `You have skipped a command in step ${skipped + 1}, so your results may differ from the text.`;
  }
}
