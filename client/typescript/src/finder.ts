// Remembers which server leads, and asks the other servers when a request is late. The rules are
// in docs/use/write-a-client.md#find-the-leader.
//
// The late attempts of a client share the probes, which continue after an attempt has ended. An
// answer may be out of date or wrong. It is only a hint: the response to the request is checked.

import type { Members } from "./members.js";
import { identityOf, type Pin } from "./pin.js";
import { addressOf, type Resolver } from "./resolver.js";
import { fields, text } from "./response.js";
import { now, sleep } from "./time.js";
import type { Transport } from "./transport.js";

/** The least time between two probes of a client, and the most between two probes for a call. */
const MIN_PAUSE_MS = 100;
const MAX_PAUSE_MS = 1000;

export interface Leader {
  /** The server to which a late request should go. */
  server: string;
  /** The address under which the cluster knows its leader, or "" if the status is withheld. */
  address: string;
}

export class Finder {
  #order: readonly string[] = [];
  /** The late attempts that want the next answer. */
  readonly #listeners = new Set<(leader: Leader, reachable: string) => void>();
  #probedAt = -Infinity;
  #turn = 0;

  constructor(
    private readonly transport: Transport,
    private readonly resolver: Resolver,
    readonly pin: Pin,
    readonly members: Members,
  ) {}

  /** The order in which to try the servers. It may include nodes that are not listed. */
  get order(): string[] {
    return [...new Set([...this.#order, ...this.resolver.servers, ...this.members.reachable])];
  }

  /** Moves a server to the end of the order. */
  avoid(server: string): void {
    const { order } = this;
    if (order.includes(server)) this.#order = [...order.filter((each) => each !== server), server];
  }

  prefer(server: string): void {
    if (this.#order[0] === server) return;
    const listed = [...this.resolver.servers, ...this.members.reachable];
    this.#order = [
      server,
      ...this.order.filter((each) => each !== server && listed.includes(each)),
    ];
  }

  /** Reports who leads, again and again, from `lateMs` on. It rejects when the signal aborts. */
  async askWhileLate(
    server: string,
    lateMs: number,
    signal: AbortSignal,
    onAnswer: (leader: Leader, reachable: string) => void,
  ): Promise<never> {
    const begun = now();
    await sleep(lateMs, signal);
    this.transport.closeIdleIfSilent(server, begun);
    try {
      for (;;) {
        this.#listeners.add(onAnswer);
        this.#probe(server).catch(() => undefined);
        await sleep(Math.min(Math.max((now() - begun) / 4, MIN_PAUSE_MS), MAX_PAUSE_MS), signal);
      }
    } finally {
      this.#listeners.delete(onAnswer);
    }
  }

  async #probe(late: string): Promise<void> {
    const others = this.order.filter((each) => each !== late);
    const server = others[this.#turn % others.length];
    if (!server || now() < this.#probedAt + MIN_PAUSE_MS) return;
    this.#probedAt = now();
    this.#turn++;
    const leader = await this.#askWhoLeads(server);
    if (!leader) return;
    // A leader that is not listed may be unreachable, whereas this server has just responded.
    const reachable = this.resolver.servers.includes(leader.server) ? leader.server : server;
    for (const listener of this.#listeners) listener(leader, reachable);
    this.#listeners.clear();
  }

  async #askWhoLeads(server: string): Promise<Leader | undefined> {
    const response = await this.pin.probe(server, "/v1/status");
    if (this.pin.isForeign(identityOf(response))) return undefined;
    const { role, leader } = fields(response.json);
    const address = text(fields(leader).address);
    // If the status is withheld, for example by a proxy, the request itself finds the leader.
    if (role === "leader" || role === undefined) return { server, address };
    if (!address) return undefined;
    // An address that has never responded may be unreachable, as behind a load balancer. The
    // request then goes to the listed server, which serves it or redirects it.
    const known = [...this.order, ...this.transport.responders];
    return { server: known.find((each) => addressOf(each) === address) ?? server, address };
  }
}
