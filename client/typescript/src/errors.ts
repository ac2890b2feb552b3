import { alsoUnavailable } from "./call.js";

/** The base class of every error that this package throws. */
export class LeaseholdError extends Error {
  override name = "LeaseholdError";
  /** The server's error code, or a code of the client such as `closed`. */
  readonly code: string;

  constructor(code: string, message: string, options?: ErrorOptions) {
    super(message, options);
    this.code = code;
  }
}

/** The lease is taken. The code is `held`, `cooling`, `wait_timeout` or `too_many_waiters`. */
export class NotAcquired extends LeaseholdError {
  override name = "NotAcquired";
  /** The current holder, if there is one. */
  readonly holder: string | undefined;
  /** The time after which the lease may be free, if the server knows it. */
  readonly retryAfterMs: number | undefined;

  constructor(
    code: string,
    message: string,
    options?: ErrorOptions & { holder?: string | undefined; retryAfterMs?: number | undefined },
  ) {
    super(code, message, options);
    this.holder = options?.holder;
    this.retryAfterMs = options?.retryAfterMs;
  }
}

/** The lease has ended, and the work that it protected must stop. */
export class LeaseLost extends LeaseholdError {
  override name = "LeaseLost";
}

/** No server could serve the request. No attempt took effect, unless it is `OutcomeUnknown` too. */
export class Unavailable extends LeaseholdError {
  override name = "Unavailable";

  static override [Symbol.hasInstance](value: unknown): boolean {
    if (this === Unavailable && alsoUnavailable.has(value as object)) return true;
    return super[Symbol.hasInstance](value);
  }
}

/**
 * A request was sent, and may or may not have taken effect. If the client had not found its cluster
 * by then, the error is an instance of `Unavailable` too, so test for this class first.
 *
 * If an acquire has made a grant, the client releases that grant in the background or, if the outage
 * lasts, in its next acquire of that name. `close` waits for that release for up to `timeoutMs`.
 */
export class OutcomeUnknown extends LeaseholdError {
  override name = "OutcomeUnknown";
}

/** An argument or the configuration is invalid. */
export class InvalidArgument extends LeaseholdError {
  override name = "InvalidArgument";
}

/** The API key is missing, unknown or not sufficient. */
export class Denied extends LeaseholdError {
  override name = "Denied";
}

/** The events to watch are no longer kept. */
export class Compacted extends LeaseholdError {
  override name = "Compacted";
}
