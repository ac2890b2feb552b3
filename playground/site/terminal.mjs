// The terminal pane: the output, the input field and its history. While session.mjs runs an input, the next
// input waits in the field.

import { storage } from '../../web/net/storage.mjs';
import { button, cardHead, iconButton } from '../../web/view/controls.mjs';
import { h, render } from '../../web/view/dom.mjs';
import { Session } from './session.mjs';

/** @import { App } from '../../web/app.mjs' */
/** @import { Script } from './script.mjs' */
/** @import { Ending } from './session.mjs' */

/** @typedef {{key: number, kind: 'typed' | 'output' | 'bad', pid?: number, text: string}} Block */

const [mostBlocks, longestBlock, longestHistory] = [200, 20_000, 100];
const [historyName, openName] = ['leasehold-terminal', 'leasehold-terminal-open'];

/** The first line of a table, whose lines must not wrap. */
const tableHead = /^[A-Z]+ {2,}[A-Z]+ /;

const firstAcquire = 'bin/leasehold acquire --holder alice --ttl 1h jobs/a';
const firstManual = 'scripts/cluster.sh timeout n1';

/** It emits a 'change' event whenever it has been drawn. */
export class Terminal extends EventTarget {
  isOpen = false;

  /** @type {(text: string, ended: Promise<Ending>) => void} Called when an input starts to run. */
  oninput = () => {};

  #root = /** @type {HTMLElement} */ (document.getElementById('terminal'));

  /** @type {Block[]} */
  #blocks = [];
  #lastKey = 0;

  /** @type {string[]} It survives a reload, so that an attempt can be repeated on a new cluster. */
  #history = JSON.parse(storage('sessionStorage').getItem(historyName) ?? '[]');

  /** @type {string[]} The history and the new line, as the user has edited them. */
  #drafts = [...this.#history, ''];
  #position = this.#history.length;

  /**
   * @param {App} app
   * @param {Script} script
   */
  constructor(app, script) {
    super();
    this.app = app;
    this.script = script;
    this.session = new Session(app, script, this);
    if (storage('sessionStorage').getItem(openName) === 'true') this.show(true);
  }

  /** @param {boolean} isOpen */
  show(isOpen) {
    this.isOpen = isOpen;
    storage('sessionStorage').setItem(openName, String(this.isOpen));
    document.body.classList.toggle('with-terminal', this.isOpen);
    dispatchEvent(new Event('resize')); // The web UI fits its cards into the remaining space.
    this.draw();
  }

  toggle() {
    this.show(!this.isOpen);
    /** @type {HTMLElement | null} */ (document.querySelector(this.isOpen ? '#terminal textarea' : '#bar .terminal'))?.focus();
  }

