// The sentence below the logs. It explains the most notable thing that they show, in the terms of the Raft paper.

import { refusalsOf } from '../../model/ballot.mjs';
import { clusterAt, isUp, votersReached, whyNoQuorum } from '../../model/cluster.mjs';
import { lastRequestAt, replacedEntries } from '../../model/log.mjs';
import { leaderOfTerm, oldEntryOnMajority } from '../../model/replication.mjs';
import { describeEntry, nameEntry } from '../../model/table.mjs';
import { clip, count, list } from '../../model/words.mjs';
import { userText } from '../controls.mjs';
import { h } from '../dom.mjs';
import { kindLabel } from '../shapes.mjs';

/** @import { Ballot, Rule } from '../../model/ballot.mjs' */
/** @import { Cluster, NodeView } from '../../model/cluster.mjs' */
/** @import { Exchange, Replication } from '../../model/replication.mjs' */
/** @import { CellFinder } from '../../model/table.mjs' */
/** @import { Child } from '../dom.mjs' */
/** @import { Logs } from './logs.mjs' */

/**
 * @param {string} heading
 * @param {Child[]} rest
 */
const note = (heading, ...rest) => [h('b', null, `${heading}:`), ' ', rest];

/**
 * @param {Logs} logs
 * @param {number} conflict The first index at which a log conflicts with the leader's, or 0.
 * @returns {Child}
 */
export function footnote(logs, conflict) {
  const { cluster, cellOf, cell, ballot, replication } = logs;
  const node = cluster.nodes.find(({ id }) => id === cell?.node);
  if (cell?.index && node) return cellNote(cellOf, node, cell.index);
  if (node && replication && !ballot && node !== replication.leader) return followerNote(replication.leader.id, node.id);
  if (logs.parts) return note('Compared with the paper', logs.parts);
  if (logs.scripted) return 'Select a log cell to read its entry.';
  if (!cluster.nodes.some(isUp)) return 'The web UI gets no report from any node, so these logs may be out of date.';
  const splitVote = ballot && splitVoteNote(cluster, ballot);
  if (splitVote) return splitVote;
  if (whyNoQuorum(cluster)) return noQuorumNote(cluster);
  if (ballot) return refusalNote(logs, ballot) || ballotNote(cluster, ballot);
  const rejected = replication?.exchanges.find(({ result }) => result === 'rejected');
  return (replication && rejected && rejectionNote(replication, rejected)) ||
    oldEntryNote(cluster, cellOf) ||
    conflictNote(logs, conflict) ||
    (cluster.groups.length > 1 && 'Only a group with a majority of the voters can commit. Entries that a minority stores remain uncommitted.') ||
    standstillNote(cluster) ||
    leaseNote(logs) ||
    (replication && repairNote(replication, cellOf)) ||
    replacementNote(logs) ||
    'All nodes commit the same entries in the same order. The leader commits a new entry once a majority, including the leader, has stored it.';
}

/** @param {Cluster} cluster */
const noQuorumNote = (cluster) => note('No quorum', `${whyNoQuorum(cluster)}. `,
  cluster.nodes.filter((node) => node.voter && node.presence === 'unreachable').length >= cluster.majority
    ? 'These nodes cannot commit, but the others may be running where the web UI cannot reach them, and may still grant and expire leases.'
    : 'Without a majority, a node can neither win an election nor commit an entry.');

/** @type {(leader: string, follower: string) => Child} */
const followerNote = (leader, follower) => note(`Replication to ${follower} (§5.3)`,
  `${leader} will send nextIndex next, and knows that their logs agree up to matchIndex. `,
  `${follower} accepts a request only if it has the entry that the request names as prev (prevLogIndex and prevLogTerm).`);

/**
 * @param {CellFinder} cellOf
 * @param {NodeView} node
 * @param {number} index
 */
function cellNote(cellOf, node, index) {
  const cell = cellOf(node, index);
  const name = `Entry ${index} on ${node.id}`;
  if (!cell) return note(name, 'none. Its log ends before this index.');
  if (cell.snapshot) return note(name, `replaced by a snapshot (§7), which holds the state after entry ${cell.snapshot.index}. A snapshot covers only committed entries.`);
  if (!cell.term) return note(name, 'not reported.');
  const state = cell.conflicts ? ' It conflicts with the leader’s log.' : cell.uncommitted ? ` ${node.id} does not know it to be committed.` : '';
  return note(`${name}, term ${cell.term}`, userText(cell.entry ? describeEntry(cell.entry) : `The command is “${kindLabel(cell.kind)}”.`), state);
}

/**
 * Explains an election that no candidate can win with the votes of the nodes that respond.
 * @param {Cluster} cluster
 * @param {Ballot} ballot
 */
