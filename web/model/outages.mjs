// Tracks when a node was silent, and whether the process control has confirmed the reason.
//
// An outage begins at the node's last sign of life. The time at which the browser noticed the silence
// only ends the search for that sign, and never becomes the time of the outage.

import { stepIndex } from './steps.mjs';

/** @import { History, NodeHistory } from './history.mjs' */
/** @import { Boot, Step } from './steps.mjs' */

/** @typedef {'unreachable' | 'down' | 'paused' | 'stopped'} Silence */

/**
 * The last record of one trace that shows the node alive. It outlasts the step that it was found in.
 * @typedef {object} Sign
 * @property {number} ms The time on the clock of that trace, whose offset can still be corrected.
 * @property {boolean} regular Whether the trace would show the next message, had there been one.
 * @property {boolean} led Whether the record shows the node as the leader.
 */

/**
 * @typedef {object} Outage
 * @property {Silence} state
 * @property {number} earliest The outage began no earlier than this. It is -Infinity if the browser has never reached the node.
 * @property {number} latest The outage began no later than this.
 * @property {Record<string, Sign>} signs By node and boot. The object is replaced, never modified.
 * @property {number} from The last sign of life between those bounds.
 * @property {boolean} dated Whether the outage is known to have begun soon after that sign.
 * @property {boolean} led Whether the last message that a peer received from the node was a leader's.
 * @property {number} to The first sign of life after the bounds, or Infinity.
 * @property {boolean} commanded Whether the process control caused the outage.
 * @property {number} [confirmed] When the browser last asked the process control, and learned of this state.
 * @property {number} [revoked] When the process control found the process running again.
 */

/** An event counts as dated if its bounds are closer than this. Polling takes that long to notice a pause. */
export const precision = 3000;

const maxOutages = 256;
const shortestOutage = 500;

/** @param {Outage} outage */
export const endsProcess = ({ state }) => state === 'down' || state === 'stopped';

/**
 * Notes that a node fell silent between two times.
 * @param {History} history
 * @param {NodeHistory} node
 * @param {Pick<Outage, 'state' | 'earliest' | 'latest' | 'commanded' | 'confirmed'>} news
 */
export function addOutage(history, node, news) {
  const { state, earliest, latest, commanded, confirmed } = news;
  const known = node.outages.findLast((outage) => outage.earliest <= latest && outage.to > latest);
  const explains = known?.state === 'unreachable' && (!commanded || earliest <= known.latest);
  if (!known || known.revoked || !(state === 'unreachable' || state === known.state || explains)) {
    const since = Math.min(latest, Math.max(earliest, known?.revoked ?? known?.confirmed ?? known?.earliest ?? -Infinity));
    const outages = [...node.outages, { ...news, earliest: since, signs: {}, from: since, dated: false, led: false, to: Infinity }];
    node.outages = outages.sort((a, b) => a.earliest - b.earliest).slice(-maxOutages);
  } else if (state !== 'unreachable') {
    // Until the process control has been asked, the node may have been running out of the browser's sight.
    if (!commanded && known.confirmed === undefined) known.latest = Math.max(known.latest, confirmed ?? -Infinity);
    if (commanded && explains) Object.assign(known, { earliest: Math.max(known.earliest, earliest), latest: Math.min(known.latest, latest), signs: {} });
    Object.assign(known, { state, commanded: known.commanded || commanded, confirmed: confirmed ?? known.confirmed });
  }
  settleOutages(history, Math.min(latest, confirmed ?? latest, explains ? known.latest : latest));
}

/**
 * Notes that the process of a silent node is running. If the node stays silent, the reason is unknown again.
 * @param {NodeHistory} node
 * @param {number} t
 */
export function addRunning(node, t) {
  const last = node.outages.at(-1);
  if (last && last.state !== 'unreachable' && last.latest < t) last.revoked = t;
}

/**
 * Recomputes the ends of the outages, and the beginnings that steps since the given time can affect.
 * @param {History} history
 * @param {number} since
 */
