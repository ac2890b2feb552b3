// Groups the vote requests of a recording into ballots, and explains each node's response.

import { isUp } from './cluster.mjs';
import { voteMessages } from './messages.mjs';
import { isVote } from './steps.mjs';

/** @import { Cluster, NodeView } from './cluster.mjs' */
/** @import { History } from './history.mjs' */
/** @import { Message } from './messages.mjs' */

/**
 * A ballot is one round of pre-votes or votes.
 * @typedef {object} Ballot
 * @property {string} candidate
 * @property {boolean} preVote
 * @property {number} term The term that the candidate wants to win.
 * @property {number} began
 * @property {Message[]} messages
 */

/** @typedef {'rival' | 'leading' | 'following' | 'term' | 'voted' | 'log' | 'unknown'} Rule The check that made a voter refuse. */

/** @typedef {{rule: Rule, reason: string}} Refusal The reason continues a sentence about the voter, or is ''. */

/** @typedef {{result: 'granted' | 'refused' | '', text: string, detail: string}} Verdict */

/** @type {Refusal} */
const unexplained = { rule: 'unknown', reason: '' };

// A request that is repeated within this time is a retry, not a new round.
const retryTime = 50;

/**
 * @param {Message[]} messages In order of time.
 * @returns {Ballot[]}
 */
export function roundsOf(messages) {
  /** @type {Ballot[]} */
  const ballots = [];
  for (const message of messages.filter(({ request }) => isVote(request))) {
    const [candidate, preVote, term] = [message.from, message.rpc === 'pre_vote', message.request.request_term ?? 0];
    const ballot = ballots.findLast((one) => one.candidate === candidate && one.preVote === preVote && one.term === term);
    const earlier = ballot?.messages.find(({ to }) => to === message.to);
    if (!ballot || (preVote && message.sent - ballot.began > retryTime && earlier)) {
      ballots.push({ candidate, preVote, term, began: message.sent, messages: [message] });
    } else if (!earlier || !earlier.success) {
      ballot.messages = [...ballot.messages.filter((other) => other !== earlier), message];
    }
  }
  return ballots;
}

/**
 * Returns the granted votes in the order in which they reached the candidate.
 * @param {Ballot} ballot
 */
export const grantsOf = ({ messages }) => messages.filter(({ success }) => success).sort((a, b) => a.returned - b.returned);

/**
 * Returns the ballots with which a node won a term. After a transfer or a fast failover there is no pre-vote.
 * @param {Ballot[]} ballots
 * @param {{node: string, term: number} | null} election
 */
export function winningBallots(ballots, election) {
  const own = ballots.filter(({ candidate, term }) => candidate === election?.node && term === election.term);
  const vote = own.findLast((ballot) => !ballot.preVote);
  return { vote, preVote: vote?.messages[0].request.transfer ? undefined : own.findLast((ballot) => ballot.preVote) };
}

/**
 * Reports whether a majority granted a pre-vote while the candidate was still waiting for that round.
 * @param {Ballot} ballot
 * @param {(t: number) => Cluster} clusterThen
 */
export const passes = (ballot, clusterThen) => grantsOf(ballot).some(({ returned, request }) => {
  const { nodes, majority } = clusterThen(returned);
  const round = nodes.find(({ id }) => id === ballot.candidate)?.round;
  return round?.rpc === 'pre_vote' && round.seq <= request.seq && round.granted.length + 1 >= majority;
});

/**
 * Returns the ballot that matters most at the time of the cluster: the latest vote of a node that is
 * still a candidate in that term, or else the latest pre-vote. If the recorded election had several
 * candidates, the winner's vote takes precedence.
 * @param {Ballot[]} ballots
 * @param {Cluster} cluster
 * @param {{node: string, term: number} | null} election
 */
export function currentBallot(ballots, { t, nodes }, election = null) {
  const open = ballots.filter((ballot) => {
    const node = nodes.find(({ id, presence }) => id === ballot.candidate && presence === 'up');
    const wanted = node?.role === 'candidate' ? node.term : node?.role === 'pre-candidate' ? node.term + 1 : NaN;
    return ballot.began <= t && ballot.term === wanted;
  });
  if (nodes.some((node) => isUp(node) && node.role === 'leader' && open.some((ballot) => ballot.term <= node.term))) return undefined;
  return winningBallots(open, election).vote ?? open.findLast((ballot) => !ballot.preVote) ?? open.at(-1);
}

/**
 * Returns the current ballot outside of a replay. Only in manual mode does an election last long enough to be read.
 * @param {History} history
 * @param {Cluster} cluster
 */
export function standingBallot(history, cluster) {
  if (!cluster.manual) return undefined;
  const candidates = cluster.nodes.filter((node) => node.role === 'candidate' && node.presence === 'up' && !node.staleFor).sort((a, b) => a.term - b.term);
  // A candidate that is cut off from everyone has sent nothing yet.
  return currentBallot(candidates.map(({ id, term }) =>
    ({ candidate: id, preVote: false, term, began: -Infinity, messages: roundsOf(voteMessages(history, id, term))[0]?.messages ?? [] })), cluster);
}

