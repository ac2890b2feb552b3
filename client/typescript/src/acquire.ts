// Acquires leases. One call keeps one request ID through all its retries, so that the server makes
// at most one grant for it. The races:
//
//   - A response is lost. The retry gets the same grant, whose TTL has been running for a while.
//   - A grant is made while the request waits. The client does not know when the TTL began.
//   - The wall clock gains during the request, so the machine may have been suspended.
//     In all three cases, the client renews the grant before it returns the lease.
//   - The grant ends before the client can return it. A wait continues with a new request ID.
//   - The call fails or is cancelled just as the grant is made. Nobody would use that grant, so
//     the client looks the request up and releases it. It never sends the acquire again.
//   - The cluster is unreachable, so that release fails. The client remembers the request, and the
//     next acquire of the name releases the grant instead of waiting for it to expire.
//   - A reclaim replaces a grant of this same client. That grant ends locally (see holdings.ts)
//     before the reclaim is sent, whether it is a lease or still in flight.
//   - A later process with the same holder reclaims the lease in turn. A call reclaims at most one
//     grant, so that the two processes do not keep taking the lease from each other.

import { randomUUID } from "node:crypto";
import * as api from "./api.js";
import type { Call } from "./call.js";
import type { Reply } from "./cluster.js";
import type { Terms } from "./config.js";
import { InvalidArgument, LeaseLost, NotAcquired, OutcomeUnknown, Unavailable } from "./errors.js";
import { type Claim, kindOf } from "./holdings.js";
import { HeldLease, timeLeft } from "./lease.js";
import { RESTORED } from "./pin.js";
import { list } from "./read.js";
import { Renewer } from "./renewer.js";
import { count, refusalOf, text } from "./response.js";
import type { Session } from "./session.js";
import { asksFor, splitSlot } from "./slots.js";
import { backoff, now, sentNow, sleep, wallLead } from "./time.js";
import { describe } from "./transport.js";
import type { LeaseInfo } from "./types.js";
import { type Checker, waitInQueue } from "./wait.js";

/**
 * The pauses before the lookups of an abandoned request. Together they outlast the 5 s for which a
 * new leader keeps the position of a waiter. `close` waits for the first two lookups, and for the
 * others only while the request is queued or the cluster does not respond.
 */
const LOOKUP_PAUSES_MS = [150, 150, 500, 2000, 3000];
const LOOKUPS_BEFORE_CLOSE = 2;
const LOOKUP_TIMEOUT_MS = 4000;
/** Bounds the memory for abandoned requests. The grant of a forgotten request expires by itself. */
const MAX_ABANDONED = 1000;
const RECLAIMED = "this client has reclaimed it";

export class Acquirer {
  /** The names of the requests that may have a grant that nobody uses, by request ID. */
  readonly #abandoned = new Map<string, string>();
  readonly #checkers = new Map<string, Checker>();
  readonly #renewer: Renewer;

  constructor(private readonly session: Session) {
    this.#renewer = new Renewer(session);
  }

