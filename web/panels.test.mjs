// What the panels say and send, as far as that needs no document. Run with: node --test web/

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { askRegister } from './registers.mjs';

test('a request goes to the register that was named, or nowhere', async () => {
  const feed = { askLeader: (path) => ({ sent: decodeURIComponent(new URL(path, 'http://n1').pathname) }) };
  for (const name of ['a/../r', '..', '.', './r', '/r', 'r/', 'a//r', '../faults']) {
    assert.equal((await askRegister(feed, name)).ok, false, name);
  }
  for (const name of ['a/r', '...', '.a/b..', 'r?x', 'r#x', 'a/%2e%2e/r', 'a\\..\\r']) {
    assert.equal((await askRegister(feed, name)).sent, `/v1/registers/${name}`);
  }
});
