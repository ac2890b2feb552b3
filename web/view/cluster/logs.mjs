// The Replicated log card: one row per node, as in the figures of the Raft paper.

import { compareLogs, currentBallot, verdictOf } from '../../model/ballot.mjs';
import { clusterAt, isUp } from '../../model/cluster.mjs';
import { describeEntry, firstConflict, nameEntry, visibleIndexes } from '../../model/table.mjs';
import { clip, list } from '../../model/words.mjs';
import { userText } from '../controls.mjs';
import { h } from '../dom.mjs';
import {
  at, commitMark, conflictMark, cross, crown, drawing, fittedText, glyph, icons, kindLabel, line, logCell, path, pill, rect, stroke, termClass, text,
  textWidth,
} from '../shapes.mjs';

/** @import { Ballot } from '../../model/ballot.mjs' */
/** @import { Cluster, NodeView } from '../../model/cluster.mjs' */
/** @import { Recording } from '../../model/recording.mjs' */
/** @import { CellFinder } from '../../model/table.mjs' */
/** @import { Child } from '../dom.mjs' */

/**
 * @typedef {object} Logs
 * @property {Cluster} cluster
 * @property {CellFinder} cellOf
 * @property {Recording | null} recording
 * @property {number} width
 * @property {number} height The height of all rows together.
 * @property {boolean} narrow
 * @property {boolean} first
 * @property {{name: string, token: number} | null} lease The selected lease.
 * @property {{node: string, index: number} | null} cell The selected cell.
 * @property {(cell: Logs['cell']) => void} select
 */

/**
 * @typedef {object} Grid
 * @property {number[]} indexes
 * @property {NodeView[]} rows
 * @property {number} left
 * @property {number} right
 * @property {(index: number) => number} x
 * @property {(row: number) => number} y
 * @property {number} cellWidth
 * @property {number} cellHeight
 */

const ballotWidth = 372;

/** In a narrower card, the votes replace the cells. */
const ballotBeside = 560;

/**
 * Returns the card, and the indexes that it shows.
 * @param {Logs} logs
 */
export function logsCard(logs) {
  const { cluster, cellOf, recording, width, narrow, cell, lease } = logs;
  const ballot = recording && !cell ? currentBallot(recording.ballots, cluster) : undefined;
  const conflict = firstConflict(cluster, cellOf);
  const tutorial = logs.first && !narrow && cluster.nodes.every((node) => node.lastIndex <= 3) && cluster.leader?.lastIndex === 3;
  const grid = gridOf(logs, cell?.index ?? (conflict || lease?.token) ?? 0, ballot, tutorial);
  const { indexes, rows, x, y, cellHeight } = grid;
  const cuts = rows.flatMap((node, k) => (k > 0 && cluster.groups.some((group) => group[0] === node) ? [y(k) - 5] : []));
  const sample = (/** @type {string} */ name, /** @type {Child} */ shape) => h('span', null, drawing(18, 14, shape), name);

  const card = h('section.card.logs', { 'aria-label': 'Replicated log' },
    h('div.head', null,
      h('h2', null, 'Replicated log'),
      h('span.dim.subtitle', null, 'Each entry shows its term', h('span.wide', null, ' and command')),
      h('div.legend.push.wide', { class: termClass(cluster.term) },
        sample('Committed', rect(0, 0, 18, 14, 3, 'fill-tint')),
        sample('Uncommitted', rect(1, 1, 16, 12, 3, 'no-fill stroke-solid', stroke(1.5, '3 2'))),
        sample('Conflict', at(9, 7, conflictMark(0, 0), '', 0.95)),
        sample('Commit index', commitMark(13, 0, 14)))),
    h('div.log-grid', {
      tabindex: 0, role: 'application', 'aria-label': 'The logs of the nodes. The arrow keys select an entry.',
      onkeydown: (/** @type {KeyboardEvent} */ event) => moveSelection(logs, grid, event),
    }, drawing(width, y(rows.length - 1) + cellHeight + 4, [
      h('g', null, columnHeads(logs, grid, tutorial)),
      h('g', null, rows.map((node, k) => logRow(logs, grid, node, k, tutorial))),
      h('g', null, cuts.map((level) => line(0, level, width, level, 'stroke-bad', stroke(1.5, '6 4')))),
      h('g.ballot', null, ballot && recording && ballotColumn(logs, grid, recording, ballot)),
      h('g', null, tutorial && tutorialNotes(cluster, x(indexes[3]) + 112, y(rows.length - 1) + cellHeight)),
    ])),
    h('div.foot', null, h('p', { 'aria-live': cell ? 'polite' : null }, footnote(logs, ballot, conflict))));
  return { card, indexes };
}

