import assert from 'node:assert/strict';
import { test } from 'node:test';
import { hasEnded, minSpan, notableWrite, storyAt, timeLeft, windowOf } from '../model/fencing.mjs';

const lease = (t, index, kind, holder, token, rest) => ({ t, index, term: 2, kind, name: 'jobs', holder, token, request_id: `${holder}-1`, ...rest });
const write = (t, index, token, kind = 'written') => ({ t, index, term: 2, kind, register: 'data', token });
const recording = (events, diaries = [], timer = null) => ({ watch: { events, timer }, diaries });
const spansOf = (story, holder) => story.actors.find((actor) => actor.holder === holder).spans.map(({ kind, from, to }) => [kind, from, to]);

function diary(holder, changes, written = []) {
  let moment = { state: 'idle', frozen: false, token: 0, confirmedAt: 0, note: '' };
  return { holder, id: `${holder}-`, ttl: 5000, written: written.map((index) => ({ index, value: 1 })), moments: changes.map((change) => (moment = { ...moment, ...change })) };
}

// Alice stops after her renewal at 3 s, and her lease passes to Bob at 8 s.
const pause = [
  lease(0, 4, 'granted', 'alice', 4),
  write(100, 5, 4),
  lease(500, 6, 'queued', 'bob', undefined, { place: 6 }),
  lease(3000, 7, 'renewed', 'alice', 4),
  lease(8000, 8, 'expired', 'alice', 4),
  lease(8000, 8, 'granted', 'bob', 8, { place: 6 }),
  write(8100, 9, 8),
  lease(10_000, 10, 'renewed', 'bob', 8),
];
const lateWrite = write(11_000, 11, 4, 'refused');
const clients = (written = []) => [
  diary('alice', [{ t: 0, state: 'holding', token: 4 }, { t: 3000, frozen: true }, { t: 10_900, frozen: false }], written),
  diary('bob', [{ t: 500, state: 'waiting' }, { t: 8010, state: 'holding', token: 8 }]),
];

test('a story contains nothing that happened after its time', () => {
  const story = storyAt(recording([...pause, lateWrite], clients()), 2000);
  assert.equal(story.live.token, 4);
  assert.equal(story.incident, null);
  assert.deepEqual(story.writes.map(({ index }) => index), [5]);
  assert.deepEqual(spansOf(story, 'alice'), [['holding', 0, 2000]]);
  assert.deepEqual(spansOf(story, 'bob'), [['waiting', 500, 2000]]);
});

test('a frozen client believes in its grant after the log has ended it', () => {
  const story = storyAt(recording([...pause, lateWrite], clients()), 11_000);
  assert.equal(story.live.actor.holder, 'bob');
  assert.deepEqual(spansOf(story, 'alice'), [['holding', 0, 3000], ['frozen', 3000, 10_900], ['holding', 10_900, 11_000]]);
  assert.deepEqual(story.incident.overlap, { from: 8010, to: 11_000 });
  const { accepted, stale, highest, actor } = story.incident.write;
  assert.deepEqual([accepted, stale, highest, actor.holder], [false, true, 8, 'alice']);
});

test('a write without a token is stale only if its author is known', () => {
  const events = [...pause, write(11_000, 11, undefined)];
  assert.equal(storyAt(recording(events, clients([11])), 11_000).incident.write.accepted, true);
  const { writes, incident } = storyAt(recording(events), 11_000);
  assert.deepEqual([writes.at(-1).actor, writes.at(-1).stale, incident.write], [null, false, null]);
});

test('the belief of an outside holder is unknown after the last use of its token', () => {
  const story = storyAt(recording(pause), 10_500);
  assert.deepEqual(spansOf(story, 'alice'), [['holding', 0, 3000], ['unknown', 3000, 10_500]]);
  assert.deepEqual(spansOf(story, 'bob'), [['waiting', 500, 8000], ['holding', 8000, 10_000], ['unknown', 10_000, 10_500]]);
  assert.equal(story.incident.overlap, null);
});

