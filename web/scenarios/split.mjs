// "Split the network": cuts the leader off from the majority, writes to both sides, and heals the cut.

import { scripted } from './script.mjs';

export const split = scripted({
  name: 'Split the network',
  icon: 'split',
  teaser: 'See the logs diverge',
  pitch: 'Cut the leader off and see the logs diverge.',
  anySize: true,
  steps: [{
    ask: ['What is frank told?', 'The network splits, and the leader n1 is on the smaller side. It does not know that yet. Then frank asks n1 for the lease demo/late.'],
    choices: ['He has the lease', 'His request has failed', '*The outcome is unknown'],
    commands: ['partition MINORITY', 'acquire n1 demo/late frank 504'],
    facts: ['MINORITY stores #4 @2 frank', 'n1 doubts #4'],
    tell: ['The old leader cannot commit', 'n1 appends the request, but the entry does not reach a majority. It would still commit if the network healed now, so n1 can report neither success nor failure.'],
  }, {
    ask: ['How many nodes will consider themselves the leader?', 'The larger side no longer hears from n1, so LAST times out and starts an election.'],
    choices: ['None', 'One', '*Two'],
    commands: ['timeout LAST'],
    facts: ['n1 leads @2', 'LAST leads @3', 'LAST commits #5'],
    tell: ['There are two leaders, in different terms', 'Raft allows one leader per term, and only LAST can reach a majority. In automatic mode, n1 would step down after a heartbeat timeout, but safety does not depend on that.'],
  }, {
    ask: ['Does grace get the lease?', 'grace asks LAST for demo/late. frank’s request for the same lease is still in the log of n1.'],
    choices: ['*Yes', 'No, frank asked first', 'The outcome is unknown'],
    commands: ['acquire LAST demo/late grace 200'],
    facts: ['MINORITY stores #4 @2 frank', 'LAST stores #4 @3'],
    tell: ['The logs have diverged, but only the majority can commit', 'The two sides have different entries at index #4. No node has applied frank’s request, so the lease was free.'],
  }, {
    ask: ['What happens to frank’s request?', 'The network heals, and the two leaders can reach each other again.'],
    choices: ['It commits late', '*It is overwritten', 'It moves to the end of the log'],
    commands: ['heal', 'read LAST demo/late grace'],
    facts: ['MINORITY follows @3', 'MINORITY stores #4 @3', 'MINORITY commits #6'],
    tell: ['The new leader overwrites the uncommitted entry', 'n1 learns of term @3 and steps down. Nobody was told that frank’s request had succeeded, so the lease never had two holders.'],
  }],
});
