// Tests that events are dated by what the nodes recorded, and that old reports are not shown as current.

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { refusalReason } from '../model/ballot.mjs';
import { clusterAt } from '../model/cluster.mjs';
import { newHistory, record } from '../model/history.mjs';
import { lastElection, milestones } from '../model/milestones.mjs';
import { recordElection } from '../model/recording.mjs';
import { figureOf } from '../view/cluster/figure.mjs';
import { groupLabel } from '../view/cluster/nodes.mjs';
import { timeOf } from '../view/events/view.mjs';
import { headline } from '../view/header.mjs';
import { failover, fakeNodes, heartbeats, pollAll, random } from './raftfixtures.mjs';

const find = (history, kind) => milestones(history, 1e9).findLast((milestone) => milestone.kind === kind);
const shownTime = (milestone) => timeOf({ t: milestone.t, milestone }, 0);
const silence = (id, at) => ({ type: 'silence', id, at });
const check = (id, state, at) => ({ type: 'process', id, state, commanded: false, sentAt: at - 50, at });

function assertBetween(t, from, to) {
  assert.ok(from < t && t < to, `${t} is not between ${from} and ${to}`);
}

/** Opens the web UI at a time, and polls all nodes except n1. */
function openWithoutN1(nodes, t, keep = () => true) {
  const history = newHistory();
  for (const node of nodes.slice(1)) {
    const report = node.poll(t, nodes.filter((other) => other !== node));
    report.trace.body.records = report.trace.body.records.filter(keep);
    record(history, report);
  }
  record(history, silence('n1', t + 100));
  record(history, check('n1', 'dead', t + 200));
  return history;
}

test('a crash before the web UI was opened is dated by the last heartbeat, and begins the failover', () => {
  const history = openWithoutN1(failover(random(1)), 30_000);
  const crash = find(history, 'silent');
  assertBetween(crash.t, 900, 1002);
  assert.deepEqual([crash.state, crash.wasLeader, crash.bound], ['down', true, undefined]);
  assert.equal(find(history, 'elected').lostAt, crash.t);
});

test('the time of a crash does not depend on the order of the reports', () => {
  const nodes = failover(random(1));
  const history = newHistory();
  record(history, { type: 'members', members: nodes.map(({ id }) => ({ id, address: id, suffrage: 'voter' })), at: 29_000 });
  record(history, check('n1', 'dead', 29_500));
  pollAll(nodes.slice(1), 30_000, history);
  assert.equal(find(history, 'silent').t, find(openWithoutN1(nodes, 30_000), 'silent').t);
});

test('a crash of which no trace has a record has no time, and no duration counts from it', () => {
  const history = openWithoutN1(failover(random(1)), 30_000, ({ rpc }) => rpc !== 'heartbeat');
  assert.equal(shownTime(find(history, 'silent')), 'unknown');
  assert.equal(find(history, 'elected').lostAt, NaN);
});

test('a message before a gap in the trace is only a lower bound for a crash', () => {
  const history = openWithoutN1(failover(random(1)), 30_000, ({ rpc, seq }) => rpc !== 'heartbeat' || seq < 4);
  assert.match(shownTime(find(history, 'silent')), /^after \d\d:\d\d:\d\d$/);
  assert.equal(find(history, 'elected').lostAt, NaN);
});

test('a slow poll of the old leader does not move its crash behind the first pre-vote', () => {
  const nodes = failover(random(1));
  const history = newHistory();
  record(history, nodes[0].poll(990, nodes.slice(1), 1, 2000));
  record(history, silence('n1', 3100));
  pollAll(nodes.slice(1), 3200, history);
  assertBetween(find(history, 'silent').t, 900, 1002);
  const recording = recordElection(history, lastElection(milestones(history, 3200)));
  assertBetween(recording.ballots[0].began - recording.election.lostAt, 550, 750);
});

test('a node that only its peers could reach crashes when they last hear from it', () => {
  const nodes = fakeNodes(3);
  heartbeats(nodes[0], nodes.slice(1), 0, 8000);
  const history = pollAll(nodes, 100);
  record(history, silence('n1', 300));
  pollAll(nodes.slice(1), 20_000, history);
  record(history, check('n1', 'dead', 20_100));
  assertBetween(find(history, 'silent').t, 7900, 8002);
});

test('a paused node that is found dead crashed after it was last found paused', () => {
  const history = pollAll(fakeNodes(3), 100);
  for (const report of [silence('n3', 1700), check('n3', 'paused', 1800), check('n3', 'paused', 6800), check('n3', 'dead', 60_000)]) record(history, report);
  const [pause, crash] = milestones(history, 60_000);
  assert.deepEqual([pause.state, pause.t, pause.bound], ['paused', 99, undefined]);
  assert.deepEqual([crash.state, crash.t, crash.bound], ['down', 6750, 'after']);
});

