// The tour pane. It shows one step of docs/tour.md at a time, and runs that step's commands in the terminal.
//
// A step is shown only up to its first open task: a question that has been neither answered nor skipped, or a
// block of commands that is not complete (see tourprogress.mjs). So the text explains only what has happened.
// The student can read ahead, but can run only the current block, because each block relies on the blocks before it.
//
// The address names the student's place, as in ?tour=7. A reload therefore resets that step.

import { parseRoute } from '../../web/model/route.mjs';
import { storage } from '../../web/net/storage.mjs';
import { cases, scenarios } from '../../web/scenarios/index.mjs';
import { button, cardHead, iconButton } from '../../web/view/controls.mjs';
import { showDialog } from '../../web/view/dialogs.mjs';
import { h, render } from '../../web/view/dom.mjs';
import { offerScenario } from '../../web/view/guide.mjs';
import { icon } from '../../web/view/shapes.mjs';
import { CatchUp } from './tourcatchup.mjs';
import { Progress } from './tourprogress.mjs';
import { commandsIn, isCommand, isQuestion, readSteps, rightChoice, wrongChoice } from './tourtext.mjs';

/** @import { App } from '../../web/app.mjs' */
/** @import { Scenario } from '../../web/scenarios/guide.mjs' */
/** @import { Child } from '../../web/view/dom.mjs' */
/** @import { Terminal } from './terminal.mjs' */

/** The choice of a student who has skipped the question. The other choices count from 1. */
const noChoice = 0;

const choicesName = 'leasehold-predictions';

/** The pane follows the cluster at this interval, in milliseconds. */
const refreshPeriod = 250;

/** @type {(href: string, label: Child) => Child} It opens another tab, because leaving this page would discard the cluster. */
export const externalLink = (href, label) => h('a', { href, target: '_blank', rel: 'noopener' }, label);

/** @type {(scenario: Scenario) => string} Returns the name of a scenario in a link, such as "figure-8". */
export const linkName = ({ name }) => name.toLowerCase().replaceAll(' ', '-');

/** @type {(query: string) => void} Reloads the page without the browser's question, so the caller must have asked the student. */
export function startNewCluster(query) {
  onbeforeunload = null;
  history.replaceState(null, '', location.pathname + query);
  location.reload();
}

const askToStartOver = () => showDialog({
  title: 'Start the tour over',
  body: h('p', null, 'This discards the nodes, their logs, your progress and your predictions. The tour begins again at step 1, on a new cluster.'),
  confirm: 'Start over',
  submit: () => startNewCluster('?tour'),
});

/** @type {(name: string) => Promise<void>} Scrolls a card to the top. A view draws its cards over several frames. */
async function scrollToCard(name) {
  for (let frame = 0; frame < 4; frame++) await new Promise(requestAnimationFrame);
  document.querySelector(`main .card[aria-label="${name}"]`)?.scrollIntoView();
}

export class Tour {
  isOpen = false;

  #root = /** @type {HTMLElement} */ (document.getElementById('tour'));
  #steps = readSteps();

  /** The position of the step that is shown. */
  #position = 0;

  /** The position of the step that the student has come to. It never moves back, and reading ahead does not move it. */
  #place = 0;

  /** The query that was last put into the address. */
  #query = location.search;

  /** The query for a closed tour that has not begun, or has ended. */
  #otherQuery = new URLSearchParams(location.search).has('tour') ? '' : location.search;

  /** @type {Progress} */
  #progress;

  /** @type {CatchUp | null} Set if the tour has begun at a step that relies on earlier blocks. */
  #catchUp = null;

  /** @type {Map<number, number>} The student's choices, by the position of the step. */
  #choices = new Map();

