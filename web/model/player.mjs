// The player decides which moment the Cluster view shows. It has three modes:
//
//   live      a moment just before now, so that the traces have had time to arrive
//   rewound   any moment of a snapshot of the history; it plays at normal speed
//   replay    a moment of a recording; it plays in slow motion
//
// The cluster keeps running in every mode.

import { snapshot } from './history.mjs';
import { flightsOf, halfway, recordElection, recordExchange } from './recording.mjs';
import { lastAtMost } from './steps.mjs';

/** @import { History } from './history.mjs' */
/** @import { Election } from './milestones.mjs' */
/** @import { Recording } from './recording.mjs' */

// The live view trails the clock by the shorter delay, and by up to the longer one while polls are late.
const liveDelay = 300;
export const longestDelay = 1000;

// A replay compresses pauses, so that it takes no longer than a recording of this length would in slow motion.
const nominalLength = 10;

export const slowdowns = [500, 2000, 10_000];

export class Player {
  /** @type {History | null} The snapshot that is shown, unless the player is live. */
  past = null;

  /** @type {Recording | null} */
  recording = null;

  /** The moment that is shown. */
  t = 0;

  /** The right edge of the timeline, and the length of the timeline. */
  end = 0;
  span = 60_000;

  slowdown = 2000;

  /** @type {number | null} The moment at which playing stops, or null if the player is paused or live. */
  target = null;

  #now = 0;

  /** @param {History} history The live history. */
  constructor(history) {
    this.history = history;
  }

  get live() { return this.past === null; }

  get playing() { return this.target !== null; }

  /** The history that is shown. */
  get shown() { return this.past ?? this.history; }

  /**
   * Moves the shown moment along with the clock.
   * @param {number} now
   */
  advance(now) {
    const elapsed = Math.min(now - this.#now, 200);
    this.#now = now;
    if (this.past && this.past.life !== this.history.life) this.goLive();
    if (this.live) this.t = this.end = Math.max(now - longestDelay, this.end, Math.min(now - liveDelay, this.end + 1.2 * elapsed, this.#horizon()));
    if (this.target === null) return;
    this.t = Math.min(this.target, this.recording ? this.#slowMotion(this.recording, elapsed) : this.t + elapsed);
    if (this.t === this.target) this.target = null;
  }

  /** Returns the moment up to which the traces are known, ignoring nodes that lag far behind the others. */
  #horizon() {
    const known = [...this.history.nodes.values()].flatMap(({ boots }) => boots.slice(-1)).map((boot) => boot.knownUntil + boot.offset);
    return Math.min(...known.filter((t) => t > Math.max(...known) - 400));
  }

  /**
   * @param {Recording} recording
   * @param {number} elapsed
   */
  #slowMotion({ axis, to }, elapsed) {
    let { t } = this;
    for (let i = Math.max(0, lastAtMost(axis, (knot) => knot.t, t)); i < axis.length - 1; i++) {
      const speed = Math.max(1, (axis[i + 1].t - axis[i].t) / (axis[i + 1].x - axis[i].x) / nominalLength) / this.slowdown;
      const needed = (axis[i + 1].t - t) / speed;
      if (needed > elapsed) return t + elapsed * speed;
      [t, elapsed] = [axis[i + 1].t, elapsed - needed];
    }
    return to;
  }

  goLive() {
    this.past = this.recording = this.target = null;
  }

  /**
   * Pauses at a moment. If the player is live, it takes a snapshot of the history.
   * @param {number} t
   */
  seek(t) {
    if (this.live) this.past = snapshot(this.history);
    const [from, to] = this.range;
    this.t = Math.min(to, Math.max(from, t));
    this.target = null;
  }

  /** The first and the last moment of the timeline. */
  get range() {
    return this.recording ? [this.recording.from, this.recording.to] : [this.end - this.span, this.end];
  }

  /**
   * Plays from one moment to another, and pauses there.
   * @param {number} from
   * @param {number} to
   */
  play(from, to) {
    this.seek(from);
    this.target = Math.max(this.t, to);
  }

  /** Plays or pauses. At the end, a recording starts again and a snapshot returns to the live view. */
  toggle() {
    const [from, to] = this.range;
    if (this.live || this.playing) this.seek(this.t);
    else if (this.t < to) this.play(this.t, to);
    else if (this.recording) this.play(from, to);
    else this.goLive();
  }

  /** @param {Recording} recording */
  replay(recording) {
    Object.assign(this, { past: recording.history, recording, t: recording.from, target: null });
  }

  /** @param {Election} election */
  replayElection(election) {
    this.replay(recordElection(this.history, election));
    this.toggle();
  }

  /**
   * Pauses in the middle of the next or the previous message. Outside of a replay, it first records
   * the nearest exchange in that direction.
   * @param {1 | -1} direction
   */
  step(direction) {
    if (!this.recording) {
      const exchange = recordExchange(this.shown, this.t, direction);
      if (!exchange) return;
      this.replay(exchange);
      if (direction < 0) this.t = exchange.to;
    }
    const recording = /** @type {Recording} */ (this.recording);
    const stops = flightsOf(recording.messages).map(([start, end]) => halfway(recording, start, end));
    this.seek(direction > 0
      ? Math.min(recording.to, ...stops.filter((t) => t > this.t))
      : Math.max(recording.from, ...stops.filter((t) => t < this.t)));
  }
}
