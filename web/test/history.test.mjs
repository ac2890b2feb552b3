import assert from 'node:assert/strict';
import { test } from 'node:test';

import { clusterAt } from '../model/cluster.mjs';
import { liveFlights } from '../model/flights.mjs';
import { newHistory, record } from '../model/history.mjs';
import { bandsOf, gapsOf } from '../model/lanes.mjs';
import { milestones } from '../model/milestones.mjs';
import { formatRoute, parseRoute } from '../model/route.mjs';
import { cellFinder, firstConflict, visibleIndexes } from '../model/table.mjs';
import { FakeNode, failoverHistory, fakeNodes, heartbeats, pollAll } from './raftfixtures.mjs';

const nodeAt = (history, id, t) => clusterAt(history, t).nodes.find((node) => node.id === id);
const cutOf = (fields) => ({ id: 'f1', fault: 'cut', duration_ms: 10_000, remaining_ms: 9500, ...fields });

test('a candidate is a pre-candidate until it raises its term', () => {
  const bands = bandsOf(failoverHistory().nodes.get('n2'), 500, 2500);
  assert.deepEqual(bands.map(({ state, term }) => `${state} ${term}`), ['follower 2', 'pre-candidate 2', 'candidate 3', 'leader 3']);
});

test('the ring is reset by a heartbeat and by a granted vote, and stops where the trace ends', () => {
  const history = failoverHistory();
  assert.ok(nodeAt(history, 'n3', 800).sinceContact < 101);
  assert.ok(nodeAt(history, 'n3', 1949).sinceContact > 900);
  assert.ok(nodeAt(history, 'n4', 1949).sinceContact < 10);
  assert.equal(nodeAt(history, 'n4', 9000).sinceContact, nodeAt(history, 'n4', 4000).sinceContact);
});

test('a crash is dated by the last message that a peer received', () => {
  const [outage] = failoverHistory().nodes.get('n1').outages;
  assert.ok(outage.from > 940 && outage.from < 1002, `the crash is at ${outage.from}`);
});

test('a silent node is unreachable until the process control confirms a crash, and up after a restart', () => {
  const nodes = fakeNodes(3);
  const history = pollAll(nodes, 100);
  record(history, { type: 'silence', id: 'n3', at: 300 });
  assert.equal(nodeAt(history, 'n3', 400).presence, 'unreachable');
  record(history, { type: 'process', id: 'n3', state: 'dead', commanded: false, sentAt: 500, at: 550 });
  assert.equal(nodeAt(history, 'n3', 400).presence, 'down');

  record(history, { type: 'process', id: 'n3', state: 'running', commanded: false, sentAt: 1900, at: 2100 });
  const restarted = Object.assign(new FakeNode('n3', 2000), { boot: 'boot-2' });
  restarted.become(2010, 'follower');
  pollAll([restarted], 2200, history);
  assert.deepEqual([1999, 2020].map((t) => nodeAt(history, 'n3', t).presence), ['down', 'up']);
  assert.deepEqual(milestones(history, 3000).map(({ kind }) => kind), ['silent', 'returned']);
});

test('a node that only the browser could not reach was never down', () => {
  const nodes = fakeNodes(3);
  heartbeats(nodes[0], nodes.slice(1), 0, 5000);
  const history = pollAll(nodes, 100);
  record(history, { type: 'silence', id: 'n3', at: 300 });
  pollAll(nodes, 5000, history);
  assert.equal(nodeAt(history, 'n3', 2500).presence, 'up');
  assert.deepEqual(milestones(history, 5000), []);
});

test('a cut in both directions splits the cluster, and a one-way cut marks a link', () => {
  const nodes = fakeNodes(5);
  nodes[0].faults = nodes[1].faults = [cutOf({ peers: ['n3', 'n4', 'n5'] })];
  const history = pollAll(nodes, 1000);
  const groups = (t) => clusterAt(history, t).groups.map((group) => group.map(({ id }) => id).join());
  assert.deepEqual([groups(400), groups(600)], [['n1,n2,n3,n4,n5'], ['n1,n2', 'n3,n4,n5']]);

  nodes[0].faults = [cutOf({ id: 'f2', direction: 'out' })];
  nodes[1].faults = [];
  pollAll(nodes, 2000, history);
  const { blocked } = clusterAt(history, 2000);
  assert.deepEqual([groups(2000).length, blocked('n1', 'n2'), blocked('n2', 'n1')], [1, true, false]);
});

test('each cell shows the entry that its own node had at that time', () => {
  const nodes = fakeNodes(3);
  const [n1, n2, n3] = nodes;
  n1.append(100, 4, 2, 'acquire');
  n2.vote(700, 3, 'n2');
  n2.become(710, 'leader', 'n2');
  n2.append(720, 4, 3, 'noop');
  n1.vote(1500, 3, '');
  n1.append(1600, 4, 3, 'noop');
  const history = pollAll([n1, n2, n3], 2000);
  record(history, { type: 'log', id: 'n2', entries: [{ index: 4, term: 3, kind: 'noop' }], commit: 4, at: 2001 });
  const column = (t) => {
    const cluster = clusterAt(history, t);
    const cellOf = cellFinder([history], cluster, t);
    const cells = cluster.nodes.map((node) => cellOf(node, 4));
    return [...cells.map((cell) => cell && `${cell.term} ${cell.kind}${cell.conflicts ? '!' : ''}`), firstConflict(cluster, cellOf)];
  };
  assert.deepEqual(column(200), ['2 acquire', null, null, 0]);
  assert.deepEqual(column(1000), ['2 acquire!', '3 noop', null, 4]);
  assert.deepEqual(column(1700), ['3 noop', '3 noop', null, 0]);
});

