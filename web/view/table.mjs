// A scrolling table that draws only the rows in view, so its cost does not depend on their number.

import { h } from './dom.mjs';

/** @import { Child, Props } from './dom.mjs' */

/** The height of the column titles, as in style/table.css. They stay at the top while the rows scroll. */
const titlesHeight = 32;
const overscan = 6;

export class VirtualTable {
  rowHeight = 40;

  /** @param {string} id The ID of the element. */
  constructor(id) {
    this.id = id;
  }

  get #element() { return document.getElementById(this.id); }

  /** The number of whole rows that fit. */
  get pageSize() { return Math.max(1, Math.round(((this.#element?.clientHeight ?? 640) - titlesHeight) / this.rowHeight)); }

  get isAtTop() { return !this.#element?.scrollTop; }

  /**
   * Returns the positions of the first row in view and of the first row after them.
   * @param {number} length
   */
  inView(length) {
    const first = Math.min(Math.round((this.#element?.scrollTop ?? 0) / this.rowHeight), Math.max(0, length - this.pageSize));
    return [first, Math.min(length, first + this.pageSize)];
  }

  /**
   * Scrolls as little as necessary to show a row.
   * @param {number} position
   */
  reveal(position) {
    const element = this.#element;
    if (!element) return;
    const top = position * this.rowHeight;
    element.scrollTop = Math.min(top, Math.max(element.scrollTop, top + this.rowHeight + titlesHeight - element.clientHeight));
  }

  /**
   * @template T
   * @param {Props} props
   * @param {Child} titles The cells of the first row.
   * @param {readonly T[]} items
   * @param {(item: T) => {props: Props, cells: Child}} row
   */
  draw(props, titles, items, row) {
    const [first, end] = this.inView(items.length);
    const from = Math.max(0, first - overscan);
    const style = {
      height: `${items.length * this.rowHeight}px`, 'padding-top': `${from * this.rowHeight}px`, '--row-height': `${this.rowHeight}px`,
    };
    // Every listener causes a new frame, which is all that scrolling needs.
    return h('div.table', { id: this.id, role: 'table', tabindex: 0, 'aria-rowcount': items.length + 1, onscroll: () => {}, ...props },
      h('div.table-row.titles', { role: 'row', 'aria-rowindex': 1 }, titles),
      h('div', { role: 'none', style }, items.slice(from, end + overscan).map((item, i) => {
        const { props: rowProps, cells } = row(item);
        return h('div.table-row', { role: 'row', 'aria-rowindex': from + i + 2, ...rowProps }, cells);
      })));
  }
}