  async acquire(name: string, terms: Terms, signal: AbortSignal): Promise<HeldLease> {
    const waitUntil = terms.waitMs > 0 ? now() + terms.waitMs : undefined;
    for (let round = 0; ; round++) {
      const call = this.session.newEndlessCall(signal, `wait for ${name}`);
      call.until = (waitUntil ?? now()) + this.session.timeoutMs;
      if (waitUntil === undefined) call.onOutage = undefined; // the caller gets the error soon
      const body = {
        name,
        holder: this.session.holder,
        request_id: randomUUID(),
        ttl_ms: terms.ttlMs,
        value: terms.value,
        lock_delay_ms: terms.lockDelayMs,
        ...(terms.slots > 0 && { slots: terms.slots }),
      };
      let grant: api.Grant | undefined;
      using claim = this.session.holdings.claim(name);
      try {
        const begun = sentNow();
        const reclaim = terms.reclaim && round === 0;
        const reply = await this.#request(call, claim, body, reclaim, waitUntil);
        grant = reply.value;
        this.session.holdings.sawGrant(grant.name, grant.token, claim);
        // A wait may span several attempts, so it counts from before the first. That is always
        // safe, but may leave too little time.
        const counted = waitUntil === undefined ? reply : { ...reply, ...begun };
        const ageMs = now() - counted.sentAt + Math.max(wallLead() - counted.sentLead, 0);
        const fresh = !grant.replayed && grant.remainingMs > 0 && ageMs <= grant.ttlMs / 10;
        const confirmed = fresh ? counted : await this.#confirm(call, reply);
        return this.#adopt(confirmed, claim, body, signal);
      } catch (error) {
        const mayBeGranted = grant ?? call.mayHaveArrived;
        if (mayBeGranted) void this.session.track(this.#withdraw(body, grant));
        signal.throwIfAborted();
        if ((grant ?? call.unanswered) && !settlesAcquire(error)) {
          const message = `${name} may have been granted: ${describe(error)}`;
          throw new OutcomeUnknown("outcome_unknown", message, { cause: error });
        }
        if (!(error instanceof LeaseLost && now() < (waitUntil ?? 0))) throw error;
      }
      await sleep(backoff(round), signal);
    }
  }

  /** Sends the acquire, and repeats it after the refusals that do not end the call. */
  async #request(
    call: Call,
    claim: Claim,
    body: api.AcquireBody,
    reclaim: boolean,
    waitUntil: number | undefined,
  ): Promise<Reply<api.Grant>> {
    // A reclaim names the grant that it ends, so that a delayed copy cannot end a later grant. It
    // learns the token from the refusal of an ordinary acquire that does not wait. Such a refusal
    // also reveals the grant of an abandoned request.
    const { holdings } = this.session;
    const { name } = body;
    const looksFirst = reclaim || [...this.#abandoned.values()].includes(name);
    let queueUntil = looksFirst && !body.slots ? undefined : waitUntil;
    // With slots, there may be no such refusal, because the acquire would just get another slot.
    if (looksFirst && body.slots) {
      // The lowest slot is chosen first. If it is abandoned, no slot that is in use takes its place.
      if (reclaim) body = await this.#reclaimSlot(call, claim, body);
      await this.#releaseAbandoned(call, body);
    }
    for (let round = 0; ; round++) {
      try {
        return await (queueUntil === undefined
          ? this.session.cluster.call(call, api.acquire(body))
          : waitInQueue(this.session, this.#checkers, call, body, queueUntil));
      } catch (error) {
        const refusal = refusalOf(error);
        if (!refusal || call.signal.aborted) throw error;
        const { code, lease } = refusal;
        const token = code === "held" && lease.holder === body.holder ? count(lease.token) : 0;
        const info = api.parseInfo(lease, count(lease.index));
        if (info?.name === name) holdings.sawState(info, claim);

        if (token && reclaim && !body.reclaim && asksFor(body, name)) {
          holdings.end({ name, token, code: "reclaimed", reason: RECLAIMED }, claim);
          body = { ...body, reclaim: true, reclaim_token: token };
        } else if (token && this.#abandoned.has(text(lease.request_id))) {
          await this.#release({ ...call }, { ...body, token });
          this.#abandoned.delete(text(lease.request_id));
        } else if (lease.state === "shared" && (await this.#releaseAbandoned(call, body))) {
          continue; // a slot of this client may have been in the way
        } else if (queueUntil !== waitUntil && (code === "held" || code === "cooling")) {
          queueUntil = waitUntil; // there is nothing to reclaim
        } else if (code === "wait_timeout" && now() < (waitUntil ?? 0) - 1000) {
          await sleep(backoff(round), call.signal); // the wait was not extended in time
        } else if (refusal.status === 429 && waitUntil === Infinity) {
          call.onOutage?.(error);
          await sleep(backoff(round), call.signal);
        } else {
          throw error;
        }
      }
    }
  }

  /** Releases the grants of a lease's abandoned requests, and reports whether there were any. */
  async #releaseAbandoned(call: Call, { name, holder }: api.AcquireBody): Promise<boolean> {
    let released = false;
    for (const [request_id] of [...this.#abandoned].filter((entry) => entry[1] === name)) {
      const lookUp = api.lookUp({ name, holder, request_id });
      const known = (await this.session.cluster.call({ ...call }, lookUp)).value;
      if (known.state !== "granted") continue;
      await this.#release({ ...call }, { ...known, holder });
      this.#abandoned.delete(request_id);
      released = true;
    }
    return released;
  }

  /** Returns the acquire that replaces the holder's lowest slot, or `body` if there is no such slot. */
  async #reclaimSlot(call: Call, claim: Claim, body: api.AcquireBody): Promise<api.AcquireBody> {
    let lowest: LeaseInfo | undefined;
    for await (const slot of list(this.session, `${body.name}~`, () => ({ ...call }))) {
      if (slot.holder !== body.holder || !asksFor(body, slot.name)) continue;
      if (!lowest || splitSlot(slot.name).slot < splitSlot(lowest.name).slot) lowest = slot;
    }
    if (!lowest) return body;
    const { name, token } = lowest;
    this.session.holdings.end({ name, token, code: "reclaimed", reason: RECLAIMED }, claim);
    return { ...body, reclaim: true, reclaim_token: token };
  }

  /** Renews a grant of unknown age, so that its deadline can count from the renewal. */
  async #confirm(acquire: Call, granted: Reply<api.Grant>): Promise<Reply<api.Grant>> {
    const call = { ...acquire, mayHaveArrived: true }; // the acquire has taken effect
    for (let round = 0; ; round++) {
      const reply = await this.session.cluster.callNow(call, api.renew(granted.value));
      if (reply.life !== granted.life) throw new LeaseLost("restored", RESTORED);
      if (timeLeft(reply.sentAt, reply.sentSleep, reply.value.ttlMs) > 0) return reply;
      await sleep(backoff(round), call.signal);
    }
  }

  /** Turns a grant into a lease, unless the call has ended or the grant is known to have ended. */
  #adopt(
    reply: Reply<api.Grant>,
    { endings }: Claim,
    body: api.AcquireBody,
    signal: AbortSignal,
  ): HeldLease {
    const { name, token, ttlMs } = reply.value;
    const lost = (code: string, reason: string) =>
      new LeaseLost(code, `${name} (token ${token}) is lost: ${reason}`);
    signal.throwIfAborted();
    for (const ending of [endings.get(name), endings.get(kindOf(name))]) {
      if (ending && ending.token >= token) throw lost(ending.code, ending.reason);
    }
    if (reply.life !== this.session.cluster.pin.identity?.life) throw lost("restored", RESTORED);
    const leftMs = timeLeft(reply.sentAt, reply.sentSleep, ttlMs);
    if (leftMs <= 0) throw lost("deadline_passed", "it came too late");

    const lease = new HeldLease(this.session, reply);
    lease.onUnreleased = () => this.#abandon(body);
    this.session.holdings.add(lease);
    this.#renewer.add(lease);
    return lease;
  }

  #abandon({ request_id, name }: api.AcquireBody): void {
    const [oldest = ""] = this.#abandoned.set(request_id, name).keys();
    if (this.#abandoned.size > MAX_ABANDONED) this.#abandoned.delete(oldest);
  }

  /** Releases the grant of an abandoned request, if there is or soon will be such a grant. */
  async #withdraw(body: api.AcquireBody, grant: api.Grant | undefined): Promise<void> {
    const { cluster, closing, stopped } = this.session;
    let failure: unknown; // why the request is not settled yet
    this.#abandon(body);
    for (const [i, pause] of LOOKUP_PAUSES_MS.entries()) {
      const signal = i < LOOKUPS_BEFORE_CLOSE || failure ? stopped : closing;
      try {
        if (i > 0 || !grant) await sleep(pause, signal);
        const call = { signal: stopped, until: now() + LOOKUP_TIMEOUT_MS };
        const { name, state, token } = grant
          ? { ...grant, state: "held" }
          : (await cluster.call(call, api.lookUp(body))).value;
        if (state === "queued") {
          throw new OutcomeUnknown("outcome_unknown", "it is still in the queue");
        }
        this.session.holdings.sawGrant(name, token);
        if (token && state !== "ended") await this.#release(call, { ...body, name, token });
        failure = undefined;
        if (token) break;
      } catch (error) {
        if (signal.aborted) break;
        failure = error;
        if (!(error instanceof Unavailable || error instanceof OutcomeUnknown)) break;
      }
    }
    if (failure) this.session.report(`withdraw an abandoned acquire of ${body.name}`, failure);
    else this.#abandoned.delete(body.request_id);
  }

  async #release(call: Call, grant: api.GrantId): Promise<void> {
    await this.session.cluster.call(call, api.release(grant)).catch((error: unknown) => {
      if (!(error instanceof LeaseLost)) throw error;
    });
  }
}

/**
 * Reports whether an error is true of the whole acquire. Other errors, such as `Denied`, describe
 * only the last request, and say nothing about an earlier attempt.
 */
function settlesAcquire(error: unknown): boolean {
  const types = [NotAcquired, LeaseLost, InvalidArgument, OutcomeUnknown];
  return types.some((type) => error instanceof type);
}
