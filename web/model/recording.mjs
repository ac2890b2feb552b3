// A recording is a short period that is replayed message by message. Its axis gives every message
// room and compresses idle time, because an election is a second of waiting and milliseconds of work.

import { roundsOf, winningBallots } from './ballot.mjs';
import { clusterAt } from './cluster.mjs';
import { limitTo, offsetsOf, redateLog, snapshot } from './history.mjs';
import { alignMessages } from './messages.mjs';
import { boundOf, milestones } from './milestones.mjs';
import { isRejection, lastIndexOf } from './progress.mjs';
import { isVote, lastAtMost, stepsBetween } from './steps.mjs';

/** @import { Ballot } from './ballot.mjs' */
/** @import { History } from './history.mjs' */
/** @import { Message } from './messages.mjs' */
/** @import { Election, Milestone } from './milestones.mjs' */
/** @import { Step } from './steps.mjs' */
/** @import { Member } from './wire.mjs' */

/** @typedef {{t: number, x: number}} Knot A time, and its position on the axis from 0 to 1. */

/**
 * @typedef {object} Recording
 * @property {History} history A snapshot with aligned clocks.
 * @property {Election | null} election
 * @property {Message[]} messages
 * @property {Ballot[]} ballots
 * @property {Milestone[]} milestones
 * @property {Knot[]} axis
 * @property {number} from
 * @property {number} to
 */

/** A pause between two events that is longer than this counts as idle time. */
export const idleGap = 25;

const longestPrelude = 5000;
const longestFlush = 10_000;
const mostOtherRounds = 5;
const mostMessages = 24;

/**
 * Reports whether a message carries no entries and changes nothing.
 * @param {Message} message
 */
export const isHeartbeat = ({ rpc, request, response }) => (rpc === 'heartbeat' || (rpc === 'append_entries' && !request.entries)) && !isRejection(response);

/**
 * Reports whether the response to a message is drawn.
 * @param {Message} message
 */
export const showsResponse = (message) => !isHeartbeat(message) && !Number.isNaN(message.returned);

/**
 * Records an election, from the last heartbeats of the old leader to the first entries of the new one.
 * @param {History} source
 * @param {Election} wanted
 * @returns {Recording}
 */
export function recordElection(source, wanted) {
  const history = snapshot(source);
  const isWanted = (/** @type {Milestone} */ one) => one.kind === 'elected' && one.term === wanted.term;
  const locate = () => /** @type {Election} */ (milestones(history, Infinity).find(isWanted) ?? wanted);
  alignAround(history, ...periodOf(wanted));
  const all = alignMessages(history, ...periodOf(locate()));
  const election = locate();

  const relevant = roundsOf(all).filter((round) => round.began <= election.t && round.term <= election.term);
  const { vote, preVote } = winningBallots(relevant, election);
  // Of many attempts, the first one and the last ones are enough.
  const others = relevant.filter((round) => round !== vote && round !== preVote).filter((_, i, rounds) => i === 0 || i > rounds.length - mostOtherRounds);
  const ballots = relevant.filter((round) => round === vote || round === preVote || others.includes(round));
  limitTo(history, membersOf(history, election, vote));
  const firstVote = ballots[0]?.began ?? election.t;
  const prelude = all.filter((message) => message.term < election.term && message.arrived < firstVote);
  const heartbeats = perLink(prelude.filter((message) => message.rpc === 'heartbeat').reverse(), 2);
  const appends = perLink(all.filter((message) => message.term === election.term && (message.request.entries || isRejection(message.response))), 2);
  const messages = [...heartbeats, ...prelude.filter(({ rpc }) => rpc === 'timeout_now'), ...ballots.flatMap((round) => round.messages), ...appends];
  return recordingOf(history, messages.sort((a, b) => a.sent - b.sent), ballots, election);
}

/**
 * @param {Election} election
 * @returns {[number, number]}
 */
const periodOf = ({ t, lostAt }) => [Math.max(t - longestPrelude, lostAt - 250 || t - 2500), t + 250];

/**
 * Aligns the clocks before a period is chosen. Until then, two clocks can disagree by the round trip
 * of a poll, so the receipt of a request can seem to be that far outside the period.
 * @param {History} history
 * @param {number} from
 * @param {number} to
 */
