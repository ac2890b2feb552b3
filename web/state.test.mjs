// What the page makes of what the nodes say. Run with: node --test web/

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { linkFault } from './faults.mjs';
import { entriesOf, framesOf } from './frames.mjs';
import { entryText, lastIndex, legend } from './log.mjs';
import { headline, initial, leaderOf, presence, reduce } from './state.mjs';

const ids = ['n1', 'n2', 'n3'];
const address = (id) => `127.0.0.1:800${id.slice(1)}`;

function status(now, id, leader, more = {}) {
  const body = {
    id, address: address(id), cluster_id: 'c1', role: id === leader ? 'leader' : 'follower', term: 2, applied_index: 10, state_hash: 'aa', leases: 1, waiters: 0,
    leader: leader && { id: leader, address: address(leader) }, last_contact_ms: 0, peers: ids.map((i) => ({ id: i, address: address(i) })), ...more,
  };
  return { type: 'status', now, body, date: Date.parse('2026-01-01T00:00:00Z') + now };
}

const members = { type: 'cluster', now: 0, body: { cluster_id: 'c1', members: ids.map((id) => ({ id, address: address(id), suffrage: 'voter' })) } };
const entry = (...events) => events.map((e) => ({ term: 2, at: '2026-01-01T00:00:00Z', why: 'because', ...e }));
const run = (messages, from = initial) => messages.reduce(reduce, from);
const healthy = run([status(0, 'n1', 'n1'), status(0, 'n2', 'n1'), status(0, 'n3', 'n1'), members]);

test('a healthy cluster is told in one sentence', () => {
  const won = entry({ kind: 'leader', node: 'n1', index: 3 });
  const { tone, title, text } = headline(run([{ type: 'entries', now: 1000, entries: [won] }], healthy));
  assert.deepEqual([tone, title, text], ['good', 'n1 leads, for 1.0 s now (term 2).', '3 of 3 nodes answer. 1 lease, 0 waiting.']);
});

test('a node that says nothing turns late, then silent', () => {
  for (const [now, want] of [[1499, 'answers'], [1500, 'late'], [2999, 'late'], [3000, 'silent']]) {
    assert.equal(presence(healthy.nodes.n2, now), want, `after ${now} ms`);
  }
});

test('while nobody leads a stopwatch runs, and its result stays', () => {
  const killed = run([{ type: 'lost', now: 100, id: 'n1' }, { type: 'tick', now: 600 }], healthy);
  assert.equal(headline(killed).title, 'Nobody leads, for 0.5 s now.');
  const elected = run([status(1300, 'n2', 'n2', { term: 3 }), status(1300, 'n3', 'n2', { term: 3 })], killed);
  assert.deepEqual(leaderOf(elected), { id: 'n2', term: 3 });
  assert.match(headline(elected).text, /^2 of 3 nodes answer\. .* Nobody led for 1\.2 s\.$/);
});

const bands = (state) => state.troubles.filter((t) => t.key === 'leader').map((t) => [t.from, t.to]);

test('a frozen leader is missed from its last sign on, also if the next is elected before it seems silent', () => {
  const won = (now, node, term) => ({ type: 'entries', now, entries: [entry({ kind: 'leader', node, index: 10 + term, term })] });
  const state = run([won(0, 'n1', 2), status(1000, 'n3', 'n1', { last_contact_ms: 400 }), won(1800, 'n2', 3)], healthy);
  assert.match(headline(state).text, /Nobody led for at most 1\.2 s\.$/);
  assert.deepEqual(bands(state), [[600, 1800]]);
  assert.deepEqual(state.leaders.map((e) => e.gone), [600, null]);
  assert.doesNotMatch(headline(run([won(1850, 'n3', 4)], state)).text, /Nobody led/, 'that was another election');
});

test('a leader that wakes and steps down has not led in between', () => {
  const state = run([{ type: 'tick', now: 3000 }, status(5000, 'n1', 'n1'), status(5200, 'n1', null), status(6000, 'n2', 'n2', { term: 3 })], healthy);
  assert.match(headline(state).text, /Nobody led for at most 6\.0 s\.$/);
  assert.deepEqual(bands(state), [[0, 6000]]);
});

test('the first entry of a new leader names it before it answers', () => {
  const won = { type: 'entries', now: 900, entries: [entry({ kind: 'leader', node: 'n2', index: 11, term: 3 })] };
  assert.deepEqual(leaderOf(run([{ type: 'lost', now: 100, id: 'n1' }, won], healthy)), { id: 'n2', term: 3 });
  assert.equal(leaderOf(run([won, { type: 'lost', now: 950, id: 'n2' }, { type: 'lost', now: 950, id: 'n1' }], healthy)), null);
});

