// The panel beside the logs. It has one row per node, and shows either an election or replication.

import { verdictOf } from '../../model/ballot.mjs';
import { clusterAt } from '../../model/cluster.mjs';
import { capitalize, clip } from '../../model/words.mjs';
import { h } from '../dom.mjs';
import { at, comparedMark, fittedText, glyph, matchMark, nextMark, rect, termClass, text, textWidth } from '../shapes.mjs';

/** @import { Ballot } from '../../model/ballot.mjs' */
/** @import { Cluster, NodeView } from '../../model/cluster.mjs' */
/** @import { History } from '../../model/history.mjs' */
/** @import { Exchange, Replication } from '../../model/replication.mjs' */
/** @import { Child } from '../dom.mjs' */

/**
 * @typedef {object} Area
 * @property {NodeView[]} rows
 * @property {number} left
 * @property {number} right
 * @property {number} top The level of the title.
 * @property {(row: number) => number} y
 * @property {number} rowHeight
 * @property {boolean} narrow Whether the panel is below the logs, so that it has to name the nodes again.
 */

/**
 * Draws the rows, each with its origin in the middle of its left edge.
 * @param {Area} area
 * @param {(node: NodeView) => Child} content
 * @param {(id: string) => void} [select]
 */
const panelRows = ({ rows, left, right, y, rowHeight, narrow }, content, select) => rows.map((node, k) => [
  narrow && text(0, y(k) + rowHeight / 2, clip(node.id, 5), 'bold', 14),
  h('g', { 'data-node': node.id, onclick: select && (() => select(node.id)) },
    rect(left, y(k), right - left, rowHeight, 5, 'fill-sunk'), at(left, y(k) + rowHeight / 2, content(node))),
]);

/**
 * Shows how each node has voted.
 * @param {Area} area
 * @param {History} history
 * @param {Cluster} cluster
 * @param {Ballot} ballot
 */
export function ballotPanel(area, history, cluster, ballot) {
  const { left, right, top, narrow } = area;
  const size = narrow ? 12.5 : 14.5;
  const candidate = clip(ballot.candidate, 12);
  const title = ballot.preVote ? `Pre-votes for ${candidate}` : `Votes for ${candidate} in term ${ballot.term}`;
  return h('g.ballot', { key: 'ballot' }, text(left + 13, top, title, 'title semibold fill-ink-2'), panelRows(area, (node) => {
    const { result, text: verdict, detail } = verdictOf(ballot, node, cluster.t, (t) => clusterAt(history, t));
    if (!result) return text(13, 0, verdict, 'verdict fill-ink-3', size - 1);
    return [
      at(22, 0, glyph(result), termClass(ballot.preVote ? ballot.term - 1 : ballot.term), 0.85),
      text(42, narrow && detail ? -8 : 0, verdict, `verdict semibold ${result === 'refused' ? 'fill-bad' : ''}`, size),
      narrow
        ? text(42, 8, detail, 'note fill-ink-2', 12)
        : fittedText(right - left - 12, 0, detail, 'note end fill-ink-2', 13.5, right - left - 60 - textWidth(verdict, size)),
    ];
  }));
}

/**
 * Shows the latest AppendEntries request to each follower.
 * @param {Area} area
 * @param {Replication} replication
 * @param {string[]} detailed The followers for which it adds the compared entry, and the two indexes that the leader keeps.
 * @param {(id: string) => void} select
 */
