// Replaces the clocks and timers of the thread that imports it with ones that can be stopped. A timeout takes
// no further arguments, and only clearTimeout cancels it. The timestamps of events and frames keep real time.

/** @typedef {{task: () => void, due: number, handle?: number}} Timer */

const { setTimeout: startTimer, clearTimeout: stopTimer, setInterval: startInterval } = globalThis;
const realNow = performance.now.bind(performance);
const pending = /** @type {Set<Timer>} */ (new Set());
let [stoppedAt, lag] = [0, 0]; // the time that a stopped clock shows (0 while it runs), and the total length of earlier stops

export const isStopped = () => stoppedAt > 0;

function schedule(/** @type {Timer} */ timer, /** @type {number} */ ms) {
  stopTimer(timer.handle);
  pending.add(timer);
  if (!isStopped()) timer.handle = startTimer(() => pending.delete(timer) && timer.task(), ms);
  return timer;
}

/** Stops the clock, or lets it continue from where it has stopped. */
export function setStopped(/** @type {boolean} */ stopped) {
  if (isStopped()) lag = realNow() - stoppedAt;
  stoppedAt = stopped ? performance.now() : 0;
  for (const timer of pending) schedule(timer, timer.due - performance.now());
}

performance.now = () => stoppedAt || realNow() - lag;
Object.assign(globalThis, {
  setTimeout: (/** @type {() => void} */ task, ms = 0) => schedule({ task, due: performance.now() + ms }, ms),
  clearTimeout: (/** @type {Timer} */ timer) => pending.delete(timer) && stopTimer(timer.handle),
  setInterval: (/** @type {() => void} */ task, ms = 0) => startInterval(() => isStopped() || task(), ms),
  // The time of day lags too, because the web UI uses it to order the events of leases among Raft's events.
  Date: class extends Date {
    static now() { return super.now() - Math.round(lag); }
    constructor(/** @type {[number] | []} */ ...args) { super(...(args.length ? args : /** @type {[number]} */ ([Date.now()]))); }
  },
});
