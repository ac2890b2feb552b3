// Learns the members from the headers of responses, because all of them may be replaced while a
// client runs. The rules are in docs/use/write-a-client.md#find-the-leader.

import { identityOf, type Pin } from "./pin.js";
import { addressOf, type Resolver } from "./resolver.js";
import { Scope, sleep } from "./time.js";
import type { HttpResponse } from "./transport.js";

/** The longest time between two probes of an unreachable member. */
const MAX_PAUSE_MS = 60_000;

export class Members {
  /** The members that are not listed, and have responded at their own addresses. */
  readonly reachable = new Set<string>();
  /** The latest list of members, or "" if no node has sent one. */
  announced = "";
  /** Each scope ends when its member leaves. */
  readonly #unlisted = new Map<string, Scope>();

  constructor(
    private readonly resolver: Resolver,
    private readonly pin: Pin,
    private readonly closing: AbortSignal,
  ) {}

  /** Takes the members from a response, and reports whether it has named them. */
  learn(source: string, response: HttpResponse): boolean {
    const announced = response.header("x-leasehold-members");
    if (!announced || response.header("x-leasehold-gateway") || !this.#isOwn(response))
      return false;
    if (announced === this.announced) return true;
    const { protocol } = new URL(source);
    const members = announced
      .split(",")
      .flatMap((each) => URL.parse(`${protocol}//${each}`)?.origin ?? []);
    // Behind a load balancer, the listed servers are enough until the members change.
    const isDirect = members.includes(source) && this.resolver.servers.includes(source);
    if (this.announced || isDirect) this.#replace(members);
    this.announced = announced;
    return true;
  }

  #isOwn(response: HttpResponse): boolean {
    return !!this.pin.identity && identityOf(response)?.life === this.pin.identity.life;
  }

  #replace(members: string[]): void {
    for (const [server, scope] of this.#unlisted) {
      if (members.includes(server)) continue;
      scope[Symbol.dispose]();
      this.#unlisted.delete(server);
      this.reachable.delete(server);
    }
    const listed = this.resolver.servers.map(addressOf);
    for (const server of members) {
      if (this.#unlisted.has(server) || listed.includes(addressOf(server))) continue;
      const scope = new Scope([this.closing]);
      this.#unlisted.set(server, scope);
      this.#addWhenReachable(server, scope.signal).catch(() => undefined);
    }
  }

  /** Behind a load balancer, the address may be unreachable or belong to a stranger. */
  async #addWhenReachable(server: string, signal: AbortSignal): Promise<void> {
    for (let pause = 500 + 1000 * Math.random(); !this.reachable.has(server); pause *= 2) {
      await sleep(Math.min(pause, MAX_PAUSE_MS), signal);
      const response = await this.pin.probe(server).catch(() => undefined);
      if (response?.status !== 200) continue; // tls_required also names the cluster
      if (this.#isOwn(response) && !signal.aborted) this.reachable.add(server);
    }
  }
}
