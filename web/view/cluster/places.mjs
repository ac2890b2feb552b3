// Decides where the nodes are drawn: on a ring, or in one box per group if the network is split.

/** @import { Cluster, NodeView } from '../../model/cluster.mjs' */
/** @import { Side } from './figure.mjs' */

/** @typedef {{x: number, y: number, side: Side}} Place */
/** @typedef {{x: number, y: number, width: number, height: number}} Box */

/**
 * @typedef {object} Arrangement
 * @property {number} radius
 * @property {Map<string, Place>} places
 * @property {Box[]} boxes One for each group, or none if the network is whole.
 */

const top = 44;

/**
 * @param {Cluster} cluster
 * @param {number} width
 * @param {number} height
 * @returns {Arrangement}
 */
export function arrange({ nodes, groups, leader }, width, height) {
  const small = width < 500 || nodes.length > 6 || groups.length > 3;
  const radius = width < 400 && (groups.length > 2 || nodes.length > 5 || (groups.length > 1 && groups.some((group) => group.length > 4))) ? 22 : small ? 27 : 35;
  if (groups.length < 2) {
    const margin = radius + (width < 400 ? 31 : 39);
    const first = nodes.length <= 3 ? 104 : 80;
    return { radius, boxes: [], places: new Map(ring(nodes, { x: margin, y: first, width: width - 2 * margin, height: height - first - radius - 61 })) };
  }
  const gap = groups.length > 2 || width < 400 ? 22 : 42;
  const weights = groups.map((group, i) => (group.length > 2 || (groups.length === 2 && i === 1 && groups[0].length < group.length) ? 1.7 : 1));
  const unit = (width - 24 - gap * (groups.length - 1)) / weights.reduce((sum, weight) => sum + weight, 0);
  let x = 12;
  const boxes = weights.map((weight) => {
    const box = { x, y: top, width: weight * unit, height: height - top - 10 };
    x += box.width + gap;
    return box;
  });
  return { radius, boxes, places: new Map(groups.flatMap((group, i) => inBox(group, leader, boxes[i], radius))) };
}

/**
 * Places nodes clockwise from the top, so that their centres fill a box.
 * @param {NodeView[]} nodes
 * @param {Box} box
 * @returns {[string, Place][]}
 */
function ring(nodes, box) {
  const angles = nodes.map((_, i) => (2 * Math.PI * i) / nodes.length);
  const widest = Math.max(0.01, ...angles.map(Math.sin));
  const lowest = Math.max(...angles.map((angle) => 1 - Math.cos(angle)));
  const reach = Math.min(box.width / 2, nodes.length === 3 ? Math.min(160, box.height * 0.76) : Infinity);
  return nodes.map(({ id }, i) => {
    const depth = lowest ? (1 - Math.cos(angles[i])) / lowest : 0.5;
    // The nodes of the upper half move down a little, which leaves room for their labels.
    const y = box.y + box.height * depth ** 0.86;
    return [id, { x: box.x + box.width / 2 + (reach * Math.sin(angles[i])) / widest, y, side: i === 0 ? 'right' : depth < 0.55 ? 'above' : 'below' }];
  });
}

/**
 * Places a group in two rows. Of three nodes, the leader is alone in the upper row.
 * @param {NodeView[]} group
 * @param {NodeView | null} leader
 * @param {Box} box
 * @param {number} radius
 * @returns {[string, Place][]}
 */
function inBox(group, leader, box, radius) {
  const [upper, lower] = [box.y + radius + 95, box.y + box.height - radius - 61];
  if (group.length === 1) return [[group[0].id, { x: box.x + box.width / 2, y: (upper + lower) / 2, side: 'below' }]];
  const ordered = group.length === 3 ? group.toSorted((a, b) => Number(b === leader) - Number(a === leader)) : group;
  const half = Math.floor(group.length / 2);
  /** @type {(row: NodeView[], y: number, side: Side) => [string, Place][]} */
  const inRow = (row, y, side) => row.map(({ id }, i) => [id, { x: box.x + (box.width * (i + 0.5)) / row.length, y, side }]);
  return [...inRow(ordered.slice(0, half), upper, 'above'), ...inRow(ordered.slice(half), lower, 'below')];
}