test('without a majority the sentence says what stands still', () => {
  const { tone, title, text } = headline(run([{ type: 'tick', now: 4000 }, status(4000, 'n3', null)], healthy));
  assert.deepEqual([tone, title, text], ['bad', 'NO QUORUM: 1 of 3 nodes answers.', 'Nothing is granted, renewed, released or expired. Bring back n1 or n2. '
    + 'Run “scripts/cluster.sh start n1”, or “scripts/cluster.sh resume n1” if it is paused.']);
});

test('no command is named for a node that it would not bring back', () => {
  const text = (...messages) => headline(run([...messages, status(4000, 'n3', null)])).text;
  assert.match(text(), /Bring back n1 or n2\.$/, 'they were not asked');
  assert.match(text(status(0, 'n1', null, { address: '10.0.0.1:8001' })), /Bring back n1 or n2\.$/, 'it runs elsewhere');
  assert.match(text(status(0, 'n2', null), status(4000, 'n1', null, { cluster_id: '' })), /start n2/, 'n1 runs, without its data');
});

test('a node that waits for the first members tells of no election', () => {
  const { title, text } = headline(run([status(0, 'n1', null, { role: 'starting', cluster_id: '', waiting: 'waiting for n2' })]));
  assert.deepEqual([title, text], ['This node is in no cluster yet.', 'n1 is not ready: waiting for n2.']);
});

test('a node that has lost its data answers, and is no part of the quorum', () => {
  const emptied = (now) => status(now, 'n3', null, { role: 'starting', cluster_id: '', applied_index: 0, state_hash: '00', waiting: 'n3 is a member with another data folder' });
  const state = run([emptied(10)], healthy);
  assert.equal(headline(state).tone, 'warn');
  assert.match(headline(state).text, /^2 of 3 nodes answer\. n3 is not ready: n3 is a member with another data folder\./);
  const alone = run([{ type: 'tick', now: 4000 }, status(4000, 'n2', null), emptied(4000)], state);
  assert.equal(headline(alone).title, 'NO QUORUM: 1 of 3 nodes answers.');
});

test('a page whose node was removed takes the others for alive', () => {
  const refused = ['n1', 'n2'].map((id) => ({ type: 'lost', now: 100, id, refuses: true }));
  const state = run([...refused, { type: 'lost', now: 100, id: 'n3', refuses: false }, { type: 'tick', now: 5000 }], healthy);
  assert.equal(headline(state).title, 'This page can no longer see the cluster.');
  assert.match(headline(state).text, /no member any more\. Open that of another: 127\.0\.0\.1:8001 or 127\.0\.0\.1:8002$/);
  assert.match(headline(run([status(5100, 'n1', 'n1'), status(5100, 'n2', 'n1')], state)).title, /^n1 leads/);
});

test('of two leaders the one with the higher term is right, and the other is named', () => {
  const state = run([status(10, 'n2', 'n2', { term: 3 })], healthy);
  assert.equal(leaderOf(state).id, 'n2');
  assert.doesNotMatch(headline(state).text, /still believes/, 'its status is only older');
  assert.doesNotMatch(headline(run([status(30, 'n1', 'n1')], state)).text, /still believes/, 'that was on its way');
  assert.match(headline(run([status(1000, 'n1', 'n1')], state)).text, /n1 still believes that it leads \(term 2\)/);
});

test('different states at the same index are told', () => {
  assert.match(headline(run([status(10, 'n3', 'n1', { state_hash: 'bb' })], healthy)).text, /DIFFERENT STATES at index 10/);
});

test('after a rest nothing is said of nodes that were not asked', () => {
  const woken = run([{ type: 'wake', now: 60_000 }, status(60_010, 'n2', 'n1')], healthy);
  assert.equal(leaderOf(woken).id, 'n1');
  assert.equal(woken.story.length, 0);
  const resting = run([{ type: 'wake', now: 20 }, { type: 'tick', now: 60_000 }], healthy);
  assert.match(headline(resting).title, /^Asking/);
  assert.equal(resting.troubles.length, 0);
  const lost = ['n1', 'n2', 'n3'].map((id) => ({ type: 'lost', now: 60_010, id }));
  assert.match(headline(run(lost, resting)).title, /^No node answers/);
});

const granted = entry({ kind: 'granted', index: 11, name: 'a', holder: 'alice', token: 11 });

