// The lint rules of the web UI, the playground and their tests. Types are checked separately, by tsc.

import js from '@eslint/js';
import globals from 'globals';

// Lease names, holders and values come from users, so no string may be parsed as HTML.
const htmlParsers = [
  'innerHTML', 'outerHTML', 'insertAdjacentHTML', 'setHTMLUnsafe', 'parseHTMLUnsafe', 'createContextualFragment', 'parseFromString', 'srcdoc',
];
const message = 'Build elements with h from view/dom.mjs, so that text stays text.';

const pureGlobals = { URLSearchParams: 'readonly', TextEncoder: 'readonly', TextDecoder: 'readonly', structuredClone: 'readonly' };

export default [
  js.configs.recommended,
  {
    linterOptions: { reportUnusedDisableDirectives: 'error' },
    rules: {
      eqeqeq: ['error', 'always', { null: 'ignore' }],
      'no-eval': 'error',
      'no-implied-eval': 'error',
      'no-new-func': 'error',
      'no-script-url': 'error',
      'no-var': 'error',
      'prefer-const': ['error', { destructuring: 'all' }],
      'no-restricted-properties': ['error',
        ...htmlParsers.map((property) => ({ property, message })),
        ...['write', 'writeln'].map((property) => ({ object: 'document', property, message })),
      ],
    },
  },
  // The model gets no globals of the browser, so it cannot use timers, the network or the DOM by accident.
  { files: ['**/model/**'], languageOptions: { globals: pureGlobals } },
  { files: ['**/test/**'], languageOptions: { globals: globals.nodeBuiltin } },
  { ignores: ['**/model/**', '**/test/**'], languageOptions: { globals: globals.browser } },
];
