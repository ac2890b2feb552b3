// Waits in the queue of a lease. A copy is one HTTP request of a waiting acquire. The client sends
// the next copy before the latest copy reaches maxRequestWaitMs, or when a lookup of the request
// casts doubt on it. Closing the last connection gives up the position, so the copies overlap:
//
//   older  ├──────────────────────────────┤ closed by the client
//   latest                      ├─overlap─┼────────── …
//
// The races:
//
//   - Several copies report the grant. The first report counts, and a lookup never does.
//   - The latest copy fails. It is retried while the older copies keep the position.
//   - An older copy fails, is refused or stays silent. Only the latest copy decides the call.
//   - A lookup overtakes its copy or the grant. The next copy is then needless, but harmless.
//   - A lookup fails. That proves nothing about any copy, so nothing is closed or sent again.

import * as api from "./api.js";
import { type Attempt, LATE_MS } from "./attempts.js";
import type { Call } from "./call.js";
import { ATTEMPT_TIMEOUT_MS, type Reply } from "./cluster.js";
import { Gate } from "./gate.js";
import { addressOf } from "./resolver.js";
import type { Session } from "./session.js";
import { now, onAbort, Scope, sleep } from "./time.js";

const OVERLAP_MS = 5000;
const MAX_COPIES = 3;
/** The interval and two timeouts fit into the 5 s for which a new leader keeps a position. */
const LOOKUP_INTERVAL_MS = 2000;
const MIN_LOOKUP_TIMEOUT_MS = 1000;
/** The least time between two lookups of a client, however many requests wait. */
const LOOKUP_SPACING_MS = 100;

interface Copy {
  call: Call;
  body: api.AcquireBody;
  server: string;
  sentAt: number;
  sendNext(): void;
}

export class Waiters {
  /** The latest copy of each waiting request, while that copy is open. */
  readonly #copies = new Set<Copy>();
  readonly #turns = new Gate(1);
  #lookedUpAt = -Infinity;
  /** The term and the round trip of the latest lookup that was served for the current waiters. */
  #served: { term: string; tookMs: number } | undefined;

  constructor(private readonly session: Session) {}

  /** Sends an acquire that waits until `waitUntil`, through any number of failovers. */
  async wait(call: Call, body: api.AcquireBody, waitUntil: number): Promise<Reply<api.Grant>> {
    const { cluster, maxRequestWaitMs: limit } = this.session;
    const overlap = Math.min(OVERLAP_MS, limit / 2);
    using whole = new Scope([call.signal]);
    const scopes: Scope[] = []; // one for each copy and its retries, the oldest first
    const keep = (count: number) => {
      for (const scope of scopes.splice(0, scopes.length - count)) scope[Symbol.dispose]();
    };
    if (this.#copies.size === 0) this.#served = undefined;

    return await new Promise((resolve) => {
      const send = (earlier: Call, lookUpInMs: number) => {
        const scope = new Scope([whole.signal]);
        const own = { ...earlier, signal: scope.signal, waits: true };
        scopes.push(scope);
        keep(MAX_COPIES);
        const attempt: Attempt<Reply<api.Grant>> = async (server, signal) => {
          using latest = new Scope([signal]); // ends when this copy ends or the next is sent
          const sendNext = () => {
            latest.abort();
            send({ ...own, mayHaveArrived: cluster.pin.doubt }, LOOKUP_INTERVAL_MS);
          };
          const left = Math.max(Math.ceil(waitUntil - now()), 1);
          const waitMs = Math.min(left, limit);
          latest.after(overlap, () => keep(1));
          if (left > limit) latest.after(limit - overlap, sendNext);
          const copy = { call: own, body, server, sentAt: now(), sendNext };
          this.#monitor(copy, lookUpInMs, latest.signal).catch(() => undefined);
          try {
            const request = api.acquire({ ...body, wait_ms: waitMs });
            return await cluster.exchange(server, request, signal, waitMs + ATTEMPT_TIMEOUT_MS);
          } finally {
            if (scope !== scopes.at(-1)) scope.abort(); // an older copy is not retried
          }
        };
        const reply = cluster.retry(own, attempt);
        reply.then(resolve, () => {
          if (scope !== scopes.at(-1)) return;
          [call.mayHaveArrived, call.unanswered] = [own.mayHaveArrived, own.unanswered];
          resolve(reply); // with its error
        });
      };
      send(call, LATE_MS);
    });
  }

  /** Looks a request up at regular intervals. It rejects when the signal aborts. */
  async #monitor(copy: Copy, firstPause: number, signal: AbortSignal): Promise<never> {
    this.#copies.add(copy);
    onAbort(signal, () => this.#copies.delete(copy));
    for (let pause = firstPause; ; pause = LOOKUP_INTERVAL_MS) {
      await sleep(pause, signal);
      using _turn = await this.#turns.enter(signal, Infinity);
      await sleep(this.#lookedUpAt + LOOKUP_SPACING_MS - now(), signal);
      await this.#lookUp(copy, signal);
    }
  }

  /** Looks one request up, and sends again every request that may not be waiting at the leader. */
  async #lookUp(own: Copy, signal: AbortSignal): Promise<void> {
    const { cluster } = this.session;
    const begun = (this.#lookedUpAt = now());
    const previous = this.#served;
    const onOutage = (error: unknown) => this.#copies.forEach(({ call }) => call.onOutage?.(error));
    const call: Call = { signal, until: Infinity, mayHaveArrived: cluster.pin.doubt, onOutage };
    const attempt = (server: string, signal: AbortSignal) => {
      // Behind a load balancer, only a timeout leads to another node.
      const patience = Math.max(MIN_LOOKUP_TIMEOUT_MS, now() - begun, 2 * (previous?.tookMs ?? 0));
      const timeoutMs = Math.min(patience, ATTEMPT_TIMEOUT_MS);
      return cluster.exchange(server, api.lookUp(own.body), signal, timeoutMs);
    };
    const reply = await cluster.retry(call, attempt).catch(() => signal.throwIfAborted());
    if (reply) this.#served = { term: reply.term, tookMs: now() - reply.sentAt };

    // The server that has served or refused the lookup is now the first in the order.
    const leader = addressOf(cluster.finder.order[0] ?? own.server);
    for (const copy of [...this.#copies].filter((each) => each.sentAt < (reply?.sentAt ?? begun))) {
      // Without an earlier term, only a prompt lookup shows that there has been no election.
      const isNewTerm = previous
        ? reply?.term !== previous.term
        : now() - copy.sentAt > 2 * LATE_MS;
      const isMissing = copy === own && reply?.value.state !== "queued";
      if (addressOf(copy.server) !== leader || (reply && (isNewTerm || isMissing))) {
        copy.call.unanswered = true;
        copy.sendNext();
      }
    }
  }
}
