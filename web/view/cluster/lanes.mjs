// The parts that the live timeline and the timeline of a replay share.

import { bandsOf } from '../../model/lanes.mjs';
import { capitalize, clip } from '../../model/words.mjs';
import { h } from '../dom.mjs';
import { at, icons, path, rect, stroke, termClass, text, textWidth } from '../shapes.mjs';

/** @import { History } from '../../model/history.mjs' */
/** @import { Band } from '../../model/lanes.mjs' */
/** @import { Milestone } from '../../model/milestones.mjs' */

/**
 * @typedef {object} Frame
 * @property {number} left The position of the first moment.
 * @property {number} right The position of the last moment.
 * @property {number} bottom The level of the scrubber.
 * @property {number} width
 * @property {boolean} narrow
 * @property {string[]} ids The nodes, from top to bottom.
 * @property {(id: string) => number} y
 */

/** @typedef {{node: string, from: number, to: number}} Obstacle A part of a lane that a label must not cover. */

/**
 * @typedef {object} Label
 * @property {number} x
 * @property {string[]} texts Alternatives, longest first.
 * @property {boolean} [bad]
 * @property {boolean} [before] Whether the text should rather end at x than begin there.
 * @property {boolean} [fixed] Whether the text must begin at x.
 */

/**
 * @param {string[]} ids
 * @param {number} width
 * @param {number} height
 * @param {boolean} narrow
 * @returns {Frame}
 */
export function frameOf(ids, width, height, narrow) {
  const longestID = Math.min(narrow ? 5 : 12, Math.max(2, ...ids.map((id) => id.length)));
  const bottom = height - 32;
  const pitch = (bottom - 29) / Math.max(1, ids.length);
  return {
    left: (narrow ? 11 : 33) + longestID * 8.5, right: width - (narrow ? 8 : 22), bottom, width, narrow, ids,
    y: (id) => 20.5 + (ids.indexOf(id) + 0.5) * pitch,
  };
}

/** @param {Frame} frame */
export const laneNames = ({ ids, y, narrow }) => ids.map((id) => text(0, y(id), clip(id, narrow ? 5 : 12), 'bold', 14));

export const hatching = () => h('defs', null,
  h('pattern', { id: 'hatching', width: 7, height: 7, patternUnits: 'userSpaceOnUse', patternTransform: 'rotate(40)' },
    h('rect.fill-wire', { width: 2, height: 7, opacity: 0.5 })));

/**
 * Draws the roles of all nodes. Each label goes into the first part of its band that is free.
 * @param {History} history
 * @param {Frame} frame
 * @param {{from: number, to: number, x: (t: number) => number}} axis
 * @param {Obstacle[]} obstacles
 * @param {string[]} stranded The nodes that cannot reach a majority at the end of the period.
 */
export function roleBands(history, frame, { from, to, x }, obstacles, stranded = []) {
  return [...history.nodes.values()].map((node) => bandsOf(node, from, to).map((band) => {
    const [start, end, y] = [x(band.from), x(band.to), frame.y(node.id)];
    const blockers = obstacles.filter((obstacle) => obstacle.node === node.id && obstacle.to > start && obstacle.from < end);
    const starts = [start, ...blockers.map((obstacle) => obstacle.to)].sort((a, b) => a - b);
    const isFree = (/** @type {number} */ left, /** @type {number} */ width) =>
      left + width < end && !blockers.some((obstacle) => obstacle.to > left && obstacle.from < left + width);
    const [label] = bandLabels(band, band.to > to - 1 && stranded.includes(node.id), frame.narrow).flatMap((content) =>
      starts.filter((left) => isFree(left, textWidth(content, 12) + 11)).map((left) => ({ left, content })));
    const ink = { leader: 'fill-on', down: 'fill-bad', unreachable: 'fill-bad' }[/** @type {string} */ (band.state)] ?? 'fill-deep';
    return h('g', { class: termClass(band.term) },
      bandShape(band.state, start, Math.max(1, end - start - 1.5), y),
      label && text(label.left + 8, y, label.content, `semibold ${ink}`, 12));
  }));
}

/**
 * @param {Band} band
 * @param {boolean} stranded
 * @param {boolean} narrow
 */
function bandLabels({ state, term }, stranded, narrow) {
  const name = capitalize(state);
  if (state === 'follower' || state === 'starting') return [];
  if (state === 'pre-candidate' && stranded) return [`${name}: cannot reach a majority, so its term stays at ${term}`, name];
  if (state === 'leader' || state === 'candidate') return narrow ? [name] : [`${name}, term ${term}`, name];
  return [name];
}

/**
 * @param {Band['state']} state
 * @param {number} x
 * @param {number} width
 * @param {number} y
 */
