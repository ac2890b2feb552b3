// What the panel of time knows and draws. Run with: node --test web/

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { knownSince, lanesOf, leadersOf, momentsOf, stateAt, troublesOf } from './lanes.mjs';
import { followClock, followGrants, followTroubles, most } from './past.mjs';
import { initial, reduce } from './state.mjs';

// The log begins at 0 s by its own clock, when the browser's is at 0 too.
const zero = Date.parse('2026-01-01T00:00:00Z');
const at = (s) => new Date(zero + 1000 * s).toISOString();
const run = (messages, from = initial) => messages.reduce(reduce, from);
const entries = (s, ...all) => ({ type: 'entries', now: 1000 * s, entries: all.map((events) => events.map((e) => ({ term: 2, why: 'because', at: at(s), ...e }))) });
const tick = (s) => ({ type: 'tick', now: 1000 * s });
const status = (s, more) => ({
  type: 'status', now: 1000 * s, date: zero + 1000 * s,
  body: { id: 'n1', address: 'a:1', role: 'leader', term: 2, applied_index: 3, leader: { id: 'n1' }, ...more },
});

const granted = (index, holder, name = 'a') => ({ kind: 'granted', index, name, holder, token: index });
const renewed = (index, token, holder, name = 'a') => ({ kind: 'renewed', index, name, holder, token });
const expired = (index, token, holder, name = 'a') => ({ kind: 'expired', index, name, holder, token });

const draw = (state, more) => lanesOf(state, { prefix: '', from: zero, to: zero + 60_000, least: 0, shown: new Set(), ...more });
const barsOf = (bars) => bars.map((b) => [b.kind, (b.from - zero) / 1000, (b.to - zero) / 1000]);

// Lab 3: alice renews at 12 s and is stopped, bob has the lease at 14 s.
const paused = run([
  status(0), entries(10, [granted(4, 'alice')]), entries(12, [renewed(5, 4, 'alice')]),
  entries(14, [expired(6, 4, 'alice'), granted(6, 'bob')]), tick(17),
]);
const refused = { kind: 'refused', index: 7, register: 'r', token: 4, why: 'token 4 came after token 6 had been seen' };

test('of a holder that is stopped nobody knows what it believes', () => {
  const [alice, bob] = draw(paused).leases[0].clients;
  assert.deepEqual(barsOf(alice.truth), [['truth', 10, 14]]);
  assert.deepEqual(barsOf(alice.belief), [['belief', 10, 12], ['silent', 12, 14], ['unknown', 14, 74], ['overlap', 14, 17]]);
  assert.equal(alice.belief.at(-1).text, 'overlap?', 'nothing was measured');
  assert.deepEqual(barsOf(bob.truth), [['truth', 14, Infinity]]);
  assert.equal(stateAt(draw(paused).leases[0], zero + 15_000), 'By the log bob holds a. alice may still believe in token 4: the log cannot know.');
});

test('that a holder may still believe is an overlap while another has the lease, and for a minute', () => {
  const last = (state, more) => barsOf(draw(state, more).leases[0].clients[0].belief).at(-1);
  const alone = run([status(0), entries(10, [granted(4, 'alice')]), entries(14, [expired(5, 4, 'alice')]), tick(17)]);
  assert.deepEqual(last(alone), ['unknown', 14, 74]);
  assert.deepEqual(last(run([tick(40)], paused), { from: zero + 30_000 }), ['overlap', 14, 40], 'its end is not in sight');
  assert.deepEqual(last(run([tick(200)], paused)), ['overlap', 14, 74]);
  assert.deepEqual(last(run([entries(20, [expired(7, 6, 'bob')]), tick(40)], paused)), ['overlap', 14, 20], 'nobody has the lease any more');
  assert.deepEqual(last(run([entries(19, [granted(6, 'bob')])], alone)), ['overlap', 19, 19], 'it begins when another has the lease');
  const again = run([entries(20, [{ ...expired(7, 6, 'bob'), kind: 'released' }, granted(7, 'alice')])], paused);
  assert.deepEqual(barsOf(draw(again).leases[0].clients[0].belief)[2], ['unknown', 14, 20]);
});