  draw() {
    const suggestion = this.script.manual ? firstManual : firstAcquire;
    const runSuggestion = () => {
      this.propose(suggestion);
      this.submit(suggestion);
    };
    const stop = () => {
      this.session.stopAll();
      this.#root.querySelector('textarea')?.focus();
    };
    const oninput = (/** @type {Event} */ event) => this.#edit(/** @type {HTMLTextAreaElement} */ (event.target).value);
    // The section inherits the focus if the button Stop disappears by itself.
    render(this.#root, this.isOpen && h('section', { 'aria-label': 'Terminal', tabindex: -1 },
      cardHead('Terminal', 'bin/leasehold, curl and scripts/cluster.sh',
        h('span.row.push', null,
          this.session.hasJobs && button('Stop', stop, { class: 'small' }),
          iconButton('close', 'Close the terminal', () => this.toggle()))),
      h('div.scrollback', { role: 'log', tabindex: 0, 'aria-label': 'Output' }, h('div', null,
        this.#blocks.length === 0 && h('div.hint', null, this.app.tour?.isOpen ? 'Click “Run” in the tour to see the output here. You can also type a command, or “help”.' : [
          h('p', null, 'Type a command, or “help”. Requests reach only the nodes in this tab. You could start with this line:'),
          h('button', { type: 'button', title: 'Run this line', onclick: runSuggestion }, h('code.command', null, suggestion)),
        ]),
        this.#blocks.map(({ key, kind, text }) => h('pre', { key, class: tableHead.test(text) ? `${kind} columns` : kind }, text)))),
      h('label.field.prompt', null, h('span', { 'aria-hidden': true }, this.session.isBusy ? '…' : '$'), h('textarea', {
        value: this.#drafts[this.#position], rows: 3, 'aria-label': 'Command', spellcheck: 'false', autocapitalize: 'off', autocorrect: 'off',
        oninput, onkeydown: (/** @type {KeyboardEvent} */ event) => this.#onKey(event),
      }))));
    this.dispatchEvent(new Event('change'));
  }

  /** @param {string} text */
  #edit(text) {
    this.#drafts[this.#position] = text;
    this.draw();
  }

  /** @param {string} text The new content of the input field, which receives the focus. */
  propose(text) {
    this.#edit(text);
    this.#root.querySelector('textarea')?.focus();
  }

  /** @param {KeyboardEvent} event */
  #onKey(event) {
    const { value, selectionStart, selectionEnd } = /** @type {HTMLTextAreaElement} */ (event.target);
    const isOnFirstLine = !value.slice(0, selectionStart).includes('\n');
    const isOnLastLine = !value.slice(selectionEnd).includes('\n');
    if (event.key === 'Enter' && !event.shiftKey && !event.isComposing && !value.endsWith('\\')) this.submit(value);
    else if (event.key === 'ArrowUp' && isOnFirstLine) this.#position = Math.max(0, this.#position - 1);
    else if (event.key === 'ArrowDown' && isOnLastLine) this.#position = Math.min(this.#drafts.length - 1, this.#position + 1);
    else if (event.key === 'c' && event.ctrlKey && selectionStart === selectionEnd) this.session.interrupt();
    else return;
    event.preventDefault();
    this.draw();
  }

  /** What has been printed since the latest input. */
  get latestOutput() {
    return this.#blocks.slice(this.#blocks.findLastIndex(({ kind }) => kind === 'typed') + 1).map(({ text }) => text).join('\n');
  }

  clear() { this.#blocks = []; }

  /**
   * Adds text to the last block if it has the same kind and the same command, and otherwise begins a block.
   * @param {Block['kind']} kind
   * @param {string} text
   * @param {number} [pid]
   */
  print(kind, text, pid) {
    const last = this.#blocks.at(-1);
    const continues = last?.kind === kind && last.pid === pid && kind !== 'typed';
    const block = continues ? last : { key: ++this.#lastKey, kind, pid, text: '' };
    if (block !== last) this.#blocks = [...this.#blocks, block].slice(-mostBlocks);
    block.text += text;
    if (block.text.length > longestBlock) block.text = `[The beginning is left out.]\n${block.text.slice(-longestBlock)}`;
    this.draw();
  }

  /** @param {string} input The student's input, which enters the history. */
  submit(input) {
    const text = input.trim();
    if (!text) return;
    if (this.session.isBusy) return this.print('bad', 'A command is still running. Wait for it, or click “Stop”.\n');
    this.#remember(text);
    this.run(text);
  }

  /** @param {string} text It runs without touching the input field. No other input may be running. */
  run(text) {
    this.print('typed', `$ ${text}`);
    this.#root.querySelector('.scrollback')?.scrollTo(0, 0); // Its direction is reversed, so this is the end.
    const ended = this.session.run(text);
    this.oninput(text, ended);
    this.draw();
    return ended;
  }

  /** @param {string} text */
  #remember(text) {
    const isNew = text !== this.#history.at(-1) && text.length <= longestBlock;
    if (isNew) this.#history = [...this.#history, text].slice(-longestHistory);
    storage('sessionStorage').setItem(historyName, JSON.stringify(this.#history));
    this.#drafts = [...this.#history, ''];
    this.#position = this.#history.length;
  }
}
