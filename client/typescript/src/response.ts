// Reads the bodies of responses. A body may come from a proxy or from another service, so no field
// is trusted to exist or to have the right type.

import * as errors from "./errors.js";
import { describe, Failure, type HttpResponse } from "./transport.js";

/** The largest response of a node is a page of a list. */
const MAX_BODY_BYTES = 8 << 20;

export type Fields = Partial<Record<string, unknown>>;

export function fields(value: unknown): Fields {
  return typeof value === "object" && value !== null ? value : {};
}

/** Returns a string, or "" for anything else. */
export function text(value: unknown): string {
  return typeof value === "string" ? value : "";
}

/** Returns a positive integer, or 0 for anything else. */
export function count(value: unknown): number {
  return typeof value === "number" && Number.isSafeInteger(value) && value > 0 ? value : 0;
}

/** Returns undefined if the text is not JSON. */
export function parseJson(json: string): unknown {
  try {
    return JSON.parse(json);
  } catch {
    return undefined;
  }
}

export async function readJson(server: string, response: HttpResponse): Promise<unknown> {
  const chunks: Uint8Array[] = [];
  let size = 0;
  try {
    for await (const chunk of response.body) {
      size += chunk.length;
      if (size > MAX_BODY_BYTES) throw new Error("the body is too large");
      chunks.push(chunk);
    }
  } catch (error) {
    throw new Failure(server, `incomplete response: ${describe(error)}`, true);
  }
  return parseJson(Buffer.concat(chunks).toString());
}

/** A Refusal is a response that a retry would not change. It is the cause of a public error. */
export class Refusal extends Error {
  constructor(
    detail: string,
    readonly status: number,
    readonly code: string,
    /** The state of the lease, as far as the response reports it. */
    readonly lease: Fields,
    /** How the grant ended, such as "expired", if that is the reason for the refusal. */
    readonly how: string,
    /** The log index at which the request was refused. */
    readonly index: number,
  ) {
    super(detail);
  }
}

export function refusalOf(error: unknown): Refusal | undefined {
  return error instanceof Error && error.cause instanceof Refusal ? error.cause : undefined;
}

/**
 * Reports whether a server has refused the key or the lack of TLS. At a spare, that is only a
 * failure, because a listed server may be a proxy that adds the key or TLS.
 */
export function rejectsClient(status: number, code: unknown): boolean {
  return status === 401 || code === "tls_required";
}

/** Reports whether an error code of the server means that a grant has ended. */
export function isLoss(code: unknown): boolean {
  return code === "lease_lost" || code === "not_holder" || code === "request_ended";
}

/** Maps a refusal to the error that the program sees. */
export function publicError(cause: Refusal, retryAfterMs: number): errors.LeaseholdError {
  const { status, code, message, lease } = cause;
  if (["held", "cooling", "wait_timeout", "too_many_waiters"].includes(code)) {
    return new errors.NotAcquired(code, message, {
      cause,
      holder: text(lease.holder) || undefined,
      retryAfterMs: retryAfterMs || undefined,
    });
  }
  let type = errors.LeaseholdError;
  if (isLoss(code)) type = errors.LeaseLost;
  if (code === "compacted") type = errors.Compacted;
  if (status === 400 || status === 413) type = errors.InvalidArgument;
  if (status === 401 || status === 403) type = errors.Denied;
  return new type(code, message, { cause });
}

/** Returns the origin to which a response redirects, unless that would give up TLS. */
export function redirectOf(server: string, response: HttpResponse): string | undefined {
  const url = response.status === 307 ? URL.parse(response.header("location") ?? "") : null;
  const allowed = server.startsWith("https:") ? ["https:"] : ["http:", "https:"];
  return url && allowed.includes(url.protocol) ? url.origin : undefined;
}
