import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Client } from '../net/fencingclient.mjs';

/** Starts a client whose requests stay in flight until the test responds to them. Timers are simulated. */
function startClient(t, sendsTokens = true) {
  t.mock.timers.enable({ apis: ['setTimeout'] });
  const pending = [];
  const requestLeader = (path, { body, signal }) => new Promise((resolve) => {
    pending.push({ path, body, resolve });
    signal?.addEventListener('abort', () => resolve({ ok: false, status: 0, body: {} }));
  });
  const client = new Client('alice', { api: { requestLeader }, subject: { lease: 'l', register: 'r' }, sendsTokens: () => sendsTokens, mayWait: () => true });
  client.start();

  async function passTime() {
    for (let i = 0; i < 5; i++) {
      await new Promise(setImmediate);
      t.mock.timers.tick(1000);
    }
  }

  async function expect(path) {
    await passTime();
    assert.deepEqual(pending.map((request) => request.path.slice(0, path.length)), [path]);
    const { body, resolve } = pending.shift();
    return { body, respond: (response, status = 200) => resolve({ ok: status === 200, status, body: response }) };
  }

  return { client, pending, passTime, expect };
}

const grant = { token: 4, remaining_ms: 5000 };

for (const inFlight of ['a write', 'a renewal']) {
  test(`a holder that is frozen during ${inFlight} sends nothing, and writes first when it wakes up`, async (t) => {
    const { client, pending, passTime, expect } = startClient(t);
    (await expect('/v1/acquire')).respond(grant);
    (await expect('/v1/registers/r')).respond({ code: 'no_leader' }, 503);
    (await expect('/v1/registers/r')).respond({ value: '7' });
    let request = await expect('/v1/registers/r');
    if (inFlight === 'a renewal') {
      request.respond({ index: 5 });
      request = await expect('/v1/renew');
    }
    client.freeze();
    request.respond({ index: 6 });
    await passTime();
    assert.deepEqual(pending, []);
    client.wake();
    const late = await expect('/v1/registers/r');
    assert.deepEqual(late.body, { value: '9', token: 4 });
    late.respond({ code: 'stale_token' }, 412);
    await passTime();
    assert.equal(client.now.state, 'idle');
  });
}

test('a holder that sends no tokens says that its writes are unfenced', async (t) => {
  const { expect } = startClient(t, false);
  (await expect('/v1/acquire')).respond(grant);
  (await expect('/v1/registers/r')).respond({ value: '7' });
  assert.deepEqual((await expect('/v1/registers/r')).body, { value: '8', unfenced: true });
});

test('a waiter repeats its request with the same ID after a failover', async (t) => {
  const { expect } = startClient(t);
  const first = await expect('/v1/acquire');
  first.respond({ code: 'no_leader' }, 503);
  assert.equal((await expect('/v1/acquire')).body.request_id, first.body.request_id);
});

test('a waiter that is granted the lease while it stops releases that grant', async (t) => {
  const { client, expect } = startClient(t);
  const lookup = `/v1/requests/${(await expect('/v1/acquire')).body.request_id}`;
  const stopped = client.stop();
  (await expect(lookup)).respond([{ state: 'queued', token: 0 }]);
  (await expect(lookup)).respond([{ state: 'granted', token: 9 }]);
  const release = await expect('/v1/release');
  assert.deepEqual(release.body, { name: 'l', holder: 'alice', token: 9 });
  release.respond({});
  await stopped;
});

test('a client whose key may not acquire stops and keeps the reason', async (t) => {
  const { client, pending, passTime, expect } = startClient(t);
  (await expect('/v1/acquire')).respond({ code: 'forbidden', detail: 'requires the write role' }, 403);
  await passTime();
  assert.deepEqual([client.now.state, client.failure, pending], ['stopped', 'The request failed: requires the write role.', []]);
});