/**
 * @param {Logs} logs
 * @param {number} pinned
 * @param {Ballot | undefined} ballot
 * @param {boolean} tutorial
 * @returns {Grid}
 */
function gridOf({ cluster, width, height, narrow }, pinned, ballot, tutorial) {
  const groups = cluster.groups.toSorted((a, b) => cluster.nodes.indexOf(a[0]) - cluster.nodes.indexOf(b[0]));
  const rows = groups.flat();
  const longestID = Math.min(narrow ? 5 : 12, Math.max(2, ...rows.map(({ id }) => id.length)));
  const digits = String(Math.max(0, ...rows.map((node) => node.lastIndex))).length;
  const left = (narrow ? 23 : 31) + longestID * 9.5;
  const right = narrow ? width : width - Math.max(50, digits * 11 + 8);
  const pitch = tutorial ? 74 : Math.max(narrow ? 54 : 62, digits * 9 + 8);
  const room = right - left + 6 - (ballot ? (width < ballotBeside ? right - left : ballotWidth) : 0);
  let indexes = visibleIndexes(cluster, tutorial ? 4 : Math.floor(room / pitch), pinned);
  // The pinned column is set apart by an ellipsis, which may displace another column.
  const ellipsis = indexes[1] > indexes[0] + 1 ? 17 : 0;
  if (ellipsis && indexes.length * pitch + ellipsis > room) indexes = indexes.toSpliced(1, 1);
  const step = tutorial || ballot ? pitch : Math.min(pitch * 1.2, (room - ellipsis - (narrow ? 0 : 6)) / indexes.length);
  const splits = groups.length - 1;
  const rowPitch = Math.min(tutorial ? 49 : 68, (height - Math.max(0, splits - 1) * 6) / rows.length);
  const groupOf = (/** @type {number} */ row) => groups.findIndex((group) => group.includes(rows[row]));
  return {
    indexes, rows, left, right, cellWidth: step - 6, cellHeight: rowPitch - 4,
    x: (index) => left + indexes.indexOf(index) * step + (index === indexes[0] ? 0 : ellipsis),
    y: (row) => 26 + row * rowPitch + (splits > 0 ? groupOf(row) * 6 - 3 : 0) || 0,
  };
}

/**
 * @param {Logs} logs
 * @param {Grid} grid
 * @param {boolean} tutorial
 */
function columnHeads({ cluster, width, narrow, lease }, { indexes, x, cellWidth }, tutorial) {
  const last = Math.max(...cluster.nodes.map((node) => node.lastIndex));
  return [
    !narrow && text(0, 10, 'Index', 'fill-ink-3', 12.5),
    !narrow && !tutorial && text(width, 10, 'Commit', 'end fill-ink-3', 12.5),
    indexes[1] > indexes[0] + 1 && text(x(indexes[0]) + cellWidth + 11, 10, '…', 'middle fill-ink-3'),
    indexes.map((index) => {
      const centre = x(index) + cellWidth / 2;
      if (index !== lease?.token) return text(centre, 10, index, `middle semibold ${index <= last ? 'fill-ink-2' : 'fill-ink-3'}`, 14);
      const size = narrow ? 11.5 : index > 9 ? 12 : 13;
      const label = textWidth(`token ${index}`, size) < cellWidth + 4 ? `token ${index}` : String(index);
      return pill(centre, 10, cellWidth + (index > 9 ? 2 : 0), label, size);
    }),
  ];
}

/**
 * @param {Logs} logs
 * @param {Grid} grid
 * @param {NodeView} node
 * @param {number} row
 * @param {boolean} tutorial
 */
function logRow(logs, grid, node, row, tutorial) {
  const { width, narrow } = logs;
  const { indexes, x, left, cellWidth, cellHeight } = grid;
  const y = grid.y(row);
  const middle = y + cellHeight / 2;
  const down = node.presence === 'crashed' || node.presence === 'unreachable';
  const badgeX = left - (narrow ? 11 : 17);
  const reported = node.lastIndex > 0;
  return h('g.log-row', { key: node.id, 'data-node': node.id },
    text(0, middle, clip(node.id, narrow ? 5 : 12), `bold ${down ? 'fill-bad' : ''}`, 16),
    h('g', null, down ? at(badgeX, middle, cross('stroke-bad')) : isUp(node) && node.role === 'leader' && at(badgeX, middle, crown('fill-ink'), '', narrow ? 0.8 : 1)),
    h('g', { opacity: node.presence === 'up' ? null : 0.45 },
      indexes.map((index) => drawCell(logs, node, index, { x: x(index), y, width: cellWidth, height: cellHeight })),
      indexes.includes(node.commit) && commitMark(x(node.commit) + cellWidth + 3, y, cellHeight),
      tutorial && at(x(4) + cellWidth / 2 - 9, middle - 9, path(icons.plus, 'no-fill round stroke-wire', stroke(2)), '', 0.9),
      !narrow && !tutorial && text(width, middle, reported ? node.commit : '–', 'end bold', 16)));
}

