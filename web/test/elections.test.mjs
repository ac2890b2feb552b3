// Tests what the web UI says about elections that do not follow the usual course.

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { currentBallot, passes, refusalReason, verdictOf } from '../model/ballot.mjs';
import { clusterAt } from '../model/cluster.mjs';
import { liveFlights } from '../model/flights.mjs';
import { newHistory, record } from '../model/history.mjs';
import { lastElection, milestones } from '../model/milestones.mjs';
import { recordElection } from '../model/recording.mjs';
import { oldEntryOnMajority } from '../model/replication.mjs';
import { cellFinder, firstConflict } from '../model/table.mjs';
import { chaptersOf } from '../scenarios/crash.mjs';
import { replaySummary } from '../view/cluster/replay.mjs';
import { FakeNode, failover, fakeNodes, pollAll } from './raftfixtures.mjs';

const recordingOf = (history) => recordElection(history, lastElection(milestones(history, Infinity)));
const request = (rpc, term) => ({ rpc, request_term: term, log_index: 3, log_term: 2 });
const marksOf = (history, kind) => milestones(history, Infinity).filter((mark) => mark.kind === kind);
const setMembers = (history, at, voters, nonvoters = []) => record(history, {
  type: 'members', at, members: [...voters, ...nonvoters].map((id) => ({ id, address: `${id}:1`, suffrage: voters.includes(id) ? 'voter' : 'nonvoter' })),
});

/** Lets a node win a term within 10 ms, with the votes of the given nodes. */
function win(node, voters, t, term) {
  node.become(t, 'candidate');
  voters.forEach((voter) => node.call(voter, request('pre_vote', term), [t + 0.1, t + 0.2, t + 0.3]));
  node.vote(t + 1, term, node.id);
  for (const voter of voters) {
    node.call(voter, request('request_vote', term), [t + 2, t + 3, t + 6]);
    voter.vote(t + 4, term, node.id);
  }
  node.become(t + 10, 'leader', node.id);
}

test('an election keeps its majority after the members have changed', () => {
  const nodes = fakeNodes(3);
  nodes[0].become(900, 'follower');
  win(nodes[1], [nodes[0], nodes[2]], 1000, 3);
  const added = ['n4', 'n5'].map((id) => new FakeNode(id, 5000));
  added.forEach((node) => node.become(5010, 'follower'));
  const history = pollAll([...nodes, ...added], 6000);
  setMembers(history, 6000, ['n1', 'n2', 'n3', 'n4', 'n5']);
  const voters = (cluster) => [cluster.nodes.map(({ id }) => id).join(), cluster.majority];
  assert.deepEqual(voters(clusterAt(recordingOf(history).history, 1005)), ['n1,n2,n3', 2]);

  setMembers(history, 7000, ['n3', 'n4', 'n5']);
  assert.deepEqual([6500, 7500].map((t) => voters(clusterAt(history, t))), [['n1,n2,n3,n4,n5', 3], ['n3,n4,n5', 2]]);
  assert.equal(clusterAt(history, 6500).leader.id, 'n2');
  record(history, { type: 'tick', at: 400_000 });
  assert.deepEqual([history.memberships.length, history.removed.size], [1, 0]);
});

test('non-voters do not decide which side of a split is cut off', () => {
  const nodes = fakeNodes(4);
  nodes[2].faults = nodes[3].faults = [{ id: 'f1', fault: 'cut', peers: ['n1', 'n2'], duration_ms: 10_000, remaining_ms: 9500 }];
  const history = pollAll(nodes, 1000);
  setMembers(history, 0, ['n1', 'n2', 'n3'], ['n4']);
  assert.deepEqual(marksOf(history, 'network')[0].cutOff, ['n3', 'n4']);
});

test('a non-voter does not raise the majority', () => {
  const history = pollAll(fakeNodes(4), 1000);
  setMembers(history, 0, ['n1', 'n2', 'n3'], ['n4']);
  assert.equal(clusterAt(history, 1000).majority, 2);
});

