// The symbols that all drawings share. Colour identifies a term and red means trouble, but a shape
// or a text always says the same. style/base.css explains the classes.

import { clip } from '../model/words.mjs';
import { termClass } from './colours.mjs';
import { h } from './dom.mjs';
import { textWidth } from './measure.mjs';

export { termClass, textWidth };

/** @import { Child, Props } from './dom.mjs' */

/** @param {number} n */
const round = (n) => Math.round(n * 10) / 10;

/**
 * @param {number} width
 * @param {number} height
 * @param {Child} content
 * @param {Props} props By default, screen readers skip the drawing.
 */
export const drawing = (width, height, content, props = { 'aria-hidden': true }) =>
  h('svg', { width, height, viewBox: `0 0 ${width} ${height}`, ...props }, content);

/**
 * @param {number} x
 * @param {number} y
 * @param {Child} content
 * @param {string} classes
 * @param {number} size
 */
export const text = (x, y, content, classes = '', size = 13) => h('text', { x: round(x), y: round(y), class: classes, 'font-size': size }, content);

/**
 * Draws a text that is no wider than a limit. It first reduces the size a little, and then shortens the text.
 * @param {number} x
 * @param {number} y
 * @param {string} content
 * @param {string} classes
 * @param {number} size
 * @param {number} limit
 */
export function fittedText(x, y, content, classes, size, limit) {
  const reduced = Math.max(0.8 * size, Math.min(size, (size * limit) / (textWidth(content, size) + 0.5)));
  let fitting = content;
  for (let length = Math.min(content.length, 64); length > 1 && textWidth(fitting, reduced) > limit; length--) fitting = clip(content, length);
  return text(x, y, fitting, classes, Math.floor(reduced * 10) / 10);
}

/**
 * @param {number} x
 * @param {number} y
 * @param {number} width
 * @param {number} height
 * @param {number} radius
 * @param {string} classes
 * @param {Props} [props]
 */
export const rect = (x, y, width, height, radius, classes, props) =>
  h('rect', { x: round(x), y: round(y), width: round(Math.max(0, width)), height: round(height), rx: radius, class: classes, ...props });

/**
 * @param {number} x
 * @param {number} y
 * @param {number} radius
 * @param {string} classes
 * @param {Props} [props]
 */
export const circle = (x, y, radius, classes, props) => h('circle', { cx: round(x), cy: round(y), r: radius, class: classes, ...props });

/**
 * @param {string} d
 * @param {string} classes
 * @param {Props} [props]
 */
export const path = (d, classes, props) => h('path', { d, class: classes, ...props });

/**
 * @param {number} x1
 * @param {number} y1
 * @param {number} x2
 * @param {number} y2
 * @param {string} classes
 * @param {Props} [props]
 */
export const line = (x1, y1, x2, y2, classes, props) => path(`M${round(x1)} ${round(y1)}L${round(x2)} ${round(y2)}`, `no-fill ${classes}`, props);

/**
 * Moves and scales a part of a drawing.
 * @param {number} x
 * @param {number} y
 * @param {Child} content
 * @param {string} classes
 * @param {number} scale
 */
export const at = (x, y, content, classes = '', scale = 1) =>
  h('g', { transform: `translate(${round(x)} ${round(y)}) scale(${scale})`, class: classes }, content);

/**
 * @param {number} width
 * @param {string} [dashes]
 */
export const stroke = (width, dashes) => ({ 'stroke-width': width, 'stroke-dasharray': dashes });

