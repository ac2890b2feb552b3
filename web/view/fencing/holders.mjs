// How the Fencing view refers to holders. Alice, Bob and Carol are the web UI's own characters. Any
// other holder is a name that a user chose, so it is neither capitalized nor given a pronoun.

import { capitalize, clip } from '../../model/words.mjs';

/** @import { Actor } from '../../model/fencing.mjs' */

/**
 * Returns a name that is safe inside a sentence: it is short, and cannot change the direction of the text around it.
 * @param {string} name
 * @param {number} length
 */
export const isolate = (name, length = 16) => (/^[ -~]*$/.test(name) ? clip(name, length) : `\u2068${clip(name, length)}\u2069`);

/**
 * @param {Actor} actor
 * @param {number} [length]
 */
export const nameOf = ({ holder, diary }, length) => (diary ? capitalize(holder) : isolate(holder, length));

/**
 * Returns the words for a second mention of a holder.
 * @param {Actor} actor
 */
export function pronouns(actor) {
  if (!actor.diary) return { subject: nameOf(actor), possessive: 'the' };
  return actor.holder === 'bob' ? { subject: 'he', possessive: 'his' } : { subject: 'she', possessive: 'her' };
}

/**
 * Returns the class with the colours of a holder.
 * @param {Actor | null} actor
 */
export const toneOf = (actor) => (actor && ['alice', 'bob', 'carol'].includes(actor.holder) ? `holder-${actor.holder}` : 'holder-other');
