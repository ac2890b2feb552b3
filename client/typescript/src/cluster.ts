// Sends requests to the cluster: finds the leader, retries, and decides which responses to believe.

import { type LeaseholdError, OutcomeUnknown, Unavailable } from "./errors.js";
import { Gate } from "./gate.js";
import { type Identity, identityOf, type Pin } from "./pin.js";
import { count, fields, publicError, readJson, Refusal, text } from "./response.js";
import { backoff, now, Scope, waitFor } from "./time.js";
import { Failure, type HttpRequest, type HttpResponse, type Transport } from "./transport.js";

/** Limits one attempt, because a paused node accepts a request and never responds. */
export const ATTEMPT_TIMEOUT_MS = 3000;
/** How long `race` waits for the presumed leader before it also tries the other servers. */
const HEDGE_DELAY_MS = 300;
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

export interface Reply<T> extends Identity {
  value: T;
  /** The time just before the successful attempt was sent. */
  sentAt: number;
}

/** A Call is the state that the attempts of one operation share. */
export interface Call {
  signal: AbortSignal;
  /** The time at which to give up. */
  until: number;
  /** Becomes true when a write has failed in such a way that it may have taken effect. */
  mayHaveArrived?: boolean;
  /** Is like `mayHaveArrived`, but ignores redirects, which nearly always precede the queue. */
  unanswered?: boolean;
  /** Is called after each round of failures during an outage. */
  onOutage?: ((error: unknown) => void) | undefined;
}

type Attempt<T> = (server: string, signal: AbortSignal) => Promise<T>;

export class Cluster {
  /** The order in which to try the servers. It may include one leader that is not listed. */
  #order: readonly string[];
  readonly #gate = new Gate(MAX_CONCURRENT_CALLS);

  constructor(
    private readonly transport: Transport,
    private readonly servers: readonly string[],
    readonly pin: Pin,
  ) {
    this.#order = servers;
  }

  /** Waits for its turn, and then sends a request until it succeeds or is refused. */
  async call<T>(call: Call, request: Request<T>): Promise<Reply<T>> {
    using permit = await this.#gate.enter(call.signal, call.until);
    call.signal.throwIfAborted();
    if (!permit) throw this.#outage(call, [new Error("earlier calls took all the time")]);
    return await this.callNow(call, request);
  }

  /** Is like `call`, for a request that must not queue behind other calls. */
  callNow<T>(call: Call, request: Request<T>): Promise<Reply<T>> {
    return this.retry(call, (server, signal) => this.exchange(server, request, signal));
  }

  /** Makes attempts at one server after the other, as long as they end with a Failure. */
  async retry<T>(call: Call, attempt: Attempt<T>): Promise<T> {
    using scope = new Scope([call.signal], call.until);
    const ended = () => scope.signal.aborted;
    const failures = new Map<string, Failure>(); // the latest for each server in #order
    let reportAt = now() + REPORT_INTERVAL_MS;

    for (let round = 0; !ended(); round++) {
      if (!this.pin.identity) await this.#choose(scope.signal);
      // A redirect may lead to a server before its turn. If that server is paused, a second attempt
      // would cost a waiter its position.
      const failed = new Set<string>();
      for (const server of this.pin.identity ? this.#order : []) {
        if (ended()) break;
        if (failed.has(server)) continue;
        const begun = now();
        try {
          return await this.#visit(server, call, scope.signal, attempt);
        } catch (error) {
          if (!(error instanceof Failure)) throw error;
          failures.set(server, error);
          failed.add(error.server);
        }
        // An attempt that lasted this long was waiting at a healthy server, so the outage is new.
        if (now() - begun > REPORT_INTERVAL_MS) [round, reportAt] = [0, now() + REPORT_INTERVAL_MS];
      }
      if (now() >= reportAt && !ended()) {
        call.onOutage?.(this.#outage(call, [...failures.values()]));
      }
      await waitFor(undefined, scope.signal, now() + backoff(round));
    }
    call.signal.throwIfAborted();
    throw this.#outage(call, [...failures.values()]);
  }

  /**
   * Sends a request to the presumed leader and, if that fails or is slow, to all other servers.
   * The first success wins. The request must be safe to apply several times.
   */
  async race<T>(call: Call, request: Request<T>): Promise<Reply<T>> {
    using scope = new Scope([call.signal], call.until);
    const attempt: Attempt<Reply<T>> = (server, signal) =>
      this.exchange(server, request, signal, Infinity);
    let first: Promise<Reply<T>> | undefined;
    const attempts = this.#order.map(async (server) => {
      if (!first) return (first = this.#visit(server, call, scope.signal, attempt));
      const failed = new Promise((resolve) => void first?.catch(resolve));
      await waitFor(failed, scope.signal, now() + HEDGE_DELAY_MS);
      return this.#visit(server, call, scope.signal, attempt);
    });
    try {
      return await Promise.any(attempts);
    } catch (error) {
      const errors = (error as AggregateError).errors as Error[];
      throw errors.find((each) => !(each instanceof Failure)) ?? this.#outage(call, errors);
    }
  }