  /**
   * @param {App} app
   * @param {Terminal} terminal
   */
  constructor(app, terminal) {
    this.app = app;
    this.terminal = terminal;
    terminal.addEventListener('change', () => (this.isOpen && !terminal.isOpen ? this.toggle() : this.#draw()));
    terminal.script.onmode = () => terminal.draw();
    this.#progress = new Progress(app, terminal, this.#steps);
    this.#progress.oncomplete = (block) => this.#reveal(block);
    terminal.oninput = (text, ended) => this.#progress.follow(text, ended).then(() => this.#draw());
    setInterval(() => this.#refresh(), refreshPeriod);
    addEventListener('popstate', () => this.#setQuery(this.#query)); // An older entry of the history names an older place.
  }

  get #step() { return this.#steps[this.#position]; }

  /**
   * Opens the tour on a new cluster. If the number names a step, it runs the earlier steps, and restores the predictions.
   * @param {number} number Counted from 1.
   */
  begin(number) {
    if (this.#steps[number - 1]) {
      this.#position = this.#place = number - 1;
      this.#choices = new Map(JSON.parse(storage('sessionStorage').getItem(choicesName) ?? '[]'));
    }
    if (this.#progress.blocks[0].position < this.#place) {
      this.#catchUp = new CatchUp(this.#progress, this.#place);
      this.#catchUp.run(this.app, this.terminal);
    }
    this.toggle();
  }

  /** Opens or closes the tour, together with the terminal. The tour keeps its position. */
  toggle() {
    this.isOpen = !this.isOpen;
    this.#saveChoices(); // They replace the predictions of an earlier tour.
    document.body.classList.toggle('with-tour', this.isOpen);
    this.terminal.show(this.isOpen);
    this.#go(this.#position);
  }

  #refresh() {
    if (!this.isOpen) return;
    this.#progress.update();
    this.#draw();
  }

  /** @param {number} position */
  #go(position) {
    this.#position = position;
    if (this.isOpen) this.#showPicture();
    this.#draw();
    const target = /** @type {HTMLElement | null} */ (document.querySelector(this.isOpen ? '#tour article' : '#bar .tour'));
    if (document.hasFocus()) target?.focus({ preventScroll: this.isOpen });
  }

  /** Opens the view of the step, and ends a replay, which would hide the effects of the commands. */
  #showPicture() {
    if (this.app.run) return; // A scenario needs its own view.
    const { view, params } = parseRoute(this.#step.view);
    this.app.navigate(view, params);
    this.app.player.goLive();
    this.app.fencing.playback = null;
    if (this.app.layout.narrow) scrollToCard(this.#step.card);
  }

  #saveChoices() { storage('sessionStorage').setItem(choicesName, JSON.stringify([...this.#choices])); }

  /** @param {string} query */
  #setQuery(query) {
    this.#query = query;
    history.replaceState(null, '', location.pathname + query + location.hash);
  }

  /** Moves the student's place, and the address with it. */
  #updatePlace() {
    const { current, reached } = this.#progress;
    const last = this.#steps.length - 1;
    this.#place = Math.max(this.#place, reached, Math.min(this.#position, current?.position ?? last));
    const isHalfway = reached > 0 && this.#place < last;
    const query = this.isOpen || isHalfway ? `?tour=${this.#place + 1}` : this.#otherQuery;
    if (query !== this.#query) this.#setQuery(query);
  }

  #draw() {
    this.#updatePlace();
    if (!this.isOpen) return render(this.#root, null);
    const position = this.#position;
    const { title, elements } = this.#step;
    const firstTask = elements.findIndex((element) => this.#isOpen(element));
    const shown = firstTask < 0 ? elements : elements.slice(0, firstTask + 1);
    const onward = { class: firstTask < 0 && 'main' };
    render(this.#root, h('section', { 'aria-label': 'Tour' },
      cardHead('Tour', `Step ${position + 1} of ${this.#steps.length}`, iconButton('close', 'Close the tour', () => this.toggle(), { class: 'push' })),
      h('div.sheet', { key: position },
        h('article', { tabindex: 0, 'aria-label': title, 'aria-live': 'polite' },
          h('h3', null, title),
          shown.map((element) => this.#element(element))),
        h('p.warning', { role: 'status' }, this.#note()),
        h('div.row.turn', null,
          button('Start over', askToStartOver),
          button('Back', () => this.#go(position - 1), { class: 'push', disabled: position === 0 }),
          position < this.#steps.length - 1 ? button('Next', () => this.#go(position + 1), onward) : button('Finish', () => this.toggle(), onward)))));
  }

  /** @type {(element: Element) => boolean} Reports whether an element is an open task. A complete block settles the question before it. */
  #isOpen(element) {
    if (isQuestion(element)) return !this.#choices.has(this.#position) && this.#isOpen(this.#blockAfter(element));
    return isCommand(element) && !this.#progress.isComplete(element);
  }

  /** @param {Element} question */
  #blockAfter(question) {
    const { elements } = this.#step;
    return elements.slice(elements.indexOf(question)).filter(isCommand)[0];
  }

  /** Says how the step relates to the current block and to the picture, and offers the reset if they may disagree. */
  #note() {
    const { current, reached, warning, isRunning, isIncomplete, hasOwnActions } = this.#progress;
    const own = hasOwnActions && 'After your own actions, the picture may differ from the text. ';
    const label = this.#position === this.#place ? 'Reset this step' : `Reset step ${this.#place + 1}`;
    const title = 'Start a new cluster, run the earlier steps on it, and keep your predictions';
    const reset = h('button.reset', { key: 'reset', type: 'button', title, onclick: () => location.reload() }, label);
    const note = (/** @type {Child} */ sentence, isDoubtful = hasOwnActions) => [own, sentence, isDoubtful && [' ', reset]];

    if (this.#catchUp) {
      const { state, blocks, block } = this.#catchUp;
      if (state === 'running') return note(`Preparing step ${this.#place + 1}: block ${blocks.indexOf(block) + 1} of ${blocks.length} is running.`);
      const isPending = block === current && !isRunning && this.#position !== block.position; // Its own step says more.
      if (isPending) return note(h('span.bad', null, this.#linkTo(block.position), `: block ${block.number} ${state === 'stopped' ? 'was stopped' : 'has failed'}.`), true);
    }
    if (this.#position < reached) return note('You have passed this step. The picture may have moved on since then.');
    if (!current || this.#position < current.position) return note('');
    if (this.#position > current.position) return note([this.#linkTo(current.position), ', comes first.']);
    if (warning) return note(h('span.bad', null, warning), true);
    return isIncomplete ? note('This block counts when it has run as printed.', true) : note('');
  }

  /** @param {number} position */
  #linkTo(position) {
    const { title, view } = this.#steps[position];
    const onclick = (/** @type {Event} */ click) => {
      click.preventDefault();
      this.#go(position);
    };
    return h('a', { href: view, onclick }, `Step ${position + 1}, “${title}”`);
  }

  /** @type {(element: Element) => Child} */
  #element(element) {
    if (isCommand(element)) return this.#commands(element);
    if (isQuestion(element)) return this.#question(element);
    const choice = this.#choices.get(this.#position);
    if (wrongChoice(element)) return wrongChoice(element) === choice && h('p.explanation', null, [...element.childNodes].map(this.#prose));
    if (!rightChoice(element)) return this.#prose(element);
    const [answer, ...reason] = element.childNodes;
    const verdict = rightChoice(element) === choice ? answer.textContent?.replace(/^[^:]*/, 'Your prediction was right') : answer.textContent;
    return h('p', null, h('b', null, verdict), ` ${this.#progress.explanation(this.#position)}`, reason.map(this.#prose));
  }

  /** @type {(node: Node) => Child} */
  #prose = (node) => {
    if (!(node instanceof Element)) return node.textContent;
    const children = [...node.childNodes].map(this.#prose);
    const scenario = node.localName === 'strong' && [...scenarios, ...cases].find(({ name }) => name === node.textContent);
    if (scenario) return h('a', { href: `?scenario=${linkName(scenario)}`, onclick: (/** @type {Event} */ event) => this.#leaveFor(scenario, event) }, children);
    if (node.localName !== 'a') return h(node.localName, null, children);
    const href = node.getAttribute('href') ?? '';
    if (href.startsWith('#')) return h('a', { href }, children);
    // The build was not given the repository, so the student has to look the file up.
    if (href.startsWith('/')) return [children, ' (', h('code', null, href.slice(1)), ' in the source code)'];
    return externalLink(href, children);
  };

  /** @type {(scenario: Scenario, click: Event) => void} */
  #leaveFor(scenario, click) {
    click.preventDefault();
    this.toggle();
    offerScenario(this.app, scenario);
  }

  /** @param {Element} question */
  #question(question) {
    const position = this.#position;
    const { current, isRunning } = this.#progress;
    const block = this.#blockAfter(question);
    const isSettled = !this.#isOpen(block) || (isRunning && current?.element === block);
    const choose = (/** @type {number} */ choice) => {
      if (isSettled) return;
      this.#choices.set(position, choice);
      this.#saveChoices();
      this.#draw();
      /** @type {HTMLElement | null} */ (this.#root.querySelector('.commands .main, .warning a'))?.focus();
    };
    return h('div.question', { role: 'group', 'aria-label': 'Your prediction' },
      [...question.children].map((item, i) => button(`${i + 1}. ${item.textContent}`, () => choose(i + 1), {
        'aria-pressed': this.#choices.get(position) === i + 1, 'aria-disabled': isSettled,
      })),
      this.#isOpen(question) && h('button.skip', { type: 'button', onclick: () => choose(noChoice) }, 'Skip the question'));
  }

  /** @param {Element} block */
  #commands(block) {
    const { terminal } = this;
    const progress = this.#progress;
    const text = commandsIn(block);
    const isCurrent = progress.current?.element === block;
    const mayRun = isCurrent && !terminal.session.isBusy && !progress.isRunning && this.#catchUp?.state !== 'running';
    const run = () => {
      if (!mayRun) return;
      this.#showPicture();
      terminal.submit(text);
    };
    const label = progress.isComplete(block) ? [icon('ok'), 'Done'] : [icon('play'), isCurrent && progress.isRunning ? 'Running…' : 'Run'];
    return h('div.commands', null, text.split('\n').map((line) => h('code', null, line)), h('div.row', null,
      h('button.btn', { type: 'button', onclick: run, class: isCurrent && 'main', 'aria-disabled': !mayRun }, label),
      isCurrent && button('Edit', () => terminal.propose(text), { title: 'Copy the commands to the terminal, where you can try variations', disabled: !mayRun })));
  }

  /** @type {(block: Element) => void} Shows the text below a block, and scrolls as far as is possible without hiding the beginning of that text. */
  #reveal(block) {
    this.#draw();
    const shown = this.#root.querySelectorAll('.commands')[this.#step.elements.filter(isCommand).indexOf(block)];
    (shown?.nextElementSibling ?? shown)?.scrollIntoView();
  }
}
