// Decides which writes get a mark in the register's lane, and where. Marks never overlap.

import { isTroublesome } from '../../model/fencing.mjs';
import { textWidth } from '../shapes.mjs';

/** @import { Write } from '../../model/fencing.mjs' */
/** @import { Scale } from './lanes.mjs' */

/** @typedef {{write: Write, position: number, before: number, after: number}} Mark It needs room before and after its position. */

/**
 * Places the troublesome writes, and then as many others as there is room for.
 * @param {Write[]} writes
 * @param {Scale} scale
 */
export function placeWrites(writes, scale) {
  const visible = writes.filter((write) => write.t >= scale.from);
  const troubles = placeTroubles(visible, scale);
  const others = visible.filter((write) => !isTroublesome(write) && !troubles.some((mark) => mark.write === write));
  return withoutOverlaps(others.map((write) => markOf(write, scale)), troubles);
}

/**
 * Places troublesome writes, the latest first, each together with its reasons, however close in time they are.
 * @param {Write[]} writes
 * @param {Scale} scale
 */
function placeTroubles(writes, scale) {
  const troubles = writes.filter(isTroublesome).reverse().map((write) => markOf(write, scale));
  /** @type {Mark[]} */
  let placed = [];
  for (const { write } of withoutOverlaps(troubles)) {
    const chosen = new Set([write, ...reasonsFor(write, writes), ...placed.map((mark) => mark.write)]);
    const marks = spread(writes.filter((one) => chosen.has(one)).map((one) => markOf(one, scale)), scale.right);
    if (Math.round(marks[0].position) >= scale.left) placed = marks;
  }
  return placed;
}

/**
 * Returns the writes that explain a rejection: the last stale write that was still accepted with the same
 * token, and the write that then raised the highest token.
 * @param {Write} write
 * @param {Write[]} writes
 */
function reasonsFor(write, writes) {
  if (write.accepted) return [];
  const earlier = writes.filter((other) => other.accepted && other.token && other.index < write.index);
  return [earlier.findLast((other) => other.stale && other.token === write.token), earlier.find((other) => other.token === write.highest)];
}

/** @type {(write: Write, scale: Scale) => Mark} */
function markOf(write, { x, narrow }) {
  const position = x(write.t);
  if (isTroublesome(write)) return { write, position, before: 15, after: narrow ? 15 : 24 + textWidth('accepted', 14) };
  return { write, position, before: 11, after: narrow || !write.token ? 11 : 19 + textWidth(String(write.token), 13.5) };
}

/** @type {(a: Mark, b: Mark) => boolean} */
const overlap = (a, b) => a.position + a.after > b.position - b.before && b.position + b.after > a.position - a.before;

/** @type {(candidates: Mark[], fixed?: Mark[]) => Mark[]} Returns the fixed marks, and each candidate that still has room. */
function withoutOverlaps(candidates, fixed = []) {
  const marks = [...fixed];
  for (const candidate of candidates) {
    if (!marks.some((mark) => overlap(mark, candidate))) marks.push(candidate);
  }
  return marks;
}

/**
 * Moves marks apart, and keeps their order. They move to the right as far as the axis allows, because
 * further left, a stale write could appear under the lease that its author had lost.
 * @param {Mark[]} marks
 * @param {number} right
 */
function spread(marks, right) {
  let edge = -Infinity;
  for (const mark of marks) {
    mark.position = Math.max(mark.position, edge + mark.before);
    edge = mark.position + mark.after;
  }
  edge = Infinity;
  for (const mark of marks.toReversed()) {
    mark.position = Math.min(mark.position, edge - mark.after, right);
    edge = mark.position - mark.before;
  }
  return marks;
}
