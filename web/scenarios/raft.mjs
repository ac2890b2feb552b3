// What the scenarios about Raft share.

import { versionAt } from '../model/log.mjs';
import { labAdvice } from '../net/commands.mjs';

/** @import { App } from '../app.mjs' */
/** @import { Cluster } from '../model/cluster.mjs' */
/** @import { Run } from './guide.mjs' */

/** @param {Cluster} cluster */
export const isWhole = ({ nodes, groups }) => nodes.every((node) => node.presence === 'up') && groups.length === 1;

/**
 * Says why the web UI cannot run any scenario about Raft on this cluster, or returns ''.
 * @param {App} app
 */
export function labObstacle({ api, cluster, history }) {
  if (history.only) return `This scenario needs all nodes, but at this address the browser can reach only ${history.only}.`;
  if (!cluster.lab || cluster.nodes.some((node) => node.status && !node.status.lab)) {
    return `This scenario injects faults and shows real messages, so all nodes must run with --lab. ${labAdvice(api)}`;
  }
  if (cluster.nodes.filter((node) => node.voter).length < 3) return 'This scenario needs at least three voting nodes, so that a majority remains.';
  return '';
}

/**
 * Waits until all nodes are up and follow the same leader, and returns that leader.
 * @param {App} app
 * @param {Run} run
 */
export const stableLeader = (app, run) => run.until('all nodes to follow one leader', () => {
  const cluster = app.current();
  const { leader, nodes } = cluster;
  return isWhole(cluster) && leader && nodes.every((node) => node.term === leader.term && node.leader === leader.id) && leader;
});

/**
 * Waits until the leader of a later term has committed more than its no-op, and returns that leader.
 * @param {App} app
 * @param {Run} run
 * @param {number} term
 */
export const nextLeader = (app, run, term) => run.until('a new leader', () => {
  const { leader } = app.current();
  const log = leader && leader.term > term && app.history.nodes.get(leader.id)?.log;
  const committed = log && versionAt(log, leader.commit, Infinity);
  return committed && committed.term === leader.term && committed.kind !== 'noop' ? leader : null;
});

/**
 * Waits until the traces of all running nodes have been read up to a moment.
 * @param {App} app
 * @param {Run} run
 * @param {number} t
 */
export async function awaitTraces({ history }, run, t) {
  await run.until('the traces', () => [...history.nodes.values()].every((node) => {
    const boot = node.boots.at(-1);
    return !node.responds || (boot && boot.knownUntil + boot.offset > t);
  }));
}
