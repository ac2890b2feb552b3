// Tests the summary in the header while the first reports arrive.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { clusterAt } from '../model/cluster.mjs';
import { newHistory, record } from '../model/history.mjs';
import { headline } from '../view/header.mjs';

const ids = ['n1', 'n2', 'n3'];
const member = (id) => ({ id, address: `${id}:8000` });

/** Reports the status of a node in a healthy cluster that n1 leads. */
function poll(history, id, changes = {}, trace = null) {
  const status = {
    ...member(id), role: id === 'n1' ? 'leader' : 'follower', term: 2, leader: member('n1'), cluster_id: 'c', uptime_ms: 500,
    commit_index: 3, last_index: 3, last_contact_ms: 0,
    peers: ids.filter((peer) => peer !== id).map((peer) => ({ ...member(peer), reachable: true })),
    ...changes,
  };
  record(history, { type: 'poll', sentAt: 1000, status, only: false, trace });
}

const summary = (history) => headline(clusterAt(history, 1100)).map(({ text }) => text).join(', ');

test('nodes that have not been polled yet are not counted as down', () => {
  const history = newHistory();
  poll(history, 'n2');
  assert.equal(summary(history), 'Connecting…');
  poll(history, 'n1');
  assert.equal(summary(history), 'Leader: n1, term 2');
  poll(history, 'n3');
  assert.equal(summary(history), 'Leader: n1, term 2, 3 of 3 nodes up');
});

test('a lab node with an empty trace is waiting for its cluster to form', () => {
  const history = newHistory();
  const body = { node: 'n1', boot_id: 'b', now_us: 500_000, dropped: 0, more: false, records: [] };
  poll(history, 'n1', { role: 'starting', term: 0, leader: null, cluster_id: '', peers: [] }, { body, sentAt: 1000, at: 1010 });
  assert.equal(summary(history), 'The cluster is forming');
});

test('a refusal is reported only while no node is up', () => {
  const history = newHistory();
  const first = () => headline(clusterAt(history, 1100), { refusal: 'the key needs TLS' })[0].text;
  assert.equal(first(), 'Requests are refused');
  poll(history, 'n1');
  assert.equal(first(), 'Leader: n1');
});
