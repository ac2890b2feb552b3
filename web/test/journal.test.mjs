import assert from 'node:assert/strict';
import { test } from 'node:test';
import { eventLimits, newDecoder, RecentEvents } from '../model/events.mjs';
import { describe, filterJournal, journal, leaseFilter, plainText } from '../model/journal.mjs';
import { event, granted } from './leasefixtures.mjs';

const titles = (lines) => lines.map((line) => describe(line).title);

test('the decoder returns whole entries, wherever the chunks end', () => {
  const text = ':\rid: 3\nevent: heartbeat\ndata: {"index":4,"since":3}\n\n'
    + 'id: 4\nevent: revoked\ndata: {"index":4,"reason":"event: compacted","more":true}\n\nid: 4\nevent: cooling\ndata: {"index":4}\n\n'
    + 'id: 5\nevent: released\ndata: {"index":5,"more":true}\n\n';
  for (let end = 0; end <= text.length; end++) {
    const decode = newDecoder();
    assert.deepEqual([...decode(text.slice(0, end)), ...decode(text.slice(end))], [
      { type: 'heartbeat', index: 4, since: 3 },
      { type: 'entry', events: [{ index: 4, reason: 'event: compacted', more: true }, { index: 4 }] },
    ]);
  }
});

test('a flood of renewals evicts only renewals', () => {
  const recent = new RecentEvents();
  recent.add([granted(4, 'a')]);
  for (let index = 5; index <= 20_000; index++) recent.add([event(index, 'renewed', 'a')]);
  const all = recent.all();
  assert.deepEqual([all.length, all[0].kind, all.at(-1).index], [eventLimits.renewed + 1, 'granted', 20_000]);
  assert.deepEqual(recent.about('a'), [all[0]]);
});

const election = { kind: 'elected', t: 7900, node: 'n2', term: 3, voters: ['n5', 'n4'], replayable: true };
const crash = { kind: 'silent', t: 6500, node: 'n1', state: 'down', commanded: true, wasLeader: true };
const events = [granted(4, 'jobs/a'), event(6, 'renewed', 'jobs/a', { holder: 'alice' }), event(8, 'leader', undefined, { node: 'n2', term: 3 })];

test('the journal merges milestones by time, and an election with its lead entry', () => {
  const lines = journal(events, [crash, election], [], 0);
  assert.deepEqual(lines.map((line) => plainText(describe(line).parts)), [
    'n2 won term 3 with votes from n4 and n5. Every TTL restarted.',
    'n1, the leader, was killed with SIGKILL.',
    'alice renewed jobs/a.',
    'alice acquired jobs/a with token 4.',
  ]);
  assert.equal(lines[0].election, election);
  assert.deepEqual(titles(journal([], [election], [], 0)), ['Elected']);
});

test('a wrong wall clock on the leader does not change the order', () => {
  for (const origin of [-3_600_000, 3_600_000]) {
    assert.deepEqual(titles(journal(events, [crash], [], origin)), ['New leader', 'Down', 'Renewed', 'Granted']);
  }
});

test('a late event is placed by its timestamp, and a gap by its indexes', () => {
  const late = events.map((one) => ({ ...one, late: true, arrivedAt: 90_000 }));
  assert.deepEqual(titles(journal(late, [crash], [], 0)), ['New leader', 'Down', 'Renewed', 'Granted']);
  assert.deepEqual(titles(journal(late, [], [{ after: 4, upTo: 5, arrivedAt: 89_000 }], 0)), ['New leader', 'Renewed', 'Gap', 'Granted']);
});

test('the filters combine', () => {
  const lines = journal(events, [crash, election], [], 0);
  const filtered = (filter) => titles(filterJournal(lines, { text: '', topic: 'all', renewals: true, ...filter }));
  assert.deepEqual(filtered({ text: ' JOBS/a  alice' }), ['Renewed', 'Granted']);
  assert.deepEqual(filtered({ topic: 'leases', renewals: false }), ['Granted']);
  assert.deepEqual([filtered({ topic: 'raft' }), filtered({ topic: 'faults' }), filtered({ topic: 'raft', text: 'n1' })], [['New leader'], ['Down'], []]);
});

test('the filter of a lease matches that lease and its slots, and no similar name', () => {
  const lines = journal(['db', 'db~1', 'db~10', 'db2', 'DB', 'x/db'].map((name, i) => granted(4 + i, name)), [crash], [], 0);
  const names = (name) => filterJournal(lines, { text: leaseFilter(name), topic: 'all', renewals: true }).map((line) => line.event.name);
  assert.deepEqual(['db', 'db~1', 'DB', 'n1'].map(names), [['db~10', 'db~1', 'db'], ['db~1'], ['DB'], []]);
});