function alignAround(history, from, to) {
  const nodes = [...history.nodes.values()];
  const offsets = nodes.map(offsetsOf);
  const roundTrips = nodes.flatMap((node) => node.boots).map((boot) => boot.roundTrip);
  const error = Math.max(0, ...roundTrips.filter(Number.isFinite));
  alignMessages(history, from - error, to + error);
  nodes.forEach((node, i) => redateLog(node, offsets[i]));
}

/**
 * Returns the members at the time of an election. If that was before the web UI first read the
 * members, the voters are the winner and the nodes that it asked.
 * @param {History} history
 * @param {Election} election
 * @param {Ballot | undefined} vote
 * @returns {Member[]}
 */
function membersOf(history, { node: winner, t }, vote) {
  const known = history.memberships.findLast(({ from }) => from <= t);
  if (known) return known.members;
  const voters = [winner, ...vote?.messages.map(({ to }) => to) ?? []];
  const running = [...history.nodes.values()].filter(({ boots }) => boots[0]?.offset <= t).map(({ id }) => id);
  return [...new Set([...voters, ...running])].map((id) =>
    ({ id, address: history.nodes.get(id)?.address ?? '', suffrage: voters.includes(id) ? 'voter' : 'nonvoter' }));
}

/**
 * Records the next exchange of entries, snapshots or votes in a direction from a time. If there is none, it
 * records the heartbeats around that time. It returns null if the traces have no messages.
 * @param {History} source
 * @param {number} t
 * @param {1 | -1} direction
 */
export function recordExchange(source, t, direction) {
  const history = snapshot(source);
  const found = [...history.nodes.values()].flatMap((node) => node.boots).flatMap((boot) => {
    const steps = direction > 0 ? stepsBetween(boot, t, Infinity) : stepsBetween(boot, -Infinity, t).reverse();
    const step = steps.find(({ record, response }) =>
      record?.type === 'sent' && (record.entries || isVote(record) || record.rpc === 'install_snapshot' || isRejection(response?.record)));
    return step ? [() => step.ms + boot.offset] : [];
  });
  const locate = found.sort((a, b) => direction * (a() - b()))[0] ?? (() => t - 100);
  alignAround(history, locate() - 100, locate() + 100);
  const centre = locate();
  const all = alignMessages(history, centre - 100, centre + 100);
  const important = all.filter((message) => !isHeartbeat(message));
  const byDistance = (important.length > 0 ? important : all).toSorted((a, b) => Math.abs(a.sent - centre) - Math.abs(b.sent - centre));
  const messages = byDistance.slice(0, mostMessages).sort((a, b) => a.sent - b.sent);
  return messages.length > 0 ? recordingOf(history, messages, roundsOf(messages), null) : null;
}

/**
 * Returns the first messages that have arrived over each link.
 * @param {Message[]} messages
 * @param {number} most
 */
function perLink(messages, most) {
  /** @type {Message[]} */
  const kept = [];
  for (const message of messages) {
    const others = kept.filter(({ from, to }) => from === message.from && to === message.to);
    if (!Number.isNaN(message.arrived) && others.length < most) kept.push(message);
  }
  return kept;
}

/**
 * @param {History} history
 * @param {Message[]} messages
 * @param {Ballot[]} ballots
 * @param {Election | null} election
 * @returns {Recording}
 */
function recordingOf(history, messages, ballots, election) {
  const flights = flightsOf(messages);
  const times = [...flights.flat(), ...messages.map(({ sent }) => sent), ...ballots.map(({ began }) => began), ...election ? [election.t] : []];
  const boots = [...history.nodes.values()].flatMap((node) => node.boots);
  const last = Math.max(...times);
  const first = Math.min(...times);
  const changes = boots.flatMap((boot) => boot.changes.map(({ ms }) => ms + boot.offset));
  const appends = messages.filter((message) => message.request.entries).map((message) => appendTime(history, message)).filter(Number.isFinite);
  const from = Math.min(first, ...appends, ...changes.filter((t) => t < first && t > first - idleGap)) - 0.2;
  const to = commitTime(history, messages, Math.max(last, ...appends)) + 0.2;
  const marks = milestones(history, to).filter((mark) => mark.t >= from && !boundOf(mark));
  const events = [...times, ...appends, ...changes, ...marks.map(({ t }) => t)].filter((t) => from < t && t < to);
  return { history, election, messages, ballots, milestones: marks, axis: axisOf([from, ...events, to], flights, election?.lostAt ?? NaN), from, to };
}

