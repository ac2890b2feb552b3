// Describes the links between the nodes. The header, the timeline and the Events view all use this description,
// so they cannot contradict each other.

import { clusterAt, mayRun } from './cluster.mjs';
import { precision } from './outages.mjs';
import { count, list } from './words.mjs';

/** @import { Cluster } from './cluster.mjs' */
/** @import { FaultSpan, History } from './history.mjs' */
/** @import { Bound } from './milestones.mjs' */

/**
 * @typedef {object} Network
 * @property {string[]} cutOff The nodes outside the group with the most voters.
 * @property {{label: string, sentence: string}[]} facts Each fact has a short and a full form. There is none if all links work.
 */

/** @typedef {Network & {kind: 'network', t: number, bound?: Bound}} NetworkChange The network after a change. */

/**
 * A time at which the network may have changed. If a cut ended then, it began at `began`, and was certainly gone at `endedBy`.
 * @typedef {{t: number, bound?: Bound, began?: number, endedBy?: number}} Edge
 */

/** One command takes effect on several nodes within this time. */
export const sameMoment = 400;

/** @type {(span: FaultSpan) => boolean} Reports whether the description of the network says everything about a fault. */
export const isCutBetweenNodes = ({ fault }) => fault.fault === 'cut' && !fault.peers?.includes('clients');

/** @type {(span: FaultSpan) => Edge} */
export const endOf = ({ to, endedBy = to }) => ({ t: to, bound: endedBy - to > precision ? 'after' : undefined });

/** @type {(cluster: Cluster) => Network} */
export function networkOf({ nodes, groups, blocked }) {
  // Nodes that are down count too, so that a crash does not change which side is called cut off.
  const voters = (/** @type {Cluster['nodes']} */ group) => group.filter((node) => node.voter).length;
  const sides = groups
    .toSorted((a, b) => voters(a) - voters(b) || nodes.indexOf(a[0]) - nodes.indexOf(b[0]))
    .map((group) => group.map(({ id }) => id));
  const cutOff = sides.slice(0, -1).flat();
  const links = sides.flatMap((side) => side.flatMap((a, i) => side.slice(i + 1).flatMap((b) => {
    if (blocked(a, b)) return blocked(b, a) ? `${a}–${b}` : `${a}→${b}`;
    return blocked(b, a) ? `${b}→${a}` : [];
  })));

  const are = (/** @type {string[]} */ items) => (items.length === 1 ? 'is' : 'are');
  const [split, linkCount] = [`split into ${sides.length} groups`, count(links.length, 'link')];
  const facts = [
    sides.length === 2 && { label: `${list(cutOff)} cut off`, sentence: `${list(cutOff)} ${are(cutOff)} cut off from ${list(sides[1])}.` },
    sides.length > 2 && { label: split, sentence: `The nodes are ${split}: ${sides.map((side) => side.join(' ')).join(' | ')}.` },
    links.length > 0 && { label: `${linkCount} cut`, sentence: `${linkCount} ${are(links)} cut: ${list(links)}.` },
  ];
  return { cutOff, facts: facts.flatMap((fact) => fact || []) };
}

/**
 * Returns the changes that injected cuts have made to the network up to a time. The edges only say when to look.
 * @param {History} history
 * @param {Edge[]} outages The beginnings and ends of outages. A crash ends a node's cuts, and a silent node connects no groups.
 * @param {number} since Of the changes up to this time, only the last is returned.
 * @param {number} now
 */
export function networkChanges(history, outages, since, now) {
  const cuts = history.faults.filter(({ fault }) => fault.fault === 'cut').flatMap((span) => edgesOf(history, span));
  const edges = [...cuts, ...outages, ...history.memberships.map(({ from }) => ({ t: from }))];
  // The nodes notice a failure of the real network too late to date it, so only the header reports such a failure.
  const injected = { ...history, lostLinks: [] };
  /** @type {NetworkChange[]} */
  const changes = [];
  const moments = momentsOf(edges.filter(({ t }) => Number.isFinite(t) && t <= now));
  for (const [i, { t, bound }] of moments.entries()) {
    const lastsUntil = i + 1 < moments.length ? moments[i + 1].t - 0.01 : now;
    if (lastsUntil < since) continue;
    const cluster = clusterAt(injected, lastsUntil);
    const network = networkOf(cluster);
    const isNew = JSON.stringify(network.facts) !== JSON.stringify(changes.at(-1)?.facts ?? []);
    if (isNew && cluster.nodes.some(mayRun)) changes.push({ kind: 'network', t, bound, ...network });
  }
  return changes;
}

/** @type {(history: History, cut: FaultSpan) => Edge[]} */
function edgesOf({ nodes }, cut) {
  const { endedBy = cut.to } = cut;
  // While one node is silent, the other nodes still report their changes, so there is no need to wait for it.
  const wasSilent = nodes.get(cut.node)?.outages.some(({ from, to }) => from < endedBy && to > cut.to) ?? true;
  return [{ t: cut.from }, { ...endOf(cut), began: cut.from, endedBy: wasSilent ? cut.to : endedBy }];
}

/**
 * Gathers the edges that may belong to one change, and returns the first edge of each change, oldest first.
 * @param {Edge[]} edges
 */
function momentsOf(edges) {
  /** @type {Edge[]} */
  const moments = [];
  let until = -Infinity;
  for (const edge of edges.toSorted((a, b) => a.t - b.t)) {
    const { t, began = -Infinity, endedBy = t } = edge;
    // Even the shortest cut counts, so its end does not belong to the change that began it.
    if (t >= until || began >= moments[moments.length - 1].t) moments.push(edge);
    until = Math.max(until, t + sameMoment, endedBy);
  }
  return moments;
}
