// The Nodes card: the nodes, the links between them, and the messages in flight.

import { connectedVoters, isUp } from '../../model/cluster.mjs';
import { h } from '../dom.mjs';
import { at, circle, cross, drawing, glyph, glyphNames, line, path, rect, stroke, termClass, text, textWidth } from '../shapes.mjs';
import { drawFigure, drawLabel, figureOf } from './figure.mjs';

/** @import { Cluster, NodeView } from '../../model/cluster.mjs' */
/** @import { Flight } from '../../model/flights.mjs' */
/** @import { Child } from '../dom.mjs' */
/** @import { Glyph } from '../shapes.mjs' */
/** @import { Arrangement, Box, Place } from './places.mjs' */

/** @typedef {Flight & {x: number, y: number, angle: number, travelled: number}} PlacedFlight */

/**
 * @typedef {object} Diagram
 * @property {Cluster} cluster
 * @property {Flight[]} flights
 * @property {Arrangement} arrangement
 * @property {number} width
 * @property {number} height
 * @property {boolean} narrow
 * @property {boolean} first Whether this is the first visit, which gets more explanations.
 * @property {boolean} guided Whether a scenario is running, so that the user needs no other advice.
 * @property {string} open The node whose menu is open, or ''.
 * @property {((id: string) => void) | null} choose Opens the menu of a node. It is null during a replay.
 */

/**
 * @param {Diagram} diagram
 * @param {Child} menu
 */
export function nodesCard(diagram, menu) {
  const { cluster, flights, arrangement, width, height, narrow, choose } = diagram;
  const hint = choose && (narrow ? 'Tap a node' : 'Click a node for actions');
  const placed = flights.flatMap((flight) => placeFlight(diagram, flight) ?? []);
  return h('section.card.map', { 'aria-label': 'Nodes' },
    h('div.head', null, h('h2', null, 'Nodes'), h('span.dim.subtitle.push', null, hint)),
    drawing(width, height, [
      h('g', { 'aria-hidden': true }, arrangement.boxes.map((box, i) => groupBox(cluster, i, box, arrangement.boxes[i + 1]))),
      h('g', { 'aria-hidden': true }, links(diagram)),
      h('g.flights', { 'aria-hidden': true }, placed.map((flight) => drawFlight(flight, narrow)), captions(diagram, placed)),
      cluster.nodes.map((node) => drawNode(diagram, node)),
    ], { role: 'group', 'aria-label': 'Diagram of the cluster' }),
    legend(diagram),
    menu);
}

/**
 * @param {Diagram} diagram
 * @param {NodeView} node
 */
function drawNode({ cluster, arrangement: { places, radius, boxes }, narrow, first, open, choose }, node) {
  const { x, y, side } = /** @type {Place} */ (places.get(node.id));
  const figure = figureOf(node, cluster);
  const label = { ...figure };
  if (first && figure.title === 'Leader' && !node.staleFor && side !== 'above') label.note = 'handles all requests';
  const crowded = cluster.nodes.length > 6 || cluster.groups.length > (narrow ? 1 : 2);
  if (crowded) label.note = '';
  const onkeydown = (/** @type {KeyboardEvent} */ event) => {
    if (event.key !== 'Enter' && event.key !== ' ') return;
    event.preventDefault();
    choose?.(node.id);
  };
  const actions = choose
    ? { role: 'button', 'aria-haspopup': 'menu', 'aria-expanded': open === node.id, onclick: () => choose(node.id), onkeydown }
    : { role: 'group' };
  return h('g', { key: node.id, class: termClass(node.term), transform: `translate(${x.toFixed(1)} ${y.toFixed(1)})` },
    h('g.node', { 'data-node': node.id, 'aria-description': figure.title, tabindex: 0, ...actions },
      circle(0, 0, radius + 14, boxes.length > 0 ? 'fill-sunk' : 'fill-card'),
      h('g', { key: figure.title }, drawFigure(figure, radius)),
      circle(0, 0, radius + 15, 'halo no-fill', stroke(2))),
    h('g.node-label', null, drawLabel(label, radius, side, radius < 27 ? 13 : narrow || crowded ? 14 : 15.5)));
}

/**
 * Only the cuts make a group a minority. A silent node may be back already, so its silence is merely counted.
 * @param {Cluster} cluster
 * @param {NodeView[]} group
 */
export function groupLabel({ nodes, majority, manual }, group) {
  const voters = group.filter((node) => node.voter);
  const up = voters.filter(isUp);
  if (voters.length < majority) return { title: 'Minority', detail: 'no quorum', bad: true };
  if (up.length < majority) return { title: `${up.length} of ${voters.length} respond`, detail: `a quorum needs ${majority}`, bad: true };
  const leaderless = manual && !up.some((node) => node.role === 'leader');
  return { title: 'Majority', detail: `${up.length} of ${nodes.filter((node) => node.voter).length}, can ${leaderless ? 'elect' : 'commit'}`, bad: false };
}

