// Tests what the web UI says about a cluster in manual mode.

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { clusterAt } from '../model/cluster.mjs';
import { belongs, newHistory, record } from '../model/history.mjs';
import { describe, plainText } from '../model/journal.mjs';
import { milestones } from '../model/milestones.mjs';
import { figureOf } from '../view/cluster/figure.mjs';
import { limitsText, linkedPeers } from '../view/cluster/links.mjs';
import { manualAdvice } from '../view/cluster/nodes.mjs';
import { headline } from '../view/header.mjs';
import { fakeNodes } from './raftfixtures.mjs';

const fault = (id, fields) => ({ id, duration_ms: 86_400_000, remaining_ms: 86_399_000, ...fields });
const summary = (cluster) => headline(cluster).map(({ text }) => text).join(', ');

/** Polls nodes in manual mode long after an election timer would have fired. */
function pollManual(nodes, history = newHistory()) {
  for (const node of nodes) {
    const report = node.poll(60_000, nodes.filter((other) => other !== node));
    record(history, { ...report, status: { ...report.status, manual: true } });
  }
  return { history, cluster: clusterAt(history, 60_000) };
}

function leaderless(size) {
  const nodes = fakeNodes(size);
  for (const node of nodes) node.become(100, 'follower');
  return nodes;
}

test('a follower has no timer, however long it has heard nothing', () => {
  const nodes = fakeNodes(3);
  nodes[2].become(100, 'follower');
  const { cluster } = pollManual(nodes);
  const followers = cluster.nodes.slice(1).map((node) => figureOf(node, cluster));
  assert.deepEqual(followers.map(({ note, timer }) => [note, timer]), [['follows n1', undefined], ['knows no leader', undefined]]);
  assert.equal(manualAdvice(cluster), '');
});

test('the advice says how the cluster can get a leader', () => {
  assert.match(manualAdvice(pollManual(leaderless(3)).cluster), /^No election starts by itself\. Click a node and/);

  const nodes = fakeNodes(3);
  nodes[0].faults = [fault('f1', { fault: 'cut' })];
  assert.match(manualAdvice(pollManual(nodes).cluster), /^The majority has no leader/);
  nodes[1].faults = [fault('f1', { fault: 'cut' })];
  assert.match(manualAdvice(pollManual(nodes).cluster), /^No node can win a majority/);
});

test('a split vote is not presented as one candidacy', () => {
  const nodes = leaderless(3);
  for (const node of nodes) {
    node.become(200, 'candidate');
    node.vote(201, 3, node.id);
  }
  const { cluster } = pollManual(nodes);
  assert.equal(summary(cluster), 'No leader, 3 candidates, 3 of 3 nodes up');
  assert.match(manualAdvice(cluster), /^If no candidate wins/);
});

test('the newest limit for each peer is described, and a limit is not counted as a fault', () => {
  const nodes = fakeNodes(4);
  nodes[0].faults = [fault('f1', { fault: 'entry_limit', index: 3 }), fault('f2', { fault: 'entry_limit', index: 5, peers: ['n2', 'n4'] })];
  const { history, cluster } = pollManual(nodes);
  assert.equal(limitsText(cluster, cluster.nodes[0]), 'up to 5 to n2 and n4, up to 3 to n3');
  assert.equal(summary(cluster), 'Leader: n1, term 2, 4 of 4 nodes up, limit on n1');
  assert.deepEqual(milestones(history, 60_000).map((milestone) => plainText(describe({ milestone }).parts)),
    ['n1 may send only entries up to index 3.', 'n1 may send only entries up to index 5 to n2 and n4.']);
});

test('the history continues after a restart, and starts over after a wipe, although no node names its cluster', () => {
  const { history } = pollManual(fakeNodes(5));
  const nodes = leaderless(3).map((node) => Object.assign(node, { life: '', boot: 'boot-2' }));
  pollManual(nodes, history);
  assert.deepEqual([history.life, history.nodes.size, belongs(history, history.nodes.get('n1').status)], ['life-1', 5, true]);

  for (const id of ['n4', 'n5']) record(history, { type: 'silence', id, at: 60_000 });
  for (const node of nodes) Object.assign(node, { boot: 'boot-3' }).state.last_index = 1;
  pollManual(nodes, history);
  assert.deepEqual([history.life, history.nodes.size], ['', 3]);
});

test('a link that is cut in only one direction can still be cut', () => {
  const nodes = fakeNodes(4);
  nodes[0].faults = [fault('f1', { fault: 'cut', peers: ['n2'] }), fault('f2', { fault: 'cut', peers: ['n3'], direction: 'out' })];
  const { cluster } = pollManual(nodes);
  assert.deepEqual(linkedPeers(cluster, cluster.nodes[0]), ['n3', 'n4']);
});
