// Remembers which server leads, and asks the other servers when a request is late. The rules are
// in docs/use/write-a-client.md#find-the-leader.
//
// The late attempts of a client share the probes, which continue after an attempt has ended. An
// answer may be out of date or wrong. It is only a hint: the response to the request is checked.

import { type Members, SPARE_PAUSE_MS } from "./members.js";
import { identityOf, type Pin } from "./pin.js";
import { addressOf } from "./resolver.js";
import { fields, text } from "./response.js";
import { now, sleep, waitFor } from "./time.js";
import type { Transport } from "./transport.js";

/** The least time between two probes of a client, and the most between two probes for a call. */
export const MIN_PAUSE_MS = 100;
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
  #refuserProbedAt = -Infinity;
  #turn = 0;

  constructor(
    private readonly transport: Transport,
    readonly pin: Pin,
    readonly members: Members,
  ) {}

  /** The servers in use, in the order in which to try them. */
  get order(): string[] {
    return this.#ranked.filter((server) => this.members.uses(server));
  }

  get #ranked(): string[] {
    const { known } = this.members;
    return [...new Set([...this.#order.filter((server) => known.includes(server)), ...known])];
  }

  /** Moves a server to the end of the order. */
  avoid(server: string): void {
    if (this.members.servedLast === server) this.members.servedLast = "";
    this.#order = [...this.#ranked.filter((each) => each !== server), server];
  }

  /** Moves a server that has served a request to the front of the order. */
  prefer(server: string): void {
    this.members.served(server);
    if (this.#order[0] === server) return;
    this.#order = [server, ...this.#ranked.filter((each) => each !== server)];
  }

  /**
   * Prefers the leader to a server that has refused the key. Each node has its own keys file, and a
   * follower checks the key before it redirects. The order changes only if the leader responds and
   * confirms its role, because the refusing server may be the leader, and any other may be silent.
   */
  async leaveFollower(server: string): Promise<void> {
    if (this.order.length === 1 || now() < this.#refuserProbedAt + MIN_PAUSE_MS) return;
    this.#refuserProbedAt = now();
    const named = await this.#askWhoLeads(server);
    if (!named || named.server === server) return;
    const leader = await this.#askWhoLeads(named.server);
    const isConfirmed = leader?.server === named.server && leader.address === named.address;
    if (isConfirmed && this.order[0] === server) this.prefer(named.server);
  }

  /** Asks one server after the other for the members. If one fails, the spares are asked too. */
  async askForMembers(signal: AbortSignal): Promise<void> {
    const tried = new Set<string>();
    const next = () => this.order.find((each) => !tried.has(each));
    for (let server; (server = next()) && !signal.aborted; tried.add(server)) {
      const response = await this.pin.probe(server, "/v1/cluster").catch(() => undefined);
      if (response && this.members.learn(server, response)) return this.members.served(server);
      if (response && this.pin.memberAt.has(server)) continue;
      this.avoid(server);
      await waitFor(this.members.probeSpares(), signal, now() + SPARE_PAUSE_MS);
    }
  }

  /** Reports who leads, again and again, while an attempt is late. It rejects at the abort. */
  async askWhileLate(
    server: string,
    begun: number,
    signal: AbortSignal,
    onAnswer: (leader: Leader, reachable: string) => void,
  ): Promise<never> {
    this.transport.closeIdleIfSilent(server, begun);
    try {
      for (;;) {
        this.#listeners.add(onAnswer);
        void this.members.probeSpares();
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
    const reachable = this.members.isListed(leader.server) ? leader.server : server;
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
    // If the leader is not in use, the request goes to this server, which serves or redirects it.
    return { server: this.order.find((each) => addressOf(each) === address) ?? server, address };
  }
}
