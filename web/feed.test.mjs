// Which nodes the page can ask. Run with: node --test web/

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Feed } from './feed.mjs';
import { initial } from './state.mjs';

test('a page reaches all nodes under the address of its own, which browsers may write shorter', () => {
  const reaches = (address, url) => {
    globalThis.location = new URL(url);
    const feed = new Feed({ state: () => ({ nodes: { n1: { address }, n2: { address: 'b:1' } } }) });
    feed.home.id = 'n1';
    return feed.inReach('n2');
  };
  assert.ok(reaches('127.0.0.1:8001', 'http://127.0.0.1:8001/'));
  assert.ok(reaches('n1.example:443', 'https://n1.example/'));
  assert.ok(reaches('N1.example:80', 'http://n1.example/'));
  assert.ok(!reaches('127.0.0.1:8001', 'http://localhost:8001/'));
  assert.ok(!reaches('n1.example:443', 'http://n1.example/'));
});

test('a node that is no member any more refuses nothing', async () => {
  globalThis.location = new URL('http://127.0.0.1:8001/');
  const feed = new Feed({ state: () => ({ nodes: {} }) });
  feed.home.id = 'n1';
  assert.equal(await feed.refuses('n2'), false);
});

test('nodes are asked again together, whenever each has answered', async (t) => {
  let now;
  t.mock.method(performance, 'now', () => now);
  t.mock.method(globalThis, 'setTimeout', (wake, ms) => { now += ms; wake(); });
  const feed = new Feed({ state: () => ({ nodes: {} }) });
  for (const answered of [5000, 5030, 5870]) {
    now = answered;
    await feed.rest('n1', 1000, new AbortController().signal);
    assert.equal(now, 6000);
  }
});

test('the TTL of a lease in a lane is asked for, also while nobody leads', async () => {
  globalThis.location = new URL('http://127.0.0.1:8001/');
  const leases = new Map([['a', { state: 'held', ttl_ms: 4000 }], ['b', { state: 'free' }], ['c', { state: 'held' }]]);
  const state = { ...initial, leases, nodes: { n1: { id: 'n1', role: 'follower', heard: 0 } } };
  const asked = [];
  const feed = new Feed({ state: () => state, lanes: () => ['a', 'b', 'c'], ask: (id, path) => asked.push(path) });
  feed.listed = true;
  await feed.keepLeases(AbortSignal.timeout(1));
  assert.deepEqual(asked, ['/v1/leases?prefix=c&after=&limit=1&consistency=stale']);
});

test('the page asks its own node under the path at which it was opened', () => {
  for (const [opened, want] of [['http://a:1/#open=log', 'http://a:1'], ['https://a/b/c/?d=e/f', 'https://a/b/c']]) {
    globalThis.location = new URL(opened);
    assert.equal(new Feed({}).urlOf(''), want);
  }
});
