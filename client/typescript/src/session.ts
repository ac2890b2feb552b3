// What the parts of one client share: the cluster, the leases, and the background tasks.
//
//   open ── close() ──▶ closing ── the tasks have ended, or timeoutMs has passed ──▶ stopped
//
// `closing` ends the calls of the program. Cleanup, such as a release, continues until `stopped`.

import { alsoUnavailable, type Call } from "./call.js";
import { Cluster, REPORT_INTERVAL_MS } from "./cluster.js";
import type { Config } from "./config.js";
import { Denied, LeaseholdError, LeaseLost, OutcomeUnknown, Unavailable } from "./errors.js";
import { Finder } from "./finder.js";
import { Holdings } from "./holdings.js";
import { Members } from "./members.js";
import { Pin, RESTORED } from "./pin.js";
import { Resolver } from "./resolver.js";
import { now, sleep, waitFor } from "./time.js";
import { describe, Transport } from "./transport.js";

/** The longest time without a request while the client holds a lease or watches. */
const MAX_QUIET_MS = 5000;
/** The classes that a report shares with its cause. */
const REPORTED_CLASSES = [LeaseLost, OutcomeUnknown, Unavailable, Denied];

/** A message may quote a server, so characters that would control a terminal are escaped. */
function warn(error: unknown): void {
  const escape = (char: string) => `\\u{${char.codePointAt(0)?.toString(16) ?? ""}}`;
  const message = describe(error).replace(/[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]/gu, escape);
  process.emitWarning(message, "LeaseholdWarning");
}

export class Session {
  readonly cluster: Cluster;
  readonly holdings = new Holdings();
  readonly holder: string;
  readonly timeoutMs: number;
  readonly maxRequestWaitMs: number;
  readonly #transport: Transport;
  readonly #onError: (error: LeaseholdError) => unknown;
  readonly #closing = new AbortController();
  readonly #stopped = new AbortController();
  readonly closing: AbortSignal = this.#closing.signal;
  readonly stopped: AbortSignal = this.#stopped.signal;
  readonly #tasks = new Set<Promise<unknown>>();
  #isPolling = false;

  constructor(config: Config, onError: (error: LeaseholdError) => unknown = warn) {
    const resolver = new Resolver(config.servers);
    this.#transport = new Transport(config.key, config.ca, resolver);
    this.#onError = onError;
    const pin = new Pin(this.#transport, resolver, config.clusterId, this.stopped, () => {
      for (const lease of this.holdings.all()) lease.lose("restored", RESTORED);
    });
    const members = new Members(resolver, pin);
    const finder = new Finder(this.#transport, pin, members);
    this.cluster = new Cluster(this.#transport, resolver, pin, finder);
    this.holder = config.holder;
    this.timeoutMs = config.timeoutMs;
    this.maxRequestWaitMs = config.maxRequestWaitMs;
  }

  /** Returns a Call with the client's time limit. */
  newCall(signal: AbortSignal): Call {
    return { signal, until: now() + this.timeoutMs };
  }

  /** Returns a Call that continues through any outage, and reports it at regular intervals. */
  newEndlessCall(signal: AbortSignal, what: string): Call {
    let reportAt = 0;
    const onOutage = (error: unknown) => {
      if (now() < reportAt) return;
      reportAt = now() + REPORT_INTERVAL_MS;
      this.report(what, error);
    };
    return { signal, until: Infinity, onOutage };
  }

  /** Passes a failure to onError. If onError fails in turn, that becomes a process warning. */
  report(what: string, cause: unknown): void {
    const code = cause instanceof LeaseholdError ? cause.code : "internal";
    const type = REPORTED_CLASSES.find((each) => cause instanceof each) ?? LeaseholdError;
    const error = new type(code, this.#transport.redact(`${what}: ${describe(cause)}`), { cause });
    if (alsoUnavailable.has(cause as object)) alsoUnavailable.add(error);
    Promise.resolve(error).then(this.#onError).catch(warn);
  }

  /** Makes close wait for a task. It also marks a rejection of the task as handled. */
  track<T>(task: Promise<T>): Promise<T> {
    const forget = () => this.#tasks.delete(task);
    this.#tasks.add(task);
    task.then(forget, forget);
    if (!this.#isPolling) this.#pollMembers().catch(() => undefined); // the client is closing
    return task;
  }

  async #pollMembers(): Promise<void> {
    const { finder } = this.cluster;
    const untilDue = () => this.#transport.sentAt + MAX_QUIET_MS - now();
    this.#isPolling = true;
    for (;;) {
      await sleep(untilDue() > 0 ? untilDue() : MAX_QUIET_MS, this.closing);
      if (this.#tasks.size === 0 && this.holdings.all().length === 0) break;
      if (untilDue() <= 0 && finder.members.announced) await finder.askForMembers(this.closing);
    }
    this.#isPolling = false;
  }

  beginClose(): void {
    this.#closing.abort(new LeaseholdError("closed", "the client is closed"));
  }

  async finishClose(): Promise<void> {
    const until = now() + this.timeoutMs;
    await Promise.resolve(); // a listener may close the client before the release has become a task
    // A task may start another task: a cancelled acquire starts its lookups.
    while (this.#tasks.size > 0 && now() < until) {
      await waitFor(Promise.allSettled(this.#tasks), this.stopped, until);
    }
    this.#stopped.abort(this.closing.reason);
    this.#transport.close();
  }
}
