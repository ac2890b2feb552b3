// Runs the event stream and the lease feed against scripted nodes, on a simulated clock.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { EventStream } from '../net/events.mjs';
import { Fencing } from '../net/fencing.mjs';
import { LeaseFeed } from '../net/leases.mjs';
import { held } from './leasefixtures.mjs';

/** Starts a stream on three nodes that have applied index 10. The leader is n1. */
async function start(t) {
  let now = 0;
  t.mock.timers.enable({ apis: ['setTimeout'] });
  t.mock.method(performance, 'now', () => now);
  const intervals = new Set();
  t.mock.method(globalThis, 'setInterval', (callback) => intervals.add(callback) && callback);
  t.mock.method(globalThis, 'clearInterval', (callback) => intervals.delete(callback));

  const node = (id) => [id, { id, responds: true, get statusAt() { return now; }, status: { id, cluster_id: 'c', applied_index: 10 } }];
  const history = { life: 'c', nodes: new Map(['n1', 'n2', 'n3'].map(node)) };
  const world = {
    history, leader: 'n1', connections: [], requests: [], notices: [],
    async advance(ms) {
      for (const end = now + ms; now < end;) {
        now += 10;
        t.mock.timers.tick(10);
        intervals.forEach((callback) => callback());
        await new Promise((resolve) => setImmediate(resolve));
      }
    },
    /** Lets time pass without running any timer, as in a frozen tab. */
    stall(ms) { now += ms; },
    get last() { return this.connections.at(-1); },
  };
  world.api = {
    leader: () => world.leader,
    canReach: () => true,
    request: (id, path) => new Promise((resolve) => world.requests.push({ id, path, respond: (body) => resolve({ ok: true, body }) })),
    async open(id, path, { signal }) {
      let controller;
      const body = new ReadableStream({ start: (given) => { controller = given; } });
      signal.addEventListener('abort', () => controller.error(new Error('aborted')));
      const send = (kind, data) => controller.enqueue(new TextEncoder().encode(`event: ${kind}\ndata: ${JSON.stringify({ kind, ...data })}\n\n`));
      const since = Number(path.split('=')[1]);
      world.connections.push({ target: [id, since], send, break: () => controller.error(new Error('broken')) });
      const { applied_index: index, cluster_id: clusterID } = history.nodes.get(id).status;
      send('heartbeat', { index, since, cluster_id: world.impostor ?? clusterID });
      return { ok: true, status: 200, body };
    },
  };
  world.stream = new EventStream(history, world.api);
  world.stream.subscribe((notice) => world.notices.push(notice.type === 'entry' ? notice.events.map(({ index }) => index).join() : notice.type));
  world.stream.run();
  await world.advance(200);
  return world;
}

test('a connection that breaks within an entry resumes before that entry on another node', async (t) => {
  const world = await start(t);
  world.last.send('granted', { index: 11 });
  world.last.send('released', { index: 12, more: true });
  await world.advance(50);
  world.last.break();
  await world.advance(300);
  assert.deepEqual(world.connections.map(({ target }) => target), [['n1', 0], ['n2', 11]]);
  world.last.send('released', { index: 12, more: true });
  world.last.send('granted', { index: 12 });
  await world.advance(50);
  assert.deepEqual(world.notices, ['11', '12,12']);
});

test('the stream leaves a silent connection, and follows a new leader', async (t) => {
  const world = await start(t);
  await world.advance(2500);
  assert.equal(world.connections.length, 1);
  await world.advance(700);
  assert.equal(world.stream.node, 'n2');
  world.leader = 'n3';
  await world.advance(300);
  assert.equal(world.stream.node, 'n3');
});

test('an event that waited for a stalled browser is not dated by its arrival', async (t) => {
  const world = await start(t);
  world.stall(20_000);
  world.last.send('granted', { index: 11 });
  for (const { status } of world.history.nodes.values()) status.applied_index = 11;
  await new Promise(setImmediate);
  await world.advance(300);
  world.last.send('granted', { index: 11 });
  await world.advance(50);
  assert.deepEqual(world.stream.recent.all().map(({ index, late }) => [index, late]), [[11, true]]);
});

test('the stream leaves a leader that falls behind', async (t) => {
  const world = await start(t);
  world.history.nodes.get('n3').status.applied_index = 50;
  for (let second = 0; second < 5; second++) {
    world.last.send('heartbeat', { index: 10, since: 10, cluster_id: 'c' });
    await world.advance(1000);
  }
  assert.deepEqual(world.connections.map(({ target }) => target), [['n1', 0], ['n3', 10]]);
});

test('compacted events are reported as a gap, and the stream continues at the present', async (t) => {
  const world = await start(t);
  world.last.send('granted', { index: 11 });
  world.history.nodes.get('n1').status.applied_index = 900;
  world.last.send('compacted', {});
  await world.advance(300);
  assert.deepEqual([world.notices, world.last.target], [['11', 'gap'], ['n1', 900]]);
  assert.deepEqual(world.stream.gaps.map(({ after, upTo }) => [after, upTo]), [[11, 900]]);
});