// A cluster with a lease, a write, a belief and a log, whose nodes are then stopped.
const stopped = run([
  { type: 'entries', now: 20, entries: [granted, entry({ kind: 'written', index: 12, register: 'r', token: 11 })] },
  { type: 'belief', now: 20, name: 'a', holder: 'alice', token: 11 },
  { type: 'log', now: 20, id: 'n1', entries: [{ index: 12, term: 2, kind: 'write' }] },
  ...ids.map((id) => ({ type: 'lost', now: 1000, id })), { type: 'tick', now: 4000 },
], healthy);
const wiped = (now, id, more) => status(now, id, 'n3', { cluster_id: 'c2', applied_index: 3, leases: 0, ...more });

test('a new cluster under the old addresses: nothing of the old one is left', () => {
  assert.equal(run([wiped(5000, 'n1', { cluster_id: '', leader: null })], stopped).leases.size, 1, 'no cluster is there yet');
  const state = run([wiped(5000, 'n1')], stopped);
  const { index, leases, grants, beliefs, registers, ahead, clusterId } = state;
  assert.deepEqual([index, leases.size, grants, beliefs, registers.size, clusterId], [0, 0, [], [], 0, 'c2']);
  assert.equal(ahead, Date.parse('2026-01-01T00:00:00Z'));
  assert.equal(lastIndex(state), 0);
  assert.deepEqual(state.story.map((e) => e.kind), ['cluster']);
  const whole = run([wiped(5010, 'n2'), wiped(5010, 'n3')], state);
  assert.match(headline(whole).title, /^n3 leads/);
  assert.equal(headline(whole).text, '3 of 3 nodes answer. 0 leases, 0 waiting.');
});

test('a wiped node that waits for the others is a forming cluster, unless the old one is still there', () => {
  const empty = { cluster_id: '', role: 'starting', term: 0, applied_index: 0, peers: [] };
  const forming = (now) => status(now, 'n1', null, { ...empty, waiting: 'it forms; waiting for n2 (a:2), n3 (a:3)' });
  const won = { type: 'entries', now: 30, entries: [entry({ kind: 'leader', node: 'n1', index: 13 })] };
  const state = run([won, forming(5000)], stopped);
  assert.deepEqual([headline(state).title, state.leases.size], ['The cluster is forming.', 0]);
  const beside = run([won, forming(100)], healthy);
  assert.deepEqual([beside.clusterId, leaderOf(beside)], ['c1', null]);
  assert.match(headline(run([{ type: 'lost', now: 5000, id: 'n1', refuses: true }], stopped)).text, /^n1 runs, .* 127\.0\.0\.1:8001/);
});

test('nodes that go to a new cluster one by one take the page along when they are more', () => {
  const first = run([wiped(100, 'n3', { term: 9 })], healthy);
  assert.equal(first.clusterId, 'c1');
  assert.equal(leaderOf(first).id, 'n1', 'a leader of another cluster is none here');
  assert.match(headline(first).text, /^2 of 3 nodes answer\. n3 is in another cluster\./);
  const second = run([wiped(200, 'n2')], first);
  assert.deepEqual([second.clusterId, leaderOf(second).id], ['c2', 'n3']);
  // n1 stays behind, and is the first to answer after a rest.
  const woken = run([status(300, 'n1', 'n1'), { type: 'wake', now: 60_000 }, status(60_010, 'n1', 'n1')], second);
  assert.equal(woken.clusterId, 'c2');
  assert.match(headline(run([wiped(60_020, 'n2'), wiped(60_020, 'n3')], woken)).text, /^2 of 3 nodes answer\. n1 is in another cluster\./);
});

test('a restored cluster keeps its id, and may begin with a lower term and a higher index', () => {
  const won = { type: 'entries', now: 30, entries: [entry({ kind: 'leader', node: 'n1', index: 13, term: 9 })] };
  const restored = status(5000, 'n1', 'n1', { term: 3, applied_index: 1e15 });
  const state = run([won, restored, { type: 'gap', now: 5001, index: 1e15 }, { type: 'list', now: 5002, index: 1e15, prefix: '', after: '', upTo: '', leases: [] }], stopped);
  assert.deepEqual(leaderOf(state), { id: 'n1', term: 3 });
  assert.deepEqual([state.index, state.leases.size, state.grants], [1e15, 0, []]);
});

test('events that several nodes tell count once', () => {
  const renewed = entry({ kind: 'renewed', index: 12, name: 'a', holder: 'alice', token: 11 });
  const message = { type: 'entries', now: 20, entries: [granted, renewed] };
  const state = run([message, message], healthy);
  assert.equal(state.leases.get('a').renewals, 1);
  assert.equal(state.story.length, 1);
});

