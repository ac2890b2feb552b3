// Waits in the queue of a lease. A copy is one HTTP request of a waiting acquire. The next copy is
// sent before the latest reaches maxRequestWaitMs, or when a check raises a doubt about it. Closing
// the last connection gives up the position, so the copies overlap:
//
//   older  ├──────────────────────────────┤ closed by the client
//   latest                      ├─overlap─┼────────── …
//
// During the overlap, these races are possible:
//
//   - The lease is granted. The first copy that reports the grant counts, and a check never does.
//   - The older copy fails or is refused. The latest copy takes over.
//   - The latest copy fails. The caller retries while the older copy stays open.
//   - A check fails, perhaps at another node. The caller retries, and the latest copy overlaps too.
//   - A check is late, and another server leads. The request then waits at both (see attempts.ts).

import * as api from "./api.js";
import { type Expect, LATE_MS } from "./attempts.js";
import type { Call } from "./call.js";
import { ATTEMPT_TIMEOUT_MS, type Reply } from "./cluster.js";
import { identityOf, PROBE_TIMEOUT_MS } from "./pin.js";
import { count } from "./response.js";
import type { Session } from "./session.js";
import { now, onAbort, Scope, sleep, waitFor } from "./time.js";
import { describe, Failure, type HttpResponse } from "./transport.js";

const OVERLAP_MS = 5000;
/** With the timeout of a probe, this is less than the 5 s for which a new leader keeps a position. */
const INTERVAL_MS = 2000;
const MIN_INTERVAL_MS = 100;
/** How long a slow leader may take to queue a request. */
const QUEUING_MS = 2000;

interface Waiter {
  body: api.AcquireBody;
  /** The highest term that the checks have shown, or 0. */
  term: number;
  /** When the latest copy was sent. */
  sentAt: number;
  /** Is aborted if the latest copy may not be waiting at the leader. */
  doubt: AbortController;
}

/** Sends an acquire that waits until `waitUntil`, through any number of failovers. */
export async function waitInQueue(
  session: Session,
  checkers: Map<string, Checker>,
  call: Call,
  body: api.AcquireBody,
  waitUntil: number,
): Promise<Reply<api.Grant>> {
  const { cluster, maxRequestWaitMs: limit } = session;
  const overlap = Math.min(OVERLAP_MS, limit / 2);
  using copies = new Scope([call.signal]);
  let olderGrant: { server: string; reply: Reply<api.Grant> } | undefined;
  const onOlderGrant = (server: string, reply: Reply<api.Grant>) => {
    olderGrant = { server, reply };
    copies.abort();
  };

  const granted = await cluster.retry(call, async (server, signal, expect) => {
    using attempt = new Scope([signal]);
    const waiter: Waiter = { body, term: 0, sentAt: now(), doubt: new AbortController() };
    const checker =
      checkers.get(server) ?? new Checker(session, server, () => checkers.delete(server));
    checkers.set(server, checker);
    const begun = now();
    let wasSent = false;
    let failure: Failure | undefined;
    checker.monitor(waiter, attempt.signal, expect).catch((error: unknown) => {
      const reason = `the health check failed (${describe(error)})`;
      const isForeign = error instanceof Failure && error.advice.isForeign;
      const isNew = now() - begun < QUEUING_MS; // quick failures must not accumulate connections
      if (!wasSent || isForeign || isNew) return attempt.abort(new Error(reason));
      failure = new Failure(server, reason, true);
      waiter.doubt.abort();
    });

    for (;;) {
      const left = Math.max(Math.ceil(waitUntil - now()), 1);
      const waitMs = Math.min(left, limit);
      const request = api.acquire({ ...body, wait_ms: waitMs });
      request.onSent = () => (wasSent = true);
      const copy = new Scope([copies.signal]);
      const detach = onAbort(attempt.signal, () => copy.abort(attempt.signal.reason));
      const reply = cluster
        .exchange(server, request, copy.signal, waitMs + ATTEMPT_TIMEOUT_MS)
        .finally(() => copy[Symbol.dispose]());
      await waitFor(reply, waiter.doubt.signal, left > limit ? now() + limit - overlap : Infinity);
      if (copy.signal.aborted) return olderGrant?.reply ?? (await reply);

      detach();
      copy.after(overlap, () => copy.abort());
      reply.then((grant) => onOlderGrant(server, grant)).catch(() => undefined);
      if (failure) throw failure;
      call.mayHaveArrived = cluster.pin.doubt;
      call.unanswered ||= waiter.doubt.signal.aborted;
      waiter.sentAt = now();
      waiter.doubt = new AbortController();
    }
  });
  if (olderGrant) cluster.finder.prefer(olderGrant.server); // the latest server may be silent
  return granted;
}

