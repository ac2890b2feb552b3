// Acquires leases. One call keeps one request ID through all its retries, so that the server makes
// at most one grant for it. The races:
//
//   - A response is lost. The retry gets the same grant, whose TTL has been running for a while.
//   - A grant is made while the request waits. The client does not know when the TTL began.
//     In both cases, the client renews the grant before it returns the lease.
//   - The grant ends before the client can return it. A wait continues with a new request ID.
//   - The call fails or is cancelled just as the grant is made. Nobody would use that grant, so
//     the client looks the request up and releases it. It never sends the acquire again.
//   - A reclaim replaces a grant of this same client. Before the reclaim is sent, the lease ends,
//     or, if the grant is still in flight, its request is marked so that no lease is returned.
//   - A later process with the same holder reclaims the lease in turn. A call reclaims at most one
//     grant, so that the two processes do not keep taking the lease from each other.

import { randomUUID } from "node:crypto";
import * as api from "./api.js";
import type { Call, Reply } from "./cluster.js";
import type { Terms } from "./config.js";
import { LeaseLost, OutcomeUnknown, Unavailable } from "./errors.js";
import { deadline, HeldLease } from "./lease.js";
import { Renewer } from "./renewer.js";
import { count, refusalOf, text } from "./response.js";
import type { Session } from "./session.js";
import { backoff, now, onAbort, sleep } from "./time.js";
import { waitInQueue } from "./wait.js";

/**
 * The pauses before the lookups of an abandoned request. Together they outlast the 5 s for which a
 * new leader keeps the position of a waiter. `close` waits for the first two lookups, and for the
 * others only while the request is queued or the cluster does not respond.
 */
const LOOKUP_PAUSES_MS = [150, 150, 500, 2000, 3000];
const LOOKUPS_BEFORE_CLOSE = 2;
const LOOKUP_TIMEOUT_MS = 4000;

