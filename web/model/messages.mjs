// Combines the traces of all nodes into messages. Requests carry no IDs, so a sent request is matched
// with an equal received request whose time is consistent with everything else (see clocks.mjs).

import { Clocks } from './clocks.mjs';
import { gapsOf } from './lanes.mjs';
import { settleOutages } from './outages.mjs';
import { isVote, stepsBetween } from './steps.mjs';

/** @import { History } from './history.mjs' */
/** @import { Boot, Step } from './steps.mjs' */
/** @import { RPC, TraceRecord } from './wire.mjs' */

/**
 * @typedef {object} Message
 * @property {string} from
 * @property {string} to
 * @property {RPC} rpc
 * @property {TraceRecord} request The request, as the sender or the receiver recorded it.
 * @property {Step | null} receipt The receiver's step, unless its trace lacks it.
 * @property {TraceRecord | null} response
 * @property {number} term The sender's term.
 * @property {number} sent
 * @property {number} arrived NaN if the request is not known to have arrived.
 * @property {number} replied When the receiver had stored what it had to. NaN without a response.
 * @property {number} returned NaN without a response.
 * @property {boolean} success
 */

/** @typedef {{node: string, boot: Boot, step: Step, record: TraceRecord}} Sighting */
/** @typedef {{sender: Sighting, receiver: Sighting | null} | {sender: null, receiver: Sighting}} Pair */

// A message whose sender has crashed may be known only from its arrival. It is drawn with this duration.
const assumedFlight = 0.1;
const minFlight = 0.001;

/** @param {Sighting} sighting */
const timeOf = ({ boot, step }) => step.ms + boot.offset;

/** @param {Sighting} sender */
const responseOf = ({ step }) => (step.response?.record?.error ? null : step.response);

/**
 * Returns the trace records of the steps that a function selects from each boot.
 * @param {History} history
 * @param {(boot: Boot) => Step[]} stepsOf
 * @returns {Sighting[]}
 */
function sightingsOf(history, stepsOf) {
  return [...history.nodes.values()].flatMap(({ id: node, boots }) =>
    boots.flatMap((boot) => stepsOf(boot).flatMap((step) => (step.record ? { node, boot, step, record: step.record } : []))));
}

/**
 * Returns the messages that were sent in a period, in order. It corrects the offsets of the clocks,
 * so the history must be a snapshot.
 * @param {History} history
 * @param {number} from
 * @param {number} to
 */
export function alignMessages(history, from, to) {
  const pairs = pairRecords(history, from, to);
  settleOutages(history, from);
  return pairs.map((pair) => messageOf(pair, to)).sort((a, b) => a.sent - b.sent);
}

/**
 * Returns a candidate's vote requests in a term. A node votes once per term, so a request and its
 * receipt can be matched without aligning the clocks.
 * @param {History} history
 * @param {string} candidate
 * @param {number} term
 */
export function voteMessages(history, candidate, term) {
  const isOfTerm = (/** @type {Step} */ { record }) => record?.rpc === 'request_vote' && record.request_term === term;
  const sightings = sightingsOf(history, (boot) => boot.steps.filter(isOfTerm));
  return sightings.filter(({ node, record }) => node === candidate && record.type === 'sent').map((sender) => {
    const receiver = sightings.findLast(({ node, record }) => node === sender.record.peer && record.type === 'received' && record.peer === candidate);
    return messageOf({ sender, receiver: receiver ?? null }, Infinity);
  });
}

/**
 * Matches each sent request with the nearest possible receipt, and aligns the clocks accordingly.
 * @param {History} history
 * @param {number} from
 * @param {number} to
 * @returns {Pair[]}
 */
