// Tests that "Freeze a client" says why it cannot finish. It runs on a fake cluster and a fake clock.

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { newHistory } from '../model/history.mjs';
import { failure, sleep, success } from '../net/api.mjs';
import { demoName, Fencing } from '../net/fencing.mjs';
import { clientTTL } from '../net/fencingclient.mjs';
import { freeze } from '../scenarios/freeze.mjs';
import { startScenario } from '../scenarios/guide.mjs';

const tokens = { alice: 4, bob: 50 };
const refused = failure(410, 'lease_lost', 'the grant has ended');
const lost = failure(0, 'no_response', 'n1 did not respond.');

/** Grants the lease to alice, and to bob when her TTL has run out after her third renewal. */
class FakeCluster {
  node = 'n1';
  gaps = [];
  recent = { all: () => [] };
  hasLeader = true;
  losesRefusals = false;
  failingReads;
  #listeners = new Set();
  #index = 3;
  #renewals = 0;
  #holder = '';
  #aliceExpired = Promise.withResolvers();

  /** The function may return a response that replaces the cluster's own. */
  constructor(interfere) { this.interfere = interfere; }

  leader() { return this.hasLeader ? 'n1' : undefined; }

  subscribe(listener) {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  #commit(kind, fields) {
    const event = { kind, index: ++this.#index, term: 2, at: new Date().toISOString(), arrivedAt: performance.now(), ...fields };
    for (const listener of this.#listeners) listener({ type: 'entry', events: [event] });
    return { ...success, body: { ...event, remaining_ms: clientTTL } };
  }

  async requestLeader(path, { body, signal } = {}) {
    const route = path.split('/')[2];
    if (route === 'requests' && this.failingReads === 0 && this.#renewals === 0) this.#holder = ''; // Alice gives up her first grant.
    if (route === 'registers' && !body && this.failingReads > 0 && this.failingReads--) return lost;
    if (!body) return { ...success, body: { leases: { state: 'free', index: this.#index }, registers: { value: '0' }, requests: [] }[route] };
    const client = body.holder ?? (body.token === tokens.bob ? 'bob' : 'alice');
    const replaced = this.interfere({ route, client, holder: this.#holder }, this);
    if (replaced) return replaced;
    if (route === 'acquire') return this.#acquire(body, signal);
    if (route === 'registers') {
      const result = this.#write(client, body);
      return this.losesRefusals && !result.ok ? lost : result;
    }
    if (client === 'alice' && ++this.#renewals === 3) sleep(clientTTL).then(this.#aliceExpired.resolve);
    return this.#commit('renewed', body);
  }

  async #acquire(body, signal) {
    if (this.#holder) {
      await Promise.race([this.#aliceExpired.promise, sleep(60_000, signal)]);
      if (signal.aborted || !this.hasLeader) return lost;
      this.#commit('expired', { name: demoName, holder: 'alice', token: tokens.alice });
    }
    this.#holder = body.holder;
    return this.#commit('granted', { ...body, token: tokens[body.holder] });
  }

  #write(client, { token }) {
    if (client === this.#holder) return this.#commit('written', { register: demoName, token });
    this.#commit('refused', { register: demoName, token });
    return failure(412, 'stale_token', 'the token is stale');
  }
}

/** Plays the run with tokens. It returns why the scenario has failed, or '', and how long the scenario has taken. */
async function play(t, interfere) {
  let now = 0;
  t.mock.timers.enable({ apis: ['setTimeout'] });
  t.mock.method(performance, 'now', () => now);
  const cluster = new FakeCluster(interfere);
  const app = {
    api: cluster, events: cluster, fencing: new Fencing(cluster, cluster), history: newHistory(), redraw() {}, navigate() {}, transcript: { addGap() {} },
  };
  const outcome = startScenario(app, freeze);
  for (; app.run; now += 50) {
    assert.ok(now < 60_000, `after a minute, the scenario still shows "${app.run.title}"`);
    if (app.run.action === 'Repeat without tokens') app.run.end();
    else app.run.next();
    await new Promise(setImmediate);
    t.mock.timers.tick(50);
  }
  return { reason: await outcome, duration: now };
}

for (const [name, interfere, expected] of [
  ['finishes although the late write ends Alice’s lease', () => null, /^$/],
  ['finishes if the late write is in the log, although its response is lost', (_, cluster) => { cluster.losesRefusals = true; }, /^$/],
  ['finishes if Alice cannot read the register at first', (_, cluster) => { cluster.failingReads ??= 10; }, /^$/],
  ['ends when a renewal of Alice is refused', ({ route, client }) => route === 'renew' && client === 'alice' && refused,
    /^Alice has lost the lease too early\. The cluster refused to renew token 4\.$/],
  ['ends when Alice cannot renew within her TTL', ({ route }) => route === 'renew' && lost,
    /^Alice has lost the lease too early\. No renewal of token 4 was confirmed within the TTL\.$/],
  ['ends when Bob loses the lease', ({ route, client }) => route !== 'acquire' && client === 'bob' && lost,
    /^Bob has lost the lease too early\. No renewal of token 50 was confirmed within the TTL\.$/],
  ['ends when the late write gets no response', ({ client, holder }) => client === 'alice' && holder === 'bob' && lost,
    /^Alice’s late write has no result to show\. n1 did not respond\.$/],
]) {
  test(`the scenario ${name}`, async (t) => {
    const { reason, duration } = await play(t, interfere);
    assert.match(reason, expected);
    assert.ok(duration < 20_000, `the scenario took ${duration} ms, so it has waited for a timeout`);
  });
}

test('a timeout says that there is no leader', async (t) => {
  const { reason } = await play(t, ({ client }, cluster) => {
    if (client === 'bob') cluster.hasLeader = false;
  });
  assert.equal(reason, 'The scenario timed out while waiting for Bob’s first write. The web UI knows no leader at the moment.');
});
