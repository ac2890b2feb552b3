// States the Raft puzzles, and saves "Your commands" as the file of a puzzle. Only "make exercise N=5" checks that file.

import { capitalize } from '../../web/model/words.mjs';
import { storage } from '../../web/net/storage.mjs';
import { button } from '../../web/view/controls.mjs';
import { showDialog } from '../../web/view/dialogs.mjs';
import { h } from '../../web/view/dom.mjs';

/** @import { App } from '../../web/app.mjs' */
/** @import { Child } from '../../web/view/dom.mjs' */

/** @typedef {{name: string, goal: string, question: string, file: string, empty: string}} Puzzle `empty` is the text of its empty file. */

/** The choice is stored, because each attempt begins with a reload. */
const choiceName = 'leasehold-puzzle';

/** @type {(puzzles: Puzzle[]) => Puzzle} */
const chosen = (puzzles) => puzzles.find(({ name }) => name === storage('sessionStorage').getItem(choiceName)) ?? puzzles[0];

/** @type {(puzzle: Puzzle) => Child} */
const statement = ({ goal, question }) => [h('b', null, 'Goal: '), `${capitalize(goal)}.`, h('br'), h('b', null, 'Question: '), question];

/**
 * Lets the student choose a puzzle, and states that puzzle.
 * @param {Puzzle[]} puzzles
 * @param {() => void} redraw
 */
export function puzzleRow(puzzles, redraw) {
  const onchange = (/** @type {Event} */ event) => {
    storage('sessionStorage').setItem(choiceName, /** @type {HTMLSelectElement} */ (event.target).value);
    redraw();
  };
  return h('section.row.puzzle', { 'aria-label': 'Raft puzzles' },
    h('select.btn.small', { 'aria-label': 'Puzzle', value: chosen(puzzles).name, onchange },
      puzzles.map(({ name }, i) => h('option', { value: name }, `Puzzle ${i + 1}: ${name}`))),
    h('p', null, statement(chosen(puzzles))));
}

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
 * @param {Puzzle[]} puzzles
 */
function askToSave({ transcript }, puzzles) {
  const isIncomplete = transcript.lines.some((line) => line.startsWith('# Incomplete'));
  return showDialog({
    title: 'Save as a puzzle’s file',
    body: [
      h('p', null, 'The playground does not check the file. In a clone of leasehold, replace the file of the same name in ',
        h('code', null, 'examples/exercises/5-raft-puzzles/commands'), ', and run “make exercise N=5”.'),
      isIncomplete && h('p.bad', null, 'The list is incomplete, so its replay may end differently. Click “New cluster”, and repeat your steps.'),
      h('fieldset.form-field.puzzles', null, h('legend', null, 'Puzzle'), puzzles.map((puzzle, i) => h('label.row', null,
        h('input', { type: 'radio', name: 'position', value: String(i), checked: puzzle === chosen(puzzles) }),
        h('span', null, h('b', null, puzzle.file), h('span.statement', null, statement(puzzle)))))),
      h('label.form-field', null, 'Your answer to the question', h('textarea.field', { name: 'answer', rows: 3, maxlength: 10_000 })),
    ],
    confirm: 'Save',
    submit({ position, answer }) {
      const { file, empty } = puzzles[Number(position)];
      const link = document.createElement('a');
      link.download = file;
      link.href = URL.createObjectURL(new Blob([puzzleFile(empty, transcript.lines, answer)], { type: 'text/plain' }));
      link.click();
    },
  });
}

/** @type {(app: App, puzzles: Puzzle[]) => Child} */
export const saveButton = (app, puzzles) => button('Save…', () => askToSave(app, puzzles), { class: 'small', disabled: app.transcript.lines.length === 0 });