test('a return is dated by the first record, and is only bounded by a poll', () => {
  for (const [busy, bound] of [[true, undefined], [false, 'by']]) {
    const nodes = fakeNodes(2);
    if (busy) heartbeats(nodes[0], [nodes[1]], 5000, 9000);
    const history = pollAll(nodes, 100);
    record(history, check('n2', 'paused', 1800));
    const returned = find(pollAll(nodes, 9000, history), 'returned');
    assert.deepEqual([Math.floor(returned.t / 1000), returned.bound], [busy ? 5 : 9, bound]);
  }
});

for (const [slow, before, after] of [['response', 1, 3000], ['request', 3000, 1]]) {
  test(`a restart that only a poll with a slow ${slow} has dated is a bound, until a fast poll dates it`, () => {
    const nodes = fakeNodes(3);
    const history = pollAll(nodes, 100);
    record(history, check('n3', 'stopped', 1000));
    const n3 = Object.assign(nodes[2], { boot: 'boot-2', offset: 5000, records: [] });
    n3.become(5010, 'follower');
    n3.vote(5600, 3, 'n1');
    heartbeats(nodes[0], [n3], 5700, 12_000);
    record(history, n3.poll(8000, nodes.slice(0, 2), before, after));
    const bounded = find(history, 'returned');
    assert.deepEqual([bounded.restarted, bounded.bound], [true, 'after']);
    assertBetween(bounded.t, 1000, 5001);

    const dated = find(pollAll([n3], 12_000, history), 'returned');
    assert.deepEqual([dated.restarted, dated.bound, dated.t], [true, undefined, 5000]);
    assert.equal(clusterAt(history, 5600).nodes[2].presence, 'up');
  });
}

test('a stop that the web UI notices only after the next start precedes that start', () => {
  const nodes = fakeNodes(3);
  heartbeats(nodes[0], [nodes[2]], 0, 1000);
  const history = pollAll(nodes, 900);
  record(history, check('n3', 'stopped', 2000));
  const n3 = Object.assign(nodes[2], { boot: 'boot-2', offset: 1300, records: [] });
  n3.become(1310, 'follower');
  n3.vote(1900, 3, 'n1');
  heartbeats(nodes[0], [n3], 1950, 3000);
  pollAll(nodes, 3000, history);
  assertBetween(find(history, 'silent').t, 900, 1002);
  const { t, restarted, bound } = find(history, 'returned');
  assert.deepEqual([t, restarted, bound], [1300, true, undefined]);
});

test('a later correction of the clock does not move the end of a pause', () => {
  const nodes = fakeNodes(3);
  nodes[0].call(nodes[1], { rpc: 'heartbeat', request_term: 2 }, [998, 998.1, 998.2]);
  const history = pollAll(nodes, 900);
  record(history, { type: 'process', id: 'n1', state: 'paused', commanded: true, sentAt: 990, at: 1002 });
  heartbeats(nodes[0], nodes.slice(1), 11_000, 40_000);
  pollAll(nodes, 12_000, history);
  record(history, nodes[0].poll(40_000, nodes.slice(1), 1, 11));
  assertBetween(find(history, 'returned').t, 11_000, 11_100);
});

test('a process that ends after one slow poll is not its own successor', () => {
  const nodes = fakeNodes(3);
  const history = pollAll(nodes.slice(0, 2), 100);
  const n3 = Object.assign(nodes[2], { offset: 5000, records: [] });
  n3.become(5010, 'follower');
  record(history, n3.poll(5100, nodes.slice(0, 2), 1, 600));
  record(history, check('n3', 'dead', 6000));
  assert.equal(find(history, 'returned'), undefined);
});

/** Gives n3 a fault, reports its silence, and restarts it at a time. It returns the end of the fault. */
function endOfFault(report, restartedAt) {
  const nodes = fakeNodes(3);
  const [n1, , n3] = nodes;
  n3.faults = [{ id: 'f1', fault: 'cut', peers: ['clients'], duration_ms: 1e6, remaining_ms: 1e6 - 100 }];
  heartbeats(n1, [n3], 0, restartedAt - 300);
  const history = pollAll(nodes, 900);
  record(history, report);
  Object.assign(n3, { boot: 'boot-2', offset: restartedAt, records: [], faults: [] });
  n3.become(restartedAt + 10, 'follower');
  heartbeats(n1, [n3], restartedAt + 200, restartedAt + 1700);
  return find(pollAll(nodes, restartedAt + 1700, history), 'fault-ended');
}

test('a fault ends before the next start, even if the web UI notices the stop only after that start', () => {
  assertBetween(endOfFault(check('n3', 'stopped', 2000), 1300).t, 900, 1002);
});

test('the end of a fault is only a bound if its node was unreachable before the restart', () => {
  assert.equal(endOfFault(silence('n3', 2500), 51_000).bound, 'after');
});

