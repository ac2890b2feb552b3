// Sends requests to the cluster: retries them, and decides which responses to believe.

import { type Attempt, pursue } from "./attempts.js";
import { alsoUnavailable, type Call } from "./call.js";
import { type LeaseholdError, OutcomeUnknown, Unavailable } from "./errors.js";
import type { Finder } from "./finder.js";
import { Gate } from "./gate.js";
import type { Identity, Pin } from "./pin.js";
import type { Resolver } from "./resolver.js";
import { count, fields, publicError, readJson, redirectOf, Refusal, text } from "./response.js";
import { backoff, now, Scope, type Sent, sentNow, waitFor } from "./time.js";
import { Failure, type HttpRequest, type HttpResponse, type Transport } from "./transport.js";

/** Limits one attempt, because a paused node accepts a request and never responds. */
export const ATTEMPT_TIMEOUT_MS = 3000;
/** The pause after `overloaded` if the server states none. */
const OVERLOAD_PAUSE_MS = 1000;
/** How long an outage lasts before it is reported, and the time between two reports. */
export const REPORT_INTERVAL_MS = 5000;
/**
 * Each call needs a connection. Thousands of new connections would make every attempt time out,
 * and the retries would make that worse. Renewals, waits and watches are not limited.
 */
const MAX_CONCURRENT_CALLS = 64;

export interface Request<T> extends HttpRequest {
  /** Returns the result, or undefined if the body of a 200 response does not fit the request. */
  parse(body: unknown): T | undefined;
}

/** The result of a request, and the clocks just before its successful attempt was sent. */
export interface Reply<T> extends Identity, Sent {
  value: T;
}

export class Cluster {
  readonly #gate = new Gate(MAX_CONCURRENT_CALLS);
  /** An overloaded leader still serves releases, while the calls that it refuses keep their turns. */
  readonly #releaseGate = new Gate(MAX_CONCURRENT_CALLS);

  constructor(
    private readonly transport: Transport,
    private readonly resolver: Resolver,
    readonly pin: Pin,
    readonly finder: Finder,
  ) {}

  /** Waits for its turn, and then sends a request until it succeeds or is refused. */
  async call<T>(call: Call, request: Request<T>): Promise<Reply<T>> {
    const gate = request.path === "/v1/release" ? this.#releaseGate : this.#gate;
    using permit = await gate.enter(call.signal, call.until);
    call.signal.throwIfAborted();
    if (!permit) throw this.#outage(call, [new Error("earlier calls took all the time")]);
    return await this.callNow(call, request);
  }

  /** Is like `call`, for a request that must not queue behind other calls. */
  callNow<T>(call: Call, request: Request<T>): Promise<Reply<T>> {
    const timeoutMs = call.renewal ? Infinity : ATTEMPT_TIMEOUT_MS;
    return this.retry(call, (server, signal, expect) =>
      expect(this.exchange(server, request, signal, timeoutMs)),
    );
  }

