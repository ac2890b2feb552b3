// Reads the steps of the tour from the HTML that the build has made of docs/tour.md; see ../tour.go.
// The Markdown must also read naturally on GitHub, so its structure is a matter of convention:
//
//   - Each heading begins a step, and the step's first link to a view of the web UI selects its picture.
//     The title of that link names the card that a phone shows.
//   - A block of the language "sh" holds commands, and a block of "text" directly after it holds their output.
//   - A numbered list holds the choices of a question. A step has at most one.
//   - The paragraph that begins with "Answer 2 is right:" repeats and explains the right choice.
//   - A paragraph that begins with "If you chose 1" is meant only for the students who did.
//   - The name of a scenario in bold becomes a link that starts the scenario. A local web UI has no such links.

/**
 * @typedef {object} Step
 * @property {string} title
 * @property {Element[]} elements Everything below the heading.
 * @property {string} view The fragment of the URL that shows the step's picture.
 * @property {string} card The name of a card in that view.
 */

/** @type {(element: Element) => boolean} */
export const isCommand = (element) => element.matches('pre:has(.language-sh)');

/** @type {(element: Element) => boolean} */
export const isQuestion = (element) => element.matches('ol');

/** @type {(block: Element) => string} */
export const commandsIn = (block) => block.textContent?.trim() ?? '';

/** @type {(block: Element, text: string) => boolean} Reports whether a text consists of consecutive lines of a block. */
export function isAsPrinted(block, text) {
  const lines = text.split('\n').map((line) => line.trim()).filter(Boolean);
  return `\n${commandsIn(block)}\n`.includes(`\n${lines.join('\n')}\n`);
}

/**
 * Reports whether an output agrees with the example below a block of commands, in which "…" matches anything.
 * @param {Element} block
 * @param {string} output
 */
export function isExpected(block, output) {
  const collapse = (/** @type {string} */ text) => text.trim().replace(/\s+/g, ' ');
  const example = block.nextElementSibling?.querySelector('.language-text')?.textContent ?? '';
  let rest = collapse(output);
  for (const part of example.split('…').map(collapse)) {
    if (!rest.includes(part)) return false;
    rest = rest.slice(rest.indexOf(part) + part.length);
  }
  return true;
}

/**
 * Reports whether a text has all commands of a block, in their order. Quotes, the order of a command's words and the paths
 * of the programs may differ, and a value may stand for its variable.
 * @param {Element} block
 * @param {string} text
 * @param {Map<string, string>} variables
 */
export function hasCommands(block, text, variables) {
  const normalize = (/** @type {string} */ lines) => lines
    .replace(/\$(\w+)/g, (variable, name) => variables.get(name) ?? variable)
    .replace(/(\.\/)?(bin\/|scripts\/)|cluster\.sh|http:\/\/|\\\n|["'$]/g, '')
    .split(/[\n;]/)
    .map((command) => command.trim().split(/[\s=]+/).sort().join(' '))
    .filter(Boolean);
  const missing = normalize(commandsIn(block));
  for (const command of normalize(text)) if (command === missing[0]) missing.shift();
  return missing.length === 0;
}

/** @type {(element: Element, pattern: RegExp) => number} */
const numberIn = (element, pattern) => Number(pattern.exec(element.textContent ?? '')?.[1] ?? 0);

/** @type {(element: Element) => number} Returns the right choice, counted from 1, or 0 for any other element. */
export const rightChoice = (element) => numberIn(element, /^Answer (\d) is right/);

/** @type {(element: Element) => number} Returns the wrong choice that the element explains, or 0. */
export const wrongChoice = (element) => numberIn(element, /^If you chose (\d)/);

/** @returns {Step[]} */
export function readSteps() {
  /** @type {Element[][]} */
  const sections = [];
  for (const element of /** @type {HTMLTemplateElement} */ (document.getElementById('tour-text')).content.children) {
    if (element.matches('h1, h2')) sections.push([]);
    sections.at(-1)?.push(element);
  }
  return sections.map(([heading, ...elements]) => {
    const link = elements.map((element) => element.querySelector('a[href^="#"]')).find(Boolean);
    return { title: heading.textContent ?? '', elements, view: link?.getAttribute('href') ?? '#cluster', card: link?.getAttribute('title') ?? 'Nodes' };
  });
}
