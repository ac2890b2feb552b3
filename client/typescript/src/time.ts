// Timers and cancellation. No timer or socket of this package keeps the process alive, except for
// the timer of keepAlive, which every pending call holds.
//
// While a machine is suspended, the monotonic clock and the timers may stop, but the server's clock
// does not. The wall clock then gains on the monotonic clock. A gain is one of three kinds:
//
//   measured     Linux's uptime shows it too, so it is a suspension. now() adds it, and it counts
//                like a blocked event loop, also toward a deadline.
//   presumed     It is the unmeasured part of a jump: a single gain of more than LONGEST_STEP_MS.
//                presumedSleep() adds it, and it counts toward the deadline of a lease. It ends no
//                call and no wait, because someone may have set the clock.
//   a step       It is unmeasured and smaller, so it may be a correction. It never ends a lease.
//
// wallLead() adds the last two kinds, which can make a lease uncertain and its renewal due.
//
// Setting the wall clock back counts as nothing. The races:
//
//   - The program checks a lease before any timer has fired. Every check reads the wall clock, and
//     a gain wakes the renewer.
//   - The program only waits. The renewer reads the clocks regularly.
//   - Two steps happen between two readings, and count as one. While the client has a lease, they
//     must come within one period of the renewer, or while the event loop is blocked.
//   - A response arrives after a gain. It counts from both clocks as they were when its request
//     was sent.
//   - The process is paused between two clocks. Only the part of a gain that the pause cannot
//     explain counts. The best of several readings is used, so a pause does not split a jump.
//   - The machine is suspended while the uptime is read. The wall clock is read before and after
//     the uptime, so this reading or the next one measures the suspension. After a jump, the
//     reading is repeated, so that the jump is not presumed in one reading and measured in another.

import os from "node:os";
import { performance } from "node:perf_hooks";
import vm from "node:vm";

/** The real clocks. A program's tests replace the globals, but not the Date of another context. */
export const clocks = {
  // A spy replaces the method on the object, and must not be bound for the life of the process.
  monotonic: (Object.getPrototypeOf(performance) as typeof performance).now.bind(performance),
  wall: vm.runInNewContext("Date.now") as () => number,
};

/** os.uptime() advances in steps of 10 ms, so a smaller difference may be noise. */
const MIN_GAIN_MS = 20;
/** A healthy lease with the default TTL always has more time left than this. */
const LONGEST_STEP_MS = 5000;
/** Limits the repetitions of a reading, in case every reading is disturbed. */
const MAX_READINGS = 3;

/** The wall clock's lead over the monotonic clock, from which the next gain counts. */
let baseline = Infinity;
/** The totals of all gains, and of the jumps among them. No total in this file ever falls. */
let gainedMs = 0;
let jumpedMs = 0;
/** The totals of the measured and of the presumed suspensions. */
let suspendedMs = 0;
let presumedMs = 0;
let reading = readUptime();
const watchers = new Set<() => void>();

/** Adds a gain of the wall clock to the totals, and returns the time of the monotonic clock. */
function readWall(): number {
  const time = clocks.monotonic();
  const lead = clocks.wall() - time;
  if (lead < baseline) baseline = lead;
  if (lead > baseline + MIN_GAIN_MS) recordGain();
  return time;
}

function recordGain(): void {
  // The wall clock is read first, so a pause can only make a lead smaller.
  const leads = Array.from({ length: MAX_READINGS }, () => clocks.wall() - clocks.monotonic());
  const gain = Math.max(...leads) - baseline;
  if (gain <= MIN_GAIN_MS) return;
  baseline += gain;
  gainedMs += Math.floor(gain);
  if (gain > LONGEST_STEP_MS) jumpedMs += Math.floor(gain);
  for (const wake of watchers) wake();
}

/** The bounds of the uptime's lead over the monotonic clock, and the totals at that time. */
interface Reading {
  low: number;
  high: number;
  gainedMs: number;
  jumpedMs: number;
  time: number;
}

