// The tour pane. It shows one section of the manual at a time, and runs that section's commands in the
// terminal. The build renders the text into the page; see ../tour.go.

import { button, cardHead, iconButton } from '../../view/controls.mjs';
import { h, render } from '../../view/dom.mjs';

/** @import { App } from '../../app.mjs' */
/** @import { Child } from '../../view/dom.mjs' */
/** @import { Terminal } from './terminal.mjs' */

/** @type {(element: Element) => boolean} */
const isCommand = (element) => element.matches('pre:has(.language-sh)');

/** Returns the elements of each step. The first is its heading. */
function readSteps() {
  /** @type {Element[][]} */
  const steps = [];
  for (const element of /** @type {HTMLTemplateElement} */ (document.getElementById('tour-text')).content.children) {
    if (element.matches('h2, h3')) steps.push([]);
    steps.at(-1)?.push(element);
  }
  return steps;
}

/** @type {(href: string, label: Child) => Child} It opens another tab, because leaving this page would discard the cluster. */
export const externalLink = (href, label) => h('a', { href, target: '_blank', rel: 'noopener' }, label);

/** @type {(node: Node) => Child} A link has no address if the build was not given the repository. */
function prose(node) {
  if (!(node instanceof Element)) return node.textContent;
  const children = [...node.childNodes].map(prose);
  if (node.localName !== 'a') return h(node.localName, null, children);
  const href = node.getAttribute('href');
  return href ? externalLink(href, children) : children;
}

function startOver() {
  history.replaceState(null, '', '?tour');
  location.reload();
}

export class Tour {
  isOpen = false;

  #root = /** @type {HTMLElement} */ (document.getElementById('tour'));
  #steps = readSteps();
  #position = 0;

  /** The blocks of commands that the user has not run yet. */
  #remaining = new Set(this.#steps.flat().filter(isCommand));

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
  }

  /** Opens or closes the tour, together with the terminal. The tour keeps its position. */
  toggle() {
    this.isOpen = !this.isOpen;
    document.body.classList.toggle('with-tour', this.isOpen);
    if (this.isOpen) this.app.navigate('cluster');
    this.terminal.show(this.isOpen);
    this.#go(this.#position);
    if (this.isOpen && this.app.layout.narrow) scrollTo(0, document.querySelector('main')?.offsetTop ?? 0);
  }

  /** @param {number} position */
  #go(position) {
    this.#position = position;
    this.#draw();
    const target = /** @type {HTMLElement | null} */ (document.querySelector(this.isOpen ? '#tour article' : '#bar .tour'));
    if (document.hasFocus()) target?.focus();
  }

  #draw() {
    if (!this.isOpen) return render(this.#root, null);
    const position = this.#position;
    const [heading, ...elements] = this.#steps[position];
    const onward = { class: elements.some((element) => this.#remaining.has(element)) ? '' : 'main' };
    render(this.#root, h('section', { 'aria-label': 'Tour' },
      cardHead('Tour', `Step ${position + 1} of ${this.#steps.length}`, iconButton('close', 'Close the tour', () => this.toggle(), { class: 'push' })),
      h('article', { key: position, tabindex: 0, 'aria-label': heading.textContent },
        h('h3', null, heading.textContent),
        h('p.bad', { role: 'status' }, this.#warning()),
        elements.map((element) => (isCommand(element) ? this.#commands(element) : prose(element)))),
      h('div.row.turn', null,
        button('Start over', startOver, { title: 'Begin the tour again on a new cluster' }),
        button('Back', () => this.#go(position - 1), { class: 'push', disabled: position === 0 }),
        position < this.#steps.length - 1 ? button('Next', () => this.#go(position + 1), onward) : button('Finish', () => this.toggle(), onward))));
  }

  /** @param {number} position */
  #hasRunAfter(position) {
    return this.#steps.slice(position + 1).flat().some((element) => isCommand(element) && !this.#remaining.has(element));
  }

  /** Says why the outputs may differ from the text. Without bob's write, for example, alice's late write succeeds. */
  #warning() {
    if (this.terminal.script.manual) return 'The tour needs a cluster in automatic mode. Click “Start over”.';
    if (this.#isOutOfOrder) return 'You have run the steps out of order. If your results differ from the text, click “Start over”.';
    if (this.#hasRunAfter(this.#position)) return 'You have run a later step, so these commands may now give other results.';
    const skipped = this.#steps.slice(0, this.#position).findIndex((step) => step.some((element) => this.#remaining.has(element)));
    return skipped >= 0 && `You have skipped a command in step ${skipped + 1}, so your results may differ from the text.`;
  }

  /**
   * Marks a block as done, unless the terminal refuses its first run.
   * @param {Element} block
   * @param {Promise<boolean>} reachesEnd
   */
  async #record(block, reachesEnd) {
    this.#isOutOfOrder ||= this.#hasRunAfter(this.#steps.findIndex((step) => step.includes(block)));
    const isFirstRun = this.#remaining.delete(block);
    this.#draw();
    // In a low pane, the step's next commands would stay out of sight.
    this.#root.querySelector('.commands .main')?.scrollIntoView({ block: 'nearest' });
    if (await reachesEnd || !isFirstRun) return;
    this.#remaining.add(block);
    this.#draw();
  }

  /** @param {Element} block */
  #commands(block) {
    const { terminal } = this;
    const text = block.textContent?.trim() ?? '';
    const next = this.#steps[this.#position].find((element) => this.#remaining.has(element));
    const isDone = !this.#remaining.has(block);
    const isTooEarly = !isDone && block !== next;
    const mustWait = terminal.session.isBusy || isTooEarly;
    const use = (/** @type {'submit' | 'propose'} */ action) => () => {
      if (isTooEarly) return terminal.print('bad', 'Run the earlier commands of this step first.\n');
      this.app.player.goLive(); // A replay would hide the effects.
      terminal[action](text, (reachesEnd) => this.#record(block, reachesEnd));
    };
    return h('div.commands', null, text.split('\n').map((line) => h('code', null, line)), h('div.row', null,
      button(isDone ? 'Run again' : 'Run', use('submit'), { icon: isDone ? 'ok' : 'play', class: block === next && 'main', 'aria-disabled': mustWait }),
      button('Edit', use('propose'), { title: 'Copy the commands to the terminal, where Enter runs them', 'aria-disabled': isTooEarly })));
  }
}