test('a write with its token proves that it still believed, and for how long', () => {
  const woken = run([entries(19.12, [refused])], paused);
  const [lease] = draw(woken).leases;
  assert.deepEqual(barsOf(lease.clients[0].belief).at(-1), ['wrong', 14, 19.12]);
  assert.equal(lease.clients[0].belief.at(-1).text, '5,120 ms');
  assert.equal(stateAt(lease, zero + 15_000), 'By the log bob holds a. alice still believes in token 4, and is wrong.');
  assert.match(stateAt(lease, zero + 19_120), /still believes/, 'as it wrote');
  assert.match(momentsOf(woken, [lease]).at(-1).text, /^alice still used token 4, 5,120 ms after its end: refused, /);
});

test('what the leader or another client is refused proves nothing', () => {
  const late = (more) => run([entries(19, [{ kind: 'refused', index: 7, name: 'a', token: 4, ...more }])], paused);
  assert.equal(late({ holder: '' }).grants[0].late, null);
  assert.equal(late({ holder: 'mallory' }).grants[0].late, null);
  assert.equal(late({ holder: 'alice' }).grants[0].late.at, zero + 19_000);
  const given = run([status(0), entries(1, [granted(4, 'alice')]), entries(2, [{ ...expired(5, 4, 'alice'), kind: 'released' }])]);
  assert.equal(run([entries(3, [{ kind: 'refused', index: 6, name: 'a', holder: 'alice', token: 4 }])], given).grants[0].late, null, 'a repeated release');
});

test('what a worker of this page believes is known, also while it is frozen', () => {
  const believes = { type: 'belief', name: 'a', holder: 'alice', token: 4 };
  const state = run([
    status(0), entries(10, [granted(4, 'alice')]), { ...believes, now: 10_000 }, entries(14, [expired(6, 4, 'alice')]), tick(17),
  ]);
  assert.deepEqual(barsOf(draw(state).leases[0].clients[0].belief), [['belief', 10, 14], ['wrong', 14, 17]]);
  const learnt = run([{ ...believes, now: 18_000, over: true }, tick(30)], state);
  assert.deepEqual(barsOf(draw(learnt).leases[0].clients[0].belief), [['belief', 10, 14], ['wrong', 14, 18]]);
});

test('a grant from before all events gets its beginning from a list, and one that is over does not return', () => {
  const lease = (name, token) => ({ name, token, holder: 'h', state: 'held', granted_at: at(-100), renewed_at: at(1), ttl_ms: 9000 });
  const list = { type: 'list', now: 5000, index: 12, prefix: '', after: '', upTo: '', leases: [lease('a', 3), lease('b', 2), lease('c', 1)] };
  const state = run([status(0), entries(4, [renewed(10, 3, 'h')], [expired(11, 2, 'h', 'b')]), list, list]);
  assert.deepEqual(state.grants.map((g) => [g.token, g.began, g.ended]), [[1, zero - 100_000, null], [2, null, zero + 4000], [3, zero - 100_000, null]]);
});

test('grants are bounded: the oldest that are over go first', () => {
  const many = Array.from({ length: 2 * most }, (_, i) => [granted(2 * i + 10, 'h'), expired(2 * i + 11, 2 * i + 10, 'h')]).flat().map((e) => ({ ...e, at: at(e.index / 1000), why: '' }));
  const held = { ...granted(4, 'alice'), at: at(0) };
  const grants = followGrants(followGrants([], [held]), many);
  assert.equal(grants.length, most);
  assert.equal(grants[0].holder, 'alice');
  assert.equal(knownSince({ grants, since: zero }), grants[1].ended);
});

test('lanes are few: a wrong belief comes first, then those in sight, then the latest', () => {
  const names = Array.from({ length: 30 }, (_, i) => `l${10 + i}`);
  const state = run([...names.map((name, i) => entries(20 + i / 100, [granted(20 + i, 'h', name)])), tick(21)], run([entries(19.12, [refused])], paused));
  const { leases, hidden } = draw(state, { shown: new Set(['l10']) });
  assert.deepEqual(leases.map((l) => l.name), ['a', 'l10', ...names.slice(-9)]);
  assert.equal(hidden, 20);
});

test('grants too short to be seen are drawn as one', () => {
  const short = [0, 1, 2].flatMap((i) => [entries(10 + i / 10, [granted(10 + 2 * i, 'h')]), entries(10.05 + i / 10, [{ ...expired(11 + 2 * i, 10 + 2 * i, 'h'), kind: 'released' }])]);
  const [client] = draw(run([status(0), ...short]), { least: 200 }).leases[0].clients;
  assert.deepEqual(client.truth.map((b) => b.text), ['3×']);
});