/**
 * Draws the box of a group, and the tear that separates it from the next one.
 * @param {Cluster} cluster
 * @param {number} i
 * @param {Box} box
 * @param {Box | undefined} next
 */
function groupBox(cluster, i, box, next) {
  const { title, detail, bad } = groupLabel(cluster, cluster.groups[i]);
  const roomy = textWidth(`${title}: ${detail}`, 13.5) < box.width - 8;
  const tooth = (box.height / 32).toFixed(2);
  return [
    rect(box.x, box.y, box.width, box.height, 10, 'fill-sunk'),
    text(box.x + box.width / 2, box.y + 20, [
      h('tspan.bold', { class: bad ? 'fill-bad' : 'fill-ink' }, title, roomy && ':'),
      roomy && ` ${detail}`,
    ], 'middle fill-ink-2', 13.5),
    next && path(`M${(box.x + box.width + next.x) / 2} ${box.y}${`l-6 ${tooth} 6 ${tooth} 6 ${tooth}-6 ${tooth}`.repeat(8)}`, 'no-fill round stroke-bad', stroke(2.5)),
  ];
}

/**
 * Draws the links of each leader and candidate, and marks the cuts that do not split the cluster.
 * @param {Diagram} diagram
 */
function links({ cluster: { nodes, groups, blocked }, arrangement: { places } }) {
  const isHub = (/** @type {NodeView} */ node) => isUp(node) && node.role !== 'follower' && node.role !== 'starting';
  return nodes.flatMap((a, i) => nodes.slice(i + 1).map((b) => {
    if (!groups.some((group) => group.includes(a) && group.includes(b))) return null;
    const [p, q] = /** @type {Place[]} */ ([places.get(a.id), places.get(b.id)]);
    const [forth, back] = [blocked(a.id, b.id), blocked(b.id, a.id)];
    if (forth || back) return forth ? cutLink(p, q, back) : cutLink(q, p, false);
    const hub = [a, b].filter(isHub).sort((m, n) => n.term - m.term)[0];
    if (!hub) return null;
    return isUp(a) && isUp(b)
      ? line(p.x, p.y, q.x, q.y, `stroke-tint ${termClass(hub.term)}`, stroke(2))
      : line(p.x, p.y, q.x, q.y, 'stroke-wire', stroke(2, '3 5'));
  }));
}

/**
 * @param {Place} from
 * @param {Place} to
 * @param {boolean} bothWays If not, an arrow shows the direction that is cut.
 */
function cutLink(from, to, bothWays) {
  const angle = (Math.atan2(to.y - from.y, to.x - from.x) * 180) / Math.PI;
  return [
    line(from.x, from.y, to.x, to.y, 'stroke-bad', stroke(1.5, '6 4')),
    at((from.x + to.x) / 2, (from.y + to.y) / 2, [
      !bothWays && path('M-25-6l13 6-13 6 3-6z', 'fill-bad', { transform: `rotate(${angle})` }),
      circle(0, 0, 9, 'fill-bad stroke-card', stroke(2)),
      at(0, 0, cross('stroke-card'), '', 0.8),
    ]),
  ];
}

/**
 * @param {Diagram} diagram
 * @param {Flight} flight
 * @returns {PlacedFlight | null}
 */
function placeFlight({ arrangement: { places, radius, boxes } }, flight) {
  const [from, to] = [places.get(flight.from), places.get(flight.to)];
  if (!from || !to) return null;
  const angle = Math.atan2(to.y - from.y, to.x - from.x);
  const length = Math.hypot(to.x - from.x, to.y - from.y);
  const start = radius + 22;
  // A lost message stops at the edge of its sender's group, or shortly before a silent node.
  const home = boxes.find((box) => box.x <= from.x && from.x <= box.x + box.width);
  const edge = home && Math.abs(to.x - from.x) > 1 ? ((to.x > from.x ? home.x + home.width : home.x) - from.x) / Math.cos(angle) : Infinity;
  const end = flight.lost ? Math.min(edge, length * 0.58) : length - start - 8;
  const travelled = start + (Math.max(start, end) - start) * flight.progress;
  return { ...flight, angle, travelled, x: from.x + travelled * Math.cos(angle), y: from.y + travelled * Math.sin(angle) };
}

/** @param {Flight} flight */
const classOf = ({ glyph: kind, term }) => (kind === 'refused' ? 'red' : termClass(term));

/**
 * Draws a message. A bold line covers the distance that it has travelled, and an arrowhead leads.
 * @param {PlacedFlight} flight
 * @param {boolean} narrow
 */
