// Gives each term a colour that no other term on the screen has. Any fixed rule would let two terms collide.

/** The classes of style/base.css. The earlier ones are easier to tell apart. */
const palette = ['t2', 't3', 't4', 't5', 't6', 't7', 't8', 't9', 't10', 't11', 't12', 't13'];

/** @type {Map<number, string>} A term keeps its colour until it has left the screen and another term needs one. */
const colours = new Map();

/** @type {Set<string>} The colours of the frame that is being built, which are not in the document yet. */
const pending = new Set();

/** @param {number} term */
function assign(term) {
  const free = palette.find((colour) => !pending.has(colour) && !document.querySelector(`.${colour}`));
  for (const [other, colour] of colours) {
    if (colour === free) colours.delete(other);
  }
  // A timeline can have more terms than there are colours. The logs, where terms compete, still keep theirs apart.
  const spare = palette.filter((colour) => !document.querySelector(`.logs .${colour}`));
  const colour = free ?? spare[term % spare.length] ?? palette[term % palette.length];
  colours.set(term, colour);
  return colour;
}

/**
 * Returns the class with the colours of a term. Term 1, which has no leader, is grey.
 * @param {number} term
 */
export function termClass(term) {
  if (term < 2) return 't1';
  const colour = colours.get(term) ?? assign(term);
  if (pending.size === 0) queueMicrotask(() => pending.clear());
  pending.add(colour);
  return colour;
}
