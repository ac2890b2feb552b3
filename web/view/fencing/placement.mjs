// Decides which writes get a mark in the register's lane, and where. Marks never overlap.

import { isTroublesome } from '../../model/fencing.mjs';
import { textWidth } from '../shapes.mjs';

/** @import { Write } from '../../model/fencing.mjs' */
/** @import { Scale } from './lanes.mjs' */

/** @typedef {{write: Write, position: number, before: number, after: number}} Mark It needs room before and after its position. */

/**
 * Places the troublesome writes, the latest first, and then as many others as there is room for.
 * A rejection appears only together with the writes that explain it, however close in time they are: the
 * last stale write that was still accepted with its token, and the write that then raised the highest token.
 * @param {Write[]} writes
 * @param {Scale} scale
 */
export function placeWrites(writes, scale) {
  const visible = writes.filter((write) => write.t >= scale.from);
  const accepted = visible.filter((write) => write.accepted && write.token);
  const firstAccepted = new Map(accepted.toReversed().map((write) => [write.token, write]));
  // A stale write that has itself caused a rejection belongs to that rejection.
  const causes = new Set(visible.filter((write) => !write.accepted).map((write) => firstAccepted.get(write.highest)));
  const lastStale = new Map(accepted.filter((write) => write.stale && !causes.has(write)).map((write) => [write.token, write]));
  /** @type {Mark[]} */
  const placed = [];
  for (const write of [...visible.filter(isTroublesome).reverse(), ...visible.filter((other) => !isTroublesome(other))]) {
    const reasons = write.accepted ? [] : [lastStale.get(write.token), firstAccepted.get(write.highest)];
    const group = [...reasons, write].flatMap((other) => (other && other.index <= write.index ? other : []));
    const missing = group.filter((other) => !placed.some((mark) => mark.write === other));
    const marks = spread(missing.map((other) => markOf(other, scale)), scale.right);
    if (!marks.some((mark) => placed.some((other) => overlap(mark, other)))) placed.push(...marks);
  }
  return placed;
}

/** @type {(write: Write, scale: Scale) => Mark} */
function markOf(write, { x, narrow }) {
  const position = x(write.t);
  if (isTroublesome(write)) return { write, position, before: 15, after: narrow ? 15 : 24 + textWidth('accepted', 14) };
  return { write, position, before: 11, after: narrow || !write.token ? 11 : 19 + textWidth(String(write.token), 13.5) };
}

/** @type {(a: Mark, b: Mark) => boolean} */
const overlap = (a, b) => a.position + a.after > b.position - b.before && b.position + b.after > a.position - a.before;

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
