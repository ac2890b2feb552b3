// Draws one node: its role, its term, and the ring that shows its timer or its votes.

import { isUp } from '../../model/cluster.mjs';
import { capitalize, clip, count, duration } from '../../model/words.mjs';
import { at, circle, cross, crown, fittedText, path, stroke, text } from '../shapes.mjs';

/** @import { Cluster, NodeView } from '../../model/cluster.mjs' */
/** @import { Child } from '../dom.mjs' */

/**
 * @typedef {object} Figure
 * @property {string} id
 * @property {number} term
 * @property {string} title The role, or the reason why the node is silent.
 * @property {string} note
 * @property {number} [timer] How full the ring of a follower is. It may time out at 1. Without a timer, it has no ring.
 * @property {number} [votes]
 * @property {number} [needed]
 */

/** @typedef {'above' | 'below' | 'right'} Side */

/**
 * @param {NodeView} node
 * @param {Cluster} cluster
 * @returns {Figure}
 */
export function figureOf(node, cluster) {
  const figure = reportedFigure(node, cluster);
  return node.staleFor ? { ...figure, note: `as of ${Math.floor(node.staleFor / 1000)} s ago`, timer: undefined } : figure;
}

/**
 * @param {NodeView} node
 * @param {Cluster} cluster
 * @returns {Figure}
 */
function reportedFigure(node, cluster) {
  const { id, term, role, presence } = node;
  if (presence === 'unknown') return { id, term, title: 'No report', note: '' };
  if (presence === 'foreign') return { id, term, title: 'Foreign', note: 'in another cluster' };
  if (presence === 'indirect') return { id, term, title: role === 'leader' ? 'Leader' : 'Reachable', note: 'according to a peer' };
  if (!isUp(node)) {
    const cause = presence === 'unreachable' ? 'cause unknown' : '';
    return { id, term, title: capitalize(presence), note: role === 'leader' ? 'was the leader' : cause };
  }
  if (role === 'candidate' || role === 'pre-candidate') {
    if (!node.round) return { id, term, title: capitalize(role), note: '', votes: 0, needed: cluster.majority };
    const votes = Number(role === 'pre-candidate' || node.vote === id) + node.round.granted.length;
    const noun = role === 'candidate' ? 'vote' : 'pre-vote';
    const note = `${count(votes, noun)}, ${votes < cluster.majority ? `needs ${cluster.majority}` : 'a majority'}`;
    return { id, term, title: capitalize(role), note, votes, needed: cluster.majority };
  }
  if (role === 'leader') return { id, term, title: 'Leader', note: cluster.leader && cluster.leader.term > term ? 'of an old term' : '' };
  if (role !== 'follower') return { id, term, title: role === 'stopped' ? 'Stopping' : 'Starting', note: '' };
  const title = node.voter ? 'Follower' : 'Non-voter';
  if (node.manual) return { id, term, title, note: node.leader ? `follows ${clip(node.leader, 12)}` : voteNote(node) };
  const timer = node.sinceContact / node.heartbeatTimeout || 0;
  return { id, term, title, note: followerNote(node, timer >= 1), timer };
}

/**
 * @param {NodeView} node
 * @param {boolean} expired Whether its timer has run out.
 */
function followerNote(node, expired) {
  const { leader, sinceContact } = node;
  if (Number.isNaN(sinceContact)) return '';
  // Two digits are enough, and they flicker less.
  const since = duration(sinceContact < 10 ? Math.round(sinceContact) : Math.round(sinceContact / 10) * 10);
  return leader || expired ? `heard ${since} ago` : voteNote(node);
}

/** @param {NodeView} node */
const voteNote = ({ id, vote }) => (vote && vote !== id ? `voted for ${clip(vote, 12)}` : 'knows no leader');

/**
 * Draws a node around the origin.
 * @param {Figure} figure
 * @param {number} radius
 * @returns {Child}
 */