function bandShape(state, x, width, y) {
  switch (state) {
    case 'leader': return rect(x, y - 9, width, 18, 4, 'fill-solid');
    case 'candidate': return rect(x, y - 8.5, width, 17, 4, 'fill-card stroke-solid', stroke(2));
    case 'pre-candidate': return [rect(x, y - 8.5, width, 17, 4, 'fill-card'), rect(x, y - 8.5, width, 17, 4, 'fill-solid', { opacity: 0.16 })];
    case 'down': return rect(x, y - 9, width, 18, 4, 'red fill-tint');
    case 'unreachable': return rect(x, y - 8.5, width, 17, 4, 'fill-card stroke-bad', stroke(1, '4 3'));
    case 'paused': case 'stopped': return rect(x, y - 9, width, 18, 4, 'fill-pick');
    default: return rect(x, y - 2, width, 4, 2, 'fill-solid', { opacity: 0.32 });
  }
}

/**
 * Returns the box in which a leader's lane shows the indexes of new entries.
 * @param {number} x
 * @param {number} y
 * @param {string} label
 * @param {boolean} committed
 */
export function entryBox(x, y, label, committed) {
  const width = entryBoxWidth(label);
  return [rect(x - width / 2, y - 9, width, 18, 4, 'fill-card stroke-solid', stroke(1.5, committed ? undefined : '3 2')), text(x, y, label, 'middle bold fill-deep', 11.5)];
}

/**
 * Marks a snapshot in the lane of its node.
 * @param {number} x
 * @param {number} y
 */
export const snapshotBox = (x, y) =>
  at(x - 10, y - 9, [rect(0, 0, 20, 18, 4, 'fill-card stroke-ink-3', stroke(1.2)), at(2.5, 1.5, path(icons.compact, 'no-fill round stroke-ink', stroke(1.7)), '', 0.75)], 'snapshot');

/** @param {string} label */
export const entryBoxWidth = (label) => Math.max(22, label.length * 7.2 + 7);

/**
 * Writes labels into one line. A label that has no room is shortened or omitted, so the most
 * important labels must come first.
 * @param {Label[]} labels
 * @param {number} y
 * @param {number} width
 * @param {string} classes
 * @param {number} size
 */
export function labelLine(labels, y, width, classes, size) {
  /** @type {{label: Label, content: string, from: number, to: number, before: boolean}[]} */
  const placed = [];
  // Every label first gets its shortest text, and then the longest text that still fits.
  for (const longest of [false, true]) {
    for (const label of labels) {
      const old = placed.findIndex((one) => one.label === label);
      const options = (longest ? label.texts : label.texts.slice(-1)).flatMap((content) => (label.fixed ? [false] : [Boolean(label.before), !label.before]).map((before) => {
        const length = textWidth(content, size);
        return { label, content, before, from: before ? label.x - length : label.x, to: before ? label.x : label.x + length };
      }));
      const option = options.find(({ from, to }) =>
        from >= 0 && to <= width && placed.every((other, i) => i === old || to <= other.from - 6 || from >= other.to + 6));
      if (option) placed[old < 0 ? placed.length : old] = option;
    }
  }
  return placed.map(({ label, content, before }) => text(label.x, y, content, `${classes} ${before ? 'end' : ''} ${label.bad ? 'fill-bad' : ''}`, size));
}

/**
 * Returns the texts that describe a milestone in the timeline, longest first.
 * @param {Milestone} milestone
 * @returns {Omit<Label, 'x'>}
 */
export function milestoneLabel(milestone) {
  switch (milestone.kind) {
    case 'elected': {
      const { node, term, t, lostAt } = milestone;
      const after = t - lostAt >= 10 ? [`${node} wins term ${term} after ${((t - lostAt) / 1000).toFixed(2)} s`] : [];
      return { texts: [...term === 2 ? [`${node} wins term 2, the first election`] : after, `${node} wins term ${term}`] };
    }
    case 'stepped-down': return { texts: [`${milestone.node} steps down`] };
    case 'snapshot': {
      const action = `${milestone.node} ${milestone.sender ? 'installs' : 'takes'} a snapshot`;
      return { texts: [`${action} up to ${milestone.index}`, action, `${milestone.node}: snapshot`], before: !milestone.sender };
    }
    case 'silent': {
      const verb = { down: 'goes down', paused: 'is paused', stopped: 'stops', unreachable: 'falls silent' }[milestone.state];
      return { texts: [`${milestone.node} ${verb}`], bad: true, before: true };
    }
    case 'returned': return { texts: [`${milestone.node} ${milestone.restarted ? 'restarts' : milestone.state === 'paused' ? 'resumes' : 'returns'}`] };
    case 'network': {
      const labels = milestone.facts.map(({ label }) => label);
      return labels.length === 0 ? { texts: ['Network heals'] } : { texts: [labels.join(', '), labels[0]], bad: true, before: true };
    }
    case 'fault': case 'fault-ended': {
      const { node, fault } = milestone.span;
      const name = `${node}: ${fault.fault === 'entry_limit' ? `limit ${fault.index}` : fault.fault}`;
      return milestone.kind === 'fault' ? { texts: [name], bad: true } : { texts: [`${name} ends`] };
    }
  }
}