function drawFlight(flight, narrow) {
  const { x, y, angle, travelled, label, lost } = flight;
  const small = flight.glyph === 'heartbeat' || flight.glyph === 'stored';
  const scale = narrow ? 1 : 1.2;
  const overhang = (Math.max(0, textWidth(label) - 18) / 2) * Math.abs(Math.cos(angle));
  const nose = scale * (small ? 8.5 : flight.glyph === 'append' ? 17 + overhang : 13);
  return at(x, y, [
    h('g', { transform: `rotate(${((angle * 180) / Math.PI).toFixed(1)})` },
      line(-travelled, 0, 0, 0, 'stroke-solid round', stroke(small ? 2 : 3)),
      !lost && path(`M${(nose - 1).toFixed(1)} -5l13 5-13 5 3-5z`, 'fill-solid stroke-solid round')),
    at(0, 0, glyph(flight.glyph, label), '', scale),
  ], classOf(flight));
}

/**
 * Names each kind of response once, beside a message that has room for the text.
 * @param {Diagram} diagram
 * @param {PlacedFlight[]} flights
 */
function captions({ arrangement: { places, radius, boxes }, width, narrow, first }, flights) {
  if (narrow) return [];
  /** @type {{x: number, y: number, rx: number, ry: number}[]} Centres and half sizes. */
  const taken = [
    ...[...places.values()].map(({ x, y }) => ({ x, y, rx: radius + 12, ry: radius + 12 })),
    ...flights.map(({ x, y }) => ({ x, y, rx: 14, ry: 14 })),
  ];
  const written = new Set();
  return flights.map((flight) => {
    const { x, y, angle } = flight;
    const caption = first ? glyphNames[flight.glyph] : flight.caption;
    if (!caption || written.has(caption)) return null;
    const [rx, ry] = [textWidth(caption, 13.5) / 2, 8];
    const within = boxes.find((box) => box.x <= x && x <= box.x + box.width) ?? { x: 4, width: width - 8 };
    const [beside, above] = [[{ x: x + rx + 19, y }, { x: x - rx - 19, y }], [{ x, y: y - 27 }]];
    const spot = (Math.abs(Math.tan(angle)) > 0.5 ? beside : [...above, ...beside]).find((one) =>
      one.x - rx > within.x && one.x + rx < within.x + within.width &&
      taken.every((other) => Math.abs(other.x - one.x) > other.rx + rx || Math.abs(other.y - one.y) > other.ry + ry));
    if (!spot) return null;
    written.add(caption);
    taken.push({ ...spot, rx, ry });
    return text(spot.x, spot.y, caption, `caption middle semibold fill-deep ${classOf(flight)}`, 13.5);
  });
}

/**
 * Explains the symbols that matter in the current state of the cluster.
 * @param {Diagram} diagram
 */
function legend({ cluster, first, guided, choose }) {
  const { nodes, term, lab, manual } = cluster;
  const advice = choose && !guided && manualAdvice(cluster);
  if (advice) return h('div.legend.advice', null, h('p', null, advice));
  const hasRole = (/** @type {string} */ role) => nodes.some((node) => isUp(node) && node.role === role);
  /** @type {Glyph[]} */
  let glyphs = first ? ['heartbeat'] : ['heartbeat', 'append', 'stored'];
  if (hasRole('pre-candidate')) glyphs = hasRole('leader') ? ['heartbeat', 'pre-vote'] : ['pre-vote', 'granted', 'refused'];
  if (hasRole('candidate')) glyphs = ['vote', 'granted', 'refused'];
  const sample = (/** @type {Glyph} */ kind) => {
    const width = kind === 'append' ? 20 : 16;
    const scale = kind === 'heartbeat' || kind === 'stored' ? 0.85 : 0.68;
    return h('span', null, drawing(width, 16, at(width / 2, 8, glyph(kind), '', scale)), glyphNames[kind]);
  };
  const ring = [circle(8, 8, 6.5, 'no-fill stroke-line', stroke(2.5)), path('M8 1.5A6.5 6.5 0 0 1 14.5 8', 'no-fill round stroke-solid', stroke(2.5))];
  return h('div.legend', { class: termClass(term) },
    lab ? glyphs.map(sample) : nodes.length > 0 && h('span', null, 'To see messages, start the nodes with', h('code', null, '--lab')),
    manual ? h('span', null, 'No election timers') : h('span', null, drawing(16, 16, ring), 'Time since heartbeat'));
}

/**
 * Says how a cluster in manual mode can get a leader with a majority. It returns '' if it has one, or if that is not known.
 * @param {Cluster} cluster
 */
export function manualAdvice(cluster) {
  const { manual, nodes, groups } = cluster;
  if (!manual || !nodes.some(isUp) || nodes.some((node) => node.presence === 'unknown' || node.staleFor || (isUp(node) && node.role === 'starting'))) return '';
  const quorum = connectedVoters(cluster);
  if (quorum.length === 0) return 'No node can win a majority. Click a node to restart, resume or reconnect it.';
  if (quorum.some((node) => node.role === 'leader')) return '';
  if (quorum.some((node) => node.role === 'candidate')) return 'If no candidate wins, click a node and choose “Time out now”.';
  if (groups.length > 1) return 'The majority has no leader. Click one of its nodes and choose “Time out now”.';
  return 'No election starts by itself. Click a node and choose “Time out now”.';
}