/**
 * A Checker checks the requests that wait at one server, because a paused server is as silent as a
 * healthy queue. Behind a load balancer, a check may reach another node than the wait, so it looks
 * up one of the requests. Any response passes. The node may lag, so its report only raises a doubt.
 */
export class Checker {
  /** The waiters, in the order of their turns. */
  readonly #waiters = new Set<Waiter>();
  readonly #firstAt = now() + LATE_MS;
  #latest: Promise<HttpResponse | undefined> | undefined;
  /** The time until which waiters share the latest check. */
  #sharedUntil = 0;
  #isGateway = false;
  /** A proxy or a stranger has responded to the latest check, at an address that is not listed. */
  #isAnonymous = false;

  constructor(
    private readonly session: Session,
    private readonly server: string,
    onIdle: () => void,
  ) {
    this.#giveTurns().then(onIdle, onIdle);
  }

  /** Rejects when the server is silent or belongs to another cluster, or when the signal aborts. */
  async monitor(waiter: Waiter, signal: AbortSignal, expect: Expect): Promise<never> {
    const { pin, finder } = this.session.cluster;
    this.#waiters.add(waiter);
    onAbort(signal, () => this.#waiters.delete(waiter));
    await sleep(LATE_MS, signal);
    // While the checks are anonymous, the wait stays open but is late, so the call looks for the leader.
    const check = async () => {
      for (;;) {
        const response = await this.#check();
        if (!this.#isAnonymous) return response;
        await sleep(this.#untilNext(INTERVAL_MS), signal);
      }
    };
    for (;;) {
      const response = await expect(check());
      if (response && identityOf(response)) {
        await pin.check(this.server, response, signal);
        finder.members.learn(this.server, response);
      }
      await sleep(this.#untilNext(INTERVAL_MS), signal);
    }
  }

  /** Adds checks so that every waiter gets its turn. It ends when the last waiter has left. */
  async #giveTurns(): Promise<void> {
    await sleep(LATE_MS, this.session.stopped);
    while (this.#waiters.size > 0) {
      await this.#check().catch(() => undefined); // `monitor` shares a check that stays silent
      const interval = Math.max(INTERVAL_MS / (this.#waiters.size || 1), MIN_INTERVAL_MS);
      await sleep(this.#untilNext(interval), this.session.stopped);
    }
  }

  /** All waiters check at the same moments, so that they share one request. */
  #untilNext(interval: number): number {
    return interval - ((now() - this.#firstAt) % interval);
  }

  async #check(): Promise<HttpResponse | undefined> {
    const [waiter] = this.#waiters;
    if (waiter && now() >= this.#sharedUntil) {
      const nextAt = now() + this.#untilNext(MIN_INTERVAL_MS);
      this.#sharedUntil = Infinity;
      this.#latest = this.#lookUp(waiter).finally(() => (this.#sharedUntil = nextAt));
    }
    return await this.#latest;
  }

  async #lookUp(waiter: Waiter): Promise<HttpResponse | undefined> {
    this.#waiters.delete(waiter);
    this.#waiters.add(waiter);
    const begun = now();
    const lookup = api.lookUp(waiter.body);
    const { pin, finder } = this.session.cluster;
    const path = this.#isAnonymous ? "/livez" : `${lookup.path}&consistency=stale`;
    // A proxy may block lookups, and a gateway keeps a wait while its nodes are silent.
    const probe = pin.probe(this.server, path).then(
      (response) => (identityOf(response) || this.#isAnonymous ? response : pin.probe(this.server)),
      (error: unknown) => {
        if (!this.#isGateway) throw error;
        return pin.probe(this.server);
      },
    );
    const response = await probe.catch((error: unknown): undefined => {
      // A timeout that fires much too late shows that this process was blocked, not the server.
      if (now() - begun < (this.#isGateway ? 2 : 1) * PROBE_TIMEOUT_MS + 250) throw error;
    });
    this.#isAnonymous =
      !!response && !identityOf(response) && !finder.members.isListed(this.server);
    this.#isGateway ||= response?.header("x-leasehold-gateway") === "true";
    const found = response?.status === 200 && lookup.parse(response.json);
    if (!found) return response;

    if (found.state !== "queued" && begun >= waiter.sentAt + QUEUING_MS) {
      // A node that is cut off or is catching up may not know the request.
      const { doubt } = waiter;
      if ((await pin.probe(this.server, "/readyz")).status !== 503) doubt.abort();
    }
    const term = count(Number(response.header("x-leasehold-term")));
    for (const each of this.#waiters) {
      if (each.term > 0 && term > each.term) each.doubt.abort();
      each.term = Math.max(each.term, term);
    }
    return response;
  }
}
