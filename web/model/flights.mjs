// Determines which messages are in flight at a time, and how far they have come.

import { currentBallot } from './ballot.mjs';
import { isRejection, lastIndexOf } from './progress.mjs';
import { isHeartbeat, positionOf, showsResponse } from './recording.mjs';
import { isVote, stepsBetween } from './steps.mjs';

/** @import { Glyph } from '../view/shapes.mjs' */
/** @import { Cluster } from './cluster.mjs' */
/** @import { History } from './history.mjs' */
/** @import { Recording } from './recording.mjs' */
/** @import { TraceRecord } from './wire.mjs' */

/**
 * @typedef {object} Flight
 * @property {string} from
 * @property {string} to
 * @property {Glyph} glyph
 * @property {string} label The text inside the symbol.
 * @property {string} caption The text beside the symbol.
 * @property {number} term
 * @property {number} progress From 0 to 1.
 * @property {boolean} lost Whether the message does not arrive.
 */

/** A real flight is too fast to see, so outside of a replay it is stretched to this many milliseconds. */
export const flightTime = 300;

// Of the messages of one kind on one link, only the first in each period of this length is drawn.
const heartbeatSample = 500;
const appendSample = 2 * flightTime;

/**
 * @param {TraceRecord} request
 * @returns {Pick<Flight, 'glyph' | 'label' | 'caption'>}
 */
function requestSymbol({ rpc, log_index: previous = 0, entries = 0 }) {
  if (rpc === 'pre_vote' || rpc === 'request_vote') return { glyph: rpc === 'pre_vote' ? 'pre-vote' : 'vote', label: '', caption: '' };
  if (rpc === 'install_snapshot') return { glyph: 'append', label: 'snapshot', caption: '' };
  if (rpc === 'timeout_now') return { glyph: 'append', label: 'TimeoutNow', caption: '' };
  if (entries === 0) return { glyph: 'heartbeat', label: '', caption: '' };
  return { glyph: 'append', label: indexRange(previous + 1, previous + entries), caption: '' };
}

/**
 * Returns, for example, "12" or "13–14". A long range is shortened to its last index.
 * @param {number} first
 * @param {number} last
 */
export const indexRange = (first, last) => (first === last ? `${last}` : last < 1000 ? `${first}–${last}` : `…${last}`);

/**
 * @param {TraceRecord} request
 * @param {boolean} success
 * @returns {Pick<Flight, 'glyph' | 'label' | 'caption'>}
 */
function responseSymbol(request, success) {
  if (isVote(request)) {
    const caption = `${request.rpc === 'pre_vote' ? 'Pre-vote' : 'Vote'} ${success ? 'granted' : 'refused'}`;
    return { glyph: success ? 'granted' : 'refused', label: '', caption };
  }
  if (!success) return { glyph: 'refused', label: '', caption: 'rejected' };
  return { glyph: 'stored', label: '', caption: request.entries ? `stored ${lastIndexOf(request)}` : '' };
}

/**
 * Returns the stretched flights at the time of the cluster. A response starts when its request has arrived.
 * @param {History} history
 * @param {Cluster} cluster
 * @returns {Flight[]}
 */
export function liveFlights(history, { t, nodes, blocked }) {
  /** @type {Flight[]} */
  const flights = [];
  for (const { id: from, boots } of history.nodes.values()) {
    const boot = boots.findLast(({ offset }) => offset <= t);
    if (!boot) continue;
    const sampled = new Set();
    for (const { ms, record, response } of stepsBetween(boot, t - 2 * flightTime - appendSample, t)) {
      if (record?.type !== 'sent') continue;
      const isEmpty = record.rpc === 'heartbeat' || (record.rpc === 'append_entries' && !record.entries);
      const isIdle = isEmpty && !isRejection(response?.record);
      // In manual mode, the empty requests are the only heartbeats.
      if (isIdle && record.rpc === 'append_entries' && !boot.manual) continue;
      const to = record.peer ?? '';
      const sample = `${to} ${isIdle || record.rpc} ${Math.floor(ms / (isIdle ? heartbeatSample : appendSample))}`;
      if (sampled.has(sample)) continue;
      sampled.add(sample);
      const progress = (t - boot.offset - ms) / flightTime;
      // A cut or a pause holds a request back, so its response may come long after the time that is shown.
      const answer = response && !response.record?.error && response.ms + boot.offset <= t ? response.record : null;
      const silent = nodes.find(({ id }) => id === to)?.presence !== 'up';
      if (progress < 1) {
        flights.push({ from, to, ...requestSymbol(record), term: record.term, progress, lost: !answer && (silent || blocked(from, to)) });
      } else if (progress < 2 && answer && !isIdle) {
        const symbol = responseSymbol(record, Boolean(answer.success));
        flights.push({ from: to, to: from, ...symbol, term: record.term, progress: progress - 1, lost: false });
      }
    }
  }
  return flights.filter((flight) => !flights.some((other) => other !== flight && hides(other, flight)));
}

/**
 * Two messages on one link would cover each other, so a heartbeat gives way to any other message.
 * Of the messages that a node loses at the same time, one is enough to show that it tries.
 * @param {Flight} a
 * @param {Flight} b
 */
function hides(a, b) {
  if (a.lost && b.lost && a.from === b.from) return a.to < b.to;
  const sameLink = (a.from === b.from && a.to === b.to) || (a.from === b.to && a.to === b.from);
  return sameLink && b.glyph === 'heartbeat' && a.glyph !== 'heartbeat';
}

/**
 * Returns the flights of a recording at the time of the cluster. A lost vote request stays visible
 * for as long as its ballot does.
 * @param {Recording} recording
 * @param {Cluster} cluster
 * @returns {Flight[]}
 */
export function recordedFlights(recording, cluster) {
  const { t } = cluster;
  const x = (/** @type {number} */ time) => positionOf(recording, time);
  const ballot = currentBallot(recording.ballots, cluster, recording.election);
  return recording.messages.flatMap(/** @returns {Flight[]} */ (message) => {
    const { from, to, request, term, sent, arrived, replied, returned } = message;
    if (Number.isNaN(arrived)) {
      const visible = sent <= t && (isVote(request) ? ballot?.messages.includes(message) : x(t) - x(sent) < 0.1);
      return visible ? [{ from, to, ...requestSymbol(request), term, progress: Math.min(1, (x(t) - x(sent)) * 30), lost: true }] : [];
    }
    if (sent <= t && t < arrived) {
      const caption = isHeartbeat(message) ? { caption: 'Heartbeat' } : {};
      return [{ from, to, ...requestSymbol(request), ...caption, term, progress: (x(t) - x(sent)) / (x(arrived) - x(sent)), lost: false }];
    }
    if (!showsResponse(message) || t < replied || t >= returned) return [];
    const progress = (x(t) - x(replied)) / (x(returned) - x(replied));
    return [{ from: to, to: from, ...responseSymbol(request, message.success), term, progress, lost: false }];
  });
}
