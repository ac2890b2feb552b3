// Tests the web UI behind a gateway that a proxy serves under a path prefix, on a fake clock.

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { clusterAt } from '../model/cluster.mjs';
import { newHistory } from '../model/history.mjs';
import { Api, sleep } from '../net/api.mjs';
import { Fencing } from '../net/fencing.mjs';
import { switchMode } from '../net/manual.mjs';
import { Poller } from '../net/poller.mjs';
import { notices } from '../view/header.mjs';
import { fakeNodes } from './raftfixtures.mjs';

/** @import { TestContext } from 'node:test' */

const base = 'https://proxy.example/lab/';
globalThis.location = new URL(base);
globalThis.sessionStorage = { getItem: () => null };

/**
 * Starts a poller for five nodes. The browser has one free connection, which it gives to the requests in order.
 * @param {TestContext} t
 * @param {Record<string, 'dead' | 'paused' | 'slow' | 'refusing'>} down The state of each failed node, and of the gateway. The test may change it.
 * @param {boolean} login Whether the proxy refuses requests without cookies.
 */
function start(t, down, login = false) {
  let now = 10_000;
  t.mock.timers.enable({ apis: ['setTimeout', 'setInterval'] });
  t.mock.method(performance, 'now', () => now);
  t.after(() => new Promise(setImmediate)); // a poll in flight would otherwise continue on the real clock
  const nodes = fakeNodes(5);
  const headers = { 'X-Leasehold-Gateway': 'true' };

  /** @type {(url: string, signal: AbortSignal) => Promise<Response>} */
  const respond = async (url, signal) => {
    signal.throwIfAborted();
    assert.ok(url.startsWith(base));
    if (url === `${base}livez`) return new Response('', { headers });
    if (down.gateway === 'refusing') return Response.json({ code: 'forbidden', detail: 'the key needs TLS' }, { status: 403, headers });
    const [, id = nodes.find((node) => !down[node.id])?.id, route] = /^(?:nodes\/(\w+)\/)?v1\/(\w+)/.exec(url.slice(base.length));
    if (url === `${base}v1/status` && down.gateway === 'slow') await sleep(3000, signal);
    signal.throwIfAborted();
    if (down[id] === 'paused') await new Promise((_, reject) => signal.addEventListener('abort', reject));
    if (!id || down[id]) return new Response('not sent', { status: 502, headers: { ...headers, 'X-Leasehold-Not-Sent': 'true' } });
    if (route === 'control') return new Response('no response', { status: 502, headers });
    const { status, trace } = nodes.find((node) => node.id === id).poll(now, []);
    const peers = nodes.filter((node) => node.id !== id).map((node) => ({ id: node.id, address: `${node.id}:1`, reachable: !down[node.id] }));
    const body = { status: { ...status, peers }, trace: { ...trace.body, records: url.endsWith('=0') ? trace.body.records : [] }, log: { entries: [] }, cluster: { members: [] } }[route];
    return Response.json(body, { headers });
  };
  let connection = Promise.resolve();
  t.mock.method(globalThis, 'fetch', (url, { signal = new AbortController().signal, credentials }) => new Promise((resolve, reject) => {
    if (login && credentials === 'omit') return resolve(new Response('log in first', { status: 401 }));
    signal.addEventListener('abort', reject);
    connection = connection.then(() => respond(url, signal)).then(resolve, reject);
  }));

  const history = newHistory();
  const api = new Api(history, () => undefined, () => {});
  const poller = new Poller(history, api);
  poller.run();
  /** @param {number} ms */
  const advance = async (ms) => {
    for (const end = now + ms; now < end; now += 50) {
      await new Promise(setImmediate);
      t.mock.timers.tick(50);
    }
    return clusterAt(history, now).nodes.map(({ presence }) => presence);
  };
  const notice = () => JSON.stringify(notices({ cluster: clusterAt(history, now), history, api, poller }));
  return { history, api, poller, advance, notice };
}