function splitVoteNote(cluster, { term, preVote }) {
  const { nodes, majority } = cluster;
  const voters = nodes.filter((node) => node.voter);
  const votes = voters.flatMap((node) => (node.term === term && node.vote) || []);
  const tally = [...new Set(votes)].map((id) => ({ id, received: votes.filter((vote) => vote === id).length }));
  const undecided = voters.filter((node) => node.term !== term || !node.vote);
  const canDecide = (/** @type {NodeView[]} */ others) => tally.some(({ received }) => received + others.length >= majority);
  if (preVote || tally.length < 2 || canDecide(undecided.filter(isUp))) return null;
  const isOpen = canDecide(undecided);
  if (isOpen && whyNoQuorum(cluster)) return null;
  const silent = list(undecided.filter((node) => !isUp(node)).map(({ id }) => id));
  return note('Split vote (§5.2)', `${list(tally.map(({ id, received }) => `${id} has ${count(received, 'vote')}`))}, but a majority is ${majority}. `,
    `A node votes only once per term, so ${isOpen ? `nobody can win term ${term} without ${silent}` : `term ${term} will have no leader`}.`);
}

/** @type {Record<Rule, [heading: string, explanation: string]>} */
const refusalRules = {
  log: ['Election restriction (§5.4.1)', 'In the paper too, a node votes only for a candidate whose log is at least as up to date as its own.'],
  voted: ['One vote per term (§5.2)', 'In the paper too, a node votes only once per term.'],
  term: ['Stale term (§5.1)', 'In the paper too, a node refuses every request of an earlier term.'],
  following: ['Known leader', 'In the Raft library, a follower refuses until its timer fires, after 1 to 3 timeouts of silence. The paper waits for one (§6).'],
  leading: ['Known leader', 'In the Raft library, a leader refuses other candidates until it steps down. That extends a rule of the paper (§6).'],
  rival: ['Rival candidate', 'A candidate grants no pre-vote for its own term. This rule is leasehold’s, not the paper’s or the library’s, and avoids split votes.'],
  unknown: ['Reason unknown', 'A response carries no reason, and the voter’s trace does not reveal it.'],
};

/**
 * Explains the most common reason among the refusals that the panel shows.
 * @param {Logs} logs
 * @param {Ballot} ballot
 */
function refusalNote({ history, cluster }, ballot) {
  const refusals = refusalsOf(ballot, cluster, (t) => clusterAt(history, t));
  if (refusals.length === 0) return null;
  const giving = (/** @type {{reason: string}} */ { reason }) => refusals.filter((other) => other.reason === reason);
  const [{ rule, reason }] = refusals.toSorted((a, b) => giving(b).length - giving(a).length);
  const voters = giving({ reason }).map(({ id }) => id);
  const [heading, explanation] = refusalRules[rule];
  return note(heading, `${list(voters)} refused${reason && ` because ${voters.length > 1 ? 'each' : 'it'} ${reason}`}. `, explanation);
}

/**
 * Explains a ballot that nobody has refused so far.
 * @param {Cluster} cluster
 * @param {Ballot} ballot
 */
function ballotNote(cluster, { candidate, term, preVote }) {
  const votes = count(cluster.majority, 'vote');
  return preVote
    ? note('Pre-Vote (not in the paper)', `${candidate} asks whether it would get ${votes}, and begins term ${term} only if so. `, minorityText(cluster, candidate))
    : note('Election (§5.2)', `${candidate} needs ${votes}, including its own, to lead term ${term}. `, minorityText(cluster, candidate));
}

/**
 * Returns a sentence about a node that cannot reach a majority, and otherwise ''.
 * @param {Cluster} cluster
 * @param {string} id
 */
function minorityText(cluster, id) {
  const reached = votersReached(cluster, id).length;
  return reached < cluster.majority ? `${id} reaches only ${reached} of ${cluster.nodes.filter((node) => node.voter).length} voters.` : '';
}

/**
 * Explains why the leader or another node makes no progress although there is a quorum.
 * @param {Cluster} cluster
 */
function standstillNote(cluster) {
  if (!cluster.leader) return 'No node is known to be the leader. Only a leader can append and commit entries.';
  const minority = minorityText(cluster, cluster.leader.id);
  if (minority) return `The leader ${minority} It needs ${cluster.majority} to commit a new entry.`;
  const { nodes, leader, blocked } = cluster;
  const cutOff = nodes.filter((node) => isUp(node) && node !== leader && (blocked(node.id, leader.id) || blocked(leader.id, node.id))).map(({ id }) => id);
  return cutOff.length > 0 && `A cut link keeps the leader ${leader.id} from replicating to ${list(cutOff)}. It can still commit, because it reaches a majority.`;
}

/**
 * Says which uncommitted entry was overwritten, until a client adds the next entry.
 * @param {Logs} logs
 */
