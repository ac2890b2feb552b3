// Translates the indexes and terms of a real cluster into those of a figure of the Raft paper.

/**
 * @typedef {object} Paper
 * @property {number} indexShift By how much a real index exceeds the paper's.
 * @property {number} termShift
 * @property {number} shared The real index of the last entry that all logs share. The paper gives such entries term 1.
 */

/**
 * Returns the paper's number, and the real number in parentheses unless it is the same. The paper has no number below 1.
 * @param {number} real
 * @param {number} shift
 */
export const bothNumbers = (real, shift) => [real > shift ? String(real - shift) : '', shift === 0 ? '' : `(${real})`];

/**
 * Adds the paper's numbers to the indexes and terms in a sentence.
 * @param {Paper | undefined} paper
 * @param {string} text
 */
export const withPaperNumbers = (paper, text) => (!paper ? text : text.replace(/\b(entry|index|prev|ended at|term) (\d+)/gi, (_, noun, real) =>
  [noun, ...bothNumbers(Number(real), /term/i.test(noun) ? paper.termShift : paper.indexShift)].filter(Boolean).join(' ')));