function readUptime(): Reading {
  const begun = process.uptime() * 1000;
  const uptime = process.platform === "linux" ? os.uptime() * 1000 : begun;
  const low = uptime - process.uptime() * 1000;
  return { low, high: uptime - begun, gainedMs, jumpedMs, time: clocks.monotonic() };
}

/**
 * Reads the uptime after a gain, and otherwise only after a pause, because os.uptime() reads a file,
 * which can be slow. The uptime counts only as far as the wall clock has gained, because it can also
 * jump by itself: a test replaces it, or Node.js falls back from a container's uptime to its host's
 * uptime. Such a jump can confirm a gain only until the next reading.
 */
function measure(time: number): void {
  const previous = reading;
  const pauseMs = Math.min(1000 + 50 * (previous.high - previous.low), 10_000);
  if (time - previous.time < pauseMs && gainedMs === previous.gainedMs) return;
  for (let i = 0; i < MAX_READINGS; i++) {
    reading = readUptime();
    readWall();
    if (jumpedMs === reading.jumpedMs) break;
  }
  const hasSlept = reading.low - previous.high > MIN_GAIN_MS;
  const sleptMs = hasSlept ? reading.high - previous.low : 0;
  const measured = Math.min(sleptMs, gainedMs - previous.gainedMs);
  const unmeasured = reading.jumpedMs - previous.jumpedMs - measured;
  const presumed = unmeasured > MIN_GAIN_MS ? unmeasured : 0;
  suspendedMs += measured;
  presumedMs += presumed;
  if (measured + presumed > 0) for (const wake of watchers) wake();
}

/** Returns the time of the monotonic clock with the measured gains, in milliseconds. */
export function now(): number {
  const time = readWall();
  if (gainedMs === reading.gainedMs) return time + suspendedMs;
  measure(time);
  return clocks.monotonic() + suspendedMs;
}

/** Returns the total of the unmeasured gains, as of the latest call of now(). */
export function wallLead(): number {
  return gainedMs - suspendedMs;
}

/** Returns the total of the presumed suspensions, as of the latest call of now(). */
export function presumedSleep(): number {
  return presumedMs;
}

/** The time at which a request was sent, and the results of wallLead and presumedSleep then. */
export interface Sent {
  sentAt: number;
  sentLead: number;
  sentSleep: number;
}

export function sentNow(): Sent {
  return { sentAt: now(), sentLead: wallLead(), sentSleep: presumedSleep() };
}

/** Reads all clocks, and returns a number that grows whenever a gain is found or measured. */
export function lookForGains(): number {
  measure(readWall());
  return gainedMs + suspendedMs;
}

/** Calls `action` once, from a timer: after a duration, or when lookForGains() would have grown. */
export function afterGain(limitMs: number, action: () => void): void {
  const run = (): void => {
    watchers.delete(wake);
    action();
  };
  const wake = (): void => {
    watchers.delete(wake);
    clearTimeout(timer);
    setTimeout(run, 1).unref();
  };
  const timer = setTimeout(run, limitMs).unref();
  watchers.add(wake);
}

/** Node.js fires a timer immediately if its delay is longer than this. */
const MAX_DELAY_MS = 2 ** 31 - 1;

/** Calls `action` once the clock has reached `time`, and returns a function that cancels this. */
export function at(time: number, action: () => void): () => void {
  if (time === Infinity) return () => undefined;
  const start = (): NodeJS.Timeout => {
    const delay = Math.min(Math.max(Math.ceil(time - now()), 1), MAX_DELAY_MS);
    return setTimeout(() => {
      if (now() >= time) action();
      else timer = start(); // timers can fire slightly early
    }, delay).unref();
  };
  let timer = start();
  return () => clearTimeout(timer);
}