test('neither writes nor a busy lease push the others out of the story', () => {
  const entries = [granted, entry({ kind: 'expired', index: 12, name: 'a', holder: 'alice', token: 11 })];
  for (let index = 13; index < 9000; index += 3) {
    entries.push(
      entry({ kind: 'written', index, register: 'pages', token: 11 }),
      entry({ kind: 'granted', index: index + 1, name: 'busy', holder: 'bob', token: index + 1 }),
      entry({ kind: 'released', index: index + 2, name: 'busy', holder: 'bob', token: index + 1 }),
    );
  }
  const pieces = Array.from({ length: Math.ceil(entries.length / 64) }, (_, i) => ({ type: 'entries', now: 20, entries: entries.slice(64 * i, 64 * i + 64) }));
  const { story } = run(pieces, healthy);
  assert.deepEqual(story.slice(0, 2).map((e) => e.kind), ['granted', 'expired']);
  assert.deepEqual(story.filter((e) => e.register).map((e) => e.times), [2996]);
  assert.equal(story.length, 2 + 1 + 50);
  const refused = entry({ kind: 'refused', index: 9001, register: 'pages', token: 4 });
  const later = entry({ kind: 'written', index: 9002, register: 'pages', token: 11 });
  assert.deepEqual(run([{ type: 'entries', now: 30, entries: [refused, later] }], { ...healthy, story }).story.filter((e) => e.register).map((e) => e.times), [2996, 1, 1]);
});

test('the names of registers are few, however many there are', () => {
  const written = Array.from({ length: 3000 }, (_, i) => entry({ kind: 'written', index: 11 + i, register: `r${i}` }));
  const { registers } = run([{ type: 'entries', now: 20, entries: written }], healthy);
  assert.equal(registers.size, 100);
  assert.ok(registers.has('r2999'));
});

test('a hand-over is one entry: one grant ends and the next begins', () => {
  const queued = entry({ kind: 'queued', index: 12, name: 'a', holder: 'bob', place: 12 });
  const waits = run([{ type: 'entries', now: 20, entries: [granted, queued] }], healthy);
  assert.deepEqual([waits.leases.get('a').waiters, waits.queues.get('a')], [1, [{ holder: 'bob', place: 12 }]]);
  const over = entry({ kind: 'released', index: 13, name: 'a', holder: 'alice', token: 11 }, { kind: 'granted', index: 13, name: 'a', holder: 'bob', token: 13, place: 12 });
  const state = run([{ type: 'entries', now: 30, entries: [over] }], waits);
  const { holder, token, waiters, last } = state.leases.get('a');
  assert.deepEqual([holder, token, waiters, last.how, last.holder], ['bob', 13, 0, 'released', 'alice']);
  assert.equal(state.queues.size, 0);
});

test('the previous holder stays when the cluster forgets it, but not for a later grant', () => {
  const list = (index, token, last) => ({ type: 'list', now: 50, index, prefix: '', after: '', upTo: '', leases: [{ name: 'a', state: 'held', token, last }] });
  const seen = run([list(12, 12, { how: 'expired', holder: 'alice' })], healthy);
  assert.equal(run([list(5000, 12)], seen).leases.get('a').last?.holder, 'alice');
  assert.equal(run([list(5000, 40)], seen).leases.get('a').last, undefined);
});

test('how a free lease ended is known after a reload, too', () => {
  const over = (index, name, more) => entry({ kind: 'expired', index, name, holder: 'exp', token: 4, ...more });
  const cools = entry({ ...over(7, 'c')[0], more: true }, { kind: 'cooling', index: 7, name: 'c', token: 4, lock_delay_ms: 10 });
  const past = [
    entry({ kind: 'granted', index: 4, name: 'a', holder: 'exp', token: 4 }), over(5, 'a'), over(6, 'b'),
    entry({ kind: 'granted', index: 7, name: 'b', holder: 'bob', token: 7 }), cools, entry({ kind: 'reopened', index: 8, name: 'c' }),
    entry({ kind: 'renewed', index: 9, name: 'b', holder: 'bob', token: 7 }),
  ];
  const list = { type: 'list', now: 50, index: 10, prefix: '', after: '', upTo: '', leases: [{ name: 'b', state: 'held', holder: 'bob', token: 7, ttl_ms: 5000, remaining_ms: 400, renewals: 1, waiters: 0 }] };
  const events = { type: 'entries', now: 60, entries: past };
  for (const messages of [[list, events], [events, list]]) {
    const { leases } = run(messages, healthy);
    assert.deepEqual([...leases.values()].map((l) => [l.name, l.state, l.last?.how]).sort(), [['a', 'free', 'expired'], ['b', 'held', undefined], ['c', 'free', 'expired']]);
  }
  assert.equal(run([events], healthy).leases.has('b'), false, 'only a list can tell that it is held');
});

