// Tests that the expectations of the playground fit the text of the tour.

import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { expectations } from '../site/tourlog.mjs';

test('each expectation belongs to a block of commands in the tour', () => {
  const page = readFileSync(new URL('../../docs/tour.md', import.meta.url), 'utf8');
  const steps = page.replace(/<!-- local -->.*?<!-- \/local -->/gs, '').split(/^## /m);
  const blocks = new Map(steps.map((step) => [step.split('\n')[0], step.match(/^```sh$/gm)?.length]));
  assert.ok(Object.keys(expectations).length > 0);
  for (const [title, expected] of Object.entries(expectations)) {
    assert.equal(blocks.get(title), expected.length, `docs/tour.md must have a step "${title}" with one block of commands for each expectation in tourlog.mjs`);
  }
});