function replacementNote({ history, cluster: { nodes, leader, t } }) {
  const logOf = (/** @type {string} */ id) => history.nodes.get(id)?.log ?? new Map();
  const since = lastRequestAt(logOf(leader?.id ?? ''), t);
  const replaced = nodes.flatMap(({ id }) => replacedEntries(logOf(id), since, t).map((entry) => ({ id, ...entry })));
  if (replaced.length === 0) return null;
  const [{ index, term }] = replaced;
  const holders = new Set(replaced.filter((entry) => entry.index === index && entry.term === term).map(({ id }) => id));
  return note('Overwritten entry (§5.3)', `${list([...holders])} replaced the uncommitted entry ${index} of term ${term}, because it conflicted with the log of a later leader.`);
}

/**
 * @param {Replication} replication
 * @param {Exchange} exchange
 */
function rejectionNote({ leader, term }, { node, rejection }) {
  if (!rejection) return null;
  const { response, cause, reason } = rejection;
  if (cause === 'stale') {
    return note('Stale term (§5.1)', `${node} was in term ${response.response_term}, so it rejected the request of term ${term}. `,
      'A leader that learns of a later term becomes a follower.');
  }
  return note('Consistency check (§5.3)', `${node} rejected the request that follows entry ${response.log_index} of term ${response.log_term}, because ${reason}. `,
    cause === 'missing'
      ? `After such a rejection, ${leader.id} lowers nextIndex until the logs match.`
      : `After such a rejection, ${leader.id} lowers nextIndex until the logs match, and may skip a whole term in one step.`);
}

/**
 * Explains how a follower has caught up, until a client adds the next entry.
 * @param {Replication} replication
 * @param {CellFinder} cellOf
 */
function repairNote(replication, cellOf) {
  const { leader, exchanges } = replication;
  const isRecent = (/** @type {{last_index: number} | null | undefined} */ response) =>
    response && (response.last_index >= leader.lastIndex || cellOf(leader, leader.lastIndex)?.kind === 'lead');
  const installed = exchanges.find(({ snapshot }) => isRecent(snapshot));
  if (installed) {
    return note('InstallSnapshot (§7)', `${leader.id} no longer had the entries that ${installed.node} needed, `,
      `so it sent its snapshot up to index ${installed.snapshot?.log_index} instead.`);
  }
  const repaired = exchanges.filter(({ rejection }) => isRecent(rejection?.response));
  return repaired.length > 0 && rejectionNote(replication, repaired.find(({ rejection }) => rejection?.cause === 'conflict') ?? repaired[0]);
}

/**
 * @param {Cluster} cluster
 * @param {CellFinder} cellOf
 */
function oldEntryNote(cluster, cellOf) {
  const { leader, nodes } = cluster;
  const old = oldEntryOnMajority(cluster, cellOf);
  return old && leader && note('Entry from an earlier term (§5.4.2)',
    `${old.holders} of ${nodes.filter((node) => node.voter).length} nodes store entry ${old.index} of term ${old.term}, but ${leader.id} does not know whether it is committed, `,
    `and counting copies cannot prove that. ${leader.id} commits it once a majority stores an entry of term ${leader.term}.`);
}

/**
 * @param {Logs} logs
 * @param {number} index
 */
function conflictNote({ history, cluster: { nodes, leader }, cellOf }, index) {
  const theirs = leader && index > 0 && cellOf(leader, index);
  if (!theirs) return null;
  const cells = nodes.map((node) => ({ id: node.id, own: cellOf(node, index) })).filter(({ own }) => own?.conflicts);
  const own = cells[0].own ?? theirs;
  const holders = cells.filter((other) => other.own?.term === own.term).map(({ id }) => id);
  const author = leaderOfTerm(history, theirs.term);
  // Until the leader's entry is committed, another election can still let either entry win.
  return note(`Conflict at index ${index}`, `${list(holders)} ${holders.length > 1 ? 'hold' : 'holds'} `, userText(nameEntry(own)), ` (term ${own.term}). `,
    `The ${kindLabel(theirs.kind)} ${author ? `that ${author} appended in` : 'of'} term ${theirs.term} `,
    theirs.uncommitted ? 'may replace it.' : 'is committed, and will replace it.');
}

/** @param {Logs} logs */
function leaseNote({ cluster, cellOf, lease }) {
  const granting = lease && cluster.nodes.map((node) => cellOf(node, lease.token)).find((one) => one?.entry && !one.uncommitted);
  if (!lease || !granting?.entry) return null;
  const what = granting.kind === 'acquire' && granting.entry.name === lease.name
    ? [userText(clip(granting.entry.holder ?? '', 40)), ' acquired ', userText(clip(lease.name, 40)), '.']
    : [userText(clip(lease.name, 40)), ' passed to the first client in its queue.'];
  return note(`Entry ${lease.token}, term ${granting.term}`, what, ' The index of this entry is the fencing token.');
}
