// What the panels say and send, as far as that needs no document. Run with: node --test web/

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { askRegister } from './registers.mjs';
import { exampleName } from './view.mjs';
import { reasonOf } from './workers.mjs';

test('a request goes to the register that was named, or nowhere', async () => {
  const feed = { askLeader: (path) => ({ sent: decodeURIComponent(new URL(path, 'http://n1').pathname) }) };
  for (const name of ['a/../r', '..', '.', './r', '/r', 'r/', 'a//r', '../faults']) {
    assert.equal((await askRegister(feed, name)).ok, false, name);
  }
  for (const name of ['a/r', '...', '.a/b..', 'r?x', 'r#x', 'a/%2e%2e/r', 'a\\..\\r']) {
    assert.equal((await askRegister(feed, name)).sent, `/v1/registers/${name}`);
  }
});

test('a worker tells a reason without its full stop and its advice', () => {
  assert.equal(reasonOf({ detail: 'Nobody leads at the moment. Try again when a node does.' }), 'Nobody leads at the moment');
  assert.equal(reasonOf({ detail: 'it ended 1.5 s ago.' }), 'it ended 1.5 s ago');
});

test('an empty panel suggests a lease that its filter lets through', () => {
  for (const [prefix, want] of [['', 'jobs/a'], ['jo', 'jobs/a'], ['zz', 'zz'], ['zz/', 'zz/a'], ['..', '..a'], ['a//', null], ['a; b', null]]) {
    assert.equal(exampleName(prefix), want, prefix);
  }
});
