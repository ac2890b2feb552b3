// Measures text for the drawings. The font depends on the system, so no width is known in advance.

const maxCached = 2000;

/** @type {Map<string, number>} The widths at a size of one pixel. */
const widths = new Map();

/** @type {CanvasRenderingContext2D | null} Without it, as in the unit tests, widths are estimated. */
let context = null;

/** Loads the font, which takes long enough to deserve a task of its own. */
export function startMeasuring() {
  context = document.createElement('canvas').getContext('2d');
  if (context) context.font = `600 13px ${getComputedStyle(document.body).fontFamily}`;
  textWidth('leasehold');
}

/**
 * Returns the width of a semibold text.
 * @param {string} content
 * @param {number} size
 */
export function textWidth(content, size = 13) {
  let width = widths.get(content);
  if (width === undefined) {
    width = context ? context.measureText(content).width / 13 : content.length * 0.56;
    if (widths.size >= maxCached) widths.clear();
    widths.set(content, width);
  }
  return width * size;
}
