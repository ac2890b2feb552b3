// The public interface. Every call runs in a Scope that ends with its signal or with the client.

import { Acquirer } from "./acquire.js";
import * as api from "./api.js";
import * as config from "./config.js";
import { LeaseLost, NotAcquired } from "./errors.js";
import type { HeldLease } from "./lease.js";
import { Session } from "./session.js";
import { backoff, keepAlive, now, onAbort, Scope, sleep } from "./time.js";
import type * as types from "./types.js";
import { observe, watch } from "./watch.js";

/** After a shorter term, `elect` pauses longer and longer, so that it cannot flood the cluster. */
const MIN_TERM_MS = 1000;

/** One lease for each name. */
type LeasesOf<Names> = { [I in keyof Names]: types.Lease };

/** A Client acquires and renews any number of leases in the name of one holder. */
export class Client implements AsyncDisposable {
  readonly holder: string;
  readonly #session: Session;
  readonly #acquirer: Acquirer;
  /** The leases that may be released only after a function of the program has settled. */
  readonly #inUse = new WeakSet<HeldLease>();
  #closed: Promise<void> | undefined;

  /** Checks the options and reads `LEASEHOLD_CA`. The client connects at its first call. */
  constructor(options: types.ClientOptions = {}) {
    this.#session = new Session(config.readConfig(options), options.onError);
    this.#acquirer = new Acquirer(this.#session);
    this.holder = this.#session.holder;
  }

  /** Acquires a lease, or rejects with `NotAcquired` if it is still taken after `waitMs`. */
  async acquire(name: string, options: types.AcquireOptions = {}): Promise<types.Lease> {
    config.checkName(name);
    const terms = config.readTerms(options);
    return this.#run(options.signal, (signal) => this.#acquirer.acquire(name, terms, signal));
  }

  /** Is like `acquire`, but returns null if the lease is taken. */
  async tryAcquire(name: string, options: types.AcquireOptions = {}): Promise<types.Lease | null> {
    try {
      return await this.acquire(name, options);
    } catch (error) {
      if (error instanceof NotAcquired) return null;
      throw error;
    }
  }

