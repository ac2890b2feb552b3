// Saves "Your commands" as the file of a Raft puzzle. Only "make exercise N=5" checks that file.

import { button } from '../../view/controls.mjs';
import { showDialog } from '../../view/dialogs.mjs';
import { h } from '../../view/dom.mjs';

/** @import { App } from '../../app.mjs' */

/**
 * Fills in the empty file of a puzzle. Its first comments state the goal, and its last comments ask for the answer.
 * @param {string} empty
 * @param {string[]} commands
 * @param {string} answer
 */
export function puzzleFile(empty, commands, answer) {
  const comments = empty.split(/\r?\n/).filter((line) => line.startsWith('# '));
  const answerLines = answer.split(/\r\n|\r|\n/).map((line) => `# ${line}`.trimEnd());
  return [comments[0], ...commands, '', comments.at(-1), ...answerLines, ''].join('\n');
}

/**
 * @param {App} app
 * @param {Record<string, string>} puzzles The empty files, by name.
 */
function askToSave({ transcript }, puzzles) {
  const goalOf = (/** @type {string} */ text) => /^# Goal: (.*)/.exec(text)?.[1];
  const isIncomplete = transcript.lines.some((line) => line.startsWith('# Incomplete'));
  return showDialog({
    title: 'Save as a puzzle’s file',
    body: [
      h('p', null, 'The playground does not check the file. In a clone of leasehold, “make exercise N=5” replays it.'),
      isIncomplete && h('p.bad', null, 'The list is incomplete, so its replay may end differently. Click “New cluster”, and repeat your steps.'),
      h('fieldset.form-field.puzzles', null, h('legend', null, 'Puzzle'), Object.entries(puzzles).map(([name, text]) =>
        h('label.row', null, h('input', { type: 'radio', name: 'name', value: name, required: true }), h('span', null, h('b', null, name), h('br'), goalOf(text))))),
      h('label.form-field', null, 'Your answer to the question in the exercise', h('textarea.field', { name: 'answer', rows: 3, maxlength: 10_000 })),
    ],
    confirm: 'Save',
    submit({ name, answer }) {
      const link = document.createElement('a');
      link.download = name;
      link.href = URL.createObjectURL(new Blob([puzzleFile(puzzles[name], transcript.lines, answer)], { type: 'text/plain' }));
      link.click();
    },
  });
}

/** @type {(app: App, puzzles: Record<string, string>) => import('../../view/dom.mjs').Child} */
export const saveButton = (app, puzzles) => button('Save…', () => askToSave(app, puzzles), { class: 'small', disabled: app.transcript.lines.length === 0 });
