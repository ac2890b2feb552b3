// What is known about the differences between the clocks of the processes.
//
// A poll relates a clock to the browser's only to within its round trip. That is longer than a
// message takes, so a request could appear to arrive before it was sent. But a request must arrive
// between its sending and its response, so every message narrows the difference between two clocks.
// Times across nodes remain estimates, but their order is causal.

/** @import { Boot } from './steps.mjs' */

// Two clocks may drift apart by this fraction of the time since they were compared.
const maxDrift = 1e-4;

export class Clocks {
  /** @type {number[][]} most[a][b] is an upper bound of offset b minus offset a. The browser's clock is last. */
  #most;

  /**
   * @param {Boot[]} boots
   * @param {number} t The time of interest.
   */
  constructor(boots, t) {
    this.boots = boots;
    const browser = boots.length;
    this.#most = Array.from({ length: browser + 1 }, (_, a) => Array.from({ length: browser + 1 }, (_, b) => (a === b ? 0 : Infinity)));
    boots.forEach((boot, i) => {
      const error = boot.roundTrip / 2 + Math.abs(boot.measured - t) * maxDrift + 1;
      this.#limit(browser, i, boot.offset + error);
      this.#limit(i, browser, error - boot.offset);
    });
  }

  /**
   * Notes that offset b minus offset a lies in a range. If that contradicts what is already known,
   * it changes nothing and returns false.
   * @param {Boot} a
   * @param {Boot} b
   * @param {number} least
   * @param {number} most
   */
  narrow(a, b, least, most) {
    const [i, j] = [this.boots.indexOf(a), this.boots.indexOf(b)];
    if (Math.max(least, -this.#most[j][i]) > Math.min(most, this.#most[i][j])) return false;
    this.#limit(i, j, most);
    this.#limit(j, i, -least);
    return true;
  }

  /**
   * Adds a bound, and tightens all bounds that follow from it, as in a search for shortest paths.
   * @param {number} from
   * @param {number} to
   * @param {number} most
   */
  #limit(from, to, most) {
    for (const row of this.#most) {
      this.#most[to].forEach((rest, b) => { row[b] = Math.min(row[b], row[from] + most + rest); });
    }
  }

  /**
   * Sets the offsets of the boots. Each row and each negated column of the bounds is a solution that
   * satisfies all bounds at its extreme, so their average is a solution in the middle.
   */
  align() {
    const most = this.#most;
    const centre = (/** @type {number} */ b) => most.reduce((sum, row, a) => sum + row[b] - most[b][a], 0) / (2 * most.length);
    this.boots.forEach((boot, i) => { boot.offset = centre(i) - centre(this.boots.length); });
  }
}
