// Decides which servers a client uses. docs/use/write-a-client.md states the rule.
//
// An address that is not listed is a spare: a member that a node has announced, or the target of an
// earlier redirect. It may be unreachable from here, require TLS, or belong to a stranger by now. So
// it gets only probes without the key, and only while a server fails or is late. It is in use from a
// successful probe until it fails, refuses the key, or is left idle. The races:
//
//   - A spare fails after a call has obtained the order. The call checks each server when it is due.
//   - A probe is lost. The next probe does not wait for its timeout, so several may be in flight.
//   - A member leaves during its probe. The result is ignored, because the address is not a spare.
//   - A response arrives just after a failure. The spare is in use until its next request fails.
//   - A list of members is outdated. The next list corrects it.

import type { Pin } from "./pin.js";
import { addressOf, type Resolver } from "./resolver.js";
import { now } from "./time.js";
import type { HttpResponse } from "./transport.js";

/** The time between two probes of a spare, unless a lease is close to its deadline. */
export const SPARE_PAUSE_MS = 1000;
/** How long an idle spare stays in use, so that a probe does not count in the next outage. */
const SPARE_LIFETIME_MS = 2000;
/** A probe needs a new connection, and must pass wherever a request would. */
const SPARE_TIMEOUT_MS = 5000;
const MAX_SPARES = 16;

export class Members {
  /** The latest list of members, or "" if no node has sent one. */
  announced = "";
  /** The server that has served last, unless it has failed since. It is never idle. */
  servedLast = "";
  /** The time of the latest probe of each spare. */
  #spares = new Map<string, number>();

  constructor(
    private readonly resolver: Resolver,
    private readonly pin: Pin,
  ) {}

  /** The listed servers and all spares. */
  get known(): string[] {
    return [...this.resolver.servers, ...this.#spares.keys()];
  }

  isListed(server: string): boolean {
    return this.resolver.servers.includes(server);
  }

  /** Reports whether a server may receive requests with the key. */
  uses(server: string): boolean {
    if (this.isListed(server)) return true;
    const heardAt = this.pin.memberAt.get(server);
    if (heardAt === undefined || !this.#spares.has(server)) return false;
    return server === this.servedLast || now() - heardAt < SPARE_LIFETIME_MS;
  }

  /** Records that a server has served a request. It may be known only from a redirect. */
  served(server: string): void {
    this.servedLast = server;
    if (this.#spares.has(server) || this.isListed(server)) return;
    this.#spares = new Map([...this.#spares.set(server, -Infinity)].slice(-MAX_SPARES));
  }

  /** Starts the probes that are due. The result resolves when they have ended. */
  probeSpares(pauseMs = SPARE_PAUSE_MS): Promise<unknown> {
    const probes = [];
    for (const [server, probedAt] of this.#spares) {
      const heardAt = this.pin.memberAt.get(server);
      const isIdle =
        heardAt === undefined || (server !== this.servedLast && now() - heardAt >= SPARE_PAUSE_MS);
      if (!isIdle || now() - probedAt < pauseMs) continue;
      this.#spares.set(server, now());
      probes.push(this.pin.get(server, "/livez", SPARE_TIMEOUT_MS));
    }
    return Promise.allSettled(probes);
  }

  /** Takes the members from a response, and reports whether it has named them. */
  learn(source: string, response: HttpResponse): boolean {
    const announced = response.header("x-leasehold-members");
    if (!announced || response.header("x-leasehold-gateway") || !this.pin.isOwn(response))
      return false;
    if (announced === this.announced) return true;
    const { protocol } = new URL(source);
    const listed = this.resolver.servers.map(addressOf);
    const spares = announced
      .split(",")
      .flatMap((each) => URL.parse(`${protocol}//${each}`)?.origin ?? [])
      .filter((server) => !listed.includes(addressOf(server)));
    this.#spares = new Map(spares.map((each) => [each, this.#spares.get(each) ?? -Infinity]));
    this.announced = announced;
    return true;
  }
}
