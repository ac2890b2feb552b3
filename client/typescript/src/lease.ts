// A lease and its deadline. All times count from just before the client sent the latest request
// that the server confirmed. The server counts the whole TTL from a later moment.
//
//   0        TTL/3      TTL/2              TTL - margin   TTL
//   ├──────────┼──────────┼───────────────────────┼────────┤
//    confirmed  renewal    uncertain               lost     the server may
//               due                                         grant it again
//
// A lease ends once, as lost or released. The races:
//
//   - The deadline passes while the event loop is blocked, so no timer fires. Everything that
//     depends on the state therefore reads the clock first.
//   - A confirmation arrives after the deadline. It is ignored, because a loss is final.
//   - Confirmations arrive out of order. The request that was sent last counts.
//   - The wall clock gains (see time.ts) while a renewal is in flight. The gain counts against that
//     renewal, so only a later request makes the lease held again, or restores its time.
//   - Another process changes the TTL, and the cluster applies the requests of this client in any
//     order. The shortest TTL that was ever reported counts.
//   - A renewal is refused because it crossed the release. The lease has ended by then, so the
//     refusal is ignored.
//   - The client is closed while the lease is in use. The lease is lost, and its user releases it.
//   - The client is closed just before an `await using` block begins. The lease is released, and
//     the end of the block throws.
//   - A listener reacts to a loss by releasing another lease of the same work. The loss is recorded
//     before the signal aborts, so that release does not skip the lock delay.

import * as api from "./api.js";
import type { Call } from "./call.js";
import type { Reply } from "./cluster.js";
import { checkValue } from "./config.js";
import { LeaseLost, OutcomeUnknown } from "./errors.js";
import { refusalOf } from "./response.js";
import type { Session } from "./session.js";
import { splitSlot } from "./slots.js";
import { at, backoff, keepAlive, now, presumedSleep, sleep, waitFor, wallLead } from "./time.js";
import type { Lease, LeaseState } from "./types.js";

/** Returns the time until the deadline of a grant that a request has made or renewed. */
export function timeLeft(sentAt: number, sentSleep: number, ttlMs: number): number {
  // The margin covers clocks that run at different rates, and the time that the work needs to stop.
  const deadline = sentAt + ttlMs - (ttlMs / 20 + 10);
  const time = now(); // first, because it may find a jump
  return deadline - time - (presumedSleep() - sentSleep);
}

export class HeldLease implements Lease {
  readonly name: string;
  readonly holder: string;
  readonly token: number;
  readonly slot: number;
  readonly generation: number;
  readonly clusterId: string;
  /** The shortest TTL that the server has reported. */
  ttlMs = Infinity;
  /** The time at which the latest confirmed request was sent. */
  confirmedAt = -Infinity;
  /** Is called after each confirmation, so that the renewer can schedule the next renewal. */
  onConfirmed: (() => void) | undefined;
  /** Is called if the program has let go of the lease, but the server may still keep the grant. */
  onUnreleased: (() => void) | undefined;
  /** Why the latest renewal has failed, if it has. */
  trouble: Error | undefined;

  readonly #session: Session;
  /** The highest log index at which the grant is known to have been made or renewed. */
  #index = 0;
  /** The time at which the latest confirmed request was sent, plus `wallLead` at that time. */
  #confirmedByWall = -Infinity;
  /** The result of `presumedSleep` at that time. */
  #confirmedSleep = 0;
  readonly #controller = new AbortController();
  #end: { state: "lost" | "released"; error: LeaseLost } | undefined;
  #cancelTimer: (() => void) | undefined;
  /** Whether a method has already thrown LeaseLost to the program. */
  #lossThrown = false;
  /** Exists while the lease is in use, and ends that use. */
  #endUse: (() => void) | undefined;
  /** The loss that the end of a block throws if `close` has released the lease. */
  #takenByClose: LeaseLost | undefined;
  /** Describes the work under the lease. The leases of one set share this object. */
  #work = { hasLockDelay: false, interrupted: false };
  #release: Promise<void> | undefined;
  #lastChange: Promise<unknown> = Promise.resolve();

  constructor(session: Session, reply: Reply<api.Grant>) {
    const grant = reply.value;
    this.#session = session;
    this.name = grant.name;
    this.holder = grant.holder;
    this.token = grant.token;
    this.slot = splitSlot(grant.name).slot;
    this.generation = grant.generation;
    this.clusterId = reply.cluster;
    this.#extend(reply, grant.ttlMs, grant.index);
  }

