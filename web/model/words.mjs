// Formats numbers, durations and lists for sentences.

/**
 * Groups the digits of an integer. The first use of Intl would block the page for tens of milliseconds.
 * @param {number} n
 */
export const number = (n) => String(n).replace(/\B(?=(\d{3})+$)/g, ',');

/**
 * Returns, for example, "1 node" or "3 nodes".
 * @param {number} n
 * @param {string} one
 * @param {string} many
 */
export const count = (n, one, many = `${one}s`) => `${number(n)} ${n === 1 ? one : many}`;

/**
 * Returns, for example, "n1, n2 and n3".
 * @param {(string | number)[]} items
 */
export const list = (items) => (items.length < 2 ? items.join('') : `${items.slice(0, -1).join(', ')} and ${items.at(-1)}`);

/** @param {string} text */
export const capitalize = (text) => text.charAt(0).toUpperCase() + text.slice(1);

/**
 * Formats a duration with two or three significant digits.
 * @param {number} ms
 */
export function duration(ms) {
  if (ms < 9.95) return `${Number(ms.toFixed(1))} ms`;
  if (ms < 999.5) return `${Math.round(ms)} ms`;
  if (ms < 9950) return `${Number((ms / 1000).toFixed(1))} s`;
  if (ms < 90_000) return `${Math.round(ms / 1000)} s`;
  const minutes = Math.round(ms / 60_000);
  if (minutes < 60) return `${minutes} min`;
  return `${Math.floor(minutes / 60)} h${minutes % 60 ? ` ${minutes % 60} min` : ''}`;
}

/**
 * Shortens text to at most the given number of characters.
 * @param {string} text
 * @param {number} length
 */
export function clip(text, length) {
  const characters = [...text];
  return characters.length <= length ? text : `${characters.slice(0, Math.max(1, length - 1)).join('')}…`;
}

/**
 * Turns a problem into a sentence. The server's messages start in lower case and have no full stop.
 * @param {{code: string, detail: string}} problem
 */
export function failureText({ code, detail }) {
  if (detail.endsWith('.')) return detail;
  const mayBeApplied = code === 'outcome_unknown' || code === 'internal';
  return `${mayBeApplied ? 'The outcome is unknown' : 'The request failed'}: ${detail}.`;
}

/** @param {boolean} manual */
export const modeName = (manual) => (manual ? 'manual mode' : 'automatic mode');
