// The cases of the Raft paper that are about elections.

import { scripted } from './script.mjs';

export const splitVote = scripted({
  name: 'Split vote',
  icon: 'unequal',
  teaser: '§5.2',
  pitch: 'Three candidates compete.',
  steps: [{
    ask: ['What does the leader n1 do when n2 asks for its vote?', 'Cuts divide the nodes into three groups, so that vote requests between the groups are late. Then n2 times out. It can reach only n1.'],
    choices: ['It refuses, and stays the leader', '*It steps down, and votes for n2'],
    commands: ['partition n1,n2', 'cut n5', 'timeout n2'],
    facts: ['n1 follows @3', 'n1 grants n2 @3', 'n2 campaigns @3'],
    tell: ['n1 steps down, and votes for n2', 'A node that sees a later term adopts it and becomes a follower (§5.1). With its own vote, n2 now has two votes, but it needs three.'],
  }, {
    ask: ['In which term do n3 and n5 ask for votes?', 'n3 and n5 time out before the request of n2 reaches them. n3 can reach only n4, and n5 can reach nobody.'],
    choices: ['*Both in term @3', 'In terms @4 and @5', 'Both in term @4'],
    commands: ['timeout n3', 'timeout n5'],
    facts: ['n2,n3,n5 campaigns @3', 'n4 grants n3 @3'],
    tell: ['Term @3 has three candidates', 'Each candidate adds one to its own term and votes for itself. n2 and n3 have two votes each, and n5 has one.'],
  }, {
    ask: ['Who wins term @3?', 'The network heals, and all the delayed vote requests arrive.'],
    choices: ['n2, which was first', 'The fastest candidate', '*Nobody'],
    commands: ['heal'],
    facts: ['n3,n4,n5 refuses n2 @3', 'n2,n3,n5 campaigns @3'],
    tell: ['Nobody wins, because every node has already voted', 'A node votes only once per term, and never changes its vote. That rule prevents two leaders in one term, but it allows a term without a leader.'],
  }, {
    ask: ['Can n3 win if it times out again?', 'Only another timeout can end a split vote. This time, n3 times out well before the others.'],
    choices: ['No, the others have already voted', '*Yes, in term @4', 'Yes, in term @3'],
    commands: ['timeout n3'],
    facts: ['n3 leads @4', 'n1,n2,n4,n5 follows @4', 'n1,n2,n3,n4,n5 stores #4 @4', 'n3 commits #5'],
    tell: ['n3 wins term @4', 'In a new term, every node can vote again. Term @3 has left no entry in any log. Raft chooses its timeouts at random, so that one node is usually this far ahead (§5.2).'],
  }],
});

export const staleCandidate = scripted({
  name: 'Stale candidate',
  icon: 'timer',
  teaser: '§5.4.1',
  pitch: 'An outdated node starts an election.',
  steps: [{
    ask: ['Does alice get the lease?', 'n5 is cut off from all other nodes. Then alice asks the leader n1 for the lease demo/db.'],
    choices: ['*Yes', 'Only when n5 is back'],
    commands: ['isolate n5', 'acquire n1 demo/db alice 200'],
    facts: ['n1,n2,n3,n4 stores #4 @2 alice', 'n1 commits #4', 'n5 ends #3'],
    tell: ['A majority is enough', 'Four of five nodes store the request, so n1 commits it. The log of n5 now lacks a committed entry.'],
  }, {
    ask: ['What happens to the term of n5?', 'n5 no longer hears from the leader, so it times out. It still cannot reach any other node.'],
    choices: ['It stays at @2 until a node responds', '*It rises to @3'],
    commands: ['timeout n5'],
    facts: ['n5 campaigns @3', 'n1 leads @2'],
    tell: ['n5 raises its term on its own', 'A candidate raises its term before it asks for votes. n5 now has the latest term and the least complete log, and the others know nothing of that.'],
  }, {
    ask: ['Who is the leader afterwards?', 'The network heals, and the vote requests of n5 arrive. Nobody else has voted in term @3.'],
    choices: ['Still n1', 'n5', '*Nobody'],
    commands: ['heal'],
    facts: ['n1,n2,n3,n4 refuses n5 @3', 'n1,n2,n3,n4 follows @3', 'n5 campaigns @3'],
    tell: ['n5 gets no vote, but its term deposes n1', 'As the leader, n5 would erase alice’s grant, so the election restriction stops it (§5.4.1). In automatic mode, Pre-Vote also keeps such a node from raising its term.'],
  }, {
    ask: ['Who holds the lease after the next election?', 'The cluster serves no client until a node with a complete log times out. n2 is such a node.'],
    choices: ['Nobody', '*alice, with the same token', 'alice, with a new token'],
    commands: ['timeout n2', 'read n2 demo/db alice'],
    facts: ['n2 leads @4', 'n5 follows @4', 'n5 stores #4 @2 alice'],
    tell: ['alice keeps the lease and her token', 'Every majority includes a node that stores her entry, so every later leader has that entry too (§5.4). n2 has now sent it to n5.'],
  }],
});