test('the web UI loads while a majority is down, and outlives the node that responded first', async (t) => {
  const down = { n1: 'dead', n2: 'paused', n3: 'dead' };
  const { advance, notice } = start(t, down);
  assert.deepEqual(await advance(3000), ['unreachable', 'unreachable', 'unreachable', 'up', 'up']);
  assert.equal(notice(), 'false');
  down.n4 = 'dead';
  assert.deepEqual((await advance(1000)).slice(3), ['unreachable', 'up']);
  down.n5 = 'dead';
  await advance(1000);
  assert.match(notice(), /check the gateway/);
  assert.doesNotMatch(notice(), /href/);
});

test('the web UI says that no node responds at its start, and waits for a gateway that is slow to find one', async (t) => {
  const down = { n1: 'dead', n2: 'dead', n3: 'dead', n4: 'dead', n5: 'dead' };
  const { advance, notice } = start(t, down);
  await advance(500);
  assert.match(notice(), /No node responds/);
  Object.assign(down, { n5: undefined, gateway: 'slow' });
  assert.equal((await advance(6000)).length, 5);
});

test('the web UI shows the text of a refusal until the refusal ends', async (t) => {
  const down = { gateway: 'refusing' };
  const { advance, notice } = start(t, down);
  await advance(500);
  assert.match(notice(), /the key needs TLS/);
  assert.doesNotMatch(notice(), /No node responds/);
  down.gateway = undefined;
  await advance(5000);
  assert.equal(notice(), 'false');
});

test('a healthy node is not reported as silent while paused nodes block the connection', async (t) => {
  const down = {};
  const { history, advance } = start(t, down);
  await advance(1000);
  Object.assign(down, { n1: 'paused', n2: 'paused' });
  assert.deepEqual(await advance(10_000), ['unreachable', 'unreachable', 'up', 'up', 'up']);
  assert.deepEqual(['n3', 'n4', 'n5'].flatMap((id) => history.nodes.get(id).outages), []);
});

test('a 502 is an unknown outcome, unless the gateway says that it has not sent the request', async (t) => {
  const down = {};
  const { api, advance } = start(t, down);
  await advance(1000);
  down.n1 = 'dead';
  const results = await Promise.all(['n1', 'n2'].map((id) => api.request(id, '/v1/control', { body: {} })));
  assert.deepEqual(results.map(({ body }) => body.code), ['out_of_reach', 'no_response']);
});

/** Switches the mode just after the node that would restart the cluster has failed. It returns the outcome, if there is one after some seconds. */
async function switchAfterFailure(t, state) {
  const down = {};
  const { history, poller, advance } = start(t, down);
  await advance(1000);
  for (const { status } of history.nodes.values()) status.control = true;
  down[poller.operatorFor('')] = state;
  const outcome = switchMode(poller, true);
  await advance(11_000);
  return Promise.race([outcome, { body: { detail: 'The switch is still waiting.' } }]);
}

for (const state of ['dead', 'paused']) {
  test(`a switch of the mode fails quickly if the chosen node is ${state}, and no poll has noticed that yet`, async (t) => {
    const { body } = await switchAfterFailure(t, state);
    assert.equal(body.detail, 'The web UI cannot reach n1, so the request was not sent. Try again.');
  });
}

for (const [login, credentials] of [[false, 'omit'], [true, 'same-origin']]) {
  test(`polls ${login ? 'send cookies if the proxy requires a login' : 'use the connections for requests without cookies'}`, async (t) => {
    const { advance } = start(t, {}, login);
    assert.deepEqual(await advance(1000), ['up', 'up', 'up', 'up', 'up']);
    const poll = fetch.mock.calls.findLast((call) => call.arguments[0].endsWith('/nodes/n1/v1/status'));
    assert.equal(poll.arguments[1].credentials, credentials);
  });
}

test('a new client of the Fencing view stops the clients of other tabs', { timeout: 10_000 }, async (t) => {
  const posts = t.mock.method(BroadcastChannel.prototype, 'postMessage');
  t.after(() => posts.mock.calls.forEach((call) => call.this.close())); // an open channel keeps Node.js running
  const [first, second] = [1, 2].map(() => new Fencing({ gateway: true }, { subscribe() {} }));
  first.addClient();
  second.addClient();
  while (first.running.length > 0 && !t.signal.aborted) await new Promise(setImmediate);
  assert.deepEqual([first.running.length, second.running.length], [0, 1]);
});
