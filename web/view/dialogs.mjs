// Modal dialogs. The browser traps the focus in them, and closes them with Escape.

import { h, render } from './dom.mjs';

/** @import { Child, Props } from './dom.mjs' */

/**
 * @typedef {object} Question
 * @property {string} title
 * @property {Child} body
 * @property {string} [confirm] The label of the button that submits the form. Without it, the dialog only informs.
 * @property {string} [cancel] The label of the button that closes the dialog.
 * @property {boolean} [danger]
 * @property {string} [working] Says what happens while a slow submission is in progress. Closing the dialog does not stop it.
 * @property {(fields: Record<string, string>) => string} [command] Returns the shell command that does the same as the form.
 * @property {(fields: Record<string, string>, closed: () => boolean) => Promise<string | void> | string | void} [submit]
 *   Returns an error message to keep the dialog open.
 */

/** Browsers accept spaces as the content of a required field. They show the title if the pattern does not match. */
const notBlank = { pattern: '\\s*\\S.*', title: 'This field needs more than spaces.' };

/**
 * A labelled input for a form.
 * @param {string} label
 * @param {Props} input
 * @param {string} [unit]
 */
export function formField(label, input, unit) {
  const isRequiredText = input.required && !input.type;
  const props = { autocomplete: 'off', spellcheck: 'false', ...(isRequiredText ? notBlank : {}), ...input };
  return h('label.form-field', null, label, h('span.field', null, h('input', props), unit && h('span.dim', null, unit)));
}

/** @param {HTMLFormElement} form */
const valuesOf = (form) => Object.fromEntries([...new FormData(form)].map(([name, value]) => [name, String(value)]));

/**
 * @param {Event} event A submit event.
 * @returns {Record<string, string>}
 */
export function fieldsOf(event) {
  event.preventDefault();
  return valuesOf(/** @type {HTMLFormElement} */ (event.target));
}

/**
 * Shows a dialog, and resolves to whether it was submitted.
 * @param {Question} question
 * @returns {Promise<boolean>}
 */
export function showDialog({ title, body, confirm, cancel = confirm ? 'Cancel' : 'Close', danger, working, command, submit }) {
  const dialog = document.body.appendChild(document.createElement('dialog'));
  dialog.setAttribute('aria-label', title);
  let busy = false;
  const entered = () => valuesOf(dialog.querySelector('form') ?? document.createElement('form'));
  const draw = (error = '') => render(dialog, h('form', { onsubmit, oninput: command && (() => draw()) },
    h('h2', null, title),
    body,
    command && h('code.command', null, command(entered()).split(' ').map((word, i) => [i > 0 && ' ', h('span', null, word)])),
    h('p.bad', { role: 'alert' }, error),
    h('div.row.dialog-buttons', null,
      h('button.btn', { type: 'button', onclick: () => dialog.close() }, busy && working ? 'Hide' : cancel),
      confirm && h('button.btn', { class: danger ? 'danger' : 'main', 'aria-disabled': busy }, (busy && working) || confirm))));

  /** @param {Event} event */
  async function onsubmit(event) {
    const fields = fieldsOf(event);
    if (busy) return;
    busy = true;
    draw();
    const error = await submit?.(fields, () => !dialog.open);
    busy = false;
    if (error) draw(error);
    else dialog.close('submitted');
  }

  draw();
  if (command) draw(); // The fields have values only once they exist.
  dialog.showModal();
  return new Promise((resolve) => dialog.addEventListener('close', () => {
    dialog.remove();
    resolve(dialog.returnValue === 'submitted');
  }));
}

/**
 * Copies text to the clipboard. Browsers allow that only with TLS or on this machine, so otherwise
 * the text is shown for the user to select.
 * @param {string} content
 * @returns {Promise<boolean>} Whether the text was copied.
 */
export async function copy(content) {
  const copied = await navigator.clipboard?.writeText(content).then(() => true, () => false);
  if (!copied) showDialog({ title: 'Copy this text', body: h('code.command', null, content) });
  return Boolean(copied);
}