test('a partition that was healed between two distant polls has only a lower bound', () => {
  for (const [next, bound] of [[1200, undefined], [60_000, 'after']]) {
    const nodes = fakeNodes(3);
    nodes[0].faults = [{ id: 'f1', fault: 'cut', duration_ms: 600_000, remaining_ms: 599_500 }];
    const history = pollAll(nodes, 1000);
    nodes[0].faults = [];
    const heal = find(pollAll(nodes, next, history), 'network');
    assert.deepEqual([heal.t, heal.bound, heal.facts], [999, bound, []]);
  }
});

test('an overdue report is labeled with its age, and is not counted as current', () => {
  const nodes = fakeNodes(3);
  heartbeats(nodes[0], nodes.slice(1), 0, 5000);
  const cluster = clusterAt(pollAll([nodes[2]], 3500, pollAll(nodes, 1000)), 3600);
  assert.deepEqual(headline(cluster).map(({ text }) => text), ['Last known leader: n1', 'term 2', 'no recent report from n1 and n2']);
  assert.deepEqual(cluster.nodes.map((node) => figureOf(node, cluster).note.replace(/\d+ ms/, 'X')), ['as of 2 s ago', 'as of 2 s ago', 'heard X ago']);
});

test('the summary of a healthy cluster is steady, however slow the polls are', () => {
  for (const interval of [200, 1000, 3000, 5000, 20_000]) {
    const [nodes, next, summaries] = [fakeNodes(5), random(interval), []];
    const history = pollAll(nodes, 1000);
    for (let round = 0, t = 1000; round < 50; round++) {
      t += interval * (0.5 + next());
      if (round > 10) summaries.push(headline(clusterAt(history, t)).map(({ text }) => text).join(', '));
      pollAll(nodes, t, history);
    }
    assert.deepEqual([...new Set(summaries)], [`Leader: n1, term 2, 5 of 5 nodes up${interval > 1000 ? ', updates are slow' : ''}`]);
  }
});

test('a side with a majority of the voters is never a minority, and a crash ends when a peer hears from the node', () => {
  const nodes = fakeNodes(5);
  for (const node of nodes.slice(0, 2)) node.faults = [{ id: 'f1', fault: 'cut', peers: ['n3', 'n4', 'n5'], duration_ms: 60_000, remaining_ms: 59_000 }];
  const history = pollAll(nodes, 1000);
  record(history, check('n5', 'dead', 1200));
  const shown = (t, heardAgo) => {
    const report = nodes[3].poll(t, nodes.toSpliced(3, 1));
    report.status.peers.at(-1).last_heard_ms = heardAgo;
    record(history, report);
    const cluster = clusterAt(history, t);
    return [figureOf(cluster.nodes[4], cluster).title, ...cluster.groups.map((group) => groupLabel(cluster, group).title)];
  };
  assert.deepEqual(shown(1500, 450), ['Down', 'Minority', '2 of 3 respond']);
  assert.deepEqual(shown(3000, 100), ['Reachable', 'Minority', 'Majority']);
});

test('a restarted node that only its peers have heard has neither its old role nor its old faults', () => {
  const nodes = fakeNodes(3);
  nodes[0].faults = [{ id: 'f1', fault: 'cut', duration_ms: 60_000, remaining_ms: 59_000 }];
  const history = pollAll(nodes, 1000);
  record(history, check('n1', 'dead', 1200));
  const report = nodes[1].poll(2000, [nodes[0], nodes[2]]);
  report.status.peers[0].last_heard_ms = 100;
  record(history, report);
  const { leader, groups, nodes: [n1] } = clusterAt(history, 2000);
  assert.deepEqual([n1.presence, leader, groups.length], ['indirect', null, 1]);
});

test('a ring in the past uses the timeout of the process that ran then', () => {
  const nodes = fakeNodes(2);
  heartbeats(nodes[0], [nodes[1]], 0, 200);
  const history = pollAll(nodes, 1000);
  const report = Object.assign(nodes[1], { boot: 'boot-2', offset: 2000, records: [] }).poll(3000, []);
  report.status.heartbeat_timeout_ms = 3000;
  record(history, report);
  const cluster = clusterAt(history, 900);
  assert.ok(figureOf(cluster.nodes[1], cluster).timer > 1);
});

test('a vote that was cast after a refusal is not given as its reason', () => {
  const reason = (lastIndex, voteOnArrival) => refusalReason({
    from: 'n1', to: 'n2', rpc: 'request_vote', request: { request_term: 3, log_index: 3, log_term: 2 },
    receipt: { record: { term: 3, last_index: lastIndex, last_term: 2 }, state: { term: 3, vote: voteOnArrival } },
  }, { term: 3, vote: 'n3' });
  assert.deepEqual([reason(4, ''), reason(4, 'n3'), reason(3, '')], ['has a more recent log', 'has already voted for n3', 'has already voted for n3']);
});
