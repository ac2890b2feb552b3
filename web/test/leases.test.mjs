import assert from 'node:assert/strict';
import { test } from 'node:test';
import { listLeases } from '../model/leaselist.mjs';
import { cardRows, LeasePast, maxMoments, summarize } from '../model/leasepast.mjs';
import { LeaseTable, maxLeases, remaining, timersRun } from '../model/leases.mjs';
import { isValidPrefix } from '../model/names.mjs';
import { event, granted, held, listed } from './leasefixtures.mjs';

function tableOf(index, ...leases) {
  const table = new LeaseTable();
  table.applyRead(listed(index, leases), []);
  return table;
}

const names = (leases) => leases.map(({ name }) => name);

test('a renewal and a new leader restart the TTL', () => {
  const table = tableOf(10, held('a', 4), held('b', 5));
  const left = (t) => [...table.leases.values()].map((lease) => remaining(lease, t));
  assert.deepEqual(left(12_000), [48_000, 48_000]);
  table.applyEntry([event(20, 'renewed', 'a')]);
  assert.deepEqual(left(21_000), [59_000, 39_000]);
  table.applyEntry([event(30, 'leader', undefined, { term: 3 })]);
  assert.deepEqual(left(32_000), [58_000, 58_000]);
  assert.deepEqual(left(999_000), [0, 0]);
});

test('a late event, as after a tab was hidden, leaves the time left unknown', () => {
  const table = tableOf(10, held('a', 4));
  table.applyEntry([event(20, 'renewed', 'a', { late: true })]);
  assert.equal(remaining(table.leases.get('a'), 21_000), NaN);
});

test('timers run only once the current leader has committed its lead entry', () => {
  assert.deepEqual([timersRun(null, 2), timersRun({ term: 3 }, 2), timersRun({ term: 3 }, 3), timersRun({ term: 3 }, 0)], [false, false, true, true]);
});

test('the queue survives a handover and a lock delay', () => {
  const table = tableOf(4, held('a', 4));
  const state = () => [table.leases.get('a').state, table.tokenOf('a'), table.leases.get('a').queue.map(({ holder }) => holder)];
  ['bob', 'carol', 'dave'].forEach((holder, i) => table.applyEntry([event(5 + i, 'queued', 'a', { holder, place: 5 + i })]));
  table.applyEntry([event(8, 'released', 'a'), granted(8, 'a', { holder: 'bob', place: 5 })]);
  assert.deepEqual(state(), ['held', 8, ['carol', 'dave']]);
  table.applyEntry([event(9, 'revoked', 'a'), event(9, 'cooling', 'a', { lock_delay_ms: 5000 })]);
  table.applyEntry([event(10, 'abandoned', 'a', { place: 6 })]);
  assert.deepEqual(state(), ['cooling', 0, ['dave']]);
  assert.equal(remaining(table.leases.get('a'), 10_000), 4000);
  table.applyEntry([event(14, 'reopened', 'a'), granted(14, 'a', { holder: 'dave', place: 7 })]);
  assert.deepEqual(state(), ['held', 14, []]);
  table.applyEntry([event(15, 'expired', 'a')]);
  assert.equal(table.leases.size, 0);
});

test('a waiter behind unknown waiters is counted but not named', () => {
  const table = tableOf(10, held('a', 4, { waiters: 2 }));
  table.applyEntry([event(11, 'queued', 'a', { holder: 'erin', place: 11 })]);
  assert.deepEqual([table.leases.get('a').waiters, table.leases.get('a').queue], [3, []]);
});

test('a read that the stream has overtaken neither revives nor drops a lease', () => {
  const table = new LeaseTable();
  const overlap = [event(10, 'renewed', 'kept'), event(11, 'released', 'gone'), granted(12, 'new'), event(13, 'renewed', 'kept')];
  overlap.forEach((one) => table.applyEntry([one]));
  table.applyRead(listed(10, [held('gone', 4), held('kept', 5, { renewals: 1 })]), overlap);
  assert.deepEqual([...table.leases.keys()].sort(), ['kept', 'new']);
  assert.equal(table.leases.get('kept').renewals, 2);
  assert.equal(remaining(table.leases.get('kept'), 13_000), 60_000);
});

