import assert from 'node:assert/strict';
import { test } from 'node:test';
import { isName } from '../model/names.mjs';
import { addEvents, addLease, addRegister, chooseSubject, maxEvents, newWatch } from '../model/watch.mjs';

const subject = { lease: 'jobs', register: 'data' };
const nothing = { lease: '', register: '' };
const at = (ms) => new Date(ms).toISOString();
const event = (index, kind, rest) => ({ index, term: 2, kind, at: at(index * 1000), arrivedAt: index * 1000, late: false, ...rest });
const summary = (watch) => watch.events.map(({ index, kind }) => `${index} ${kind}`);

test('a watch keeps the events about its subject, and new leaders', () => {
  const watch = newWatch(subject, 0, 1);
  addEvents(watch, [
    event(1, 'granted', { name: 'jobs' }), event(2, 'leader'), event(3, 'granted', { name: 'data' }),
    event(4, 'written', { register: 'jobs' }), event(5, 'renewed', { name: 'jobs' }), event(6, 'written', { register: 'data' }),
  ]);
  assert.deepEqual(summary(watch), ['2 leader', '5 renewed', '6 written']);
});

test('a watch is bounded, but a flood of writes does not displace the holder and the start of its TTL', () => {
  const watch = newWatch(subject, 0);
  const about = (token) => ({ name: 'jobs', token });
  addEvents(watch, [
    event(1, 'granted', about(1)), event(2, 'released', about(1)), event(3, 'granted', about(3)),
    event(4, 'renewed', about(3)), event(5, 'renewed', about(3)), event(6, 'leader'),
  ]);
  for (let index = 7; index < 3 * maxEvents; index++) addEvents(watch, [event(index, 'written', { register: 'data' })]);
  assert.ok(watch.events.length <= maxEvents);
  assert.deepEqual(summary(watch).filter((line) => !line.endsWith('written')), ['3 granted', '5 renewed', '6 leader']);
});

test('a watch ignores the past before its start, except for a grant that is still live', () => {
  const watch = newWatch(subject, 0, 9);
  const last = { token: 4, holder: 'alice', how: 'expired', index: 7, at: at(7000) };
  addLease(watch, { name: 'jobs', state: 'held', holder: 'bob', token: 7, granted_at: at(7000), last }, 9, 10_000);
  addRegister(watch, { name: 'data', value: 'x', writes: [{ index: 8, verdict: 'accepted', at: at(8000) }] }, 9);
  assert.deepEqual(summary(watch), ['7 granted']);
});

test('a late event is dated by the leader’s clock, whatever the browser’s clock says', () => {
  const watch = newWatch(subject, 123_456);
  addEvents(watch, [
    event(1, 'granted', { name: 'jobs', late: true, arrivedAt: 50_000 }),
    event(2, 'renewed', { name: 'jobs', late: true, arrivedAt: 50_000, at: at(0) }), // the leader's clock was set back
    event(9, 'renewed', { name: 'jobs', arrivedAt: 51_000 }),
  ]);
  assert.deepEqual(watch.events.map(({ t }) => t), [43_000, 43_000, 51_000]);
});

test('reads add what is older than the known events, once and in log order', () => {
  const watch = newWatch(subject, 0);
  addEvents(watch, [event(9, 'written', { register: 'data', token: 7 })]);
  const last = { token: 4, holder: 'alice', how: 'expired', index: 7, at: at(7000) };
  const writes = [[5, 'accepted'], [8, 'stale_token'], [9, 'accepted'], [10, 'accepted']].map(([index, verdict]) => ({ index, verdict, at: at(index * 1000) }));
  for (let i = 0; i < 2; i++) {
    addLease(watch, { name: 'jobs', state: 'held', holder: 'bob', token: 7, granted_at: at(7000), ttl_ms: 5000, remaining_ms: 2000, last }, 9, 10_000);
    addRegister(watch, { name: 'data', value: 'x', writes }, 9);
  }
  assert.deepEqual(summary(watch), ['5 written', '7 expired', '7 granted', '8 refused', '9 written'], 'the stream is yet to deliver entry 10');
  assert.deepEqual([watch.timer, watch.content], [{ token: 7, ttl: 5000, renewedAt: 7000, expiresAt: 12_000 }, 'x']);
});

test('a missing name is found through the tokens', () => {
  const events = [
    event(1, 'granted', { name: 'a', token: 1 }), event(2, 'granted', { name: 'b', token: 2 }),
    event(3, 'written', { register: 'ra', token: 1 }), event(4, 'written', { register: 'rb', token: 2 }), event(5, 'written', { register: 'rb' }),
  ];
  assert.deepEqual(chooseSubject(events, {}, nothing), { lease: 'b', register: 'rb' });
  assert.deepEqual(chooseSubject(events, { lease: 'a' }, nothing), { lease: 'a', register: 'ra' });
  assert.deepEqual(chooseSubject(events, { register: 'ra' }, nothing), { lease: 'a', register: 'ra' });
  assert.deepEqual(chooseSubject(events, { lease: 'a', register: 'rb' }, nothing), { lease: 'a', register: 'rb' });
  assert.deepEqual(chooseSubject(events, { lease: 'c' }, subject), { lease: 'c', register: '' });
  assert.deepEqual(chooseSubject([], {}, subject), subject);
});

test('a name cannot change the path of a request', () => {
  for (const name of ['jobs/count', 'a.b:c@d=e+f-g_h', 'x'.repeat(255)]) assert.ok(isName(name), name);
  for (const name of ['', 'jobs/', '/jobs', '../status', 'a/./b', 'a?b', 'a b', 'x'.repeat(256)]) assert.ok(!isName(name), name);
});
