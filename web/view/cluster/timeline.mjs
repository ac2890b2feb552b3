// The Timeline card: roles and entries over time, and the controls of the player.

import { clusterAt, votersReached } from '../../model/cluster.mjs';
import { indexRange } from '../../model/flights.mjs';
import { burstsOf, gapsOf } from '../../model/lanes.mjs';
import { boundOf, lastElection, milestones } from '../../model/milestones.mjs';
import { slowdowns } from '../../model/player.mjs';
import { positionOf, timeAt } from '../../model/recording.mjs';
import { duration, number } from '../../model/words.mjs';
import { labAdvice } from '../../net/commands.mjs';
import { button, cardHead, iconButton, segments } from '../controls.mjs';
import { showDialog } from '../dialogs.mjs';
import { h } from '../dom.mjs';
import { circle, drawing, icon, line, pill, rect, stroke, termClass, text, textWidth } from '../shapes.mjs';
import { entryBox, entryBoxWidth, frameOf, hatching, labelLine, laneNames, milestoneLabel, roleBands, snapshotBox } from './lanes.mjs';
import { replayClock, replayLanes, replaySummary, replayTicks } from './replay.mjs';

/** @import { App } from '../../app.mjs' */
/** @import { Milestone } from '../../model/milestones.mjs' */
/** @import { Player } from '../../model/player.mjs' */
/** @import { Child } from '../dom.mjs' */
/** @import { Frame } from './lanes.mjs' */

/** @type {[number, string][]} */
const spans = [[6000, '6 s'], [60_000, '60 s'], [300_000, '5 min']];

/** The marks of the timeline get their labels in this order, and the latest first. */
const importance = { elected: 0, silent: 0, network: 0, returned: 1, snapshot: 1, 'stepped-down': 2, fault: 2, 'fault-ended': 3 };

/**
 * @param {App} app
 * @param {number} width
 * @param {number} height
 * @param {(keys: unknown[], draw: () => Child) => Child} cached Returns the last drawing while the keys stay the same.
 */
export function timelineCard(app, width, height, cached) {
  const { player, layout: { narrow } } = app;
  const { recording } = player;
  const frame = frameOf([...player.shown.nodes.keys()], width, height, narrow);
  const lanes = cached([recording, player.past, player.span, player.live && Math.floor(player.end / (player.span > 6000 ? 200 : 60)), width, height], () =>
    h('g', null, hatching(), laneNames(frame), recording ? replayLanes(recording, frame) : liveLanes(player, frame)));
  const subtitle = recording ? replaySummary(recording) : `Roles and log entries over time.${app.cluster.lab ? ' Drag the handle to go back.' : ''}`;
  return h('section.card.time', { 'aria-label': 'Timeline', tabindex: -1 },
    cardHead('Timeline', h('span.wide', null, subtitle), h('span.row.push.controls', null, recording ? replayControls(app) : liveControls(app))),
    scrubber(app, frame, lanes, height));
}

/** @param {App} app */
function liveControls(app) {
  const { player, cluster } = app;
  const replay = () => {
    const election = lastElection(milestones(app.history, performance.now()));
    const obstacle = cluster.lab
      ? `The traces contain no election. ${cluster.manual ? 'Click a node and choose “Time out now”.' : 'Crash the leader, or make another node the leader.'}`
      : `A replay needs the messages of Raft, which nodes record only with --lab. ${labAdvice(app.api)}`;
    if (!election) return showDialog({ title: 'Replay last election', body: h('p', null, obstacle) });
    player.replayElection(election);
    return app.focus('.play');
  };
  const setSpan = (/** @type {number} */ span) => {
    player.span = span;
    if (!player.live) player.seek(player.t);
  };
  const pauses = player.live || player.playing;
  return [
    segments('Time span', spans, player.span, setSpan, 'wide'),
    cluster.lab && iconButton(pauses ? 'pause' : 'play', pauses ? 'Pause' : 'Play', () => player.toggle(), { key: 'toggle', class: 'wide' }),
    player.live
      ? button('Replay last election', replay, { key: 'last', icon: 'replay', class: cluster.lab && cluster.term > 2 && !app.run && 'main' })
      : button('Back to live', () => player.goLive(), { key: 'last' }),
  ];
}

/** @param {App} app */
function replayControls({ player }) {
  const onchange = (/** @type {Event} */ event) => { player.slowdown = Number(/** @type {HTMLSelectElement} */ (event.target).value); };
  return [
    h('span.row.transport', { key: 'transport' },
      iconButton('previous', 'Previous message', () => player.step(-1), { 'data-repeats': true }),
      button(player.playing ? 'Pause' : 'Play', () => player.toggle(), { icon: player.playing ? 'pause' : 'play', class: 'main play' }),
      iconButton('next', 'Next message', () => player.step(1), { 'data-repeats': true })),
    h('span.speed.wide', { key: 'speed' },
      h('select.btn', { 'aria-label': 'Speed', value: String(player.slowdown), onchange },
        slowdowns.map((factor) => h('option', { value: String(factor) }, `${number(factor)}× slower`))),
      icon('down')),
    button('Back to live', () => player.goLive(), { key: 'last' }),
  ];
}