  /**
   * Acquires a lease, calls `work`, and releases the lease after `work` has settled. It rejects
   * with `LeaseLost` if the lease was lost meanwhile, unless `work` threw something else.
   */
  async withLease<T>(
    name: string,
    options: types.AcquireOptions,
    work: (lease: types.Lease) => T | PromiseLike<T>,
  ): Promise<T> {
    config.checkName(name);
    const terms = config.readTerms(options);
    config.checkFunction("work", work);
    return this.#run(options.signal, (signal) =>
      this.#hold([name], terms, signal, ([lease]) => work(lease)),
    );
  }

  /**
   * Is like `withLease` for several leases. They are acquired in the order of their names, so that
   * two callers cannot deadlock, and `waitMs` limits all the waits together. `work` receives the
   * leases in the given order, and a signal that aborts when any of them ends.
   */
  async withLeases<const Names extends readonly string[], T>(
    names: Names,
    options: types.AcquireOptions,
    work: (leases: LeasesOf<Names>, signal: AbortSignal) => T | PromiseLike<T>,
  ): Promise<T> {
    config.checkNames(names);
    const terms = config.readTerms(options);
    config.checkFunction("work", work);
    return this.#run(options.signal, (signal) => this.#hold(names, terms, signal, work));
  }

  /**
   * Waits for the lease, calls `lead` while it holds the lease, and repeats. The signal of `lead`
   * aborts when the lease ends or `options.signal` aborts. The lease is released only after `lead`
   * has settled, so returning from `lead` steps down.
   *
   * `elect` resolves once `options.signal` has aborted. It rejects if `lead` throws an error of its
   * own, if the request is refused permanently, or if a campaign lasts longer than `waitMs`.
   */
  async elect(
    name: string,
    options: types.AcquireOptions,
    lead: (lease: types.Lease, signal: AbortSignal) => unknown,
  ): Promise<void> {
    config.checkName(name);
    const terms = config.readTerms(options, Infinity);
    config.checkFunction("lead", lead);
    const campaign = async (signal: AbortSignal): Promise<never> => {
      for (let round = 0; ; round++) {
        const begun = now();
        await this.#term(name, terms, signal, lead);
        terms.reclaim = false; // any later grant of this holder belongs to a later process
        if (now() - begun >= MIN_TERM_MS) round = 0;
        await sleep(backoff(round), signal);
      }
    };
    try {
      await this.#run(options.signal, campaign);
    } catch (error) {
      if (!options.signal || !isCausedBy(error, options.signal)) throw error;
    }
  }

  /** Reads the current state of a lease. */
  async get(name: string, options: types.CallOptions = {}): Promise<types.LeaseInfo> {
    config.checkName(name);
    config.checkOptions(options, "signal");
    return this.#run(options.signal, async (signal) => {
      const reply = await this.#session.cluster.call(this.#session.newCall(signal), api.get(name));
      return reply.value;
    });
  }

  /** Yields the leases that are held or cooling, by name. Later pages may show a later state. */
  list(options: types.ListOptions = {}): AsyncIterableIterator<types.LeaseInfo> {
    config.checkOptions(options, "prefix signal");
    const prefix = config.checkPrefix(options.prefix);
    const session = this.#session;
    return this.#iterate(options.signal, async function* (signal) {
      let after = "";
      do {
        const page = await session.cluster.call(session.newCall(signal), api.list(prefix, after));
        yield* page.value.leases;
        after = page.value.next;
      } while (after);
    });
  }

  /**
   * Yields the state of a lease, and again when its holder or value changes. A state that has
   * already passed when the client reads it is skipped. The loop continues through outages.
   */
  observe(name: string, options: types.CallOptions = {}): AsyncIterableIterator<types.LeaseInfo> {
    config.checkName(name);
    config.checkOptions(options, "signal");
    return this.#iterate(options.signal, (signal) => observe(this.#session, name, signal));
  }

  /**
   * Yields every event once and in order. The loop continues through outages, and throws
   * `Compacted` if the next events are no longer kept.
   */
  watch(options: types.WatchOptions = {}): AsyncIterableIterator<types.LeaseEvent> {
    config.checkOptions(options, "prefix since signal");
    const prefix = config.checkPrefix(options.prefix);
    const index = config.checkIndex(options.since);
    return this.#iterate(options.signal, (signal) =>
      watch(this.#session, prefix, { index }, signal),
    );
  }

  /**
   * Ends all calls and releases all leases, within `timeoutMs`. Work that runs under `withLease` or
   * `elect` loses its lease, which is released when the work has settled. If that takes too long,
   * the lease expires instead. The work itself must therefore not wait for `close`.
   */
  close(): Promise<void> {
    return (this.#closed ??= this.#close());
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #close(): Promise<void> {
    using _alive = keepAlive();
    this.#session.beginClose();
    for (const lease of [...this.#acquirer.leases.values()]) {
      if (this.#inUse.has(lease)) lease.lose("closed", "the client was closed");
      else lease.release().catch((error: unknown) => this.#session.report("close", error));
    }
    await this.#session.finishClose();
  }

  /** Runs a call, which keeps the process alive and which `close` cancels and waits for. */
  async #run<T>(
    cancel: AbortSignal | undefined,
    call: (signal: AbortSignal) => Promise<T>,
  ): Promise<T> {
    using _alive = keepAlive();
    using scope = new Scope([this.#session.closing, cancel]);
    scope.signal.throwIfAborted();
    return await this.#session.track(call(scope.signal));
  }

  /** Runs a generator, which keeps the process alive only while the program waits for an item. */
  #iterate<T>(
    cancel: AbortSignal | undefined,
    generate: (signal: AbortSignal) => AsyncGenerator<T, void>,
  ): AsyncIterableIterator<T> {
    const { closing } = this.#session;
    const left = new AbortController();
    const items = (async function* () {
      using scope = new Scope([closing, cancel, left.signal]);
      try {
        for await (const item of generate(scope.signal)) {
          scope.signal.throwIfAborted();
          yield item;
        }
      } catch (error) {
        if (!left.signal.aborted) throw error;
      }
    })();
    return {
      async next() {
        using _alive = keepAlive();
        return await items.next();
      },
      async return() {
        using _alive = keepAlive();
        left.abort(); // a generator would first wait for a pending next()
        return await items.return();
      },
      [Symbol.asyncIterator]() {
        return this;
      },
    };
  }

  /** Acquires leases, calls `work`, and releases the leases after it has settled. */
  async #hold<const Names extends readonly string[], T>(
    names: Names,
    terms: config.Terms,
    signal: AbortSignal,
    work: (leases: LeasesOf<Names>, ended: AbortSignal) => T | PromiseLike<T>,
  ): Promise<T> {
    const given = [...names]; // the program may change its array meanwhile
    const leases = new Map<string, HeldLease>();
    const ended = new AbortController();
    const releaseAll = () => Promise.allSettled([...leases.values()].map((each) => each.release()));
    const waitUntil = now() + terms.waitMs;
    let result: T;
    try {
      using acquiring = new Scope([signal, ended.signal]);
      for (const name of [...given].sort()) {
        const waitMs = terms.waitMs && Math.max(waitUntil - now(), 1);
        const lease = await this.#acquirer.acquire(name, { ...terms, waitMs }, acquiring.signal);
        leases.set(name, lease);
        this.#inUse.add(lease);
        onAbort(lease.signal, () => ended.abort(lease.signal.reason));
      }
      signal.throwIfAborted();
      for (const lease of leases.values()) lease.check();
      result = await work(given.map((name) => leases.get(name)) as LeasesOf<Names>, ended.signal);
    } catch (error) {
      // Node.js functions wrap the reason of a signal in an AbortError.
      const failure: unknown = isCausedBy(error, ended.signal) ? ended.signal.reason : error;
      await releaseAll();
      throw failure;
    }
    for (const release of await releaseAll()) {
      if (release.status === "rejected") throw release.reason;
    }
    return result;
  }

  /** Runs one campaign and the term that follows. It returns if `elect` should campaign again. */
  async #term(
    name: string,
    terms: config.Terms,
    signal: AbortSignal,
    lead: (lease: types.Lease, signal: AbortSignal) => unknown,
  ): Promise<void> {
    // An error of `lead` is kept apart, because it may be the LeaseLost of some other lease.
    let thrown: { error: unknown } | undefined;
    try {
      await this.#hold([name], terms, signal, async ([lease], ended) => {
        using term = new Scope([signal, ended]);
        try {
          await lead(lease, term.signal);
        } catch (error) {
          if (!isCausedBy(error, term.signal) && !isCausedBy(error, ended)) thrown = { error };
        }
      });
    } catch (error) {
      if (!(error instanceof LeaseLost)) throw error;
      if (!signal.aborted) this.#session.report(`elect ${name}`, error);
    }
    if (thrown) throw thrown.error;
  }
}

/** Reports whether an error only passes on the reason why a signal has aborted. */
function isCausedBy(error: unknown, signal: AbortSignal): boolean {
  if (!signal.aborted) return false;
  const wrapped = error instanceof Error && error.name === "AbortError";
  return error === signal.reason || (wrapped && error.cause === signal.reason);
}