/**
 * @param {Logs} logs
 * @param {NodeView} node
 * @param {number} index
 * @param {{x: number, y: number, width: number, height: number}} box
 */
function drawCell({ cellOf, lease, cell: chosen, select }, node, index, box) {
  const { x, y, width, height } = box;
  const cell = cellOf(node, index);
  if (!cell) return h('g', null, rect(x, y, width, height, 5, 'fill-sunk'));
  const selected = chosen?.node === node.id && chosen.index === index;
  return h('g.cell', {
    'data-index': index, class: [cell.uncommitted && 'uncommitted', cell.conflicts && 'conflict'].filter(Boolean).join(' '),
    onclick: () => select(selected ? null : { node: node.id, index }),
  },
  cell.term
    ? logCell(box, { ...cell, highlighted: index === lease?.token && !cell.conflicts })
    : [rect(x, y, width, height, 5, 'fill-pick'), text(x + width / 2, y + height / 2, '?', 'middle semibold fill-ink-3', 15)],
  cell.conflicts && conflictMark(x + width - 8, y + 6),
  selected && rect(x - 1.5, y - 1.5, width + 3, height + 3, 6, 'no-fill stroke-ink', stroke(2.5)));
}

/**
 * @param {Logs} logs
 * @param {Grid} grid
 * @param {KeyboardEvent} event
 */
function moveSelection({ cell, select }, { rows }, event) {
  if (event.key === 'Escape') return select(null);
  const move = new Map([['ArrowLeft', [-1, 0]], ['ArrowRight', [1, 0]], ['ArrowUp', [0, -1]], ['ArrowDown', [0, 1]]]).get(event.key);
  if (!move || rows.length === 0) return;
  event.preventDefault();
  const node = rows[Math.max(0, Math.min(rows.length - 1, rows.findIndex(({ id }) => id === cell?.node) + move[1]))];
  const last = Math.max(1, ...rows.map((row) => row.lastIndex));
  select({ node: node.id, index: Math.max(1, Math.min(last, cell ? cell.index + move[0] : node.lastIndex)) });
}

/**
 * Shows beside each log how its node has voted.
 * @param {Logs} logs
 * @param {Grid} grid
 * @param {Recording} recording
 * @param {Ballot} ballot
 */
function ballotColumn({ cluster, width }, { rows, left, right, y, cellHeight }, { history }, ballot) {
  const narrow = width < ballotBeside;
  const x = narrow ? left : right - ballotWidth + 12;
  const size = narrow ? 12.5 : 14.5;
  const title = ballot.preVote ? `Pre-votes for ${ballot.candidate}` : `Votes in term ${ballot.term}`;
  return [text(x + 13, 10, title, 'semibold fill-ink-2'), rows.map((node, k) => {
    const { result, text: verdict, detail } = verdictOf(ballot, node, cluster.t, (t) => clusterAt(history, t));
    const middle = y(k) + cellHeight / 2;
    return h('g', { 'data-node': node.id }, rect(x, y(k), right - x - 4, cellHeight, 5, 'fill-sunk'), result
      ? [
        at(x + 22, middle, glyph(result), termClass(ballot.preVote ? ballot.term - 1 : ballot.term), 0.85),
        text(x + 42, middle - (narrow && detail ? 8 : 0), verdict, `semibold ${result === 'refused' ? 'fill-bad' : ''}`, size),
        narrow
          ? text(x + 42, middle + 8, detail, 'fill-ink-2', 12)
          : fittedText(right - 16, middle, detail, 'end fill-ink-2', 13.5, right - x - 64 - textWidth(verdict, size)),
      ]
      : text(x + 13, middle, verdict, 'fill-ink-3', size - 1));
  })];
}

/**
 * Explains the three entries with which every cluster begins.
 * @param {Cluster} cluster
 * @param {number} x
 * @param {number} bottom
 */