  /** Makes attempts at one server after the other, as long as they end with a Failure. */
  async retry<T>(call: Call, attempt: Attempt<T>): Promise<T> {
    const calledAt = now();
    // This also lets the caller's code finish, which may block or abort, before a request is made.
    await waitFor(Promise.any(this.resolver.firstLookups), call.signal, call.until);
    if (now() >= call.until) throw this.#outage(call, []);
    call.until += now() - calledAt; // a redirect may need a second slow lookup
    const { signal, until } = call;
    const ended = () => signal.aborted || now() >= until;
    const failures = new Map<string, Failure>(); // the latest for each server in the order
    let reportAt = now() + REPORT_INTERVAL_MS;

    for (let round = 0; !ended(); round++) {
      if (this.pin.needsVote) await waitFor(this.pin.vote(), signal, until);
      let pause = backoff(round);
      // A redirect may lead to a server before its turn. If that server is paused, a second attempt
      // would cost a waiter its position.
      const failed = new Set<string>();
      for (const server of this.finder.order) {
        if (ended() || this.pin.needsVote) break;
        if (failed.has(server) || !this.finder.members.uses(server)) continue;
        const begun = now();
        try {
          return await pursue(this.finder, call, attempt, server, failed);
        } catch (error) {
          if (!(error instanceof Failure)) throw error;
          // The end of the call says less than an earlier failure, such as an invalid certificate.
          if (!ended() || !failures.has(server)) failures.set(server, error);
          if (error.advice.pauseMs) {
            pause = error.advice.pauseMs;
            break; // this server leads, and is now the first in the order
          }
        }
        // An attempt that lasted this long was waiting at a healthy server, so the outage is new.
        if (now() - begun > REPORT_INTERVAL_MS) [round, reportAt] = [0, now() + REPORT_INTERVAL_MS];
      }
      if (call.renewal || ended()) break;
      if (now() >= reportAt) call.onOutage?.(this.#outage(call, [...failures.values()]));
      await waitFor(undefined, signal, Math.min(now() + pause, until));
    }
    signal.throwIfAborted();
    throw this.#outage(call, [...failures.values()]);
  }

  /** Makes one attempt at one server. It rejects with a Failure, or with the error of a refusal. */
  async exchange<T>(
    server: string,
    request: Request<T>,
    signal: AbortSignal,
    timeoutMs = ATTEMPT_TIMEOUT_MS,
  ): Promise<Reply<T>> {
    const sent = sentNow();
    using scope = new Scope([signal], sent.sentAt + timeoutMs);
    try {
      const { response, identity } = await this.open(server, request, scope.signal);
      const value = request.parse(await readJson(server, response));
      if (value !== undefined) return { ...identity, ...sent, value };
      throw new Failure(server, "the response does not fit the request", true);
    } catch (error) {
      if (error instanceof Failure && !request.body) error.mayHaveArrived = false; // only a read
      throw error;
    }
  }

  /** Sends a request, and returns the unread response if it is a 200 from the right cluster. */
  async open(
    server: string,
    request: HttpRequest,
    signal: AbortSignal,
  ): Promise<{ response: HttpResponse; identity: Identity }> {
    const wasSettled = this.pin.identity !== undefined;
    const headers = { ...request.headers, ...this.pin.headers };
    const response = await this.pin.send(server, { ...request, headers }, signal);
    const { status } = response;
    request.onStatus?.(status);
    const identity = await this.pin.check(server, response, signal);
    this.finder.members.learn(server, response);
    if (status === 200) return { response, identity };

    const problem = fields(await this.pin.read(server, response));
    if (status === 421 && !wasSettled) return this.open(server, request, signal); // after the vote
    const code = text(problem.code);
    const detail = this.transport.redact(text(problem.detail)) || code;
    if (!code) throw new Failure(server, `status ${status} without an error code`, true);
    if (status >= 400 && status < 500 && status !== 408 && status !== 421) {
      const index = count(Number(response.header("x-leasehold-index")));
      const refusal = new Refusal(
        detail,
        status,
        code,
        fields(problem.lease),
        text(problem.how),
        index,
      );
      throw publicError(refusal, count(problem.retry_after_ms));
    }
    if (status === 503 && code === "overloaded") {
      const retryAfterMs = count(problem.retry_after_ms) || OVERLOAD_PAUSE_MS;
      throw new Failure(server, detail, false, { pauseMs: retryAfterMs * (0.5 + Math.random()) });
    }
    // A waiting acquire may have been queued before the node lost its leadership.
    const waited = count(fields(request.body).wait_ms) > 0;
    const mayHaveArrived = waited || ![307, 408, 421, 503].includes(status);
    throw new Failure(server, detail, mayHaveArrived, { redirect: redirectOf(server, response) });
  }

  #outage(call: Call, failures: Error[]): LeaseholdError {
    const reasons = new Set([...this.resolver.delays, ...failures.map(({ message }) => message)]);
    if (this.pin.needsVote) reasons.add(this.pin.problem);
    const reason = [...reasons].join("; ") || "no server has responded";
    const options = { cause: failures.at(-1) };
    if (call.mayHaveArrived) {
      const message = `the request may or may not have taken effect: ${reason}`;
      const error = new OutcomeUnknown("outcome_unknown", message, options);
      if (call.mayHaveArrived === "outside") alsoUnavailable.add(error);
      return error;
    }
    return new Unavailable("unavailable", `no server could serve the request: ${reason}`, options);
  }
}