test('a page replaces only the names that it covers', () => {
  const table = tableOf(10, held('a', 4), held('b', 5), held('c', 6));
  table.applyRead(listed(11, [], { covers: (name) => name === 'b' }), []);
  assert.deepEqual([...table.leases.keys()], ['a', 'c']);
});

test('a follower supplies the TTL, and only a punctual event the start of the timer', () => {
  const table = new LeaseTable();
  table.applyEntry([granted(4, 'late', { late: true })]);
  table.applyEntry([granted(5, 'punctual')]);
  table.applyRead(listed(5, [held('late', 4, { remaining_ms: undefined }), held('punctual', 5, { remaining_ms: undefined })]), []);
  assert.deepEqual([...table.leases.values()].map((lease) => remaining(lease, 6000)), [NaN, 59_000]);
});

test('a list keeps the value and the queue of an earlier read', () => {
  const table = new LeaseTable();
  const queue = [{ holder: 'bob', index: 5, slots: 0 }];
  table.applyRead(listed(5, [held('a', 4, { value: 'v', waiters: 1, queue })], { single: true }), []);
  table.applyRead(listed(5, [held('a', 4, { waiters: 1 })]), []);
  assert.deepEqual([table.leases.get('a').value, table.leases.get('a').queue], ['v', queue]);
});

test('a full table admits only a lease that is read by name', () => {
  const table = tableOf(20_000, ...Array.from({ length: maxLeases }, (_, i) => held(`a/${i}`, i + 1)));
  assert.equal(table.truncated, false);
  table.applyEntry([granted(20_001, 'z')]);
  assert.deepEqual([table.leases.size, table.truncated, table.tokenOf('z')], [maxLeases, true, 0]);
  table.applyRead(listed(20_001, [held('z', 20_001)], { covers: (name) => name === 'z', single: true }), []);
  assert.deepEqual([table.leases.size, table.tokenOf('z')], [maxLeases, 20_001]);
});

test('the card shows the selected lease and the latest grants in order of name', () => {
  const table = tableOf(20, ...[...'abcdefghij'].map((name, i) => held(name, i + 1)));
  const rows = (selected) => names(cardRows(summarize(table, selected), selected, 3));
  assert.deepEqual([rows(''), rows('a'), rows('i')], [['h', 'i', 'j'], ['a', 'i', 'j'], ['h', 'i', 'j']]);
  table.applyEntry([event(21, 'released', 'j')]);
  table.applyEntry([event(22, 'released', 'b'), granted(22, 'b')]);
  assert.deepEqual(rows(''), ['b', 'h', 'i']);
});

test('the past knows the leases at an index, except before its start and in a gap', () => {
  const [table, past] = [tableOf(10, held('a', 4)), new LeasePast()];
  past.add(10, summarize(table, ''));
  table.applyEntry([granted(12, 'b')]);
  past.add(12, summarize(table, ''));
  table.applyRead(listed(13, [held('a', 4), held('b', 12, { ttl_ms: 7000 })]), []);
  past.add(13, summarize(table, ''));
  past.add(15, null);
  past.add(30, summarize(table, ''));
  assert.deepEqual([9, 10, 11, 12, 14, 15, 29, 30].map((index) => past.at(index)?.total), [undefined, 1, 1, 2, 2, undefined, undefined, 2]);
  assert.equal(past.at(12).leases[0].ttl, 7000, 'the TTL that was read later');
});

