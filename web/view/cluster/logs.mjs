// The Replicated log card: one row per node, as in the figures of the Raft paper.

import { isUp } from '../../model/cluster.mjs';
import { commitCeiling, firstConflict, visibleIndexes } from '../../model/table.mjs';
import { clip } from '../../model/words.mjs';
import { h } from '../dom.mjs';
import {
  at, commitMark, comparedMark, conflictMark, cross, crown, drawing, icons, line, logCell, matchMark, nextMark, path, pill, rect, snapshotCell,
  stroke, termClass, text, textWidth,
} from '../shapes.mjs';
import { footnote } from './footnote.mjs';
import { appendPanel, ballotPanel } from './panel.mjs';

/** @import { Ballot } from '../../model/ballot.mjs' */
/** @import { Cluster, NodeView } from '../../model/cluster.mjs' */
/** @import { History } from '../../model/history.mjs' */
/** @import { Replication } from '../../model/replication.mjs' */
/** @import { CellFinder } from '../../model/table.mjs' */
/** @import { Child } from '../dom.mjs' */
/** @import { Area } from './panel.mjs' */

/**
 * @typedef {object} Logs
 * @property {History} history
 * @property {Cluster} cluster
 * @property {CellFinder} cellOf
 * @property {Ballot | undefined} ballot
 * @property {Replication | null} replication The panel shows it unless there is a ballot.
 * @property {string[]} detailed The followers whose nextIndex, matchIndex and compared entry are shown.
 * @property {number} width
 * @property {number} height The height of all rows together.
 * @property {boolean} narrow
 * @property {boolean} first
 * @property {boolean} scripted Whether a scenario asks for predictions. The footnote then explains nothing, because it would give away the answers.
 * @property {string} parts Says which entries play which part in a figure of the paper, or is ''.
 * @property {{name: string, token: number} | null} lease The selected lease.
 * @property {{node: string, index: number} | null} cell The selected cell. Its index is 0 if only the node is selected.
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

/** @typedef {{x: number, y: number, width: number, height: number}} Box */

const panelWidth = 436;

/**
 * Returns the card, and the indexes that it shows.
 * @param {Logs} logs
 */
export function logsCard(logs) {
  const { history, cluster, cellOf, ballot, width, narrow, cell, lease } = logs;
  const conflict = firstConflict(cluster, cellOf);
  const tutorial = logs.first && !narrow && !ballot && cluster.nodes.every((node) => node.lastIndex <= 3) && cluster.leader?.lastIndex === 3;
  const replication = tutorial || ballot ? null : logs.replication;
  const rejected = replication?.exchanges.find(({ result }) => result === 'rejected')?.previous?.index;
  const hasPanel = Boolean(ballot || replication);
  const grid = gridOf(logs, cell?.index || rejected || conflict || lease?.token || 0, hasPanel && !narrow, tutorial);
  const { indexes, rows, x, y, cellHeight } = grid;
  const area = panelArea(grid, narrow);
  const ceiling = commitCeiling(cluster, cellOf);
  const cuts = rows.flatMap((node, k) => (k > 0 && cluster.groups.some((group) => group[0] === node) ? [y(k) - 5] : []));
  const sample = (/** @type {string} */ name, /** @type {Child} */ shape) => h('span', null, drawing(18, 14, shape), name);

  const card = h('section.card.logs', { 'aria-label': 'Replicated log' },
    h('div.head', null,
      h('h2', null, 'Replicated log'),
      h('span.dim.subtitle', null, 'Terms', h('span.wide', null, ' and commands')),
      h('div.legend.push.wide', { class: termClass(cluster.term) },
        sample('Committed', rect(0, 0, 18, 14, 3, 'fill-tint')),
        sample('Not known to be committed', rect(1, 1, 16, 12, 3, 'no-fill stroke-solid', stroke(1.5, '3 2'))),
        sample('Conflict', at(9, 7, conflictMark(0, 0), '', 0.95)),
        sample('Commit index', commitMark(13, 0, 14)))),
    h('div.log-grid', {
      tabindex: 0, role: 'application', 'aria-label': 'The logs of the nodes. The arrow keys select an entry.',
      onkeydown: (/** @type {KeyboardEvent} */ event) => moveSelection(logs, grid, event),
    }, drawing(width, (hasPanel ? area.y : y)(rows.length - 1) + cellHeight + 4, [
      h('g', null, columnHeads(logs, grid, tutorial)),
      h('g', null, rows.map((node, k) => logRow({ ...logs, replication }, grid, k, Math.min(node.commit, ceiling), tutorial))),
      h('g', null, cuts.map((level) => line(0, level, width, level, 'stroke-bad', stroke(1.5, '6 4')))),
      ballot ? ballotPanel(area, history, cluster, ballot) : replication && appendPanel(area, replication, logs.detailed, (id) => selectNode(logs, id)),
      h('g', null, tutorial && tutorialNotes(cluster, x(indexes[3]) + 112, y(rows.length - 1) + cellHeight)),
    ])),
    h('div.foot', null, h('p', { 'aria-live': cell ? 'polite' : null }, footnote(logs, conflict))));
  return { card, indexes };
}