export class Acquirer {
  /** The live leases, by name. */
  readonly leases = new Map<string, HeldLease>();
  /** The requests that may have a grant but have no lease, by ID. */
  readonly #requests = new Map<string, "pending" | "reclaimed" | "abandoned">();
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
      };
      let grant: api.Grant | undefined;
      this.#requests.set(body.request_id, "pending");
      try {
        const begun = now();
        const reply = await this.#request(call, body, terms.reclaim && round === 0, waitUntil);
        grant = reply.value;
        // A wait may span several attempts, so it counts from before the first. That is always
        // safe, but may leave too little time.
        const sentAt = waitUntil === undefined ? reply.sentAt : begun;
        const fresh =
          !grant.replayed && grant.remainingMs > 0 && now() - sentAt <= grant.ttlMs / 10;
        const confirmed = fresh ? { ...reply, sentAt } : await this.#confirm(call, reply);
        return this.#adopt(confirmed, body.request_id, signal);
      } catch (error) {
        this.#requests.delete(body.request_id);
        if (grant ?? call.mayHaveArrived) void this.session.track(this.#withdraw(body, grant));
        signal.throwIfAborted();
        if (!(error instanceof LeaseLost && now() < (waitUntil ?? 0))) throw error;
      }
      await sleep(backoff(round), signal);
    }
  }

  /** Sends the acquire, and repeats it after the refusals that do not end the call. */
  async #request(
    call: Call,
    body: api.AcquireBody,
    reclaim: boolean,
    waitUntil: number | undefined,
  ): Promise<Reply<api.Grant>> {
    // A reclaim names the grant that it ends, so that a delayed copy cannot end a later grant. It
    // learns the token from the refusal of an ordinary acquire that does not wait.
    let queueUntil = reclaim ? undefined : waitUntil;
    for (let round = 0; ; round++) {
      try {
        return await (queueUntil === undefined
          ? this.session.cluster.call(call, api.acquire(body))
          : waitInQueue(this.session, call, body, queueUntil));
      } catch (error) {
        const refusal = refusalOf(error);
        if (!refusal || call.signal.aborted) throw error;
        const { code, lease } = refusal;
        const token = code === "held" && lease.holder === body.holder ? count(lease.token) : 0;
        const requestId = text(lease.request_id);
        const own = this.#requests.get(requestId);

        if (token && reclaim && !body.reclaim) {
          if (own === "pending") this.#requests.set(requestId, "reclaimed");
          const older = this.leases.get(body.name);
          if (older?.token === token) older.lose("reclaimed", "this client has reclaimed it");
          body = { ...body, reclaim: true, reclaim_token: token };
        } else if (token && own === "abandoned") {
          await this.#release({ ...call }, { ...body, token }); // left over from an earlier call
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

  /** Renews a grant of unknown age, so that its deadline can count from the renewal. */
  async #confirm(acquire: Call, granted: Reply<api.Grant>): Promise<Reply<api.Grant>> {
    const call = { ...acquire, mayHaveArrived: true }; // the acquire has taken effect
    for (let round = 0; ; round++) {
      const reply = await this.session.cluster.callNow(call, api.renew(granted.value));
      if (reply.life !== granted.life) {
        throw new LeaseLost("restored", "the cluster was restored from a backup");
      }
      if (now() < deadline(reply.sentAt, reply.value.ttlMs)) return reply;
      await sleep(backoff(round), call.signal);
    }
  }

  /** Turns a grant into a lease, unless the call has ended or the grant is known to have ended. */
  #adopt(reply: Reply<api.Grant>, requestId: string, signal: AbortSignal): HeldLease {
    const { name, token } = reply.value;
    if (this.#requests.get(requestId) === "reclaimed") {
      throw new LeaseLost("reclaimed", `this client has reclaimed ${name} in another call`);
    }
    // A name has one live grant, so the grant with the lower token has ended.
    const other = this.leases.get(name);
    const newer = "this client has received a newer grant";
    if (other && other.token > token) throw new LeaseLost("lease_lost", `${newer} of ${name}`);
    other?.lose("lease_lost", newer);
    signal.throwIfAborted(); // comes last, because a loss runs the listeners of the program

    const lease = new HeldLease(this.session, reply);
    lease.signal.throwIfAborted();
    this.#requests.delete(requestId);
    this.leases.set(lease.name, lease);
    onAbort(lease.signal, () => this.leases.delete(lease.name));
    this.#renewer.add(lease);
    return lease;
  }

  /** Releases the grant of an abandoned request, if there is or soon will be such a grant. */
  async #withdraw(body: api.AcquireBody, grant: api.Grant | undefined): Promise<void> {
    const { cluster, closing, stopped } = this.session;
    let failure: unknown; // why the request is not settled yet
    this.#requests.set(body.request_id, "abandoned");
    for (const [i, pause] of LOOKUP_PAUSES_MS.entries()) {
      const signal = i < LOOKUPS_BEFORE_CLOSE || failure ? stopped : closing;
      try {
        if (i > 0 || !grant) await sleep(pause, signal);
        const call = { signal: stopped, until: now() + LOOKUP_TIMEOUT_MS };
        const { state, token } = grant
          ? { state: "held", token: grant.token }
          : (await cluster.call(call, api.lookUp(body))).value;
        if (state === "queued") {
          throw new OutcomeUnknown("outcome_unknown", "it is still in the queue");
        }
        if (token && state !== "ended") await this.#release(call, { ...body, token });
        failure = undefined;
        if (token) break;
      } catch (error) {
        if (signal.aborted) break;
        failure = error;
        if (!(error instanceof Unavailable || error instanceof OutcomeUnknown)) break;
      }
    }
    this.#requests.delete(body.request_id);
    if (failure) this.session.report(`withdraw an abandoned acquire of ${body.name}`, failure);
  }

  async #release(call: Call, grant: api.GrantId): Promise<void> {
    await this.session.cluster.call(call, api.release(grant)).catch((error: unknown) => {
      if (!(error instanceof LeaseLost)) throw error;
    });
  }
}