/** The outlines of the icons, on a grid of 20 by 20. */
export const icons = {
  crash: 'M11.5 2 4 11.5h5.5L8.5 18 16 8.5h-5.5z',
  split: 'M11 2 8.5 7.5l3 5L9 18M5.5 10a2 2 0 1 0-4 0 2 2 0 0 0 4 0M18.5 10a2 2 0 1 0-4 0 2 2 0 0 0 4 0',
  freeze: 'M10 2v16M3 6l14 8M17 6 3 14M7.5 3.2 10 5.5l2.5-2.3M7.5 16.8l2.5-2.3 2.5 2.3',
  pause: 'M7 4.5v11M13 4.5v11',
  play: 'M6.5 4v12l9.5-6z',
  previous: 'M5 5v10M15 5v10l-7-5z',
  next: 'M15 5v10M5 5v10l7-5z',
  go: 'M4 10h12M11.5 5.5 16 10l-4.5 4.5',
  close: 'M5 5l10 10M15 5 5 15',
  ok: 'M4 10.5l4 4 8-9',
  plus: 'M10 4v12M4 10h12',
  replay: 'M3.5 3.5v4h4M3.8 7.5a6.7 6.7 0 1 1-.3 4',
  crown: 'M3 6l3.8 3.5L10 4l3.2 5.5L17 6l-1.5 9.5h-11z',
  isolate: 'M12.5 10a2.5 2.5 0 1 0-5 0 2.5 2.5 0 0 0 5 0M3 7V3h4M17 7V3h-4M3 13v4h4M17 13v4h-4',
  theme: 'M16.5 12A7 7 0 0 1 8 3.5a7 7 0 1 0 8.5 8.5z',
  help: 'M7 7a3 3 0 1 1 4.5 2.6C10.5 10.2 10 10.8 10 12M10 15.5v.1',
  find: 'M14 9A5 5 0 1 0 4 9a5 5 0 0 0 10 0M12.8 12.8 17 17',
  down: 'M6 8l4 4 4-4',
  equal: 'M4 7.5h12M4 12.5h12',
  unequal: 'M4 7.5h12M4 12.5h12M13 3.5l-6 13',
  timer: 'M16 11.5a6 6 0 1 0-12 0 6 6 0 0 0 12 0M10 8.5v3l2 1.5M8 2.5h4',
  hand: 'M7 11.5V4a1.5 1.5 0 0 1 3 0v4.5l4.6 1a1.8 1.8 0 0 1 1.4 2l-.8 6H7.5l-3.7-5a1.3 1.3 0 0 1 1.9-1.7z',
  limit: 'M3 10h9M8.5 6.5 12 10l-3.5 3.5M16 4v12',
  compact: 'M3 4h14v4H3zM4.5 8v8h11V8M8.5 11h3',
  copy: 'M7 7h9v9H7zM4 13V4h9',
  key: 'M9.5 13a3 3 0 1 0-6 0 3 3 0 0 0 6 0M8.7 10.8 16 3.5M13 6.5l2.5 2.5',
};

/** @typedef {keyof typeof icons} Icon */

/** @param {Icon} name */
export const icon = (name) => h('svg.icon', { viewBox: '0 0 20 20', 'aria-hidden': true }, h('path', { d: icons[name] }));

/** @param {string} classes */
export const crown = (classes) => path('M-7-4l3.8 3.2L0-6l3.2 5.2L7-4 5.6 5H-5.6z', classes);

/** @param {string} classes */
export const tick = (classes) => path('M-4.5 .3l3 3 6-6.5', `no-fill round ${classes}`, stroke(2.2));

/** @param {string} classes */
export const cross = (classes) => path('M-3.7-3.7l7.4 7.4M3.7-3.7l-7.4 7.4', `no-fill round ${classes}`, stroke(2.2));

/** @param {string} classes */
const diamond = (classes) => path('M0-11 11 0 0 11-11 0z', `round ${classes}`, stroke(2));

/** @typedef {'heartbeat' | 'append' | 'stored' | 'pre-vote' | 'vote' | 'granted' | 'refused'} Glyph */

/** @type {Record<Glyph, string>} */
export const glyphNames = {
  heartbeat: 'Heartbeat', append: 'AppendEntries', stored: 'Stored', 'pre-vote': 'Pre-vote', vote: 'RequestVote', granted: 'Granted', refused: 'Refused',
};

/**
 * Draws the symbol of a message, centred on the origin.
 * @param {Glyph} kind
 * @param {string} label What an AppendEntries carries.
 * @returns {Child}
 */
export function glyph(kind, label = '') {
  const width = Math.max(30, textWidth(label) + 12);
  switch (kind) {
    case 'heartbeat': return circle(0, 0, 6, 'fill-solid');
    case 'stored': return circle(0, 0, 5.5, 'fill-card stroke-solid', stroke(2.5));
    case 'append': return [rect(-width / 2, -11, width, 22, 5, 'fill-solid'), text(0, 0, label, 'middle bold fill-on')];
    case 'pre-vote': return [diamond('fill-card stroke-solid'), text(0, 0, '?', 'middle bold fill-deep', 12)];
    case 'vote': return [diamond('fill-solid stroke-solid'), text(0, 0, '?', 'middle bold fill-on', 12)];
    case 'granted': return [circle(0, 0, 11, 'fill-solid'), tick('stroke-on')];
    case 'refused': return [circle(0, 0, 10, 'fill-card stroke-bad', stroke(2)), cross('stroke-bad')];
  }
}

