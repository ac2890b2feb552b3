// The cases of the Raft paper that are about logs. Every leader begins its term with a no-op and a lead entry.

import { scripted } from './script.mjs';

export const figure7 = scripted({
  name: 'Figure 7',
  icon: 'equal',
  teaser: '§5.3',
  pitch: 'A new leader repairs the logs.',
  parts: 'n4 becomes the figure’s leader. With shorter logs, n5 plays the followers (a) and (b), n1 plays (e), and n2 plays (f). No node plays (c) or (d). All logs agree up to index #3.',
  steps: [{
    panel: '(e)',
    ask: ['Can n2 win, although the log of n1 is longer?', 'The leader n1 appends a request of alice, but a limit, which is an injected fault, keeps it from sending the entry. Then n2 times out. It will not send its entries either.'],
    choices: ['*Yes', 'No, n1 refuses'],
    commands: ['limit n1 #3', 'acquire n1 demo/db alice 504', 'limit n2 #3', 'timeout n2'],
    facts: ['n2 leads @3', 'n1,n3,n4,n5 follows @3', 'n1 stores #4 @2 alice', 'n2 stores #5 @3'],
    tell: ['n2 wins, and two logs now differ', 'A candidate needs only a majority, and the log of n2 was as up to date as those of n3, n4 and n5. Like follower (e), n1 keeps an extra entry until a leader replaces it.'],
  }, {
    panel: '(f)',
    ask: ['How many different entries will index #4 have?', 'n3 times out and wins with the votes of n4 and n5. It sends the first two entries of its term only to n4.'],
    choices: ['One', 'Two', '*Three'],
    commands: ['limit n3 #3', 'limit n3 #5 n4', 'timeout n3'],
    facts: ['n1,n2,n4,n5 follows @4', 'n1 stores #4 @2', 'n2 stores #4 @3', 'n3,n4 stores #5 @4', 'n5 ends #3'],
    tell: ['Three leaders have written different entries at index #4', 'None of these entries has reached a majority, so none is committed. Like follower (f), n2 has extra entries from a term that it has led itself.'],
  }, {
    panel: '(a, b)',
    ask: ['How does n5 respond to the first AppendEntries request?', 'n4 wins the next term while n1 and n2 are cut off. It assumes that every log equals its own, so its first request follows entry #5 of term @4.'],
    choices: ['It accepts, and leaves a gap', '*It rejects the request'],
    commands: ['limit n4 #3', 'partition n1,n2', 'timeout n4'],
    facts: ['n4 leads @5', 'n4 stores #7 @5', 'n5 rejects'],
    tell: ['n5 rejects it, because it has no entry #5', 'Like followers (a) and (b), n5 lacks entries. n4 lowers its nextIndex for n5 until the consistency check (§5.3) succeeds. Only the limit now holds back the missing entries.'],
    followers: 'n5',
  }, {
    panel: '(e, f)',
    ask: ['What happens to the extra entries of n1 and n2?', 'Like followers (e) and (f), n1 and n2 both lack entries and have extra ones. Now the cuts and the limits end.'],
    choices: ['n4 adopts them', 'They move to the end', '*They are overwritten'],
    commands: ['heal'],
    facts: ['n1,n2,n3,n4,n5 commits #7', 'n1,n2,n3,n4,n5 stores #4 @4', 'n1,n2 rejects'],
    tell: ['All logs now equal the log of the leader', 'n4 steps back to the last entry on which a follower agrees, and the follower replaces everything after it. The paper steps back one entry per rejection; leasehold skips a whole term.'],
    followers: 'n1,n2',
  }],
});