test('the leases that became free last stay in sight, however busy one of them is', () => {
  const free = (index, name) => entry({ kind: 'released', index, name, holder: 'alice', token: 4 });
  const busy = Array.from({ length: 300 }, (_, i) => free(12 + i, 'busy'));
  const state = run([{ type: 'entries', now: 20, entries: [free(11, 'a'), ...busy] }, { type: 'entries', now: 900_000, entries: [free(900, 'b')] }], healthy);
  assert.deepEqual([...state.leases.keys()], ['a', 'busy', 'b']);
  const many = Array.from({ length: 300 }, (_, i) => free(1000 + i, `n${i}`));
  assert.equal(run([{ type: 'entries', now: 900_001, entries: many }], state).leases.size, 100);
});

test('a list and events may cross: the newer one counts', () => {
  const list = (index, leases) => ({ type: 'list', now: 50, index, prefix: '', after: '', upTo: '', leases });
  const held = run([{ type: 'entries', now: 20, entries: [granted] }], healthy);
  assert.equal(run([list(10, [])], held).leases.size, 1, 'an older list knows nothing of the grant');
  assert.equal(run([list(12, [])], held).leases.size, 0, 'a newer one knows that it is over');
  const listed = run([list(12, [{ name: 'a', state: 'held', ttl_ms: 5000, remaining_ms: 400, renewals: 7, waiters: 0 }])], held);
  assert.equal(listed.leases.get('a').ends, 450);
});

test('the newest entry of the log is that of any node, and can be read', () => {
  const acquire = { index: 12, term: 2, at: 'now', kind: 'acquire', name: 'a', request_id: 'r' };
  const state = run([{ type: 'log', now: 1, id: 'n2', entries: [acquire] }], healthy);
  assert.equal(lastIndex(state), 12);
  assert.equal(entryText(state, 12), 'Entry 12, term 2: acquire, name a, request_id r, at now');
  assert.equal(entryText(state, 11), null);
});

test('each kind of entry has a sign of its own', () => {
  const signs = legend.split('   ').map((part) => part.split('\u00a0')[0]);
  assert.equal(new Set(signs).size, signs.length);
  assert.deepEqual(signs.filter((sign) => !sign.trim()), []);
});

test('a fault of one node is on the links that it names, or on all', () => {
  const on = (fault) => run([status(1, 'n2', 'n1', { faults: [{ id: 'f1', remaining_ms: 500, ...fault }] })], healthy);
  assert.equal(linkFault(on({ fault: 'cut', peers: ['n3'] }), 'n3', 'n2'), 'cut');
  assert.equal(linkFault(on({ fault: 'cut', peers: ['n3'] }), 'n1', 'n2'), '');
  assert.equal(linkFault(on({ fault: 'delay' }), 'n1', 'n2'), 'late');
});

test('events arrive in pieces, and an entry counts when it is whole', () => {
  const frames = framesOf();
  const text = ':\rid: 3\nevent: heartbeat\ndata: {"node":"n1"}\n\nid: 4\nevent: released\ndata: {"index":4,"more":true}\n\nid: 4\nevent: granted\ndata: {"index":4}\n\n';
  const read = [...text].flatMap((letter) => frames(letter));
  assert.deepEqual(read.map((f) => f.event), ['heartbeat', 'released', 'granted']);
  const whole = entriesOf();
  assert.equal(whole(read[1].data), undefined);
  assert.equal(whole(read[2].data).length, 2);
});

test('what the page notes itself stands among the events by its time, also if its clock is wrong', () => {
  const won = entry({ kind: 'leader', node: 'n3', index: 3, at: '2026-01-01T00:00:04Z' });
  const later = entry({ ...granted[0], at: '2026-01-01T00:00:06Z' });
  for (const wall of ['2026-01-01T00:00:05Z', '2026-01-01T01:00:05Z'].map(Date.parse)) {
    const { story } = run([{ ...wiped(5000, 'n1'), wall }, { type: 'entries', now: 6000, entries: [won, later] }], stopped);
    assert.deepEqual(story.map((e) => e.kind), ['leader', 'cluster', 'granted']);
  }
});