/**
 * @param {number} span
 * @param {Frame} frame
 */
function liveTicks(span, { left, right, narrow }) {
  const divisions = span > 60_000 ? 5 : narrow ? 3 : 6;
  return Array.from({ length: divisions }, (_, i) => {
    const seconds = (span / 1000 / divisions) * (divisions - i);
    return { x: left + (i / divisions) * (right - left), label: span > 60_000 ? `−${seconds / 60} min` : `−${seconds} s` };
  });
}

/**
 * @param {Player} player
 * @param {Frame} frame
 */
function liveLanes({ shown: history, span, end: to }, frame) {
  const { left, right, bottom, width, narrow, y } = frame;
  const from = to - span;
  const x = (/** @type {number} */ t) => left + ((t - from) / span) * (right - left);
  const all = milestones(history, to, from - 60_000); // a failover counts from a cut before it
  const marks = all.filter((mark) => mark.t >= from && !boundOf(mark) && (mark.kind !== 'stepped-down' || mark.alone)).slice(-40);
  const labels = marks.toReversed().sort((a, b) => importance[a.kind] - importance[b.kind])
    .map((mark) => ({ ...milestoneLabel(mark), x: x(mark.t) + (milestoneLabel(mark).before ? -2 : 2) }));
  const bursts = burstsOf(history, from, to, (span * (narrow ? 7 : 14)) / (right - left), span <= 6000)
    .map((burst) => ({ ...burst, label: indexRange(burst.first, burst.last), x: Math.min(x(burst.t), right - 4) }));
  const snapshots = marks.flatMap((mark) => (mark.kind === 'snapshot' && history.nodes.has(mark.node) ? [{ node: mark.node, x: x(mark.t) }] : []));
  const boxed = narrow ? [] : withRoom(bursts, right).filter((burst) =>
    snapshots.every((mark) => mark.node !== burst.leader || Math.abs(mark.x - burst.x) > entryBoxWidth(burst.label) / 2 + 10));
  const obstacles = [
    ...boxed.map((burst) => ({ node: burst.leader, from: burst.x - entryBoxWidth(burst.label) / 2, to: burst.x + entryBoxWidth(burst.label) / 2 })),
    ...snapshots.map((mark) => ({ node: mark.node, from: mark.x - 10, to: mark.x + 10 })),
  ];
  const cluster = clusterAt(history, to);
  const stranded = cluster.nodes.map(({ id }) => id).filter((id) => votersReached(cluster, id).length < cluster.majority);
  return [
    h('g', null, liveTicks(span, frame).map((tick) => line(tick.x, 24, tick.x, bottom, 'stroke-line'))),
    h('g', null, [...history.nodes.values()].map((node) => gapsOf(node, from, to).map((gap) =>
      rect(x(gap.from), y(node.id) - 11, x(gap.to) - x(gap.from), 22, 0, 'gap', { fill: 'url(#hatching)' })))),
    h('g', null, splitLines(all, frame, from, x)),
    h('g', null, marks.map((mark) => line(x(mark.t), 18, x(mark.t), bottom, milestoneLabel(mark).bad ? 'stroke-bad' : 'stroke-ink-3', stroke(1, '2 3')))),
    h('g', null, roleBands(history, frame, { from, to, x }, obstacles, stranded)),
    h('g', null, bursts.filter((burst) => narrow || bursts.length < 24 || boxed.includes(burst)).map((burst) => {
      const levels = [burst.leader, ...burst.followers].map(y);
      return h('g', { class: termClass(burst.term) },
        !narrow && line(burst.x, Math.min(...levels), burst.x, Math.max(...levels), 'stroke-solid', { ...stroke(1.2), opacity: 0.55 }),
        burst.followers.map((id) => circle(burst.x, y(id), narrow ? 2.5 : 3.5, burst.committed ? 'fill-solid' : 'fill-card stroke-solid', stroke(1.5))));
    })),
    h('g', null, snapshots.map((mark) => snapshotBox(mark.x, y(mark.node)))),
    h('g', null, boxed.map((burst) => h('g', { class: termClass(burst.term) }, entryBox(burst.x, y(burst.leader), burst.label, burst.committed)))),
    h('g', null, labelLine(labels, 8, width, 'semibold', narrow ? 12 : 13)),
  ];
}

/**
 * Returns the bursts that get a box. If there are many, the boxes leave room for the label of their band.
 * @template {{x: number, label: string, leader: string}} T
 * @param {T[]} bursts
 * @param {number} right
 */