test('a pre-vote passes only with a majority', () => {
  const ballot = { candidate: 'n1', messages: [{ success: true, returned: 5, request: { seq: 1 } }] };
  const passesWith = (granted) => passes(ballot, () => ({ majority: 3, nodes: [{ id: 'n1', round: { rpc: 'pre_vote', seq: 1, granted } }] }));
  assert.deepEqual([['n2'], ['n2', 'n3']].map(passesWith), [false, true]);
});

test('an old entry is on a majority only if enough voters store it', () => {
  // The argument has the term of entry 2 on each node, or 0 if the node lacks it. The last node is not a voter.
  const find = (...terms) => {
    const nodes = terms.map((stored, i) => ({ stored, voter: i < 5, term: 4, commit: 1, lastIndex: stored ? 2 : 1 }));
    return oldEntryOnMajority({ nodes, leader: nodes[0], majority: 3 }, (node) => ({ term: node.stored }));
  };
  assert.deepEqual(find(2, 2, 2, 0, 0, 0), { index: 2, term: 2, holders: 3 });
  assert.equal(find(2, 2, 0, 0, 0, 2), null);
  assert.equal(find(2, 2, 3, 0, 0, 0), null);
});

test('a failover is not counted from a pause that the leader survived', () => {
  const nodes = fakeNodes(3);
  const history = pollAll(nodes, 100);
  record(history, { type: 'process', id: 'n1', state: 'paused', commanded: true, sentAt: 200, at: 210 });
  pollAll(nodes, 400, history);
  nodes[0].become(60_000, 'follower');
  win(nodes[1], [nodes[2]], 60_500, 3);
  assert.equal(marksOf(pollAll(nodes, 61_000, history), 'elected')[0].lostAt, 60_000);
});

test('a failover is not counted from the loss of an earlier leader', () => {
  const nodes = fakeNodes(3);
  win(nodes[1], [nodes[2]], 500, 3);
  nodes[1].become(1000, 'follower');
  nodes[2].vote(1500, 4, 'n1');
  nodes[2].become(1510, 'follower', 'n1');
  win(nodes[2], [nodes[1]], 60_000, 5);
  assert.equal(marksOf(pollAll(nodes.slice(1), 61_000), 'elected').at(-1).lostAt, NaN);
});

test('a leader that is slow to store a higher term has not lost its majority', () => {
  const [n1, n2] = fakeNodes(2);
  n2.call(n1, { ...request('request_vote', 3), transfer: true }, [1000, 1000.1, 1400]);
  n1.become(1000.2, 'follower');
  n1.vote(1300, 3, 'n2');
  assert.equal(marksOf(pollAll([n1, n2], 2000), 'stepped-down')[0].alone, false);
});

for (const [order, steppedDownAt] of [['before', 1004], ['after', 1014]]) {
  test(`a transfer is replayed as an election if the old leader steps down ${order} its successor wins`, () => {
    const nodes = fakeNodes(3);
    const [n1, n2, n3] = nodes;
    n1.call(n2, { rpc: 'timeout_now', request_term: 2 }, [999, 999.5, 1000]);
    win(n2, [n3], 1000, 3);
    n2.call(n1, { ...request('request_vote', 3), transfer: true }, [1002.1, steppedDownAt - 0.1, 1016]);
    n2.records.findLast(({ type }) => type === 'sent').role = 'candidate'; // n2 sent that request before it won
    n1.become(steppedDownAt, 'follower');
    n1.vote(steppedDownAt + 1, 3, 'n2');
    const history = pollAll(nodes, 2000);
    assert.deepEqual(marksOf(history, 'stepped-down').map(({ node, alone }) => [node, alone]), [['n1', false]]);

    const recording = recordingOf(history);
    assert.match(replaySummary(recording), /^The election took/);
    const rolesAt = (t) => clusterAt(recording.history, t).nodes.map(({ role }) => role).join();
    assert.deepEqual([recording.from, recording.to].map(rolesAt), ['leader,follower,follower', 'follower,leader,follower']);
    assert.equal(clusterAt(recording.history, 1012).leader.id, 'n2', 'the leader of the higher term counts');
  });
}