function pairRecords(history, from, to) {
  const sightings = sightingsOf(history, (boot) => stepsBetween(boot, from, to));
  const senders = sightings.filter(({ record }) => record.type === 'sent');
  const receipts = sightings.filter(({ record }) => record.type === 'received');
  const receivers = Map.groupBy(receipts, ({ node, record }) => keyOf(record.peer, node, record));
  const clocks = new Clocks([...new Set([...senders, ...[...receivers.values()].flat()].map(({ boot }) => boot))], from);
  const candidatesOf = (/** @type {Sighting} */ { node, record }) => receivers.get(keyOf(node, record.peer, record)) ?? [];
  // The least ambiguous requests come first: those that have certainly arrived, and have few equals.
  senders.sort((a, b) => Number(!responseOf(a)) - Number(!responseOf(b)) || candidatesOf(a).length - candidatesOf(b).length);
  /** @type {Pair[]} */
  const pairs = senders.map((sender) => {
    const candidates = candidatesOf(sender);
    const distance = (/** @type {Sighting} */ receiver) => Math.abs(timeOf(receiver) - timeOf(sender));
    const returned = responseOf(sender)?.ms ?? Infinity;
    const receiver = candidates.sort((a, b) => distance(a) - distance(b)).find(({ boot, step }) =>
      clocks.narrow(sender.boot, boot, sender.step.ms - step.ms + minFlight, returned - step.ms - minFlight));
    if (receiver) candidates.splice(candidates.indexOf(receiver), 1);
    return { sender, receiver: receiver ?? null };
  });
  clocks.align();
  const unpaired = [...receivers.values()].flat().filter((receiver) => !isSenderTraced(history, receiver));
  return pairs.concat(unpaired.map((receiver) => ({ sender: null, receiver })));
}

/**
 * Reports whether the sender's trace covers the arrival of a request. If it does and yet has no such
 * request, then the request was sent before the period, for example into a cut that has now ended.
 * @param {History} history
 * @param {Sighting} receiver
 */
function isSenderTraced(history, receiver) {
  const [sender, t] = [history.nodes.get(receiver.record.peer ?? ''), timeOf(receiver)];
  if (!sender?.boots.some(({ id, offset, knownUntil }) => id && offset <= t && t <= offset + knownUntil)) return false;
  return isVote(receiver.record) || gapsOf(sender, t - assumedFlight, t).length === 0; // a gap keeps its votes
}

/**
 * @param {string | undefined} from
 * @param {string | undefined} to
 * @param {TraceRecord} record
 */
const keyOf = (from, to, record) => [from, to, record.rpc, record.request_term, record.log_index, record.entries].join(' ');

/**
 * @param {Pair} pair
 * @param {number} end The end of the period.
 * @returns {Message}
 */
function messageOf({ sender, receiver }, end) {
  const { record: request } = sender ?? receiver;
  const outcome = sender && responseOf(sender);
  // A cut or a pause holds a request back, so a response after the period does not prove an arrival within it.
  const response = outcome && (receiver || outcome.ms + sender.boot.offset <= end) ? outcome : null;
  const returned = response && sender ? response.ms + sender.boot.offset : NaN;
  const sent = sender ? timeOf(sender) : timeOf(receiver) - assumedFlight;
  const arrived = receiver ? timeOf(receiver) : (sent + returned) / 2;
  const requestTerm = request.request_term ?? 0;
  return {
    from: sender?.node ?? request.peer ?? '',
    to: receiver?.node ?? request.peer ?? '',
    rpc: request.rpc ?? 'heartbeat',
    request,
    receipt: receiver?.step ?? null,
    response: response?.record ?? null,
    term: request.rpc === 'pre_vote' ? requestTerm - 1 : requestTerm || request.term,
    sent,
    arrived,
    replied: response ? (receiver && lastWrite(receiver, returned)) ?? arrived : NaN,
    returned,
    success: Boolean(response?.record?.success),
  };
}

/**
 * The trace has no record of a response leaving, but a node responds only after it has stored its
 * vote or the entries.
 * @param {Sighting} receiver
 * @param {number} returned
 */
function lastWrite(receiver, returned) {
  const { rpc, peer, request_term: term, log_index: previous = 0, entries = 0 } = receiver.record;
  const write = stepsBetween(receiver.boot, timeOf(receiver), returned - minFlight).findLast(({ record }) => (rpc === 'request_vote'
    ? record?.stored_term === term && (record?.stored === 'term' || record?.peer === peer)
    : entries > 0 && record?.stored === 'append' && (record.log_index ?? 0) <= previous + entries));
  return write ? write.ms + receiver.boot.offset : null;
}
