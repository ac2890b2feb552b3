// Explains replication: what a leader has last sent to each follower, and why a follower rejected it.

import { indexRange } from './flights.mjs';
import { allNodes } from './history.mjs';
import { isReplication, isStale, lastIndexOf, progressOf } from './progress.mjs';

/** @import { Cluster, NodeView } from './cluster.mjs' */
/** @import { History } from './history.mjs' */
/** @import { Message } from './messages.mjs' */
/** @import { Progress } from './progress.mjs' */
/** @import { CellFinder } from './table.mjs' */
/** @import { TraceRecord } from './wire.mjs' */

/**
 * @typedef {object} Rejection
 * @property {TraceRecord} response
 * @property {'stale' | 'missing' | 'conflict' | ''} cause Empty if the follower's trace lacks the request.
 * @property {string} reason
 */

/**
 * The leader's latest exchange with one follower.
 * @typedef {object} Exchange
 * @property {string} node
 * @property {'accepted' | 'rejected' | ''} result
 * @property {string} text
 * @property {string} note
 * @property {string} repair Describes the earlier rejection from which the follower has recovered, or is ''.
 * @property {{index: number, term: number} | null} previous The request's prevLogIndex and prevLogTerm.
 * @property {Rejection | null} rejection The latest one in this term, even if the log has been repaired since.
 * @property {TraceRecord | null} snapshot
 * @property {number} next
 * @property {number} match
 */

/** @typedef {{leader: NodeView, term: number, deposed: boolean, exchanges: Exchange[]}} Replication */

/** @param {NodeView} node */
const deposingResponse = ({ leadership }) => leadership?.followers.find(({ rejection }) => isStale(rejection))?.rejection;

/**
 * Describes the requests of the node that matters most at the time of the cluster: the sender of the
 * latest replayed request, the leader, or else the last leader if a rejection has deposed it.
 * @param {History} history
 * @param {Cluster} cluster
 * @param {Message[]} messages The messages of a replay, in order of time.
 * @returns {Replication | null}
 */
export function replicationOf(history, cluster, messages = []) {
  const { t, nodes } = cluster;
  const replayed = messages.findLast(({ request, sent }) => sent <= t && isReplication(request));
  const [last] = nodes.filter((node) => node.leadership).sort((a, b) => (b.leadership?.term ?? 0) - (a.leadership?.term ?? 0));
  const leader = [nodes.find(({ id }) => id === replayed?.from), cluster.leader, last]
    .find((node) => node?.presence === 'up' && (node.role === 'leader' || (deposingResponse(node) && (!cluster.leader || node.leadership?.term === replayed?.term))));
  if (!leader?.leadership || nodes.length < 2) return null;
  const { leadership } = leader;
  const exchanges = nodes.filter((node) => node !== leader).map((node) =>
    exchangeOf(history, cluster, leader, node, withReplayedResponse(progressOf(leadership, node.id), messages, t)));
  return { leader, term: leadership.term, deposed: leader.role !== 'leader', exchanges };
}

/**
 * A replay shows a follower's decision as soon as it is made. The indexes change only when the leader learns of it.
 * @param {Progress} progress
 * @param {Message[]} messages
 * @param {number} t
 * @returns {Progress}
 */
function withReplayedResponse(progress, messages, t) {
  const response = messages.find((message) => message.to === progress.peer && message.replied <= t && t < message.returned &&
    (message.request === progress.request || isStale(message.response)) && isReplication(message.request))?.response;
  return response ? { ...progress, request: response, rejection: response.success ? progress.rejection : response } : progress;
}

/**
 * @param {History} history
 * @param {Cluster} cluster
 * @param {NodeView} leader
 * @param {NodeView} node
 * @param {Progress} progress
 * @returns {Exchange}
 */