test('a cut that expires between two polls keeps its duration', () => {
  const nodes = fakeNodes(3);
  nodes[0].faults = [{ id: 'f1', fault: 'cut', duration_ms: 10_000, remaining_ms: 9500 }];
  const history = pollAll(nodes, 1000);
  nodes[0].faults = [];
  pollAll(nodes, 61_000, history);
  assert.deepEqual([10_000, 11_000].map((t) => clusterAt(history, t).groups.length), [2, 1]);
});

test('a request that a cut holds back does not arrive while the cut lasts', () => {
  const nodes = fakeNodes(3);
  const [n1, n2, n3] = nodes;
  n1.faults = [{ id: 'f1', fault: 'cut', duration_ms: 4000, remaining_ms: 3500 }];
  const history = pollAll(nodes, 1000);
  win(n2, [n3], 1500, 3);
  n2.call(n1, request('request_vote', 3), [1502.5, 4500, 4501]);
  pollAll(nodes, 5000, history);
  assert.deepEqual(recordingOf(history).messages.filter(({ to }) => to === 'n1').map(({ arrived }) => arrived), [NaN]);
  assert.deepEqual(liveFlights(history, clusterAt(history, 1600)).filter(({ to }) => to === 'n1').map(({ lost }) => lost), [true]);
  assert.ok(liveFlights(history, clusterAt(history, 1900)).every(({ from }) => from !== 'n1'));
});

test('a request that was sent long before an election is not a ballot of that election', () => {
  const nodes = fakeNodes(3);
  nodes[2].call(nodes[1], request('pre_vote', 3), [1000, 9990, 9991], false);
  win(nodes[1], [nodes[2]], 10_000, 3);
  assert.deepEqual(recordingOf(pollAll(nodes, 11_000)).ballots.map(({ candidate }) => candidate), ['n2', 'n2']);
});

test('after a split vote, the pre-vote for the next term is shown', () => {
  const nodes = fakeNodes(3);
  const [n1, n2, n3] = nodes;
  n1.become(900, 'follower');
  n2.become(1000, 'candidate');
  n2.vote(1001, 3, 'n2');
  n2.call(n3, request('request_vote', 3), [1002, 1003, 1004], false);
  win(n2, [n3], 1700, 4);
  const { ballots, history } = recordingOf(pollAll(nodes, 2000));
  const shown = [1003, 1700.25, 1705].map((t) => currentBallot(ballots, clusterAt(history, t)));
  assert.deepEqual(shown.map(({ preVote, term }) => [preVote, term]), [[false, 3], [true, 4], [false, 4]]);
});

test('if two candidates compete for a term, the votes for the winner are shown', () => {
  const nodes = fakeNodes(3);
  const [n1, n2, n3] = nodes;
  n1.become(900, 'follower');
  win(n2, [n1], 1000, 3);
  n3.become(1002, 'candidate');
  n3.vote(1002.2, 3, 'n3');
  n3.call(n1, request('request_vote', 3), [1002.5, 1004.5, 1005], false);
  const { ballots, history, election } = recordingOf(pollAll(nodes, 2000));
  const cluster = clusterAt(history, 1005.5);
  assert.equal(currentBallot(ballots, cluster).candidate, 'n3', 'the losing candidate began last');
  assert.equal(currentBallot(ballots, cluster, election).candidate, 'n2');
});

test('competing pre-votes do not make an election look like a fast failover', () => {
  const nodes = failover();
  for (const [i, node] of [nodes[2], nodes[3], nodes[4], nodes[0]].entries()) node.call(nodes[i ? 0 : 4], request('pre_vote', 3), [1941 + i / 10]);
  assert.equal(chaptersOf(recordingOf(pollAll(nodes, 3000)), 'n1')[1].title, 'Followers ask for pre-votes');
});

