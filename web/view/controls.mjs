// The buttons, switches and card parts that all views share.

import { h } from './dom.mjs';
import { icon } from './shapes.mjs';

/** @import { Child, Props } from './dom.mjs' */
/** @import { Icon } from './shapes.mjs' */

/**
 * @param {Child} label
 * @param {() => unknown} onclick
 * @param {Props & {icon?: Icon}} props
 */
export const button = (label, onclick, { icon: name, ...props } = {}) =>
  h('button.btn', { type: 'button', onclick, ...props }, name && icon(name), label);

/**
 * A square button whose label is read by screen readers and shown as a tooltip.
 * @param {Icon} name
 * @param {string} label
 * @param {() => unknown} onclick
 * @param {Props} [props]
 */
export const iconButton = (name, label, onclick, props) =>
  h('button.btn.square', { type: 'button', 'aria-label': label, title: label, onclick, ...props }, icon(name));

/**
 * A row of buttons of which exactly one is selected.
 * @template T
 * @param {string} label
 * @param {[T, string][]} options
 * @param {T} selected
 * @param {(value: T) => void} select
 * @param {string} [classes]
 */
export const segments = (label, options, selected, select, classes) =>
  h('span.segments', { role: 'group', 'aria-label': label, class: classes }, options.map(([value, name]) =>
    h('button', { type: 'button', 'aria-pressed': value === selected, onclick: () => select(value) }, name)));

/**
 * @param {string} label
 * @param {boolean} on
 * @param {(on: boolean) => void} change
 * @param {string} [classes]
 */
export const toggle = (label, on, change, classes) =>
  h('button.switch', { type: 'button', role: 'switch', 'aria-checked': on, class: classes, onclick: () => change(!on) }, label, h('i'));

/**
 * A filter field. The key "/" moves the focus to it.
 * @param {string} label
 * @param {string} value
 * @param {(value: string) => void} change
 */
export const searchField = (label, value, change) => h('label.field.search', null,
  icon('find'),
  h('input', {
    type: 'search', 'aria-label': label, placeholder: label, value, autocomplete: 'off', spellcheck: 'false',
    oninput: (/** @type {Event} */ event) => change(/** @type {HTMLInputElement} */ (event.target).value),
  }),
  h('kbd', { 'aria-hidden': true }, '/'));

/**
 * The heading of a card.
 * @param {string} title
 * @param {Child} subtitle
 * @param {Child[]} rest
 */
export const cardHead = (title, subtitle, ...rest) => h('div.head', null, h('h2', null, title), subtitle && h('span.dim.subtitle', null, subtitle), rest);

/**
 * A bar that shows how much of a TTL is left. It is red for the last fifth.
 * @param {number} fraction NaN if no timer is running.
 * @param {string} [classes]
 */
export const ttlBar = (fraction, classes = '') => (Number.isNaN(fraction)
  ? h('div.ttl.idle')
  : h('div.ttl', { class: classes || (fraction <= 0.2 && 'low') }, h('i', { style: { width: `${(100 * Math.min(1, Math.max(0, fraction))).toFixed(1)}%` } })));

/**
 * A long command wraps between its words. A variable before it is drawn shortened, but is selected in full.
 * @param {string} line
 * @param {Props} [props]
 */
export const shellCommand = (line, props) => h('code.shell', props, line.split(' ').map((word, i) =>
  [i > 0 && ' ', /^(\$env:)?LEASEHOLD_/.test(word) ? h('span.variable', { title: word }, word) : h('span', null, word)]));

/**
 * Text that came from a user, such as a holder. It cannot change the direction of the text around it.
 * @param {string} content
 * @param {string} [classes]
 */
export const userText = (content, classes) => h('bdi', { class: classes }, content);