  /** Declares that work begins under the leases. The loss of any of them interrupts that work. */
  static beginWork(leases: readonly HeldLease[], lockDelayMs: number): void {
    const interrupted = leases.some((lease) => lease.#work.interrupted);
    const work = { hasLockDelay: lockDelayMs > 0, interrupted };
    for (const lease of leases) lease.#work = work;
  }

  /** Releases the leases of one set. A deadline that has passed affects all these releases. */
  static releaseAll(leases: readonly HeldLease[]): Promise<PromiseSettledResult<void>[]> {
    for (const lease of leases) lease.#readClock();
    return Promise.allSettled(leases.map((lease) => lease.release()));
  }

  /** Is `confirmedAt`, or earlier if the wall clock suggests a suspension since then. */
  get presumedAt(): number {
    return Math.min(this.confirmedAt, this.#confirmedByWall - wallLead());
  }

  get state(): LeaseState {
    this.#readClock();
    return this.#end?.state ?? (now() < this.presumedAt + this.ttlMs / 2 ? "held" : "uncertain");
  }

  get remainingMs(): number {
    this.#readClock();
    return this.#end ? 0 : Math.max(Math.floor(this.#timeLeft()), 0);
  }

  get signal(): AbortSignal {
    this.#readClock();
    return this.#controller.signal;
  }

  check(): void {
    this.#readClock();
    if (!this.#end) return;
    this.#lossThrown = true;
    throw this.#end.error;
  }

  /** Records that the server has renewed the grant with this reply. */
  confirm(reply: Reply<unknown>, ttlMs: number, index: number): void {
    if (!this.signal.aborted) this.#extend(reply, ttlMs, index);
  }

  lose(code: string, reason: string, cause?: unknown): void {
    this.#finish("lost", code, `is lost: ${reason.replace(/^lease is lost: /, "")}`, cause);
  }

  /**
   * Declares that work depends on the lease until `release` is called. Until then, the process stays
   * alive, and `close` waits instead of releasing the lease.
   */
  use(): void {
    if (this.#endUse ?? this.#release) return;
    const ended = new Promise<void>((resolve) => (this.#endUse = resolve));
    const wait = async () => {
      using _alive = keepAlive();
      await waitFor(ended, this.#session.stopped);
    };
    void this.#session.track(wait());
  }

  /** Ends the lease because the client is being closed. */
  async close(): Promise<void> {
    if (this.signal.aborted) return;
    if (this.#endUse) return this.lose("closed", "the client was closed");
    this.#takenByClose = this.#error("closed", "is lost: the client was closed");
    await this.release().catch((error: unknown) => {
      this.#lossThrown = false; // only onError hears of it
      this.#session.report("close", error);
    });
  }

  release(): Promise<void> {
    // The lease ends locally first, because the server may grant it again before it responds.
    this.#readClock();
    this.#finish("released", "released", "was released");
    this.#endUse?.();
    return (this.#release ??= this.#session.track(this.#sendRelease()));
  }

  /**
   * This is a getter because `await using` reads the property when its block begins. The language
   * gives no other notice of that moment.
   */
  get [Symbol.asyncDispose](): () => Promise<void> {
    this.use();
    return async () => {
      // Throwing the same loss twice would hide it in a SuppressedError.
      const known = this.#lossThrown;
      try {
        await this.release();
        if (this.#takenByClose) throw this.#takenByClose;
      } catch (error) {
        if (!known) throw error;
      }
    };
  }

  async setValue(value: string): Promise<void> {
    checkValue(value);
    using _alive = keepAlive();
    const change = this.#lastChange.then(() => this.#sendValue(value));
    this.#lastChange = change.catch(() => undefined);
    await change;
  }

  #timeLeft(): number {
    return timeLeft(this.confirmedAt, this.#confirmedSleep, this.ttlMs);
  }

  #readClock(): void {
    if (this.#end || this.#timeLeft() > 0) return;
    const message = `no renewal was confirmed in time (${this.#whyOverdue()})`;
    this.lose("deadline_passed", message, this.trouble);
  }

  /** Names a jump of the wall clock only if the deadline would not have passed without it. */
  #whyOverdue(): string {
    const overdueMs = -this.#timeLeft();
    const jumpMs = presumedSleep() - this.#confirmedSleep;
    const trouble = this.trouble?.message;
    if (jumpMs <= overdueMs) return trouble ?? "the process may have been paused or blocked";
    const jump =
      `${(jumpMs / 1000).toFixed(1)} s were counted for a jump of the wall clock: ` +
      "the machine was suspended, or its clock was set";
    return trouble ? `${jump}; ${trouble}` : jump;
  }

  #extend({ sentAt, sentLead, sentSleep }: Reply<unknown>, ttlMs: number, index: number): void {
    this.#index = Math.max(this.#index, index);
    this.#confirmedByWall = Math.max(this.#confirmedByWall, sentAt + sentLead);
    this.#confirmedSleep = Math.max(this.#confirmedSleep, sentSleep);
    this.confirmedAt = Math.max(this.confirmedAt, sentAt);
    this.ttlMs = Math.min(this.ttlMs, ttlMs);
    this.trouble = undefined;
    this.#cancelTimer?.();
    this.#cancelTimer = at(this.#timeLeft() + now(), () => this.#readClock());
    this.onConfirmed?.();
  }

  #finish(state: "lost" | "released", code: string, what: string, cause?: unknown): void {
    if (this.#end) return;
    const error = this.#error(code, what, cause);
    const failed = state === "lost" && code !== "closed"; // by `close`, the program ends its own work
    this.#end = { state, error };
    if (failed) this.#work.interrupted = true;
    this.#cancelTimer?.();
    this.#controller.abort(error);
    if (failed) this.#session.report("hold a lease", error);
  }

  #error(code: string, what: string, cause?: unknown): LeaseLost {
    return new LeaseLost(code, `${this.name} (token ${this.token}) ${what}`, { cause });
  }

  async #sendRelease(): Promise<void> {
    if (this.#work.hasLockDelay && this.#work.interrupted) {
      if (this.#end?.state === "lost") this.check();
      return; // a release would skip the delay, so the grant must expire
    }
    const session = this.#session;
    const call = session.newCall(session.stopped);
    const sent = session.track(session.cluster.call(call, api.release(this)));
    sent.catch((error: unknown) => {
      if (!(error instanceof LeaseLost)) this.onUnreleased?.();
    });
    // The server may still keep a grant that the client has given up. Releasing that grant helps
    // the next holder, but the program need not wait for it.
    if (this.#end?.state === "lost") this.check();

    using _alive = keepAlive();
    try {
      await sent;
    } catch (error) {
      if (!(error instanceof LeaseLost)) {
        return session.report(`release ${this.name}, which will expire instead`, error);
      }
      // The grant may have ended after the program let go of it: by an earlier attempt of this
      // release, or because the release took until the end of the TTL. Neither is a loss.
      const late = this.#timeLeft() <= 0;
      const how = refusalOf(error)?.how; // "" if the server has forgotten the grant
      if (call.mayHaveArrived || (late && (how === "expired" || how === ""))) return;
      this.#lossThrown = true;
      throw error;
    }
  }

  /**
   * A delayed copy of a change must not bring an old value back. The server therefore applies a
   * change only if the grant has not been renewed since a given index.
   */
  async #sendValue(value: string): Promise<void> {
    const call: Call = this.#session.newCall(this.signal);
    for (let round = 0; ; round++) {
      try {
        const headers = { "X-Leasehold-Unrenewed-Since": String(this.#index) };
        const reply = await this.#session.cluster.call(call, {
          ...api.renew(this, value),
          headers,
        });
        this.confirm(reply, reply.value.ttlMs, reply.value.index);
        return this.check();
      } catch (error) {
        const refusal = refusalOf(error);
        if (refusal && error instanceof LeaseLost) this.lose(error.code, error.message, refusal);
        this.check();
        if (refusal?.code === "renewed") {
          this.#index = Math.max(this.#index, refusal.index);
        } else if (refusal && call.mayHaveArrived) {
          const message = `an earlier attempt may have set the value: ${refusal.message}`;
          throw new OutcomeUnknown("outcome_unknown", message, { cause: error });
        } else {
          throw error;
        }
      }
      await sleep(backoff(round), call.signal).catch(() => this.check());
    }
  }
}