export function appendPanel(area, replication, detailed, select) {
  const { left, right, top, narrow } = area;
  const { leader, term, exchanges } = replication;
  const width = right - left;
  const hasDetails = exchanges.some(({ node }) => detailed.includes(node));
  const column = Math.max(narrow ? 34 : 40, textWidth(String(leader.lastIndex + 1), 14) + 14);
  const [nextX, matchX] = [width - 1.5 * column - 6, width - 0.5 * column - 6];
  /** @type {(x: number, y: number, value: number, name: string) => Child} */
  const index = (x, y, value, name) =>
    text(x, y, Number.isNaN(value) ? '?' : value, `${name} middle semibold ${Number.isNaN(value) ? 'fill-ink-3' : ''}`, 14);
  /** @param {NodeView} node */
  function row(node) {
    const exchange = exchanges.find((one) => one.node === node.id);
    if (!exchange) return leaderRow(replication, width, hasDetails);
    const isDetailed = detailed.includes(node.id);
    const note = (isDetailed && exchange.repair) || exchange.note;
    const y = note || (isDetailed && exchange.previous) ? -7.5 : 0;
    return [
      exchangeRow({ ...exchange, note, previous: isDetailed ? exchange.previous : null }, y, width - 2 * column - 10, width, narrow),
      isDetailed && [index(nextX, y, exchange.next, 'next'), index(matchX, y, exchange.match, 'match')],
    ];
  }
  return h('g.appends', { key: 'appends', class: termClass(term), opacity: leader.staleFor ? 0.45 : null },
    fittedText(left + 13, top, `AppendEntries from ${clip(leader.id, 12)}`, 'title semibold fill-ink-2', 13, width - 2 * column - 20),
    hasDetails && text(left + nextX, top, 'next', 'middle fill-ink-3', narrow ? 11 : 12.5),
    hasDetails && text(left + matchX, top, 'match', 'middle fill-ink-3', narrow ? 11 : 12.5),
    panelRows(area, row, select));
}

/**
 * The leader sends nothing to itself, so its row has room to explain the marks in the logs.
 * @param {Replication} replication
 * @param {number} width
 * @param {boolean} hasMarks
 */
function leaderRow({ term, deposed }, width, hasMarks) {
  if (deposed) return text(13, 0, `Led term ${term}, and has stepped down.`, 'verdict fill-ink-3', 13.5);
  const title = text(13, -7.5, `Leader of term ${term}`, 'verdict semibold', 13.5);
  if (!hasMarks) return [title, text(13, 8.5, 'Select a follower for details', 'fill-ink-3', 12)];
  /** @type {[string, Child][]} */
  const marks = [['compared (prev)', comparedMark({ x: -4, y: -3, width: 8, height: 6 }, false)], ['nextIndex', nextMark(0, 0)], ['matchIndex', matchMark(0, 0)]];
  const size = width < 330 ? 10 : 12;
  let x = 19;
  return [title, marks.map(([name, shape]) => {
    const sample = at(x, 8.5, [shape, text(9, 0, name, 'fill-ink-3', size)]);
    x += textWidth(name, size) + (width < 330 ? 17 : 24);
    return sample;
  })];
}

/**
 * @param {Exchange} exchange
 * @param {number} y The level of the first line.
 * @param {number} end Where the first line must end.
 * @param {number} width
 * @param {boolean} narrow
 */
function exchangeRow({ result, text: verdict, note, previous, rejection }, y, end, width, narrow) {
  const x = narrow ? 6 : result ? 36 : 13;
  const [size, small] = narrow ? [12, 11] : [13.5, 12.5];
  const room = end - x - textWidth(verdict, size) - 8;
  const explanation = narrow ? note.replace('Earlier ', '') : note;
  const compared = previous && `prev ${previous.index}, term ${previous.term}`;
  const ink = { accepted: 'semibold', rejected: 'semibold fill-bad', '': 'fill-ink-3' }[result];
  return [
    result && !narrow && at(19, 0, glyph(result === 'accepted' ? 'granted' : 'refused'), '', 0.85),
    text(x, y, verdict, `verdict ${ink}`, size),
    compared && (note ? fittedText(end, y, compared, 'previous end fill-ink-2', small, room) : text(x, 8.5, compared, 'previous fill-ink-2', small)),
    note && fittedText(x, 8.5, capitalize(explanation), `note ${rejection && note.endsWith(rejection.reason) ? 'fill-bad' : 'fill-ink-2'}`, small, width - x - 4),
  ];
}