  /** Makes one attempt at one server. It rejects with a Failure, or with the error of a refusal. */
  async exchange<T>(
    server: string,
    request: Request<T>,
    signal: AbortSignal,
    timeoutMs = ATTEMPT_TIMEOUT_MS,
  ): Promise<Reply<T>> {
    const sentAt = now();
    using scope = new Scope([signal], sentAt + timeoutMs);
    try {
      const { response, identity } = await this.open(server, request, scope.signal);
      const value = request.parse(await readJson(server, response));
      if (value !== undefined) return { ...identity, value, sentAt };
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
    const headers = { ...request.headers, "X-Leasehold-Cluster": this.pin.identity?.cluster ?? "" };
    const response = await this.transport.send(server, { ...request, headers }, signal);
    const { status } = response;
    const identity = identityOf(response);
    if (!identity) {
      // A node that has not joined a cluster applies nothing. A proxy may have passed the request on.
      const isNode = response.header("x-leasehold-node") !== undefined;
      throw new Failure(server, `status ${status}, but not from a member of a cluster`, !isNode);
    }
    if (identity.cluster !== this.pin.identity?.cluster) {
      throw new Failure(server, "belongs to another cluster", status !== 421);
    }
    if (identity.life !== this.pin.identity.life) {
      void this.pin.vote();
      throw new Failure(server, "belongs to another life of the cluster", true);
    }
    if (status === 200) return { response, identity };

    const problem = fields(await readJson(server, response));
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
    // A waiting acquire may have been queued before the node lost its leadership.
    const waited = count(fields(request.body).wait_ms) > 0;
    const mayHaveArrived = waited || ![307, 408, 421, 503].includes(status);
    throw new Failure(server, detail, mayHaveArrived, redirectOf(server, response));
  }

  /** Moves a server to the end of the order. */
  avoid(server: string): void {
    if (!this.#order.includes(server)) return;
    this.#order = [...this.#order.filter((other) => other !== server), server];
  }

  #prefer(server: string): void {
    if (this.#order[0] === server) return;
    const others = this.#order.filter((other) => other !== server && this.servers.includes(other));
    this.#order = [server, ...others];
  }

  async #choose(signal: AbortSignal): Promise<void> {
    await waitFor(this.pin.vote(), signal);
    const [fastest] = this.pin.voters;
    if (fastest) this.#prefer(fastest);
  }

  /** Makes an attempt, follows at most one redirect, and remembers which server has responded. */
  async #visit<T>(
    server: string,
    call: Call,
    signal: AbortSignal,
    attempt: Attempt<T>,
  ): Promise<T> {
    for (let redirected = false; ; redirected = true) {
      try {
        const result = await attempt(server, signal);
        this.#prefer(server);
        return result;
      } catch (error) {
        if (!(error instanceof Failure)) {
          this.#prefer(server); // a refusal
          throw error;
        }
        call.mayHaveArrived ||= error.mayHaveArrived;
        call.unanswered ||= error.mayHaveArrived && !error.redirect;
        if (!signal.aborted) this.avoid(server);
        if (redirected || !error.redirect) throw error;
        server = error.redirect;
      }
    }
  }

  #outage(call: Call, failures: Error[]): LeaseholdError {
    const reasons = new Set(failures.map((failure) => failure.message));
    const reason = [...reasons].join("; ") || this.pin.problem;
    const options = { cause: failures.at(-1) };
    if (call.mayHaveArrived) {
      const message = `the request may or may not have taken effect: ${reason}`;
      return new OutcomeUnknown("outcome_unknown", message, options);
    }
    return new Unavailable("unavailable", `no server could serve the request: ${reason}`, options);
  }
}

/** Returns the origin to which a response redirects, unless that would give up TLS. */
function redirectOf(server: string, response: HttpResponse): string | undefined {
  const url = response.status === 307 ? URL.parse(response.header("location") ?? "") : null;
  const allowed = server.startsWith("https:") ? ["https:"] : ["http:", "https:"];
  return url && allowed.includes(url.protocol) ? url.origin : undefined;
}
