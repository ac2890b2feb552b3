// Tracks when a node was silent, and whether the process control has confirmed the reason.

import { stepIndex, stepsBetween } from './steps.mjs';

/** @import { History, NodeHistory } from './history.mjs' */

/** @typedef {'unreachable' | 'crashed' | 'paused' | 'stopped'} Silence */

/**
 * @typedef {object} Outage
 * @property {Silence} state
 * @property {number} earliest The outage began no earlier than this.
 * @property {number} latest The outage began no later than this.
 * @property {number} from The last sign of life between those bounds.
 * @property {number} to The first sign of life after them, or Infinity.
 * @property {boolean} commanded Whether the process control caused the outage.
 * @property {number} [revoked] When the process control found the process running again.
 */

const maxOutages = 256;
const shortestOutage = 500;

/**
 * Notes that a node fell silent between two times.
 * @param {History} history
 * @param {NodeHistory} node
 * @param {Pick<Outage, 'state' | 'earliest' | 'latest' | 'commanded'>} news
 */
export function addOutage(history, node, news) {
  const known = node.outages.findLast((outage) => outage.earliest <= news.latest && outage.to > news.latest);
  if (known?.revoked) {
    node.outages.push({ ...news, earliest: known.revoked, from: known.revoked, to: Infinity });
  } else if (known && (news.state === 'unreachable' || news.state === known.state)) {
    known.commanded ||= news.commanded;
  } else if (known?.state === 'unreachable' && (!news.commanded || news.earliest <= known.latest)) {
    Object.assign(known, { state: news.state, commanded: news.commanded });
  } else {
    const outages = [...node.outages, { ...news, from: news.earliest, to: Infinity }];
    node.outages = outages.sort((a, b) => a.earliest - b.earliest).slice(-maxOutages);
    settleOutages(history, news.earliest);
  }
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
 * Recomputes the outages that steps since the given time can affect.
 * @param {History} history
 * @param {number} since
 */
export function settleOutages(history, since) {
  for (const node of history.nodes.values()) {
    for (const outage of node.outages) {
      if (outage.latest >= since) outage.from = Math.max(outage.from, lastSignOfLife(history, node, outage));
      if (outage.to >= since) outage.to = Math.min(outage.to, firstSignOfLife(node, outage));
    }
    // If the trace continues without a break, only the browser had a problem.
    const restarted = (/** @type {Outage} */ { to }) => node.boots.some(({ offset }) => Math.abs(offset - to) < shortestOutage);
    node.outages = node.outages.filter((outage) => outage.state !== 'unreachable' || outage.to - outage.from > shortestOutage || restarted(outage));
  }
}

/**
 * A crash loses the node's unread records, but its peers have recorded what they received from it.
 * @param {History} history
 * @param {NodeHistory} node
 * @param {Outage} outage
 */
function lastSignOfLife(history, node, { earliest, latest }) {
  let last = earliest;
  for (const other of history.nodes.values()) {
    for (const boot of other.boots) {
      const sign = stepsBetween(boot, earliest, latest).findLast(({ record }) =>
        other === node || (record?.peer === node.id && (record.type === 'received' || (record.type === 'response' && !record.error))));
      if (sign) last = Math.max(last, sign.ms + boot.offset);
    }
  }
  return last;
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
 * @param {NodeHistory} node
 * @param {number} t
 */
export const outageAt = (node, t) => node.outages.findLast((outage) => outage.from < t && t < outage.to);