test('the past is bounded, but keeps what the user is looking at', () => {
  const [table, past] = [tableOf(10, held('a', 4)), new LeasePast()];
  past.add(10, summarize(table, ''));
  const end = 5 * maxMoments;
  for (let index = 11; index <= end; index++) {
    past.hold(true);
    table.applyEntry([event(index, 'renewed', 'a')]);
    past.add(index, summarize(table, ''));
  }
  assert.deepEqual([past.at(10).leases[0].renewals, past.at(end).leases[0].renewals], [0, end - 10]);
  past.hold(false);
  assert.equal(past.at(10), null);
});

test('counts and groups cover the prefix, and rows also the category', () => {
  const { leases } = tableOf(10,
    held('jobs/a/1', 4, { waiters: 2 }), held('jobs/a/2', 5, { remaining_ms: 12_000 }), held('jobs/b/1', 6, { remaining_ms: 12_001 }),
    { name: 'jobs/c', state: 'cooling', lock_delay_ms: 9000, remaining_ms: 1, cooling_since: 7, renewals: 0, waiters: 1 }, held('other', 8));
  const list = (query, running = true) => listLeases(leases.values(), { prefix: 'jobs/', category: 'all', column: 'name', ...query }, { t: 10_000, running });
  assert.deepEqual(list({}).counts, { all: 4, queued: 2, expiring: 1, cooling: 1, held: 3, waiters: 3 });
  assert.deepEqual(list({}).groups, [{ prefix: 'jobs/a/', size: 2 }, { prefix: 'jobs/b/', size: 1 }]);
  assert.deepEqual(names(list({ category: 'expiring' }).rows), ['jobs/a/2']);
  assert.deepEqual(list({ category: 'expiring' }, false).rows, []);
  assert.deepEqual(names(list({ column: 'expiry' }).rows), ['jobs/c', 'jobs/a/2', 'jobs/b/1', 'jobs/a/1']);
  assert.deepEqual(names(list({ column: 'queue', descending: true }).rows), ['jobs/a/1', 'jobs/c', 'jobs/a/2', 'jobs/b/1']);
});

test('a prefix is valid if a name can start with it', () => {
  for (const prefix of ['', 'a', 'a/', 'a/..', 'a+b=c@d:e', 'x'.repeat(255)]) assert.ok(isValidPrefix(prefix), prefix);
  for (const prefix of ['/', 'a//', 'a/../', 'a b', 'é', 'x'.repeat(256), `${'x'.repeat(254)}/`]) assert.ok(!isValidPrefix(prefix), prefix);
});

test('a lease is shared while it has slots, and its queue comes from a read of its name', () => {
  const table = tableOf(4, held('db', 4));
  table.applyEntry([event(5, 'queued', 'db')]);
  table.applyEntry([event(6, 'released', 'db'), granted(6, 'db~1', { place: 5 })]);
  assert.deepEqual([[...table.leases.keys()], table.find('db').state, table.shared.get('db').outdated], [['db~1'], 'shared', true]);

  const queue = [{ holder: 'bob', index: 7 }, { holder: 'carol', index: 8, slots: 1024 }];
  table.applyRead(listed(8, [{ name: 'db', state: 'shared', renewals: 0, waiters: 2, queue }], { covers: (name) => name === 'db', single: true }), []);
  table.applyRead(listed(8, [held('db~1', 6)]), []);
  assert.deepEqual(table.find('db').queue.map(({ slots }) => slots), [0, 1024]);

  table.applyEntry([event(9, 'released', 'db~1'), granted(9, 'db', { holder: 'bob', place: 7 })]);
  assert.deepEqual([table.shared.size, table.find('db').state, table.find('db').queue], [0, 'held', [queue[1]]]);
});

test('slots follow their lease in the order of their numbers', () => {
  const { leases } = tableOf(9, ...['db~10', 'db/x', 'db~2', 'da'].map((name, i) => held(name, i + 1)));
  const { rows } = listLeases(leases.values(), { prefix: '', category: 'all', column: 'name', descending: false }, { t: 0, running: true });
  assert.deepEqual(names(rows), ['da', 'db~2', 'db~10', 'db/x']);
});