test('a wiped node is not believed until the history follows the new cluster', async (t) => {
  const world = await start(t);
  world.last.send('granted', { index: 11 });
  await world.advance(50);
  world.impostor = 'd';
  world.last.break();
  await world.advance(500);
  assert.deepEqual([world.stream.node, world.notices], ['', ['11']]);
  world.history.life = 'd';
  for (const { status } of world.history.nodes.values()) status.cluster_id = 'd';
  await world.advance(1500);
  world.last.send('granted', { index: 4 });
  await world.advance(50);
  assert.deepEqual([world.notices, world.stream.recent.all().length], [['11', 'reset', '4'], 1]);
});

test('the feed holds back a list until the stream has reached it, and lists again after a gap', async (t) => {
  const world = await start(t);
  const feed = new LeaseFeed(world.api, world.stream);
  feed.run();
  world.requests[0].respond({ leases: [held('a', 4, { waiters: 1 })], next: '', index: 11 });
  await world.advance(200);
  assert.equal(feed.ready, false);
  world.last.send('queued', { index: 11, name: 'a', place: 11 });
  world.last.send('queued', { index: 12, name: 'a', place: 12 });
  await world.advance(200);
  assert.deepEqual([feed.ready, feed.table.leases.get('a').waiters], [true, 2]);

  world.history.nodes.get('n1').status.applied_index = 900;
  world.last.send('compacted', {});
  await world.advance(400);
  world.requests[1].respond({ leases: [held('b', 800)], next: '', index: 900 });
  await world.advance(200);
  assert.deepEqual([...feed.table.leases.keys()], ['b']);
  assert.deepEqual([12, 13, 900].map((index) => feed.past.at(index)?.leases[0].name), ['a', undefined, 'b']);
});

test('the backlog of a young cluster proves that it had no lease before the first grant', async (t) => {
  const world = await start(t);
  const feed = new LeaseFeed(world.api, world.stream);
  world.last.send('leader', { index: 3 });
  world.last.send('granted', { index: 6, name: 'a' });
  await world.advance(50);
  assert.deepEqual([0, 5, 6].map((index) => feed.past.at(index)?.total), [0, 0, undefined]);
});

test('the Fencing view reads at a follower if the leader is out of reach, and no client can start there', async (t) => {
  const world = await start(t);
  Object.assign(world.api, { history: world.history, canReach: (id) => id === 'n2' });
  await world.advance(300);
  const fencing = new Fencing(world.api, world.stream);
  world.last.send('heartbeat', { index: 10, since: 10, cluster_id: 'c' });
  await world.advance(50);
  fencing.refresh({ lease: 'a' });
  assert.deepEqual([world.requests[0].id, world.requests[0].path, fencing.watch.leaseRead], ['n2', '/v1/leases/a?consistency=stale', false]);
  world.requests[0].respond(held('a', 4, { granted_at: new Date().toISOString(), index: 10 }));
  await world.advance(50);
  assert.deepEqual([fencing.watch.events.map(({ token }) => token), fencing.watch.leaseRead], [[4], true]);
  assert.match(fencing.obstacle, /cannot reach the leader, n1/);
});

test('the Fencing view shows neither the events before a gap nor a picture of a wiped cluster', async (t) => {
  const world = await start(t);
  const fencing = new Fencing(world.api, world.stream);
  world.last.send('granted', { index: 11, name: 'a', token: 11 });
  world.history.nodes.get('n1').status.applied_index = 900;
  world.last.send('compacted', {});
  await world.advance(300);
  fencing.refresh({ lease: 'a' });
  assert.deepEqual([world.stream.recent.all().length, fencing.watch.events], [1, []]);
  fencing.playback = { recording: fencing.snapshot() };
  world.history.life = 'd';
  await world.advance(300);
  assert.equal(fencing.playback, null);
});

test('the feed reads the value of a selected lease whose new grant it has seen in a list', async (t) => {
  const world = await start(t);
  const feed = new LeaseFeed(world.api, world.stream);
  feed.show({ prefix: '', selected: 'a', visible: [], queues: false });
  feed.run();
  const respond = async (body, ms) => {
    world.requests.shift().respond(body);
    await world.advance(ms);
  };
  world.last.send('heartbeat', { index: 10, since: 10, cluster_id: 'c' });
  await respond({ leases: [held('a', 4)], next: '', index: 10 }, 200);
  world.last.send('granted', { index: 11, name: 'b' });
  await respond(held('a', 4, { value: 'old', index: 10 }), 400); // until the next list is requested
  world.last.send('granted', { index: 12, name: 'a' });
  await respond({ leases: [held('a', 12), held('b', 11)], next: '', index: 12 }, 200);
  await respond(held('a', 12, { value: 'new', index: 12 }), 200);
  assert.equal(feed.table.leases.get('a').value, 'new');
});
