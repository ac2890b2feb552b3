// Draws a recording as a space-time diagram: one lane per node, and one arrow per message.

import { passes, winningBallots } from '../../model/ballot.mjs';
import { clusterAt } from '../../model/cluster.mjs';
import { indexRange } from '../../model/flights.mjs';
import { appendTime, idleGap, isHeartbeat, positionOf, showsResponse } from '../../model/recording.mjs';
import { isVote } from '../../model/steps.mjs';
import { duration } from '../../model/words.mjs';
import { h } from '../dom.mjs';
import { at, circle, glyph, line, path, rect, stroke, termClass, textWidth } from '../shapes.mjs';
import { entryBox, entryBoxWidth, labelLine, milestoneLabel, roleBands, snapshotBox } from './lanes.mjs';

/** @import { Message } from '../../model/messages.mjs' */
/** @import { Recording } from '../../model/recording.mjs' */
/** @import { Child } from '../dom.mjs' */
/** @import { Frame, Label } from './lanes.mjs' */

/**
 * Returns the moment from which a replay counts: the loss of the old leader, if the recording contains it.
 * @param {Recording} recording
 */
const origin = ({ election, from }) => (election && election.lostAt >= from ? election.lostAt : from);

/**
 * @param {Recording} recording
 * @param {number} t
 */
export function replayClock(recording, t) {
  const ms = Math.abs(t - origin(recording));
  const digits = recording.to - recording.from < 100 ? 2 : 1;
  return `${t < origin(recording) ? '−' : ''}${ms.toFixed(digits)} ms`;
}

/** @param {Recording} recording */
export function replaySummary({ election, ballots }) {
  const idle = 'Idle time is hatched and compressed.';
  const { preVote, vote } = winningBallots(ballots, election);
  const began = (preVote ?? vote)?.began;
  if (!election || began === undefined) return `Every arrow is a real message. ${idle}`;
  if (!(election.lostAt < began)) return `The election took ${duration(election.t - began)}. ${idle}`;
  // A leader steps down well after its followers have lost contact, so their whole wait is then unknown.
  return `${election.sinceStepDown ? `After ${election.predecessor} stepped down, the` : 'The'} failover took ${duration(began - election.lostAt)} of waiting and ${duration(election.t - began)} of voting. ${idle}`;
}

/**
 * @param {Recording} recording
 * @param {Frame} frame
 */
export function replayLanes(recording, frame) {
  const { history, messages, ballots, axis, from, to } = recording;
  const { left, right, bottom, width, narrow, y } = frame;
  const x = (/** @type {number} */ t) => left + positionOf(recording, t) * (right - left);
  const scale = narrow ? 0.55 : 1;
  // A request that never arrived, such as a request to a crashed node, has no arrow.
  const delivered = messages.filter(({ arrived, from: sender, to: receiver }) => !Number.isNaN(arrived) && history.nodes.has(sender) && history.nodes.has(receiver));

  /** @type {{node: string, x: number, half: number, shape: Child, classes: string}[]} */
  const symbols = [
    ...ballots.map(({ candidate, began, preVote, messages: [first] }) => ({
      node: candidate, x: x(began), half: 11, classes: termClass(first.term), shape: at(0, 0, glyph(preVote ? 'pre-vote' : 'vote'), '', 0.9 * scale),
    })),
    ...delivered.filter((message) => isVote(message.request) && showsResponse(message)).map(({ to: node, replied, success, term }) => ({
      node, x: x(replied), half: 11, classes: termClass(term),
      shape: at(0, 0, [circle(0, 0, 13, 'fill-card'), glyph(success ? 'granted' : 'refused')], '', 0.78 * scale),
    })),
    ...recording.milestones.flatMap((mark) => (mark.kind === 'snapshot' ? [{ node: mark.node, x: x(mark.t), half: 10, classes: '', shape: snapshotBox(0, 0) }] : [])),
    ...(narrow ? [] : appendsOf(recording)).map(({ node, t, label, term }) => ({
      node, x: x(t), half: entryBoxWidth(label) / 2, classes: termClass(term), shape: entryBox(0, 0, label, true),
    })),
  ];
  const obstacles = symbols.map((symbol) => ({ node: symbol.node, from: symbol.x - symbol.half, to: symbol.x + symbol.half }));
  return [
    axis.slice(1).map((knot, i) => knot.t - axis[i].t > idleGap && knot.t > origin(recording) &&
      rect(x(axis[i].t) + 6 * scale, 24, x(knot.t) - x(axis[i].t) - 18 * scale, bottom - 30, 0, '', { fill: 'url(#hatching)' })),
    roleBands(history, frame, { from, to, x }, obstacles),
    h('g.arrows', null, delivered.map((message) => arrowsOf(message, x, y, scale))),
    symbols.map((symbol) => at(symbol.x, y(symbol.node), symbol.shape, symbol.classes)),
    labelLine(phasesOf(recording).map((phase) => ({ ...phase, fixed: true, x: Math.max(left, x(phase.t) - 8) })), 8, width, 'semibold', narrow ? 12 : 13),
  ];
}