export const figure8 = scripted({
  name: 'Figure 8',
  icon: 'crash',
  teaser: '§5.4.2',
  pitch: 'Is an entry on a majority safe?',
  parts: 'n1 to n5 are S1 to S5. alice’s entry at index #4 plays the entry of the first leader. The no-op with which a later leader begins plays the entry of that leader, and its “lead” entry has no part.',
  steps: [{
    panel: '(a)',
    ask: ['What is alice told?', 'alice asks the leader n1 for the lease demo/db. A limit is an injected fault that holds back a leader’s entries. This limit lets n1 send alice’s entry only to n2.'],
    choices: ['She has the lease', 'Her request has failed', '*The outcome is unknown'],
    commands: ['limit n1 #3 n3,n4,n5', 'acquire n1 demo/db alice 504'],
    facts: ['n1,n2 stores #4 @2 alice', 'n1 doubts #4'],
    tell: ['n1 cannot tell whether alice has the lease', 'Two of five nodes are not a majority, but the entry may still commit later.'],
  }, {
    panel: '(b)',
    ask: ['Can n5 win without alice’s entry?', 'n1 crashes, and n5 times out. A limit holds back the entries of n5.'],
    choices: ['*Yes', 'No, n2 has a longer log'],
    commands: ['kill n1', 'limit n5 #3', 'timeout n5'],
    facts: ['n3,n4 grants n5 @3', 'n2,n3,n4 follows @3', 'n5 leads @3', 'n5 stores #4 @3', 'n5 stores #5 @3'],
    tell: ['n5 wins, because n3 and n4 also lack the entry', 'Like every new leader, n5 appends a no-op and then a “lead” entry, which restarts the lease timers. The no-op competes with alice’s entry for index #4.'],
  }, {
    panel: '(c)',
    ask: ['Is alice’s entry committed once three nodes store it?', 'n5 crashes. n1 restarts and must time out twice, because n5 has won term @3. n1 wins term @4, and its limits let it send only alice’s entry to n3.'],
    choices: ['Yes, three are a majority', '*No'],
    commands: ['kill n5', 'start n1', 'limit n1 #3', 'limit n1 #4 n2,n3', 'timeout n1; timeout n1'],
    facts: ['n1 leads @4', 'n2,n3,n4 follows @4', 'n1,n2,n3 stores #4 @2 alice', 'n1,n2,n3 doubts #4', 'n1 stores #5 @4'],
    tell: ['A majority stores the entry, but it is not committed', 'A leader commits by counting copies only for entries of its own term (§5.4.2). The commit index of n1 is 0, because Raft does not keep that index across a restart.'],
  }],
  fork: ['Which ending do you want to see first?', 'n1 is about to crash again.'],
  endings: [{
    name: '(d) n1 crashes now',
    steps: [{
      panel: '(d)',
      ask: ['Can n5 win, although a majority stores alice’s entry?', 'n1 crashes. n5 restarts and times out twice. Its log ends with term @3, and the logs of n2 and n3 end with term @2.'],
      choices: ['*Yes', 'No, n2 and n3 refuse'],
      commands: ['kill n1', 'start n5', 'limit n5 #3', 'timeout n5; timeout n5'],
      facts: ['n5 leads @5', 'n2,n3,n4 follows @5', 'n2,n3 stores #4 @2 alice', 'n5 stores #4 @3'],
      tell: ['n5 wins, because its last entry has a later term', 'A voter compares the terms of the last entries first (§5.4.1).'],
    }, {
      panel: '(d)',
      ask: ['What happens to alice’s entry?', 'n5 may now send its entries, and n1 restarts.'],
      choices: ['It commits', '*It is overwritten'],
      commands: ['heal', 'start n1'],
      facts: ['n1,n2,n3,n4,n5 stores #4 @3', 'n1,n2,n3,n4,n5 commits #7'],
      tell: ['An entry that was on a majority is gone', 'If n1 had committed the entry in step (c), alice would have had a lease that the cluster has now forgotten.'],
    }, {
      panel: '(d)',
      ask: ['Does bob get the lease?', 'alice has heard nothing more. Now bob asks for demo/db.'],
      choices: ['*Yes', 'No, alice holds it'],
      commands: ['acquire n5 demo/db bob 200', 'read n5 demo/db bob'],
      facts: [],
      tell: ['bob holds the lease, and alice never did', 'In this ending, “outcome unknown” turned out to mean no. alice never received a token, so the lease never had two holders.'],
    }],
  }, {
    name: '(e) n1 first replicates its no-op',
    steps: [{
      panel: '(e)',
      ask: ['What does n1 commit?', 'n1 may now send entry #5, its no-op of term @4, to n2 and n3.'],
      choices: ['Nothing', 'Only the no-op', '*The no-op and alice’s entry'],
      commands: ['limit n1 #5 n2,n3'],
      facts: ['n1,n2,n3 stores #4 @2 alice', 'n1,n2,n3 stores #5 @4', 'n1,n2,n3 commits #5'],
      tell: ['The no-op commits alice’s entry too', 'A majority stores an entry of the leader’s own term. That commits the entry, and with it all earlier entries.'],
    }, {
      panel: '(e)',
      ask: ['Can n5 still win?', 'n1 crashes. n5 restarts and times out twice. Its log ends with term @3.'],
      choices: ['Yes', '*No, n2 and n3 refuse'],
      commands: ['kill n1', 'start n5', 'timeout n5; timeout n5'],
      facts: ['n5 campaigns @5', 'n4 grants n5 @5', 'n2,n3 refuses n5 @5'],
      tell: ['n5 can no longer win', 'A majority of the logs now end with the later term @4. Only a node that stores alice’s entry can become the leader (§5.4.1).'],
    }, {
      panel: '(e)',
      ask: ['Does bob get the lease?', 'n2 wins the next term, and n1 restarts. alice has heard nothing more. Now bob asks for demo/db.'],
      choices: ['Yes', '*No, alice holds it'],
      commands: ['timeout n2', 'start n1', 'acquire n2 demo/db bob 409', 'read n2 demo/db alice'],
      facts: ['n2 leads @6', 'n1,n2,n3,n4,n5 stores #4 @2 alice'],
      tell: ['alice holds the lease without knowing it', 'In this ending, “outcome unknown” turned out to mean yes. To find out, a client sends a request_id and retries with it. bob’s entry commits too, but grants nothing.'],
    }],
  }],
});