export function drawFigure({ id, term, title, timer, votes = 0, needed = 1 }, radius) {
  const ring = radius + 8;
  /** @type {(from: number, length: number, classes: string, width?: number) => Child} */
  const arc = (from, length, classes, width = 5) =>
    circle(0, 0, ring, `no-fill ${classes}`, { ...stroke(width, `${length.toFixed(1)} 100`), pathLength: 100, transform: `rotate(${from * 3.6 - 90})` });
  /** @type {(gap: number, width: number) => Child} */
  const tally = (gap, width) => Array.from({ length: needed }, (_, i) =>
    arc((i * 100) / needed + gap, 100 / needed - 2 * gap, `round ${i < votes ? 'stroke-solid' : 'stroke-wire'}`, width));
  const shortID = id.length > 9 ? `…${id.slice(-8)}` : id;
  /** @type {(idClass: string, termClass: string) => Child} */
  const name = (idClass, termClass) => [
    text(0, term ? -radius * 0.18 : 0, shortID, `middle bold ${idClass}`, Math.min(radius * 0.72, (radius * 2.9) / shortID.length)),
    term > 0 && text(0, radius * 0.44, `term ${term}`, `middle semibold ${termClass}`, Math.max(radius < 27 ? 10 : 11.5, radius * (term < 10 ? 0.37 : 0.33))),
  ];
  /** @type {(symbol: Child, classes: string) => Child} */
  const badge = (symbol, classes) => at(ring * 0.72, -ring * 0.72, [circle(0, 0, 14, `${classes} stroke-card`, stroke(3)), symbol]);

  switch (title) {
    case 'Leader':
      return [circle(0, 0, ring + 9, 'fill-solid', { opacity: 0.14 }), circle(0, 0, ring + 1, 'fill-solid'),
        name('fill-on', 'fill-on'), badge(crown('fill-card'), 'fill-ink')];
    case 'Follower': case 'Non-voter':
      if (timer === undefined) return [circle(0, 0, radius + 4, 'fill-tint'), name('', 'fill-deep')];
      return [arc(0, 100, 'stroke-line'), timer > 0 && arc(0, Math.min(100, 100 * timer), `round ${timer >= 1 ? 'stroke-bad' : 'stroke-solid'}`),
        circle(0, 0, radius, 'fill-tint'), name('', 'fill-deep')];
    case 'Candidate':
      return [tally(2.5, 7), circle(0, 0, radius - 1, 'fill-card stroke-solid', stroke(2)), name('', 'fill-deep')];
    case 'Pre-candidate':
      return [tally(2, 3), circle(0, 0, radius - 1, 'fill-card stroke-solid', stroke(2, '5 4')), name('', 'fill-deep')];
    case 'Down':
      return [circle(0, 0, radius + 4, 'red fill-tint stroke-bad', stroke(2)), name('fill-bad', 'fill-bad'), badge(cross('stroke-card'), 'fill-bad')];
    case 'Unreachable': case 'Foreign':
      return [circle(0, 0, radius + 4, 'fill-card stroke-bad', stroke(2, '5 4')), name('fill-ink-2', 'fill-ink-2'),
        badge(text(0, 0, '?', 'middle bold fill-card', 15), 'fill-bad')];
    default:
      return [circle(0, 0, radius + 4, 'fill-pick stroke-ink-3', stroke(2)), name('fill-ink-2', 'fill-ink-2'),
        title === 'Paused' && badge(path('M-3-4.5v9M3-4.5v9', 'no-fill round stroke-card', stroke(2.5)), 'fill-ink-2')];
  }
}

/**
 * Writes the title and the note beside a node that is drawn around the origin.
 * @param {Figure} figure
 * @param {number} radius
 * @param {Side} side
 * @param {number} size
 */
export function drawLabel({ title, note, timer = 0 }, radius, side, size) {
  const distance = radius + (title === 'Leader' && side !== 'below' ? 22 : 17);
  const [x, y] = { above: [0, -distance - (note ? 26 : 9)], below: [0, distance + 9], right: [distance + 4, note ? -20 : -8] }[side];
  const anchor = side === 'right' ? '' : 'middle';
  return [
    text(x, y, title, `bold ${anchor} ${title === 'Down' ? 'fill-bad' : ''}`, size),
    fittedText(x, y + 18, note, `${anchor} ${timer >= 1 ? 'fill-bad semibold' : 'fill-ink-2'}`, size - 2.5, radius * 4),
  ];
}
