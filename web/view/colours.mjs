// Gives each term a colour that no other term on the screen has. Any fixed rule would let two terms collide.

// style/base.css has the classes up to this number. The earlier ones are easier to tell apart.
let lastDefined = 9;

/** @type {Map<number, number>} A term keeps its colour until it has left the screen and another term needs one. */
const colours = new Map();

/** @type {Set<number>} The colours of the frame that is being built, which are not in the document yet. */
const pending = new Set();

/**
 * Adds a class. The golden ratio spreads the hues evenly over the range that is not red.
 * @param {number} colour
 */
function define(colour) {
  const sheet = new CSSStyleSheet();
  sheet.replaceSync(`.t${colour} { --hue: ${45 + 300 * ((0.5 + colour * 0.618) % 1)}; --chroma: .07; --light: ${0.38 + 0.06 * (colour % 3)} }`);
  document.adoptedStyleSheets.push(sheet);
}

/** @param {number} term */
function assign(term) {
  let free = 2;
  while (pending.has(free) || document.querySelector(`.t${free}`)) free++;
  if (free > lastDefined) define(++lastDefined);
  for (const [other, colour] of colours) {
    if (colour === free) colours.delete(other);
  }
  colours.set(term, free);
  return free;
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
  return colour > 5 ? `t${colour} by-hue` : `t${colour}`;
}