export const snapshot = scripted({
  name: 'Snapshot',
  icon: 'compact',
  teaser: '§7',
  pitch: 'A follower falls behind.',
  steps: [{
    ask: ['Does n1 discard an entry that n5 has not received?', 'n5 is cut off, and alice acquires the lease demo/db. Then the leader n1 takes a snapshot.'],
    choices: ['*Yes', 'No, it keeps the entry for n5'],
    commands: ['isolate n5', 'acquire n1 demo/db alice 200', 'compact n1'],
    facts: ['n2,n3,n4 stores #4 @2 alice', 'n1 compacts', 'n5 ends #3'],
    tell: ['The snapshot replaces all applied entries of n1', 'Each node compacts its log on its own, and waits for nobody (§7). In automatic mode, a node keeps some recent entries for slow followers.'],
  }, {
    ask: ['How does n5 catch up?', 'bob acquires demo/jobs, and then the network heals. n5 needs entry #4, which n1 no longer has.'],
    choices: ['n2 sends the entry', '*n1 sends its snapshot', 'It skips the entry'],
    commands: ['acquire n1 demo/jobs bob 200', 'heal'],
    facts: ['n5 installs', 'n5 commits #5'],
    tell: ['n1 sends its snapshot, and then the rest of its log', 'Only the leader sends data to a follower. The snapshot includes the index and term of its last entry, so the consistency check works for the next entry.'],
  }, {
    ask: ['Does n5 know who holds demo/db?', 'n5 has never stored entry #4, alice’s request. A stale read asks n5 for its own state.'],
    choices: ['No', 'Yes, but not the token', '*Yes, with the token'],
    commands: ['peek n5 demo/db alice'],
    facts: ['n5 compacts'],
    tell: ['n5 has the same state as if it had applied every entry', 'A snapshot contains the result of the entries that it replaces: every lease, with its holder and its token.'],
  }],
});
