// Waits in the queue of a lease at one server.
//
// One request waits for at most maxRequestWaitMs. The server keeps a position until the longest
// wait of all connections with the same request ID has ended, so a longer wait overlaps them:
//
//   current ├─────────────── limit ───────────────┤ closed by the client
//   next                                ├─overlap─┼────────── limit ─── …
//
// During the overlap, these races are possible:
//
//   - The lease is granted. Both connections report the same grant, and the first report counts.
//   - The next connection fails. The current connection keeps the position while it is retried.
//   - The current connection fails. The next connection takes over.
//   - Both fail, or the server stops responding to probes. The caller retries at another server.
//   - A probe is late, and another server leads. The request then waits at both (see attempts.ts).

import * as api from "./api.js";
import { type Expect, LATE_MS } from "./attempts.js";
import type { Call } from "./call.js";
import { ATTEMPT_TIMEOUT_MS, type Reply } from "./cluster.js";
import { identityOf, type Pin, PROBE_TIMEOUT_MS } from "./pin.js";
import type { Session } from "./session.js";
import { backoff, now, Scope, sleep, waitFor } from "./time.js";
import { describe } from "./transport.js";

const OVERLAP_MS = 5000;
/** With the timeout of a probe, this is less than the 5 s for which a new leader keeps a position. */
const PROBE_INTERVAL_MS = 2000;

interface Connection {
  reply: Promise<Reply<api.Grant>>;
  state: "open" | "granted" | "failed";
  /** When to open the next connection, or Infinity if this connection covers the whole wait. */
  extendAt: number;
  scope: Scope;
}

function hasEnded(connection: Connection): boolean {
  return connection.state !== "open";
}

/** Sends an acquire that waits until `waitUntil`, through any number of failovers. */
export function waitInQueue(
  session: Session,
  call: Call,
  body: api.AcquireBody,
  waitUntil: number,
): Promise<Reply<api.Grant>> {
  const { cluster, maxRequestWaitMs: limit } = session;
  const overlap = Math.min(OVERLAP_MS, limit / 2);

  return cluster.retry(call, async (server, signal, expect) => {
    using attempt = new Scope([signal]);
    probeUntilSilent(cluster.pin, server, attempt.signal, expect).catch((error: unknown) =>
      attempt.abort(new Error(`the health check failed (${describe(error)})`)),
    );

    const connect = (): Connection => {
      const left = Math.max(Math.ceil(waitUntil - now()), 1);
      const waitMs = Math.min(left, limit);
      const request = api.acquire({ ...body, wait_ms: waitMs });
      const scope = new Scope([attempt.signal]);
      const reply = cluster.exchange(server, request, scope.signal, waitMs + ATTEMPT_TIMEOUT_MS);
      const extendAt = left > limit ? now() + limit - overlap : Infinity;
      const connection: Connection = { reply, state: "open", extendAt, scope };
      const end = (state: Connection["state"]) => () => {
        connection.state = state;
        scope[Symbol.dispose]();
      };
      reply.then(end("granted"), end("failed"));
      return connection;
    };

    let current = connect();
    for (let failures = 0; ;) {
      await waitFor(current.reply, attempt.signal, current.extendAt);
      if (hasEnded(current) || attempt.signal.aborted) return await current.reply;

      call.mayHaveArrived = true; // from here on, the outcome of one connection is not the whole story
      const next = connect();
      await waitFor(Promise.race([current.reply, next.reply]), attempt.signal, now() + overlap);
      if (next.state === "failed") {
        current.extendAt = now() + backoff(failures++);
      } else if (current.state !== "granted") {
        current.scope.abort();
        [current, failures] = [next, 0];
      }
    }
  });
}

/**
 * A server sends nothing while a request waits, and neither does a paused server. This function
 * rejects when the server fails a probe or belongs to another cluster, or when the signal aborts.
 */
async function probeUntilSilent(
  pin: Pin,
  server: string,
  signal: AbortSignal,
  expect: Expect,
): Promise<never> {
  // All waits probe at the same moments, so that they share one request.
  await sleep(LATE_MS - (now() % (LATE_MS / 3)), signal);
  for (;;) {
    const begun = now();
    const response = await expect(pin.probe(server)).catch((error: unknown) => {
      // A timeout that fires much too late shows that this process was blocked, not the server.
      if (now() - begun < PROBE_TIMEOUT_MS + 250) throw error;
    });
    if (response && identityOf(response)) await pin.check(server, response, signal);
    await sleep(PROBE_INTERVAL_MS - (now() % PROBE_INTERVAL_MS), signal);
  }
}