function tutorialNotes({ leader }, x, bottom) {
  const notes = [
    ['config', 'lists the members. It is the only entry in term 1.'],
    ['no-op', 'is the first entry of every new leader.'],
    ['lead', `records that ${clip(leader?.id ?? '', 12)} now keeps the lease timers.`],
    ['Your first lease', 'goes here, so its token will be 4.'],
  ];
  const y = (/** @type {number} */ i) => (26 + Math.max(bottom, 169)) / 2 + (i - 1.5) * 35;
  return notes.map(([name, rest], i) => [
    text(x, y(i), `Entry ${i + 1}`, 'fill-ink-3', 14),
    text(x + 64, y(i), [h('tspan.bold.fill-ink', null, name), ` ${rest}`], 'fill-ink-2', 15),
  ]);
}

/**
 * @param {Logs} logs
 * @param {Ballot | undefined} ballot
 * @param {number} conflict
 * @returns {Child}
 */
function footnote({ cluster, cellOf, lease, cell }, ballot, conflict) {
  const { nodes, leader } = cluster;
  const node = nodes.find(({ id }) => id === cell?.node);
  if (cell && node) return describeCell(cellOf, node, cell.index);
  if (ballot) {
    const received = ballot.messages.filter(({ arrived }) => arrived <= cluster.t);
    const ahead = received.filter((message) => compareLogs(message) > 0).map(({ to }) => to);
    const supporters = 1 + received.filter((message) => compareLogs(message) <= 0).length;
    const qualifies = supporters >= cluster.majority ? `${ballot.candidate}’s log qualifies.` : '';
    const outcome = ahead.length > 0 ? `${ballot.candidate} is behind ${list(ahead)}.` : qualifies;
    return [h('b', null, 'Election restriction (§5.4.1):'), ` a node votes only for a candidate whose log is at least as up to date as its own. ${outcome}`];
  }
  const theirs = leader && conflict && cellOf(leader, conflict);
  if (theirs) {
    const cells = nodes.flatMap((one) => ({ id: one.id, own: cellOf(one, conflict) })).filter(({ own }) => own?.conflicts);
    const own = cells[0].own ?? theirs;
    const holders = cells.filter((other) => other.own?.term === own.term).map(({ id }) => id);
    // Until the leader's entry is committed, another election can still let either entry win.
    const [did, will] = theirs.uncommitted ? ['appended', 'may'] : ['committed', 'will'];
    return [h('b', null, `Conflict at index ${conflict}:`), ` ${list(holders)} ${holders.length > 1 ? 'hold' : 'holds'} `, userText(nameEntry(own)),
      ` (term ${own.term}). The ${kindLabel(theirs.kind)} that ${leader.id} ${did} (term ${theirs.term}) ${will} replace it.`];
  }
  if (cluster.groups.length > 1) return 'Only a group with a majority of the voters can commit. Entries that a minority stores remain uncommitted.';
  const granting = lease && nodes.map((one) => cellOf(one, lease.token)).find((one) => one?.entry && !one.uncommitted);
  if (lease && granting?.entry) {
    const what = granting.kind === 'acquire' && granting.entry.name === lease.name
      ? [userText(clip(granting.entry.holder ?? '', 40)), ' acquired ', userText(clip(lease.name, 40)), '.']
      : [userText(clip(lease.name, 40)), ' passed to the first client in its queue.'];
    return [h('b', null, `Entry ${lease.token}, term ${granting.term}:`), ' ', what, ' The index of this entry is the fencing token.'];
  }
  return 'All nodes commit the same entries in the same order. The leader commits a new entry once a majority has stored it.';
}

/**
 * @param {CellFinder} cellOf
 * @param {NodeView} node
 * @param {number} index
 */
function describeCell(cellOf, node, index) {
  const cell = cellOf(node, index);
  if (!cell) return [h('b', null, `Entry ${index} on ${node.id}:`), ' none. Its log ends before this index.'];
  if (!cell.term) return [h('b', null, `Entry ${index} on ${node.id}:`), ' not reported. A snapshot may have replaced it.'];
  const state = cell.conflicts ? ' It conflicts with the leader’s log.' : cell.uncommitted ? ` ${node.id} does not know it to be committed.` : '';
  const description = cell.entry ? describeEntry(cell.entry) : `The command is “${kindLabel(cell.kind)}”.`;
  return [h('b', null, `Entry ${index} on ${node.id}, term ${cell.term}:`), ' ', userText(description), state];
}