/** Keeps the process alive until the result is disposed of. */
export function keepAlive(): Disposable {
  const timer = setInterval(() => undefined, MAX_DELAY_MS);
  return { [Symbol.dispose]: () => clearInterval(timer) };
}

/** Returns the pause after a number of failed rounds: 20 to 500 ms, with jitter. */
export function backoff(round: number): number {
  return Math.min(40 * 2 ** round, 500) * (0.5 + Math.random() / 2);
}

// Thousands of calls may share a signal, and Node.js warns about more than ten listeners. Each
// signal therefore gets one listener, which runs a set of actions. The listener is removed with the
// last action, because a listener can keep a signal of the program from being freed.
const abortActions = new WeakMap<AbortSignal, Set<() => void>>();

function runAbortActions(this: AbortSignal): void {
  abortActions.get(this)?.forEach((run) => run());
  if (this.aborted) abortActions.delete(this); // otherwise only a full garbage collection frees it
}

/** Calls `action` when the signal aborts or if it has aborted. The result cancels this. */
export function onAbort(signal: AbortSignal, action: () => void): () => void {
  if (signal.aborted) {
    action();
    return () => undefined;
  }
  const actions = abortActions.get(signal) ?? new Set();
  abortActions.set(signal, actions.add(action));
  if (actions.size === 1) signal.addEventListener("abort", runAbortActions);
  return () => {
    actions.delete(action);
    if (actions.size === 0) signal.removeEventListener("abort", runAbortActions);
  };
}

const TIMED_OUT = new Error("no response in time");
const FINISHED = new Error("the operation has finished");

/**
 * A Scope is a signal that aborts when one of its parents aborts, at a time limit, or at the end of
 * the block that declares it with `using`. Whatever was started with the signal ends with it.
 */
export class Scope extends AbortController {
  readonly #cleanups: (() => void)[];

  constructor(parents: readonly (AbortSignal | undefined)[], until = Infinity) {
    super();
    this.#cleanups = parents
      .filter((parent) => parent !== undefined)
      .map((parent) => onAbort(parent, () => this.abort(parent.reason)));
    this.#cleanups.push(at(until, () => this.abort(TIMED_OUT)));
  }

  /** Calls `action` after a duration, unless the scope has ended by then. */
  after(ms: number, action: () => void): void {
    onAbort(this.signal, at(now() + ms, action));
  }

  [Symbol.dispose](): void {
    for (const cleanup of this.#cleanups) cleanup();
    super.abort(FINISHED); // a CallScope need not wrap this reason
  }
}

/** Carries the reason of an abort through the client. It matches no other class of error. */
class Aborted extends Error {
  constructor(readonly reason: unknown) {
    super("the call was aborted");
  }
}

/**
 * A CallScope is the only way in which a signal of the program or of another lease enters a call.
 * Its reason may be any value, even an error of this client, so the scope wraps that reason. The
 * code that classifies errors then cannot mistake it for the result of a request.
 */
export class CallScope extends Scope {
  override abort(reason?: unknown): void {
    super.abort(new Aborted(reason));
  }
}

/** Returns an error as the program sees it: the original reason if a CallScope has wrapped it. */
export function unwrap(error: unknown): unknown {
  return error instanceof Aborted ? unwrap(error.reason) : error;
}

/** Waits until the promise settles, the signal aborts or the time comes. It never rejects. */
export async function waitFor(
  promise: Promise<unknown> | undefined,
  signal: AbortSignal,
  until = Infinity,
): Promise<void> {
  const { promise: ended, resolve } = Promise.withResolvers<undefined>();
  const end = () => resolve(undefined);
  const cleanups = [onAbort(signal, end), at(until, end)];
  promise?.then(end, end);
  await ended;
  for (const cleanup of cleanups) cleanup();
}

/** Waits for a duration, or rejects with the reason of the signal. */
export async function sleep(ms: number, signal: AbortSignal): Promise<void> {
  await waitFor(undefined, signal, now() + ms);
  signal.throwIfAborted();
}
