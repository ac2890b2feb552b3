// Sends a request to one server, and from there to the leader that a redirect or a probe names. A
// late attempt stays open, so several can be open, but only one for each address. The races:
//
//   - A result or a refusal ends the other attempts. They may have taken effect, so the call learns
//     how each of them has ended before it continues. Only a result ends a final renewal.
//   - A copy is refused as "overloaded". The other attempts stay open, and no further copy follows
//     a probe until the pause has passed.
//   - Two attempts end at the same moment. A result counts before a refusal, so no grant is dropped.
//   - An answer or a redirect comes after the end. Nothing more is sent.

import type { Call } from "./call.js";
import type { Finder } from "./finder.js";
import { addressOf } from "./resolver.js";
import { now, Scope } from "./time.js";
import { Failure } from "./transport.js";

export const LATE_MS = 300;

export type Attempt<T> = (server: string, signal: AbortSignal) => Promise<T>;

/**
 * Returns the result, or throws the refusal, or else the Failure of the last attempt to end. It adds
 * the servers at which an attempt has failed to `failed`.
 */
export async function pursue<T>(
  finder: Finder,
  call: Call,
  attempt: Attempt<T>,
  first: string,
  failed: Set<string>,
): Promise<T> {
  using scope = new Scope([call.signal], call.until);
  const open = new Map<string, Promise<void>>();
  const outcome: { result?: { value: T }; refusal?: unknown; failure?: unknown } = {};
  let pausedUntil = 0;

  function send(server: string, hop?: "redirected"): void {
    if (scope.signal.aborted || open.has(addressOf(server))) return;
    open.set(addressOf(server), visit(server, hop));
  }

  async function visit(server: string, hop?: "redirected"): Promise<void> {
    try {
      const value = await findLeaderWhileLate(server, attempt(server, scope.signal));
      outcome.result ??= { value };
    } catch (error) {
      if (error instanceof Failure) return fail(server, error, hop);
      outcome.refusal ??= error;
      if (call.renewal?.isFinal) return void failed.add(server);
    } finally {
      open.delete(addressOf(server));
    }
    if (!scope.signal.aborted) finder.prefer(server);
    scope.abort();
  }

  function fail(server: string, failure: Failure, hop?: "redirected"): void {
    const { redirect, pauseMs, isForeign } = failure.advice;
    outcome.failure = failure;
    failed.add(server);
    if (failure.mayHaveArrived && call.mayHaveArrived !== true) {
      call.mayHaveArrived = isForeign ? "outside" : finder.pin.doubt;
    }
    if (failure.mayHaveArrived && !redirect) call.unanswered = true;
    if (scope.signal.aborted) return;
    if (pauseMs) {
      pausedUntil = now() + pauseMs;
      finder.prefer(server);
    } else finder.avoid(server);
    if (redirect && !hop) send(redirect, "redirected");
  }

  /** A wait is never late, and a final renewal already waits at every server. */
  async function findLeaderWhileLate(server: string, response: Promise<T>): Promise<T> {
    if (call.waits || call.renewal?.isFinal) return await response;
    using pending = new Scope([scope.signal], call.renewal?.repeatAt);
    const lateMs = Math.min(LATE_MS, ((call.renewal?.deadline ?? call.until) - now()) / 4);
    const onAnswer = (leader: string) => now() >= pausedUntil && send(leader);
    finder.askWhileLate(server, lateMs, pending.signal, onAnswer).catch(() => undefined);
    return await response;
  }

  open.set(addressOf(first), visit(first));
  if (call.renewal?.isFinal) for (const server of finder.order) send(server);
  while (open.size > 0) await Promise.all(open.values());
  if (outcome.result) return outcome.result.value;
  const error: unknown = outcome.refusal ?? outcome.failure;
  throw error;
}
