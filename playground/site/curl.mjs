// Parses the curl lines of the manual, and indents JSON.

import { clip } from '../../web/model/words.mjs';

/** @typedef {{url: URL, method: string, headers: Headers, body?: string, follows: boolean, showsHeaders: boolean, maxSeconds: number}} Request */

// The nodes never compress a response, so --compressed has as little effect as -s.
const longSwitches = new Map([
  ['--silent', 's'], ['--show-error', 'S'], ['--location', 'L'], ['--include', 'i'], ['--verbose', 'v'], ['--no-buffer', 'N'], ['--compressed', 's'],
]);
const longOptions = new Map([
  ['--request', 'X'], ['--header', 'H'], ['--data', 'd'], ['--data-raw', 'd'], ['--data-binary', 'd'], ['--json', 'd'], ['--url', 'url'], ['--noproxy', 'ignored'],
  ['--max-time', 'm'],
]);

/**
 * Returns the ID of the node at a URL.
 * @param {URL | null} url
 */
export function nodeAt(url) {
  const number = /^http:\/\/(?:127\.0\.0\.1|localhost):800([1-5])$/.exec(url?.origin ?? '')?.[1];
  if (!number) throw new Error('This terminal reaches only the nodes in this tab, at 127.0.0.1:8001 to 127.0.0.1:8005, without TLS.');
  return `n${number}`;
}

/** @type {(address: string) => URL | null} */
export const urlOf = (address) => URL.parse(/^\w+:\/\//.test(address) ? address : `http://${address}`);

/**
 * @param {string[]} args
 * @returns {Request}
 */
export function parseCurl(args) {
  /** @type {Record<string, string[]>} */
  const values = { X: [], H: [], d: [], m: [], ignored: [], url: [] };
  let switches = '';
  for (let i = 0; i < args.length; i++) {
    const arg = args[i];
    const [, letters = longSwitches.get(arg), option = longOptions.get(arg), attached] = /^-(?=.)([sSLivN]*)(?:([XHdm])([^]*))?$/.exec(arg) ?? [];
    switches += letters ?? '';
    if (option) {
      const value = attached || args[++i];
      if (value === undefined) throw new Error(`The flag ${arg} needs a value.`);
      values[option].push(value);
    } else if (!arg.startsWith('-')) {
      values.url.push(arg);
    } else if (!letters) {
      throw new Error(`This curl does not have the flag ${clip(arg, 40)}. It has -d, -X, -H, -L, -i, -v, -N, -s, -S, --max-time and --noproxy.`);
    }
  }
  if (values.url.length !== 1) throw new Error('curl needs exactly one address, such as 127.0.0.1:8001/v1/status. Put a body in single quotes.');
  const url = /** @type {URL} */ (urlOf(values.url[0]));
  nodeAt(url);
  const body = values.d.length > 0 ? values.d.join('&') : undefined;
  if (body) checkBody(body);
  const method = values.X.at(-1) ?? (body === undefined ? 'GET' : 'POST');
  if (!/^[A-Z]+$/i.test(method)) throw new Error('The flag -X needs a method, such as POST or DELETE.');
  if (method !== method.toUpperCase()) throw new Error(`Write the method in capital letters: -X ${clip(method.toUpperCase(), 20)}`);
  const headers = new Headers();
  for (const header of values.H) {
    const [, name, value] = /^([\w-]+):([ -~]*)$/.exec(header) ?? [];
    if (!name) throw new Error('The flag -H needs a header in ASCII, such as \'Accept: application/json\'.');
    headers.append(name, value);
  }
  const maxTime = values.m.at(-1) ?? '0'; // As in the real curl, 0 means no limit.
  if (!/^(\d{1,6}|\d{0,6}\.\d+)$/.test(maxTime)) throw new Error('The flag --max-time needs a number of seconds below a million, such as 5.');
  return { url, method, headers, body, follows: switches.includes('L'), showsHeaders: /[iv]/.test(switches), maxSeconds: Number(maxTime) };
}

/**
 * Refuses the mistakes whose cause a node cannot know. A node explains all other invalid JSON.
 * @param {string} body
 */
function checkBody(body) {
  if (body.startsWith('@')) throw new Error('This terminal has no files. Put the body on the line.');
  if (parseJSON(body) !== undefined) return;
  const [quote] = /[“”„]/.exec(body) ?? [];
  if (quote) throw new Error(`The body contains the typographic quote ${quote}. Replace each such quote with ".`);
  if (/^\{\s*\\"/.test(body)) throw new Error('The body is quoted for Windows PowerShell. Remove the \\ before each ".');
}

/** @param {string} text */
export function parseJSON(text) {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}

/**
 * Indents valid JSON. It keeps the text of each value, because JavaScript would round large numbers.
 * @param {string} json
 */
export function indent(json) {
  let depth = 0;
  const newLine = () => `\n${'  '.repeat(depth)}`;
  return json.replace(/"(?:[^"\\]|\\.)*"|\{\}|\[\]|[{}[\],:]|\s+/g, (token) => {
    if (token === '{' || token === '[') depth++;
    if (token === '}' || token === ']') depth--;
    if (token === '{' || token === '[' || token === ',') return token + newLine();
    if (token === '}' || token === ']') return newLine() + token;
    return token === ':' ? ': ' : token.trim();
  });
}