test('an index that has scrolled away is pinned at the left', () => {
  const cluster = { nodes: [{ lastIndex: 20 }, { lastIndex: 7 }] };
  assert.deepEqual([visibleIndexes(cluster, 3, 4), visibleIndexes(cluster, 3, 19)], [[4, 19, 20], [18, 19, 20]]);
});

test('only reported messages are in flight', () => {
  const nodes = fakeNodes(3);
  nodes[0].call(nodes[1], { rpc: 'append_entries', request_term: 2, log_index: 3, entries: 1 }, [1000, 1000.1, 1002]);
  const history = pollAll(nodes, 3000);
  const flights = (t) => liveFlights(history, clusterAt(history, t)).map(({ from, glyph }) => `${from} ${glyph}`);
  assert.deepEqual([900, 1100, 1400, 1700].map(flights), [[], ['n1 append'], ['n2 stored'], []]);
});

test('records that the node has overwritten are a gap', () => {
  const nodes = fakeNodes(2);
  heartbeats(nodes[0], [nodes[1]], 0, 3000);
  const report = nodes[1].poll(3000, []);
  report.trace.body.records.splice(10, 15);
  const history = newHistory();
  record(history, report);
  const [gap, ...others] = gapsOf(history.nodes.get('n2'), 0, 3000);
  assert.ok(gap.to - gap.from > 15 * 50 && others.length === 0);
  assert.equal(nodeAt(history, 'n2', gap.to - 1).sinceContact, NaN);
});

test('the history stays bounded under load', () => {
  const node = fakeNodes(1)[0];
  const history = pollAll([node], 1);
  for (let second = 1, seq = 2; second <= 40; second++) {
    const report = node.poll(second * 1000, []);
    report.trace.body.records = Array.from({ length: 10_000 }, (_, i) => ({
      ...node.state, seq: seq++, t_us: second * 1e6 + i * 100,
      ...i % 2 ? { type: 'sent', rpc: 'heartbeat' } : { type: 'stored', stored: 'append', log_index: seq, entries: 1, log_term: 2 },
    }));
    record(history, report);
    record(history, { type: 'tick', at: second * 1000 });
  }
  const { boots: [boot], log } = history.nodes.get('n1');
  assert.ok(boot.steps.length < 121_000 && boot.pending.size <= 1024 && log.size <= 4096, `${[boot.steps.length, boot.pending.size, log.size]}`);
});

test('the history starts over when most nodes are in a new cluster', () => {
  const nodes = fakeNodes(3);
  const history = pollAll(nodes, 100);
  nodes[0].life = 'life-2';
  pollAll([nodes[0]], 200, history);
  assert.deepEqual([history.life, nodeAt(history, 'n1', 200).presence], ['life-1', 'foreign']);
  nodes[1].life = 'life-2';
  pollAll([nodes[1]], 300, history);
  assert.equal(history.life, 'life-2');
});

test('a link selects a view and its parameters', () => {
  assert.equal(parseRoute('#unknown').view, 'cluster');
  assert.deepEqual(parseRoute(formatRoute('leases', { prefix: 'a+b&c=d/' })), { view: 'leases', params: { prefix: 'a+b&c=d/' } });
});

test('after a reload, an old kill does not say that the node is down now', () => {
  const presence = (history, t) => clusterAt(history, t).nodes[2].presence;
  const reload = () => {
    const nodes = fakeNodes(3);
    nodes[0].add(1000, { type: 'control', action: 'kill', peer: 'n3', began_us: 1_990_000, success: true });
    const history = newHistory();
    record(history, nodes[0].poll(60_000, nodes.slice(1)));
    return history;
  };
  const running = reload();
  assert.equal(presence(running, 60_000), 'unknown');
  record(running, { type: 'silence', id: 'n3', at: 60_100 });
  assert.notEqual(presence(running, 60_200), 'down');
  const restarted = new FakeNode('n3', 5000);
  restarted.become(5010, 'follower', 'n1');
  record(running, restarted.poll(61_000, []));
  assert.deepEqual([presence(running, 3000), presence(running, 60_900)], ['down', 'up']);

  const dead = reload();
  record(dead, { type: 'process', id: 'n3', state: 'dead', commanded: false, sentAt: 60_100, at: 60_200 });
  assert.deepEqual([presence(dead, 3000), presence(dead, 60_300)], ['down', 'down']);
});

test('after a reload, a node is not shown as down between a start and the next kill', () => {
  const nodes = fakeNodes(3);
  for (const [t, action] of [[1000, 'kill'], [10_000, 'start'], [20_000, 'kill']]) {
    nodes[0].add(t, { type: 'control', action, peer: 'n3', began_us: (t + 990) * 1000, success: true });
  }
  const history = newHistory();
  record(history, nodes[0].poll(60_000, nodes.slice(1)));
  record(history, { type: 'process', id: 'n3', state: 'dead', commanded: false, sentAt: 60_100, at: 60_200 });
  const isDown = (t) => clusterAt(history, t).nodes[2].presence === 'down';
  assert.deepEqual([5000, 15_000, 25_000].map(isDown), [true, false, true]);
});

test('the times of log entries follow a correction of the clock', () => {
  const [n1, n2] = fakeNodes(2);
  n1.append(500, 4, 2, 'acquire');
  const history = newHistory();
  record(history, n1.poll(1000, [n2], 1, 20_000));
  record(history, n1.poll(22_000, [n2]));
  const cluster = clusterAt(history, 600);
  assert.equal(cellFinder([history], cluster, 600)(cluster.nodes[0], 4).kind, 'acquire');
});