test('a late write or renewal proves the belief of an outside holder', () => {
  for (const late of [lateWrite, lease(11_000, 11, 'refused', 'alice', 4, { cause: 'lease_lost' })]) {
    const story = storyAt(recording([...pause, late]), 20_000);
    assert.deepEqual(spansOf(story, 'alice'), [['holding', 0, 3000], ['silent', 3000, 11_000]]);
    assert.deepEqual(story.incident.overlap, { from: 8000, to: 10_000 }, 'the overlap ends with the last proof for Bob');
  }
});

test('a refusal proves nothing if the holder released the lease, or if someone else sent the token', () => {
  const refusal = (holder) => lease(11_000, 11, 'refused', holder, 4, { cause: 'lease_lost' });
  assert.deepEqual(storyAt(recording([...pause, refusal('mallory')]), 12_000).grants[0].lateUses, []);
  const released = storyAt(recording([pause[0], lease(1000, 5, 'released', 'alice', 4), refusal('alice')]), 12_000);
  assert.equal(released.incident, null);
  assert.deepEqual(spansOf(released, 'alice'), [['holding', 0, 1000]]);
});

test('a holder in another tab is not the client of the same name', () => {
  const events = [lease(0, 4, 'granted', 'alice', 4, { request_id: 'elsewhere' })];
  const story = storyAt(recording(events, [diary('alice', [{ t: 0, state: 'waiting' }])]), 1000);
  assert.equal(story.actors.length, 2);
  assert.equal(story.live.actor.diary, null);
});

test('a renewal and a new leader restart the TTL', () => {
  const left = (events, t) => timeLeft(storyAt(recording(events, clients()), t), { timer: null }).left;
  assert.equal(left(pause, 4000), 4000);
  assert.equal(left([...pause.slice(0, 4), { t: 6000, index: 8, kind: 'leader' }], 7000), 4000);
  assert.equal(left(pause.slice(0, 4), 9000), 0);
});

test('the TTL of an outside holder comes from a read of the same grant', () => {
  const story = storyAt(recording(pause), 10_500);
  assert.deepEqual(timeLeft(story, { timer: { token: 8, ttl: 2000, expiresAt: 10_000 } }), { ttl: 2000, left: 1500 });
  assert.deepEqual(timeLeft(story, { timer: { token: 4, ttl: 2000, expiresAt: 10_000 } }), { ttl: NaN, left: NaN });
});

test('a read supplies a renewal whose event is missing, but only the leader knows the time left of an old grant', () => {
  const timer = { token: 4, ttl: 5000, renewedAt: 60_000, expiresAt: NaN };
  const storyOf = (grant) => storyAt(recording([grant], [], timer), 61_000);
  const [streamed, reconstructed] = [storyOf(pause[0]), storyOf({ ...pause[0], term: 0 })];
  assert.deepEqual(spansOf(streamed, 'alice'), [['holding', 0, 60_000], ['unknown', 60_000, 61_000]]);
  assert.equal(timeLeft(streamed, { timer }).left, 4000);
  assert.equal(timeLeft(reconstructed, { timer }).left, NaN);
  assert.equal(timeLeft(reconstructed, { timer: { ...timer, expiresAt: 65_500 } }).left, 4500);
});

test('a later grant proves that a token has ended, even if the events of that token are gone', () => {
  const story = storyAt(recording(pause.slice(-2), clients()), 10_500);
  assert.deepEqual([hasEnded(story, 4), hasEnded(story, 8)], [true, false]);
});

test('the axis and the verdict stay with an incident for a while, and then return to the present', () => {
  const later = (t) => storyAt(recording([...pause, lateWrite, write(t, 12, 8)]), t);
  const soon = later(40_000);
  assert.deepEqual(windowOf(soon), { from: 0, to: 40_000 });
  assert.equal(notableWrite(soon, 0).index, 11);
  const { from, to } = windowOf(later(200_000));
  assert.deepEqual([to - from, to], [minSpan, 200_000]);
  assert.equal(notableWrite(later(200_000), from).index, 12);
});

test('the axis stands still while the lease is free and no client runs', () => {
  const events = [...pause, lease(12_000, 11, 'released', 'bob', 8)];
  assert.deepEqual(windowOf(storyAt(recording(events), 3_600_000)), { from: 0, to: 12_000 });
});