function withRoom(bursts, right) {
  /** @type {T[]} */
  const kept = [];
  const gap = bursts.length > 16 ? 100 : 1;
  for (const burst of bursts) {
    const previous = kept.findLast(({ leader }) => leader === burst.leader);
    const half = entryBoxWidth(burst.label) / 2;
    if (burst.x + half > right + 20) continue;
    if (!previous || burst.x - half > previous.x + entryBoxWidth(previous.label) / 2 + gap) kept.push(burst);
  }
  return kept;
}

/**
 * Draws a line between neighbouring lanes for as long as they were on different sides of a split.
 * @param {Milestone[]} all
 * @param {Frame} frame
 * @param {number} from
 * @param {(t: number) => number} x
 */
function splitLines(all, { ids, y, left, right }, from, x) {
  const changes = all.filter((mark) => mark.kind === 'network');
  return changes.map((mark, i) => {
    const next = changes[i + 1];
    if (next?.t < from) return null;
    return ids.slice(1).map((id, k) => {
      const level = (y(id) + y(ids[k])) / 2;
      return mark.cutOff.includes(id) !== mark.cutOff.includes(ids[k]) &&
        line(Math.max(left, x(mark.t)), level, next ? x(next.t) : right, level, 'stroke-bad', stroke(1.5, '6 4'));
    });
  });
}

/**
 * Draws the lanes with the handle on top. The whole drawing is a slider.
 * @param {App} app
 * @param {Frame} frame
 * @param {Child} lanes
 * @param {number} height
 */
function scrubber({ player, cluster }, frame, lanes, height) {
  const { left, right, bottom, width, narrow } = frame;
  const { recording, t, end, span } = player;
  const fraction = recording ? positionOf(recording, t) : 1 - (end - t) / span;
  const x = left + fraction * (right - left);
  const label = player.live ? 'Live' : recording ? replayClock(recording, t) : end - t < 1 ? '0 s' : `−${duration(end - t)}`;
  const labelWidth = textWidth(label) + 15;
  const labelX = Math.min(x, width - labelWidth / 2);
  const ticks = (recording ? replayTicks(recording, frame) : liveTicks(span, frame))
    .filter((tick) => Math.abs(tick.x - labelX) > (labelWidth + textWidth(tick.label)) / 2);

  const seek = (/** @type {number} */ to) => player.seek(player.recording ? timeAt(player.recording, to) : player.end - (1 - to) * span);
  const drag = (/** @type {PointerEvent} */ event) => {
    const slider = /** @type {HTMLElement} */ (event.currentTarget);
    const box = slider.getBoundingClientRect();
    // Older versions of WebKit ignore the zoom in a rectangle. In other browsers, this factor is 1.
    const scale = document.body.getBoundingClientRect().width / document.documentElement.clientWidth;
    const to = (((event.clientX * scale - box.left) / box.width) * width - left) / (right - left);
    if (event.type === 'pointerdown') {
      // A finger that scrolls the page must not rewind it, so it has to start on the track.
      if (event.button !== 0 || (event.pointerType === 'touch' && ((event.clientY * scale - box.top) / box.height) * height < bottom - 20)) return;
      slider.setPointerCapture(event.pointerId);
    }
    if (!slider.hasPointerCapture(event.pointerId)) return;
    if (event.type === 'pointerup' && to >= 1 && !player.recording) player.goLive();
    else seek(to);
  };
  const onkeydown = (/** @type {KeyboardEvent} */ event) => {
    const to = new Map([['Home', 0], ['End', 1], ['PageDown', fraction - 0.1], ['PageUp', fraction + 0.1],
      ['ArrowDown', fraction - 0.01], ['ArrowUp', fraction + 0.01]]).get(event.key);
    if (to === undefined) return;
    event.preventDefault();
    if (to >= 1 && !recording) player.goLive();
    else seek(to);
  };
  const slider = cluster.lab && {
    role: 'slider', tabindex: 0, 'aria-label': 'Moment that is shown', 'aria-valuenow': Math.round(100 * fraction), 'aria-valuetext': label,
    onpointerdown: drag, onpointermove: drag, onpointerup: drag, onkeydown,
  };
  return h('div.scrubber', slider || null, drawing(width, height, [
    lanes,
    h('g', null, ticks.map((tick) => text(tick.x, bottom + 20, tick.label, 'middle fill-ink-3', 12.5))),
    h('g', null,
      !player.live && rect(x, 22, width - x, bottom - 26, 0, 'fill-card', { opacity: 0.55 }),
      rect(left, bottom - 2, right - left, 4, 2, 'fill-pick'),
      rect(left, bottom - 2, x - left, 4, 2, 'fill-wire'),
      line(x, 24, x, bottom, 'stroke-ink', stroke(2)),
      cluster.lab && circle(x, bottom, 8, 'handle fill-card stroke-ink', stroke(3)),
      narrow && player.live ? text(width, bottom + 20, label, 'end bold', 12.5) : pill(labelX, bottom + 21, labelWidth, label)),
  ]));
}