test('a pre-vote is not saved to disk, and is not refused because of an earlier vote', () => {
  const nodes = fakeNodes(3);
  nodes[2].call(nodes[0], request('pre_vote', 3), [999, 999.5, 1009]);
  win(nodes[1], [nodes[0]], 1000, 3);
  const slow = recordingOf(pollAll(nodes, 2000)).messages.find(({ from }) => from === 'n3');
  assert.equal(slow.replied, slow.arrived);

  const refused = { from: 'n2', to: 'n3', rpc: 'pre_vote', request: request('pre_vote', 3), receipt: { record: { term: 3, last_index: 4, last_term: 2 } } };
  assert.equal(refusalReason(refused, { term: 3, vote: 'n3' }), 'has a more recent log');
});

test('a vote is shown although the voter has lost its trace', () => {
  const nodes = fakeNodes(3);
  nodes[0].become(900, 'follower');
  win(nodes[1], [nodes[2]], 1000, 3);
  const restarted = Object.assign(new FakeNode('n3', 5000), { boot: 'boot-2' });
  restarted.become(5010, 'follower');
  const { ballots, history } = recordingOf(pollAll([nodes[0], nodes[1], restarted], 6000));
  const voter = clusterAt(history, 1008).nodes[2];
  assert.equal(verdictOf(ballots.at(-1), voter, 1008, (t) => clusterAt(history, t)).text, 'Voted for n2');
});

test('through a proxy, the past has the leader that the node knew then', () => {
  const [n1, n2, n3] = fakeNodes(3);
  n3.vote(1000, 3, 'n2');
  n3.become(1010, 'follower', 'n2');
  const report = n3.poll(2000, [n1, n2]);
  const history = newHistory();
  record(history, { ...report, only: true, status: { ...report.status, leader: { id: 'n2' } } });
  assert.deepEqual([500, 1500].map((t) => clusterAt(history, t).leader.id), ['n1', 'n2']);
});

test('without a trace, a node is a candidate only just after it has raised its term', () => {
  const [node] = fakeNodes(1);
  const history = newHistory();
  const roles = [[1000, 2], [1200, 3], [1400, 3], [2400, 3]].map(([t, term]) => {
    const report = node.poll(t, []);
    record(history, { ...report, trace: null, status: { ...report.status, lab: false, role: 'candidate', term } });
    return clusterAt(history, t).nodes[0].role;
  });
  assert.deepEqual(roles, ['pre-candidate', 'candidate', 'candidate', 'pre-candidate']);
});

test('a log conflicts although it is longer than the leader’s, but not with an outdated leader', () => {
  const nodes = fakeNodes(3);
  const [n1, n2, n3] = nodes;
  for (let index = 4; index < 10; index++) n1.append(100 + index, index, 2, 'acquire');
  win(n2, [n3], 1000, 3);
  n2.append(1020, 4, 3, 'noop');
  n2.become(2000, 'follower');
  const history = pollAll(nodes, 3000);
  const conflict = (t) => firstConflict(clusterAt(history, t), cellFinder([history], clusterAt(history, t), t));
  assert.deepEqual([conflict(1500), conflict(2500)], [4, 0]);
});

test('a failover is timed from a cut only if the old leader was still cut off', () => {
  const lostAt = (cuts) => {
    const nodes = fakeNodes(5);
    nodes[0].become(30_000, 'follower');
    win(nodes[1], [nodes[2], nodes[3]], 31_000, 3);
    const history = pollAll(nodes, 32_000);
    history.faults = cuts.map(([node, from, to]) => ({ node, from, to, fault: { id: node, fault: 'cut' } }));
    return Math.round(marksOf(history, 'elected').at(-1).lostAt);
  };
  assert.equal(lostAt([['n1', 29_500, 99_000]]), 29_500);
  assert.equal(lostAt([['n5', 500, 99_000], ['n1', 2000, 2200]]), 30_000);
  assert.equal(lostAt([['n5', 500, 30_500]]), 30_000);
});