export function settleOutages(history, since) {
  for (const node of history.nodes.values()) {
    for (const outage of node.outages) {
      // The browser may notice the end of a process only after the next process has started.
      const next = endsProcess(outage) && node.boots.find((boot) => startsWithin(boot, outage));
      if (next) Object.assign(outage, { latest: next.offset - 1, signs: {} });
      if (next || outage.latest >= since) Object.assign(outage, beginningOf(history, node, outage));
      // Any poll can correct the offset of the next process. After a pause, a correction could instead
      // turn the last record before the pause into a sign of life.
      if (outage.state !== 'paused' || outage.to >= since) outage.to = Math.min(outage.to, firstSignOfLife(node, outage));
    }
    // If the trace continues without a break, only the browser had a problem.
    const restarted = (/** @type {Outage} */ { to }) => node.boots.some(({ offset }) => Math.abs(offset - to) < shortestOutage);
    node.outages = node.outages.filter((outage) => outage.state !== 'unreachable' || outage.to - outage.from > shortestOutage || restarted(outage));
  }
}

/** @type {(boot: Boot, outage: Outage) => boolean} Reports whether a process started between the bounds, and outlived them. */
const startsWithin = ({ offset, knownUntil }, { earliest, latest }) => earliest < offset && offset <= latest && latest < offset + knownUntil;

/**
 * A crash loses the node's unread records, but its peers have recorded what they received from it.
 * @param {History} history
 * @param {NodeHistory} node
 * @param {Outage} outage
 * @returns {Pick<Outage, 'signs' | 'from' | 'dated' | 'led'>}
 */
function beginningOf(history, node, { earliest, latest, signs: before }) {
  const signs = { ...before };
  let from = earliest;
  let heard = { t: -Infinity, regular: false, led: false };
  for (const other of history.nodes.values()) {
    for (const boot of other.boots.filter(({ id }) => id)) {
      const key = `${other.id} ${boot.id}`;
      const found = lastSign(boot, other === node ? '' : node.id, latest);
      if (found && !(signs[key]?.ms >= found.ms)) signs[key] = found;
      if (!signs[key]) continue;
      const t = signs[key].ms + boot.offset;
      // The offset of a silent node cannot be measured again, and may be too large by half a round trip.
      from = Math.max(from, other === node ? t - boot.roundTrip / 2 : t);
      if (other !== node && t > heard.t) heard = { ...signs[key], t };
    }
  }
  const dated = latest - from < precision || (heard.regular && from - heard.t < precision);
  return { signs, from: Math.min(from, latest), dated, led: heard.led };
}

/**
 * @param {Boot} boot
 * @param {string} peer The node that a record must have heard from, or '' if any record counts.
 * @param {number} latest
 * @returns {Sign | undefined}
 */
function lastSign(boot, peer, latest) {
  const proves = (/** @type {Step} */ { record }) =>
    !peer || (record?.peer === peer && (record.type === 'received' || (record.type === 'response' && !record.error)));
  let i = stepIndex(boot, latest);
  while (i >= 0 && !proves(boot.steps[i])) i--;
  if (i < 0) return undefined;
  const { ms, record } = boot.steps[i];
  const periodic = record?.rpc === 'heartbeat' || record?.rpc === 'append_entries';
  return { ms, regular: periodic && !boot.gaps.some(({ from, to }) => from <= ms && ms < to), led: periodic && record.type === 'received' };
}

/**
 * @param {NodeHistory} node
 * @param {Outage} outage
 */
function firstSignOfLife(node, { latest }) {
  for (const boot of node.boots) {
    if (boot.offset > latest) return boot.offset;
    if (boot.knownUntil + boot.offset > latest) return (boot.steps[stepIndex(boot, latest) + 1]?.ms ?? boot.knownUntil) + boot.offset;
  }
  return Infinity;
}

/**
 * Reports whether an outage ended with the start of a process or with a record that has no gap before it.
 * Otherwise, its end is only the first time at which the node is known to have been back.
 * @param {Boot[]} boots
 * @param {Outage} outage
 */
export const isEndDated = (boots, { to }) => boots.some((boot) => {
  const step = boot.steps[stepIndex(boot, to + shortestOutage)];
  const recorded = step?.record && step.ms + boot.offset > to - shortestOutage;
  return Math.abs(boot.offset - to) < shortestOutage || (recorded && !boot.gaps.some((gap) => Math.abs(gap.to + boot.offset - to) < shortestOutage));
});

/**
 * @param {NodeHistory} node
 * @param {number} t
 */
export const outageAt = (node, t) => node.outages.findLast((outage) => outage.from < t && t < outage.to);