/** @type {(logs: Logs, node: string) => void} */
const selectNode = ({ cell, select }, node) => select(cell?.node === node ? null : { node, index: 0 });

/**
 * @param {Logs} logs
 * @param {number} pinned
 * @param {boolean} beside Whether a panel needs room beside the logs.
 * @param {boolean} tutorial
 * @returns {Grid}
 */
function gridOf({ cluster, width, height, narrow }, pinned, beside, tutorial) {
  const groups = cluster.groups.toSorted((a, b) => cluster.nodes.indexOf(a[0]) - cluster.nodes.indexOf(b[0]));
  const rows = groups.flat();
  const longestID = Math.min(narrow ? 5 : 12, Math.max(2, ...rows.map(({ id }) => id.length)));
  const longestIndex = '0'.repeat(String(Math.max(0, ...rows.map((node) => node.lastIndex))).length);
  const left = (narrow ? 23 : 31) + longestID * 9.5;
  const right = narrow ? width : width - Math.max(50, textWidth(longestIndex, 16) + 8);
  const pitch = tutorial ? 74 : Math.max(narrow || beside ? 52 : 62, textWidth(longestIndex, 14) + 14);
  const room = right - left + 6 - (beside ? panelWidth : 0);
  let indexes = visibleIndexes(cluster, tutorial ? 4 : Math.floor(room / pitch), pinned);
  // The pinned column is set apart by an ellipsis, which may displace another column.
  const ellipsis = indexes[1] > indexes[0] + 1 ? 17 : 0;
  if (ellipsis && indexes.length * pitch + ellipsis > room) indexes = indexes.toSpliced(1, 1);
  const step = tutorial ? pitch : Math.min(pitch * 1.2, (room - ellipsis - (narrow ? 0 : 6)) / indexes.length);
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
 * @param {Grid} grid
 * @param {boolean} narrow
 * @returns {Area}
 */
function panelArea({ rows, left, right, y, cellHeight: rowHeight }, narrow) {
  if (!narrow) return { rows, left: right - panelWidth + 16, right: right - 4, top: 10, y, rowHeight, narrow };
  const shift = y(rows.length - 1) + rowHeight + 10;
  return { rows, left: left - 20, right, top: shift + 10, y: (row) => shift + y(row), rowHeight, narrow };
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
 * @param {number} row
 * @param {number} commit
 * @param {boolean} tutorial
 */
function logRow(logs, grid, row, commit, tutorial) {
  const { width, narrow, replication } = logs;
  const node = grid.rows[row];
  const { indexes, x, left, cellWidth, cellHeight } = grid;
  const y = grid.y(row);
  const middle = y + cellHeight / 2;
  const down = node.presence === 'down' || node.presence === 'unreachable';
  const badgeX = left - (narrow ? 11 : 17);
  const reported = node.lastIndex > 0;
  // A row is old if its report is overdue, or if the leader already knows of entries that the report lacks.
  const overtaken = node.late && replication?.exchanges.some((one) => one.node === node.id && one.match > node.lastIndex);
  const old = node.presence !== 'up' || node.staleFor > 0 || overtaken;
  const replaced = indexes.filter((index) => logs.cellOf(node, index)?.snapshot);
  const boxOf = (/** @type {number} */ first, last = first) => ({ x: x(first), y, width: x(last) - x(first) + cellWidth, height: cellHeight });
  return h('g.log-row', { key: node.id, 'data-node': node.id, class: old && 'old' },
    h('g.name', { onclick: () => selectNode(logs, node.id) }, text(0, middle, clip(node.id, narrow ? 5 : 12), `bold ${down ? 'fill-bad' : ''}`, 16)),
    h('g', null, down ? at(badgeX, middle, cross('stroke-bad')) : isUp(node) && node.role === 'leader' && at(badgeX, middle, crown('fill-ink'), '', narrow ? 0.8 : 1)),
    h('g', { opacity: old ? 0.45 : null },
      replaced.length > 0 && drawSnapshot(logs, node, replaced, boxOf(replaced[0], replaced.at(-1))),
      indexes.slice(replaced.length).map((index) => drawCell(logs, node, index, boxOf(index))),
      indexes.includes(commit) && commit >= (replaced.at(-1) ?? 0) && commitMark(x(commit) + cellWidth + 3, y, cellHeight),
      tutorial && at(x(4) + cellWidth / 2 - 9, middle - 9, path(icons.plus, 'no-fill round stroke-wire', stroke(2)), '', 0.9),
      !narrow && !tutorial && text(width, middle, reported ? commit : '–', 'commit end bold', 16)),
    h('g.marks', null, replicationMarks(logs, grid, node, boxOf)));
}

/**
 * Marks the compared entries in a row. In the row of a follower, it also marks the leader's indexes.
 * @param {Logs} logs
 * @param {Grid} grid
 * @param {NodeView} node
 * @param {(index: number) => Box} boxOf
 */
function replicationMarks({ replication, detailed, cellOf }, { indexes }, node, boxOf) {
  if (!replication || replication.leader.staleFor) return null;
  const exchanges = replication.exchanges.filter((one) => detailed.includes(one.node));
  const own = exchanges.find((one) => one.node === node.id);
  /** @type {(name: string, index: number, cell: number, draw: (box: Box) => Child) => Child} */
  const mark = (name, index, cell, draw) => indexes.includes(cell) && h('g', { 'data-mark': name, 'data-index': index }, draw(boxOf(cell)));
  // A request of a stale term is rejected before any entry is compared.
  const compared = exchanges.filter((one) => (one === own || node === replication.leader) && one.rejection?.cause !== 'stale')
    .sort((a, b) => Number(a.result === 'rejected') - Number(b.result === 'rejected'))
    .map(({ previous, result }) => previous && !cellOf(node, previous.index)?.snapshot &&
      mark('compared', previous.index, previous.index, (box) => comparedMark(box, result === 'rejected')));
  if (!own) return compared;
  const { next, match } = own;
  return [
    compared,
    mark('match', match, match, ({ x, y, width }) => matchMark(x + width - 7, y + 8)),
    // The next entry may be beyond the last column.
    indexes.includes(next)
      ? mark('next', next, next, ({ x, y }) => nextMark(x + 8.5, y + 8))
      : mark('next', next, next - 1, ({ x, y, width }) => nextMark(x + width + 14.5, y + 8)),
  ];
}

/**
 * @param {Logs} logs
 * @param {NodeView} node
 * @param {number[]} indexes The visible indexes that the snapshot has replaced.
 * @param {Box} box
 */
function drawSnapshot({ cell: chosen, select }, node, indexes, box) {
  const selected = chosen?.node === node.id && indexes.includes(chosen.index);
  return h('g.snapshot', { key: 'snapshot', onclick: () => select(selected ? null : { node: node.id, index: indexes[indexes.length - 1] }) },
    node.snapshot && snapshotCell(box, node.snapshot), selected && selection(box));
}

/** @param {Box} box */
const selection = ({ x, y, width, height }) => rect(x - 1.5, y - 1.5, width + 3, height + 3, 6, 'no-fill stroke-ink', stroke(2.5));

/**
 * @param {Logs} logs
 * @param {NodeView} node
 * @param {number} index
 * @param {Box} box
 */
function drawCell(logs, node, index, box) {
  const { cellOf, lease, cell: chosen, select } = logs;
  const { x, y, width, height } = box;
  const cell = cellOf(node, index);
  if (!cell) return h('g', { onclick: () => selectNode(logs, node.id) }, rect(x, y, width, height, 5, 'fill-sunk'));
  const selected = chosen?.node === node.id && chosen.index === index;
  return h('g.cell', {
    'data-index': index, class: [cell.uncommitted && 'uncommitted', cell.conflicts && 'conflict'].filter(Boolean).join(' '),
    onclick: () => select(selected ? null : { node: node.id, index }),
  },
  cell.term
    ? logCell(box, { ...cell, highlighted: index === lease?.token && !cell.conflicts })
    : [rect(x, y, width, height, 5, 'fill-pick'), text(x + width / 2, y + height / 2, '?', 'middle semibold fill-ink-3', 15)],
  cell.conflicts && (width < 54 ? at(x + width - 5, y + 5, conflictMark(0, 0), '', 0.85) : conflictMark(x + width - 8, y + 6)),
  selected && selection(box));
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
  select({ node: node.id, index: Math.max(1, Math.min(last, cell?.index ? cell.index + move[0] : node.lastIndex)) });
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