test('faults and silent nodes are bands, and each kind has a row', () => {
  const fault = { id: 'f1', fault: 'delay', delay_ms: 300, duration_ms: 10_000, remaining_ms: 9000 };
  const state = run([status(5, { faults: [fault] }), tick(9), status(10, { faults: [] })]);
  const rows = troublesOf(state, { from: zero, to: zero + 60_000 }).map((row) => row.bars.map((b) => [b.text, Math.round((b.from - zero) / 1000), Math.round((b.to - zero) / 1000)]));
  assert.deepEqual(rows, [[['n1 does not answer', 5, 10]], [['n1: sends 300 ms late to all others', 4, 10]], [['no sign of a leader', 5, 10]]]);
});

test('no band is without a label, however many there are', () => {
  const rows = (kinds) => troublesOf({ ahead: 0, troubles: Array.from({ length: 60 }, (_, i) => ({ node: `n${i % kinds}`, from: i, to: i + 1 })) }, { from: 0, to: 100 });
  assert.deepEqual(rows(2).map((row) => [row.label, row.bars.length]), [['n0 does not answer', 30], ['n1 does not answer', 30]]);
  assert.deepEqual([rows(60).length, rows(60).at(-1).label], [11, 'other faults']);
});

test('the ribbon of a leader ends when nobody leads', () => {
  const won = (s, term) => entries(s, [{ kind: 'leader', node: 'n1', index: term + 2, term }]);
  const ribbon = (...messages) => barsOf(leadersOf(run([status(1), won(1, 2), status(3), ...messages])));
  const down = (s) => status(s, { role: 'follower', leader: null });
  assert.deepEqual(ribbon(down(3), tick(4)), [['leads', 1, 3]]);
  assert.deepEqual(ribbon(down(3), { type: 'wake', now: 5000 }, down(6)), [['leads', 1, 3]], 'also after a rest');
  assert.deepEqual(ribbon(down(3), status(7, { term: 3 }), won(8, 3)), [['leads', 1, 3], ['leads', 8, Infinity]]);
  assert.deepEqual(ribbon(tick(7), status(8)), [['leads', 1, Infinity]], 'only the page did not hear it');
});

test('while the page rests it sees nothing, so a band ends when it last looked', () => {
  const state = run([status(1), tick(5), { type: 'wake', now: 60_000 }]);
  assert.deepEqual(state.troubles.map((t) => [t.key, t.to]), [['leader', 5000], ['silent n1', 5000]]);
  assert.equal(followTroubles(state.troubles, [], 70_000), state.troubles, 'nothing has changed');
});

test('the greatest difference of the clocks counts, until one is set', () => {
  assert.equal(followClock(null, 5000, 1000), 4000);
  assert.equal(followClock(4000, 6000, 2900), 4000, 'a date that came late');
  assert.equal(followClock(4000, 6900, 2500), 4400);
  assert.equal(followClock(4000, 3000, 2500), 500, 'the clock was set back');
  assert.equal(followClock(4000, NaN, 2500), 4000, 'no date');
});

test('a holder falls silent also if no node has told its TTL', () => {
  const state = run([status(0), entries(10, [granted(4, 'alice')]), tick(16)]);
  assert.deepEqual(barsOf(draw(state).leases[0].clients[0].belief).at(-1), ['silent', 10, Infinity]);
});

test('lanes change with an event and not later, and a lease that has just expired has one', () => {
  const names = (state, shown) => draw(state, { shown: new Set(shown) }).leases.map((l) => l.name);
  const all = Array.from({ length: 18 }, (_, i) => `l${10 + i}`);
  const held = run([status(0), ...all.map((name, i) => entries(1 + i / 100, [granted(10 + i, 'h', name)]))]);
  assert.deepEqual(names(held, all.slice(0, 12)), all.slice(-12));
  const over = run([entries(4, [expired(30, 10, 'h', 'l10')])], held);
  const want = ['l10', ...all.slice(-11)];
  assert.deepEqual(names(over, all.slice(-12)), want);
  assert.deepEqual(names(run([tick(30)], over), want), want);
});
