// Splits text into commands and words, as a POSIX shell does. It understands quotes, backslashes, comments,
// variables, ";", "&", "| jq ." and one form of "$(…)". It refuses all other syntax, and says why.

/**
 * @typedef {object} Command
 * @property {string[]} words
 * @property {boolean} background
 * @property {boolean} indents Whether its output goes through "jq .".
 * @property {{name: string, field: string}} [saves] The variable that receives a field of its output.
 */

/** The limit on the typed text, and on a command after its variables have been replaced. A node accepts a body of 64 KiB. */
export const maxLength = 100_000;

const token = /\\ +\n|\\[^]|'[^']*'|"(?:[^"\\]|\\[^])*"|\$\w+|\$\{\w+\}|\$[!?']|&&|[`^] *\n|[^]/y;
const specialInQuotes = /\\[$`"\\\n]|\$\w+|\$\{\w+\}|\$[({!?]|`/g;

/** The only command substitution, with which the tour saves a field of a command's output. */
const savedField = /(\w+)=\$\(([^|;&\n]+)\| *awk ' *\$1 *== *"(\w+)" *\{ *print \$2 *\} *' *\)(?= *[;\n]| +#)/y;

/** The only pipe. */
const jq = /\| *jq(?: +(?:\.|'\.'|"\."))?(?= *[;&\n]| +#)/y;

const spaceAfterBackslash = 'A space follows a \\. Remove the \\, or make it the last character of its line.';

/** @type {[RegExp, string][]} In a message, $& stands for the refused text. */
const refusals = [
  [/^['"]$/, 'A quote is not closed.'],
  [/^[‘’]$/, 'Replace the typographic quote $& with a plain \'.'],
  [/^[“”„]$/, 'Replace the typographic quote $& with a plain ".'],
  [/^[–—−]$/, 'Replace the typographic dash $& with - or --.'],
  [/^[\u00ad\u200b\u2060]$/, 'The line contains an invisible character, such as a zero-width space. Type the line instead of pasting it.'],
  [/^\^ *\n$/, 'A ^ continues a line only in the Windows command prompt. Replace it with \\.'],
  [/^` *\n$/, 'A ` continues a line only in PowerShell. Replace it with \\.'],
  [/^\\ +\n$/, spaceAfterBackslash],
  [/^\$'$/, 'Remove the $ before the quote, and write an apostrophe inside JSON as \\u0027.'],
  [/^\|$/, 'This terminal is not a shell, so it has no pipes except “| jq .”.'],
  [/^[<>]$/, 'This terminal is not a shell, so it has no files.'],
  [/^&&$/, 'This terminal is not a shell. Put each command on a line of its own, or separate them with “;”.'],
  [/^(\$[({]?|[`()])$/, 'This terminal is not a shell, so it can insert the output of a command only as the tour does. Type the value, as in ALICE=4.'],
];

/** @type {(pattern: RegExp, text: string, position: number) => string[]} The pattern must be sticky. */
function matchAt(pattern, text, position) {
  pattern.lastIndex = position;
  return pattern.exec(text) ?? [];
}

/**
 * Returns the text that a token stands for.
 * @param {string} text
 * @param {Map<string, string>} variables
 * @returns {string}
 */
function valueOf(text, variables) {
  const refusal = refusals.find(([pattern]) => pattern.test(text));
  if (refusal) throw new Error(text.replace(...refusal));
  if (text.length === 1) return text;
  switch (text[0]) {
    case '\\':
      return text === '\\\n' ? '' : text[1];
    case '\'':
      return text.slice(1, -1);
    case '"':
      return text.slice(1, -1).replace(specialInQuotes, (special) => valueOf(special, variables));
  }
  const name = text.replace(/[${}]/g, '');
  const value = variables.get(name);
  if (value === undefined && name === '!') throw new Error('$! is not set, because no command has been started with &.');
  if (value === undefined) throw new Error(`The variable ${name} is not set. Set it first, with ${name}=VALUE.`);
  return value;
}

/**
 * Yields one command at a time, so that a command sees the variables that earlier commands have set.
 * @param {string} text
 * @param {Map<string, string>} variables
 * @returns {Generator<Command>}
 */
export function* commandsOf(text, variables) {
  const tooLong = new Error(`The input is longer than ${maxLength} characters.`);
  if (text.length > maxLength) throw tooLong;
  const source = `${text}\n\n`; // A final backslash escapes the first line break.
  /** @type {string[]} */
  let words = [];
  let [inWord, indents, length] = [false, false, 0];
  for (let position = 0; position < source.length;) {
    const [whole, name, inner, field] = words.length === 0 ? matchAt(savedField, source, position) : [];
    if (whole) {
      for (const command of commandsOf(inner, variables)) yield { ...command, saves: { name, field } };
      position += whole.length;
    }
    const [pipe] = matchAt(jq, source, position);
    const next = pipe ?? matchAt(token, source, position)[0];
    if (next === '\\ ' && !inWord) throw new Error(spaceAfterBackslash);
    const isPrompt = next === '$' && words.length === 0 && source[position + 1] === ' ';
    position += next.length;
    if (pipe) {
      indents = true;
    } else if (next === '#' && !inWord) {
      position = source.indexOf('\n', position);
    } else if (next === '\n' || next === ';' || next === '&') {
      if (words.length > 0) yield { words, background: next === '&', indents };
      [words, inWord, indents, length] = [[], false, false, 0];
    } else if (isPrompt || /^\s$/.test(next)) {
      inWord = false;
    } else if (next !== '\\\n') {
      const value = valueOf(next, variables);
      length += value.length;
      if (length > maxLength) throw tooLong;
      words.push((inWord ? words.pop() : '') + value);
      inWord = true;
    }
  }
}
