// Tests what the web UI says after a restart of all nodes, which resets every commit index to 0.

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { clusterAt } from '../model/cluster.mjs';
import { burstsOf } from '../model/lanes.mjs';
import { LeasePast, summarize } from '../model/leasepast.mjs';
import { LeaseTable } from '../model/leases.mjs';
import { cellFinder } from '../model/table.mjs';
import { footnote } from '../view/cluster/footnote.mjs';
import { leaseCard } from '../view/leases/card.mjs';
import { FakeNode, fakeNodes, pollAll } from './raftfixtures.mjs';

const textOf = (child) => (Array.isArray(child) ? child.map(textOf).join('') : child?.children ? textOf(child.children) : child || '');

/** Returns the history up to a time. At time 100, n1 and n2 store and commit alice's grant as entry 4. */
function historyUntil(t) {
  const nodes = fakeNodes(3);
  for (const node of nodes.slice(0, 2)) {
    node.append(100, 4, 2, 'acquire');
    node.state.commit_index = 4;
  }
  nodes[0].call(nodes[1], { rpc: 'heartbeat', request_term: 2 }, [110, 111, 112]);
  return pollAll(nodes, t);
}

/** Returns processes that start at time 1000 with logs of the given lengths. */
const started = (lengths, life = 'life-1') => lengths.map((length, i) => {
  const node = Object.assign(new FakeNode(`n${i + 1}`, 1000), { boot: 'boot-2', life });
  Object.assign(node.state, { commit_index: 0, last_index: length });
  node.become(1010, 'follower');
  return node;
});

/** Returns the text of the Leases card in a replay. */
function cardAt(history, t) {
  const [table, past] = [new LeaseTable(), new LeasePast()];
  past.add(0, summarize(table, ''));
  table.applyEntry([{ kind: 'granted', index: 4, term: 2, name: 'job', holder: 'alice' }]);
  past.add(4, summarize(table, ''));
  const app = { history, player: { shown: history }, leases: { table, past, show() {} } };
  return textOf(leaseCard(app, { cluster: clusterAt(history, t), live: false, selected: '' }));
}

test('a replay shows a lease throughout a restart, but not before its grant', () => {
  const history = pollAll(started([4, 4, 3]), 2000, historyUntil(500));
  assert.match(cardAt(history, 50), /No lease was held/);
  for (const t of [400, 900, 1500]) assert.match(cardAt(history, t), /alice/);
});

test('a replay has no record of the leases if the web UI was opened after the restart', () => {
  const history = pollAll(started([4, 4, 3]), 2000);
  for (const t of [900, 1500]) assert.match(cardAt(history, t), /no record/);
});

test('a replay has no record of the leases if the web UI missed the last commit before the restart', () => {
  assert.match(cardAt(pollAll(started([4, 4, 3]), 2000, historyUntil(50)), 1500), /no record/);
});

test('a new or wiped cluster has no lease during its first election', () => {
  for (const earlier of [undefined, historyUntil(500)]) {
    const nodes = started([1, 1, 1], 'life-2');
    assert.match(cardAt(pollAll(nodes, 2100, pollAll(nodes, 2000, earlier)), 1500), /No lease was held/);
  }
});

test('an entry stays committed on the timeline after a restart', () => {
  const history = pollAll(started([4, 4, 3]), 2000, historyUntil(500));
  assert.deepEqual(burstsOf(history, 0, 2000, 1, false).map(({ committed }) => committed), [true]);
});

test('the caption does not say that an entry from before a restart may be overwritten', () => {
  const nodes = started([4, 4, 3]);
  nodes[0].vote(1500, 3, 'n1');
  nodes[0].become(1510, 'leader', 'n1');
  const history = pollAll(nodes, 2000, historyUntil(500));
  const cluster = clusterAt(history, 1600);
  const caption = textOf(footnote({ history, cluster, cellOf: cellFinder([history], cluster, 1600) }, 0));
  assert.match(caption, /entry 4 of term 2, but n1 does not know whether it is committed/);
  assert.doesNotMatch(caption, /overwrite/);
});
