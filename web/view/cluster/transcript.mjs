// The card that lists the commands of the user's free play in manual mode.

import { count } from '../../model/words.mjs';
import { button, cardHead, shellCommand } from '../controls.mjs';
import { copy } from '../dialogs.mjs';
import { h } from '../dom.mjs';

/** @param {import('../../app.mjs').App} app */
export function transcriptCard(app) {
  const { lines } = app.transcript;
  const isComment = (/** @type {string} */ line) => line.startsWith('#');
  const commands = count(lines.filter((line) => !isComment(line)).length, 'command');
  const copyAll = async () => await copy(`${lines.join('\n')}\n`) && app.notify(`Copied ${commands}.`);
  return h('section.card.transcript', { key: 'transcript', 'aria-label': 'Your commands' },
    cardHead('Your commands', lines.length > 0 && commands,
      button('Clear', () => app.transcript.clear(), { class: 'small push', disabled: lines.length === 0 }),
      app.transcriptButton?.(),
      button('Copy', copyAll, { icon: 'copy', class: 'small', disabled: lines.length === 0 })),
    lines.length === 0
      ? h('p.dim', null, 'Click a node to act on it. Each action appears here as a shell command, so that you can repeat your experiment.')
      : h('div.lines', { tabindex: 0, role: 'group', 'aria-label': 'Commands' },
        h('div', null, lines.map((line) => shellCommand(line, { class: isComment(line) && 'dim' })))));
}