/**
 * Returns when the sender stored each batch of entries that the recording replicates.
 * @param {Recording} recording
 */
function appendsOf({ history, messages }) {
  const appends = messages.filter(({ request }) => request.entries).map((message) => {
    const { log_index: previous = 0, entries = 0 } = message.request;
    return { node: message.from, t: appendTime(history, message), sent: message.sent, term: message.term, first: previous + 1, last: previous + entries };
  }).filter(({ t }) => !Number.isNaN(t));
  let covered = 0;
  return appends.sort((a, b) => a.last - b.last).flatMap((append) => {
    if (append.last <= covered) return [];
    const label = indexRange(Math.max(append.first, covered + 1), append.last);
    covered = append.last;
    return [{ ...append, label }];
  });
}

/**
 * @param {Message} message
 * @param {(t: number) => number} x
 * @param {(id: string) => number} y
 * @param {number} scale
 */
function arrowsOf(message, x, y, scale) {
  const { from, to, sent, arrived, replied, returned, success, term } = message;
  const toward = Math.sign(y(to) - y(from));
  const marked = isVote(message.request) && x(replied) - x(arrived) < 8;
  const width = isHeartbeat(message) ? 1 : 1.3;
  return [
    arrow(x(sent), y(from) + toward * 8, x(arrived), y(to), termClass(term), width, marked ? 10 * scale : 2),
    showsResponse(message) && arrow(x(replied), y(to), x(returned), y(from) + toward * 8, success ? termClass(term) : 'red', width, 1),
  ];
}

/**
 * @param {number} x1
 * @param {number} y1
 * @param {number} x2
 * @param {number} y2
 * @param {string} classes
 * @param {number} width
 * @param {number} shortfall The distance between the tip and the end point.
 */
function arrow(x1, y1, x2, y2, classes, width, shortfall) {
  const angle = Math.atan2(y2 - y1, x2 - x1);
  const [x, y] = [x2 - Math.cos(angle) * shortfall, y2 - Math.sin(angle) * shortfall];
  return h('g', { class: classes },
    line(x1, y1, x - Math.cos(angle) * 4, y - Math.sin(angle) * 4, 'stroke-solid', stroke(width)),
    path('M0 0-7-3.2v6.4z', 'fill-solid', { transform: `translate(${x.toFixed(1)} ${y.toFixed(1)}) rotate(${((angle * 180) / Math.PI).toFixed(1)})` }));
}

/**
 * Names the phases of a recording, the most important first.
 * @param {Recording} recording
 * @returns {(Omit<Label, 'x'> & {t: number})[]}
 */
function phasesOf(recording) {
  const { history, election, ballots, messages, milestones } = recording;
  const append = appendsOf(recording).at(election ? -1 : 0);
  const first = (/** @type {(message: Message) => boolean} */ test, /** @type {string} */ label) =>
    messages.filter(test).slice(0, 1).map(({ sent }) => ({ t: sent, texts: [label] }));
  return [
    ...milestones.filter(({ kind }) => kind === 'silent' || kind === 'network' || kind === 'snapshot').map((mark) => ({ ...milestoneLabel(mark), before: false, t: mark.t })),
    ...election ? [{ t: election.t, texts: [`${election.node} wins`] }] : [],
    ...ballots.toReversed().map((ballot) => {
      const { candidate, began: t } = ballot;
      if (!ballot.preVote) return { t, texts: [`${candidate} requests votes`, `${candidate}: vote`] };
      const name = `${candidate}: pre-vote`;
      if (ballot.messages[0].request.type !== 'sent') return { t, texts: [name] }; // only the candidate's own trace has the responses
      return { t, texts: [`${name} ${passes(ballot, (then) => clusterAt(history, then)) ? 'succeeds' : 'fails'}`, name] };
    }),
    ...first((message) => message.rpc === 'timeout_now', 'TimeoutNow'),
    ...first((message) => message.rpc === 'install_snapshot', 'InstallSnapshot'),
    ...first(isHeartbeat, 'Heartbeats'),
    ...append ? [{ t: Math.min(append.t, append.sent), texts: election ? ['Appends no-op, then lead', 'Appends'] : ['AppendEntries'] }] : [],
  ];
}

/**
 * Returns the times at which the phases begin, as far as there is room for them.
 * @param {Recording} recording
 * @param {Frame} frame
 */
export function replayTicks(recording, { left, right }) {
  let free = -Infinity;
  return phasesOf(recording).map(({ t }) => t).filter((t) => t >= origin(recording)).sort((a, b) => a - b).flatMap((t) => {
    const ms = t - origin(recording);
    const tick = { x: left + positionOf(recording, t) * (right - left), label: `${ms < 10 ? Number(ms.toFixed(1)) : Math.round(ms)} ms` };
    const half = textWidth(tick.label, 12.5) / 2;
    if (tick.x - half < free) return [];
    free = tick.x + half + 8;
    return [tick];
  });
}
