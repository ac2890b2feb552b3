// Tests the poller against fake nodes, on a fake clock.

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { clusterAt } from '../model/cluster.mjs';
import { newHistory, record } from '../model/history.mjs';
import { cellFinder } from '../model/table.mjs';
import { Poller } from '../net/poller.mjs';
import { fakeNodes, heartbeats } from './raftfixtures.mjs';

/**
 * Starts a poller at time 10,000. The nodes cannot reach each other, have no readable log, and
 * return 50 trace records per page. A request to a paused node fails.
 */
function start(t, nodes) {
  let now = 10_000;
  t.mock.timers.enable({ apis: ['setTimeout'] });
  t.mock.method(performance, 'now', () => now);
  t.after(() => new Promise(setImmediate)); // a poll in flight would otherwise continue on the real clock
  const history = newHistory();
  const members = nodes.map(({ id }) => ({ id, address: `${id}:1`, suffrage: 'voter' }));
  record(history, { type: 'members', members, at: now });
  const request = async (id, path, options) => {
    const node = nodes.find((one) => one.id === id);
    if (node.paused) return { ok: false, status: 0 };
    const { status, trace } = node.poll(now, []);
    const { pathname, searchParams } = new URL(path, 'http://node');
    if (pathname === '/v1/trace' && node.dropsPage?.()) return { ok: false, status: 0 };
    const unread = trace.body.records.slice(Number(searchParams.get('after')));
    const bodies = {
      '/v1/status': { ...status, control: true },
      '/v1/trace': { ...trace.body, records: unread.slice(0, 50), more: unread.length > 50 },
      '/v1/log': { entries: [] },
      '/v1/cluster': { members },
      '/v1/control': { state: nodes.find((one) => one.id === options.body?.node)?.paused ? 'paused' : 'running' },
    };
    return { ok: true, status: 200, node: id, body: bodies[pathname] };
  };
  new Poller(history, { home: '', key: '', request, canReach: () => true, leader: () => 'n1', disconnect() {} }).run();
  const advance = async (ms) => {
    for (const end = now + ms; now < end; now += 100) {
      await new Promise(setImmediate);
      t.mock.timers.tick(100);
    }
    return clusterAt(history, now);
  };
  return { history, advance };
}

test('the first report about a node is its present, however long its trace is', async (t) => {
  const [n1, n2] = fakeNodes(2);
  heartbeats(n1, [n2], 0, 9000);
  n1.become(9500, 'follower');
  const { advance } = start(t, [n1, n2]);
  assert.deepEqual((await advance(100)).nodes.map(({ role }) => role), ['follower', 'follower']);
});

test('a node that no peer can reach is polled again once it has been resumed', async (t) => {
  const nodes = fakeNodes(2);
  const { advance } = start(t, nodes);
  await advance(500);
  nodes[1].paused = true;
  assert.equal((await advance(1000)).nodes[1].presence, 'paused');
  nodes[1].paused = false;
  assert.equal((await advance(8000)).nodes[1].presence, 'up');
});

test('an entry that a snapshot has replaced does not look committed', async (t) => {
  const [n1] = fakeNodes(1);
  n1.append(100, 4, 2, 'acquire');
  const { history, advance } = start(t, [n1]);
  const termOfEntry = (cluster) => cellFinder([history], cluster, cluster.t)(cluster.nodes[0], 4).term;
  assert.equal(termOfEntry(await advance(500)), 2);
  Object.assign(n1.state, { term: 3, commit_index: 20, last_index: 20, snapshot_index: 20 });
  n1.become(10_600, 'follower');
  assert.equal(termOfEntry(await advance(1000)), 0);
});

test('a node whose later trace pages time out still catches up', async (t) => {
  const [n1, n2] = fakeNodes(2);
  heartbeats(n1, [n2], 0, 9000);
  let pages = 0;
  n1.dropsPage = () => ++pages % 2 === 0;
  const { history, advance } = start(t, [n1, n2]);
  await advance(5000);
  assert.equal(history.nodes.get('n1').boots[0]?.seq, n1.records.length);
});