/**
 * Marks a conflicting log entry.
 * @param {number} x
 * @param {number} y
 */
export const conflictMark = (x, y) => at(x, y, [circle(0, 0, 8.5, 'fill-bad stroke-card', stroke(2)), text(0, 0, '!', 'middle bold fill-card', 11.5)]);

/**
 * Draws a label on a dark background, centred on a point.
 * @param {number} x
 * @param {number} y
 * @param {number} width
 * @param {string} label
 * @param {number} size
 */
export const pill = (x, y, width, label, size = 13) =>
  [rect(x - width / 2, y - 10.5, width, 21, 5, 'fill-ink'), fittedText(x, y, label, 'middle bold fill-card', size, width - 6)];

/**
 * @param {number} x
 * @param {number} y
 * @param {number} height
 */
export const commitMark = (x, y, height) => rect(x - 2, y - 1, 4, height + 2, 2, 'fill-ink');

/**
 * Marks the entry that a leader will send next.
 * @param {number} x
 * @param {number} y
 */
export const nextMark = (x, y) => at(x, y, path('M-3.5-4.5 4 0-3.5 4.5z', 'fill-ink'));

/**
 * Marks the last entry that a leader knows a follower to have.
 * @param {number} x
 * @param {number} y
 */
export const matchMark = (x, y) => circle(x, y, 3.2, 'fill-card stroke-ink', stroke(2));

/**
 * Outlines an entry that the consistency check compares.
 * @param {{x: number, y: number, width: number, height: number}} box
 * @param {boolean} rejected
 */
export const comparedMark = ({ x, y, width, height }, rejected) =>
  rect(x - 0.5, y - 0.5, width + 1, height + 1, Math.min(5.5, height / 3), `no-fill ${rejected ? 'stroke-bad' : 'stroke-ink'}`, stroke(rejected ? 2.5 : 1.3));

/**
 * Draws a snapshot in the place of the entries that it has replaced.
 * @param {{x: number, y: number, width: number, height: number}} box
 * @param {{index: number, term: number}} snapshot The term is 0 if it is unknown.
 */
export function snapshotCell({ x, y, width, height }, { index, term }) {
  const extent = `up to ${index}${term ? `, term ${term}` : ''}`;
  const label = (/** @type {number} */ level, /** @type {string} */ content, /** @type {number} */ size) =>
    fittedText(width / 2, height * level, content, 'middle semibold fill-deep', size, width - 4);
  return at(x, y, [
    rect(0, 0, width, height, 5, 'fill-tint'),
    textWidth(`snapshot ${extent}`, 14) < width - 24
      ? label(0.5, `snapshot ${extent}`, 14)
      : [label(0.3, width < 60 ? 'snap' : 'snapshot', 12), label(0.72, textWidth(extent, 11) < width - 4 ? extent : `≤ ${index}`, 12)],
  ], termClass(term));
}

/** @type {Record<string, string | undefined>} */
const shortKinds = { configuration: 'config', noop: 'no-op', 'renew-many': 'renew*' };

/**
 * Returns the name of an entry's kind that fits into a log cell.
 * @param {string} kind
 */
export const kindLabel = (kind) => shortKinds[kind] ?? kind;

/**
 * Draws a log entry as in the figures of the Raft paper.
 * @param {{x: number, y: number, width: number, height: number}} box
 * @param {{term: number, kind: string, uncommitted?: boolean, highlighted?: boolean}} entry
 */
export function logCell({ x, y, width, height }, { term, kind, uncommitted, highlighted }) {
  const ink = highlighted && !uncommitted ? 'fill-on' : 'fill-deep';
  const labelled = height >= 30;
  return at(x, y, [
    uncommitted
      ? rect(1, 1, width - 2, height - 2, 5, 'fill-card stroke-solid', stroke(1.6, '4 3'))
      : rect(0, 0, width, height, 5, highlighted ? 'fill-solid' : 'fill-tint'),
    text(width / 2, height * (labelled ? 0.32 : 0.5), term, `middle bold ${ink}`, labelled ? round(Math.min(24, height * 0.45, term < 10 ? Infinity : width * 0.27)) : 14),
    labelled && fittedText(width / 2, height * 0.74, kindLabel(kind), `middle medium ${ink}`, height > 41 && width > 53 ? 13 : 12, width - 3),
  ], termClass(term));
}