function exchangeOf(history, cluster, leader, node, progress) {
  const { next, match, snapshot } = progress;
  const rejection = progress.rejection && explain(history, leader.id, progress.rejection);
  const request = rejection?.cause === 'stale' ? rejection.response : progress.request;
  const limit = leader.role === 'leader' ? cluster.limit(leader.id, node.id) : Infinity;
  const previous = request?.rpc === 'append_entries' ? { index: request.log_index ?? 0, term: request.log_term ?? 0 } : null;
  const installed = snapshot && snapshot.seq > (rejection?.response.seq ?? 0);
  const repair = rejection && !installed ? `Earlier rejected prev ${rejection.response.log_index}, term ${rejection.response.log_term}: ${rejection.reason}` : '';
  const facts = { node: node.id, previous, rejection, repair, snapshot, next, match };
  if (rejection && request === rejection.response) return { ...facts, result: 'rejected', text: 'Rejected', note: rejection.reason, repair: '' };

  const deposing = deposingResponse(node);
  const note = [
    installed && `Installed a snapshot up to ${snapshot.log_index}, term ${snapshot.log_term}`,
    limit < leader.lastIndex && `A limit holds back the entries after ${limit}`,
    deposing && deposing.response_term === leader.leadership?.term && `Led until ${deposing.peer} rejected its stale term ${deposing.request_term}`,
  ].find(Boolean) || '';
  const pending = (/** @type {string} */ text) => /** @type {Exchange} */ ({ ...facts, result: '', text, note, previous: null });
  // An idle link has no request that could fail, so the last acceptance must not stand for the present.
  if (cluster.blocked(leader.id, node.id) || cluster.blocked(node.id, leader.id)) return pending('The link is cut.');
  if (request?.error || (node.presence !== 'up' && node.presence !== 'indirect')) return pending('No response.');
  if (!request) return pending(Number.isNaN(next) ? 'The trace has no recent request.' : 'Nothing sent yet.');
  const entries = request.entries ? ` ${indexRange((request.log_index ?? 0) + 1, lastIndexOf(request))}` : '';
  const content = request.rpc === 'install_snapshot' ? ' a snapshot' : entries || ' no entries';
  return request.success ? { ...facts, result: 'accepted', text: `Accepted${content}`, note } : { ...facts, result: '', text: `Sending${content}`, note };
}

/**
 * A response does not say why a request was rejected. This function repeats the checks of figure 2 on
 * what the follower recorded when the request arrived.
 * @param {History} history
 * @param {string} leader
 * @param {TraceRecord} response
 * @returns {Rejection}
 */
function explain(history, leader, response) {
  const { peer = '', request_term: term, log_index: index = 0 } = response;
  if (isStale(response)) return { response, cause: 'stale', reason: `term ${term} is stale; it was in term ${response.response_term}` };
  const receipt = history.nodes.get(peer)?.boots.flatMap((boot) => boot.rejected)
    .findLast((one) => one.peer === leader && one.request_term === term && one.log_index === index);
  if (!receipt) return { response, cause: '', reason: 'the logs did not match' };
  if (receipt.last_index < index) return { response, cause: 'missing', reason: `its log ended at ${receipt.last_index}` };
  return { response, cause: 'conflict', reason: `its entry ${index} had term ${receipt.compared_term}` };
}

/**
 * Finds the last entry that a majority stores, but that the leader may not commit because it is from an
 * earlier term (section 5.4.2 of the paper). It returns null if there is none.
 * @param {Cluster} cluster
 * @param {CellFinder} cellOf
 */
export function oldEntryOnMajority({ nodes, leader, majority }, cellOf) {
  if (!leader || leader.staleFor) return null;
  const voters = nodes.filter((node) => node.voter && !node.staleFor);
  const committed = Math.max(...nodes.map((node) => node.commit));
  const ends = voters.map((node) => Math.min(node.lastIndex, leader.lastIndex)).sort((a, b) => b - a);
  for (let index = ends[majority - 1] ?? 0; index > committed; index--) {
    const term = cellOf(leader, index)?.term;
    if (!term) return null;
    const holders = voters.filter((node) => cellOf(node, index)?.term === term).length;
    if (holders === nodes.filter((node) => node.voter).length) return null; // no leader can lack the entry
    if (holders >= majority) return term < leader.term ? { index, term, holders } : null;
  }
  return null;
}

/**
 * Returns the leader of a term, or '' if no report names it.
 * @param {History} history
 * @param {number} term
 */
export const leaderOfTerm = (history, term) =>
  allNodes(history).find(({ boots }) => boots.some(({ changes }) => changes.some(({ state }) => state.role === 'leader' && state.term === term)))?.id ?? '';
