// The facts that a step of a scripted scenario waits for. Each fact is checked against the nodes' reports,
// and is then shown to the user as a sentence.

import { refusalReason, roundsOf } from '../model/ballot.mjs';
import { versionAt } from '../model/log.mjs';
import { voteMessages } from '../model/messages.mjs';
import { replicationOf } from '../model/replication.mjs';
import { list } from '../model/words.mjs';

/** @import { Cluster, NodeView } from '../model/cluster.mjs' */
/** @import { History } from '../model/history.mjs' */

/**
 * A fact returns the rest of a sentence about one node, or a falsy value while it does not hold. Nodes with
 * the same sentence share it, so a word with two forms is written as "singular|plural".
 * @typedef {(node: NodeView, values: string[], history: History, cluster: Cluster) => string | false | null | undefined} Fact
 */

/**
 * Returns a candidate's vote requests in a term that have been answered.
 * @param {History} history
 * @param {string} candidate
 * @param {number} term
 */
export const answeredVotes = (history, candidate, term) =>
  (roundsOf(voteMessages(history, candidate, term))[0]?.messages ?? []).filter(({ returned }) => !Number.isNaN(returned));

/** @type {(role: string, words: string) => Fact} */
const hasRole = (role, words) => (node, [term]) => node.role === role && node.term === Number(term) && `${words} term ${term}`;

/** @type {Record<string, Fact>} */
const facts = {
  leads: hasRole('leader', 'leads'),
  follows: hasRole('follower', 'is|are a| follower|followers in'),
  campaigns: hasRole('candidate', 'is|are a| candidate|candidates in'),
  ends: (node, [index]) => node.lastIndex === Number(index) && `has|have no entry after entry ${index}`,
  commits: (node, [index]) => node.commit >= Number(index) && `has|have committed entry ${index}`,
  doubts: (node, [index]) => node.commit < Number(index) && `does|do not know entry ${index} to be committed`,
  compacts: ({ snapshot, status }) => snapshot && snapshot.replaced === status?.snapshot_index && `has|have a snapshot up to entry ${snapshot.index}`,

  stores(node, [index, term, holder], history) {
    const version = versionAt(history.nodes.get(node.id)?.log, Number(index), Infinity);
    return version?.term === Number(term) && (!holder || version.entry?.holder === holder) &&
      `stores|store entry ${index} of term ${term}${holder ? `, ${holder}’s request` : ''}`;
  },

  grants(node, [candidate, term], history) {
    const message = answeredVotes(history, candidate, Number(term)).find(({ to }) => to === node.id);
    return message?.success && `voted for ${candidate} in term ${term}`;
  },

  refuses(node, [candidate, term], history) {
    const message = answeredVotes(history, candidate, Number(term)).find(({ to }) => to === node.id);
    const reason = message && !message.success && refusalReason(message, node);
    return reason && `refused ${candidate} in term ${term}: it|each ${reason}`;
  },

  rejects(node, _, history, cluster) {
    const { rejection, result } = replicationOf(history, cluster)?.exchanges.find((exchange) => exchange.node === node.id) ?? {};
    // Once the follower has accepted a request, no further rejection can follow.
    return result === 'accepted' && rejection?.cause && `rejected prev ${rejection.response.log_index}, term ${rejection.response.log_term}: ${rejection.reason}`;
  },

  installs(node, _, history, cluster) {
    const { snapshot } = replicationOf(history, cluster)?.exchanges.find((exchange) => exchange.node === node.id) ?? {};
    return snapshot && `installed a snapshot up to entry ${snapshot.log_index} of term ${snapshot.log_term}`;
  },
};

/**
 * Returns the sentences for a fact such as "n1,n2 stores 4 2", or null unless it holds for all of its nodes.
 * @param {string} fact
 * @param {History} history
 * @param {Cluster} cluster
 */
export function observe(fact, history, cluster) {
  const [ids, name, ...values] = fact.split(' ');
  const found = ids.split(',').map((id) => {
    const node = cluster.nodes.find((one) => one.id === id && one.presence === 'up');
    return { id, words: (node && facts[name](node, values, history, cluster)) || '' };
  });
  if (found.some(({ words }) => !words)) return null;
  return [...Map.groupBy(found, ({ words }) => words)].map(([words, nodes]) =>
    `${list(nodes.map(({ id }) => id))} ${words.replace(/(\w+)\|(\w*)/g, nodes.length > 1 ? '$2' : '$1').replace(/ +/g, ' ')}.`);
}
