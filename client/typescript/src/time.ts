// Timers and cancellation. No timer or socket of this package keeps the process alive, except for
// the timer of keepAlive, which every pending call holds.
//
// While a machine is suspended, performance.now() and the timers may stop, but the server's clock
// does not. On Linux, now() adds the suspensions that both the uptime and the wall clock show, so they
// count like a blocked event loop, also for a request in flight. Elsewhere, only the wall clock shows
// a suspension. Someone may have set that clock, so it can make a lease uncertain and its renewal
// due, but never ends it. The races:
//
//   - The program checks a lease before any timer has fired. Every check reads the clocks itself.
//   - The program only waits. The renewer looks for a suspension regularly.
//   - A response arrives after the suspension. It counts from both clocks as they were when its
//     request was sent.

import os from "node:os";

// Node.js 20 defines the symbols of `using` only in its main context, so the sandbox of Jest 29 lacks
// them. Every module that defines a method with these symbols imports this module.
for (const name of ["dispose", "asyncDispose"]) {
  if (name in Symbol) continue;
  Object.defineProperty(Symbol, name, { value: Symbol.for(`nodejs.${name}`) });
}

/** os.uptime() advances in steps of 10 ms, so a smaller difference may be noise. */
const MIN_SUSPENSION_MS = 20;
const MAX_READING_MS = 5;

/**
 * Returns how far the wall clock and the system's uptime are ahead of the monotonic clocks. The wall
 * clock is read before and after the uptime, so that it sees every suspension that the uptime sees.
 */
function readLeads(attempts = 3): { wallBefore: number; uptime: number; wallAfter: number } {
  const begun = performance.now();
  const wallBefore = Date.now() - begun;
  const uptime = process.platform === "linux" ? (os.uptime() - process.uptime()) * 1000 : 0;
  const wallAfter = Date.now() - performance.now();
  // A pause of the process between two clocks would hide that much of a suspension.
  const wasPaused = performance.now() - begun > MAX_READING_MS;
  return wasPaused && attempts > 1 ? readLeads(attempts - 1) : { wallBefore, uptime, wallAfter };
}

let leads = readLeads();
let measuredAt = 0;
let suspendedMs = 0;

/**
 * Returns for how long the machine has certainly been suspended since this module was loaded. Both
 * clocks must show a suspension, because each can also jump by itself: someone sets the wall clock,
 * a test replaces the uptime, or Node.js falls back from a container's uptime to its host's uptime.
 */
export function suspended(): number {
  // os.uptime() reads a file, so it is called at most once in each millisecond of the wall clock.
  if (Date.now() !== measuredAt) {
    measuredAt = Date.now();
    const previous = leads;
    leads = readLeads();
    const gain = Math.min(leads.uptime - previous.uptime, leads.wallAfter - previous.wallBefore);
    if (gain > MIN_SUSPENSION_MS) suspendedMs += gain;
  }
  return suspendedMs;
}

/** Returns a number that grows if the machine may have been suspended without now() counting it. */
export function wallLead(): number {
  return process.platform === "linux" ? 0 : Date.now() - performance.now();
}

/** Returns the time of the monotonic clock, in milliseconds. */
export function now(): number {
  return suspended() + performance.now();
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
    this.abort(FINISHED);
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
  using scope = new Scope([signal], until);
  await new Promise<void>((resolve) => {
    const done = () => resolve();
    onAbort(scope.signal, done);
    promise?.then(done, done);
  });
}

/** Waits for a duration, or rejects with the reason of the signal. */
export async function sleep(ms: number, signal: AbortSignal): Promise<void> {
  await waitFor(undefined, signal, now() + ms);
  signal.throwIfAborted();
}