/**
 * Compares the voter's last entry with the candidate's (section 5.4.1 of the Raft paper). The result
 * is positive if the voter's log is more up to date, and NaN if the voter's trace lacks the request.
 * @param {Message} message
 */
function compareLogs({ request, receipt }) {
  const voter = receipt?.record;
  return voter ? (voter.last_term ?? 0) - (request.log_term ?? 0) || voter.last_index - (request.log_index ?? 0) : NaN;
}

/**
 * A response does not say why a vote was refused. This function repeats the voter's checks, in their
 * order, on what the voter had recorded.
 * @param {Message} message
 * @param {NodeView | undefined} voter The voter's state when the candidate received the response.
 * @returns {Refusal}
 */
function refusalOf(message, voter) {
  const { from, to, rpc, request, receipt } = message;
  if (!receipt?.record) return unexplained;
  const { leader, term } = receipt.record;
  const wanted = request.request_term ?? 0;
  const isRival = rpc === 'pre_vote' && receipt.state?.role === 'candidate' && receipt.state.term === wanted;
  if (isRival) return { rule: 'rival', reason: `is a candidate in term ${wanted}` };
  if (leader && leader !== from && !request.transfer) {
    return leader === to ? { rule: 'leading', reason: 'is still the leader' } : { rule: 'following', reason: `still follows ${leader}` };
  }
  if (term > wanted) return { rule: 'term', reason: `is already in term ${term}` };
  // A vote that was saved after the request had arrived may also have been cast after the refusal.
  // It is the reason only if the log is not.
  const isAhead = compareLogs(message) > 0;
  const state = isAhead ? receipt.state : voter;
  const vote = rpc === 'request_vote' && state?.term === wanted ? state.vote : '';
  if (vote && vote !== from) return { rule: 'voted', reason: `has already voted for ${vote === to ? 'itself' : vote}` };
  return isAhead ? { rule: 'log', reason: 'has a more recent log' } : unexplained;
}

/** @type {(message: Message, voter: NodeView | undefined) => string} */
export const refusalReason = (message, voter) => refusalOf(message, voter).reason;

/**
 * Describes a node's part in a ballot at a time.
 * @param {Ballot} ballot
 * @param {NodeView} node
 * @param {number} t
 * @param {(t: number) => Cluster} clusterThen
 * @returns {Verdict}
 */
export function verdictOf({ candidate, preVote, messages }, node, t, clusterThen) {
  const pending = (/** @type {string} */ text) => /** @type {Verdict} */ ({ result: '', text, detail: '' });
  if (node.id === candidate) {
    if (!preVote && node.vote !== candidate) return pending('Saving its own vote to disk.');
    const request = messages.at(0)?.request;
    const detail = request ? `last entry: index ${request.log_index ?? 0}, term ${request.log_term ?? 0}` : '';
    return { result: 'granted', text: preVote ? 'Asks the others' : 'Voted for itself', detail };
  }
  const message = messages.find(({ to }) => to === node.id);
  if (!node.voter) return pending('Not a voter.');
  if (node.presence !== 'up' && !(message && message.returned > message.sent)) {
    return pending(node.lastIndex > 0 ? 'No response. Its last known log is shown.' : 'No response.');
  }
  if (!message || t < message.sent) return pending(clusterThen(t).blocked(candidate, node.id) ? 'Not asked yet: the link is cut.' : 'Not asked yet.');
  if (Number.isNaN(message.arrived)) return pending('The request has not arrived.');
  if (t < message.arrived) return pending('The request is in flight.');
  if (Number.isNaN(message.returned)) return pending('The candidate recorded no response.');
  if (t < message.replied) return pending(message.success ? 'Saving its vote to disk.' : 'Processing the request.');
  if (!message.success) {
    const voter = clusterThen(message.returned).nodes.find(({ id }) => id === node.id);
    return { result: 'refused', text: 'Refused', detail: refusalReason(message, voter) };
  }
  const order = compareLogs(message);
  const logs = order === 0 ? 'same last entry' : order < 0 ? 'its own log is behind' : '';
  return { result: 'granted', text: `${preVote ? 'Would vote' : 'Voted'} for ${candidate}`, detail: t < message.returned ? 'response in flight' : logs };
}

/**
 * Returns the refusals that are known at the time of the cluster.
 * @param {Ballot} ballot
 * @param {Cluster} cluster
 * @param {(t: number) => Cluster} clusterThen
 */
export const refusalsOf = (ballot, { nodes, t }, clusterThen) => nodes.flatMap((node) => {
  const message = ballot.messages.find(({ to }) => to === node.id);
  if (!message || verdictOf(ballot, node, t, clusterThen).result !== 'refused') return [];
  return [{ id: node.id, ...refusalOf(message, clusterThen(message.returned).nodes.find(({ id }) => id === node.id)) }];
});