/**
 * Returns when the sender of an AppendEntries stored its last entry, or when it sent the request if
 * that was much later. A leader sends an entry while it flushes, so the time can also be after the
 * request. It is NaN if the trace does not show the end of that flush.
 * @param {History} history
 * @param {Message} message
 */
export function appendTime(history, { from, sent, request }) {
  const index = lastIndexOf(request);
  const isFlushing = request.type === 'sent' && request.last_index < index;
  const storesEntry = (/** @type {Step} */ { record }) => {
    const { stored, term, log_index: first = 0, entries = 0 } = record ?? {};
    return stored === 'append' && term === request.request_term && first <= index && index < first + entries;
  };
  for (const boot of history.nodes.get(from)?.boots ?? []) {
    const step = stepsBetween(boot, sent - idleGap, sent + longestFlush).find(storesEntry);
    if (step) return step.ms + boot.offset;
  }
  return isFlushing ? NaN : sent;
}

/**
 * Returns when the leader first reported the recorded entries as committed, if that was soon after
 * the last message or flush. Otherwise it returns the time of that last event.
 * @param {History} history
 * @param {Message[]} messages
 * @param {number} last
 */
function commitTime(history, messages, last) {
  const append = messages.findLast((message) => message.request.entries);
  const index = (append?.request.log_index ?? 0) + (append?.request.entries ?? 0);
  const sender = clusterAt(history, last).nodes.find(({ id }) => id === append?.from);
  if (!sender || sender.commit >= index) return last;
  for (const boot of history.nodes.get(sender.id)?.boots ?? []) {
    const step = stepsBetween(boot, last, last + 150).find(({ state }) => state.commit >= index);
    if (step) return step.ms + boot.offset;
  }
  return last;
}

/**
 * Returns the start and the end of every request and response that is drawn.
 * @param {Message[]} messages
 */
export const flightsOf = (messages) => messages.filter(({ arrived }) => !Number.isNaN(arrived)).flatMap((message) =>
  (showsResponse(message) ? [[message.sent, message.arrived], [message.replied, message.returned]] : [[message.sent, message.arrived]]));

/**
 * The distance between two events grows with the logarithm of the time between them, and every
 * flight has a minimum width. The heartbeats before the loss of the leader get little room.
 * @param {number[]} events
 * @param {number[][]} flights
 * @param {number} lostAt
 * @returns {Knot[]}
 */
function axisOf(events, flights, lostAt) {
  const times = [...new Set(events)].sort((a, b) => a - b);
  const positions = new Map([[times[0], 0]]);
  let x = 0;
  for (let i = 1; i < times.length; i++) {
    const gap = times[i] - times[i - 1];
    const prelude = times[i] <= lostAt;
    if (i === 1 || i === times.length - 1) x += 2;
    else if (prelude) x += 0.1;
    else if (gap > idleGap) x += times[i - 1] - lostAt < idleGap ? 13 : 7;
    else x += 0.1 + 0.35 * Math.log2(1 + gap / 0.2);
    for (const [start, end] of flights) if (end === times[i]) x = Math.max(x, (positions.get(start) ?? 0) + (prelude ? 1.8 : 4));
    positions.set(times[i], x);
  }
  return [...positions].map(([t, position]) => ({ t, x: position / x }));
}

/**
 * @param {Knot[]} axis
 * @param {keyof Knot} known
 * @param {keyof Knot} wanted
 * @param {number} value
 */
function interpolate(axis, known, wanted, value) {
  const i = Math.min(axis.length - 2, Math.max(0, lastAtMost(axis, (knot) => knot[known], value)));
  const [a, b] = [axis[i], axis[i + 1]];
  const fraction = Math.min(1, Math.max(0, (value - a[known]) / (b[known] - a[known])));
  return a[wanted] + fraction * (b[wanted] - a[wanted]);
}

/**
 * @param {Recording} recording
 * @param {number} t
 */
export const positionOf = ({ axis }, t) => interpolate(axis, 't', 'x', t);

/**
 * @param {Recording} recording
 * @param {number} x
 */
export const timeAt = ({ axis }, x) => interpolate(axis, 'x', 't', x);

/**
 * Returns the time that is halfway between two times on the axis.
 * @param {Recording} recording
 * @param {number} start
 * @param {number} end
 */
export const halfway = (recording, start, end) => timeAt(recording, (positionOf(recording, start) + positionOf(recording, end)) / 2);
