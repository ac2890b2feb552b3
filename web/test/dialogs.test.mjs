import assert from 'node:assert/strict';
import { test } from 'node:test';

import { formField } from '../view/dialogs.mjs';

/** Reports whether a browser would find that a text matches the pattern of a field. */
function matches(props, text) {
  const { pattern = '.*' } = formField('Label', props).children[1].children[0].props;
  return new RegExp(`^(?:${pattern})$`, 'v').test(text);
}

test('a required text field needs more than spaces', () => {
  assert.deepEqual([' ', ' \t\u00a0', 'a', ' a b '].map((text) => matches({ required: true }, text)), [false, false, true, true]);
  assert.equal(matches({}, ' '), true, 'an optional field accepts spaces');
  assert.equal(matches({ required: true, pattern: '\\d+' }, 'a'), false, 'a field keeps its own pattern');
});
