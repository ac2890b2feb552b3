// The leases of one client, and what the client knows about their end. A refused renewal is not the
// only sign of a loss: a read, an event or the response to another acquire can show it sooner.
//
// A name has at most one live grant, and a token is the log index of its grant. Every such sign
// therefore has the same form: all grants of this name up to this token have ended. The races:
//
//   - The sign is older than the lease. Its token is then lower, so it has no effect.
//   - The sign overtakes the response that carries the grant. Each acquire in flight has a claim,
//     which remembers the sign, so that the grant never becomes a lease.
//
// A lease and its slots exclude each other, so a grant of either kind also ends the older grants of
// the other kind. In such a sign, the name NAME~ stands for all slots.

import { splitSlot } from "./slots.js";
import { onAbort } from "./time.js";
import type { LeaseEvent, LeaseInfo } from "./types.js";

/** The part of a lease that is needed to find it and to end it. HeldLease implements it. */
export interface Holding {
  readonly name: string;
  readonly token: number;
  /** Is aborted when the lease ends. */
  readonly signal: AbortSignal;
  lose(code: string, reason: string): void;
  /** Ends the lease because the client is being closed. */
  close(): Promise<void>;
}

/** Says that the grants of a name have ended, up to and including a token. */
export interface Ending {
  name: string;
  token: number;
  code: string;
  reason: string;
}

/** Stands for an acquire in flight. */
export interface Claim extends Disposable {
  /** For the lease and each of its slots, the ending with the highest token since the acquire began. */
  endings: Map<string, Ending>;
}

/** Returns NAME~ for a slot, and the name itself for an exclusive lease. */
export function kindOf(name: string): string {
  const { base, slot } = splitSlot(name);
  return slot ? `${base}~` : name;
}

export class Holdings {
  readonly #leases = new Map<string, Holding>();
  /** The same leases, by `kindOf`. */
  readonly #kinds = new Map<string, Set<Holding>>();
  readonly #claims = new Map<string, Set<Claim>>();

  /** Returns the live leases. */
  all(): Holding[] {
    return [...this.#leases.values()];
  }

  /** Keeps a lease until it ends. */
  add(lease: Holding): void {
    this.#leases.set(lease.name, lease);
    const kind = kindOf(lease.name);
    const leases = this.#kinds.get(kind) ?? new Set();
    this.#kinds.set(kind, leases.add(lease));
    onAbort(lease.signal, () => {
      this.#leases.delete(lease.name);
      leases.delete(lease);
      if (leases.size === 0) this.#kinds.delete(kind);
    });
  }

  claim(name: string): Claim {
    const claims = this.#claims.get(name) ?? new Set();
    const claim: Claim = {
      endings: new Map(),
      [Symbol.dispose]: () => {
        claims.delete(claim);
        if (claims.size === 0) this.#claims.delete(name);
      },
    };
    this.#claims.set(name, claims.add(claim));
    return claim;
  }

  /** Applies an ending to the lease of its name, and to all claims but the one that found it. */
  end(ending: Ending, finder?: Claim): void {
    for (const claim of this.#claims.get(ending.name.replace(/~.*/, "")) ?? []) {
      const known = claim.endings.get(ending.name);
      if (claim === finder || ending.token <= (known?.token ?? 0)) continue;
      // The grant that a reclaim makes is a later sign, but the reclaim remains the cause.
      const cause = known?.code === "reclaimed" ? known : ending;
      claim.endings.set(ending.name, { ...cause, token: ending.token });
    }
    for (const lease of this.#kinds.get(ending.name) ?? [this.#leases.get(ending.name)]) {
      if (lease && lease.token <= ending.token) lease.lose(ending.code, ending.reason);
    }
  }

  sawGrant(name: string, token: number, finder?: Claim): void {
    const reason = `the cluster has made a newer grant, with token ${token}`;
    const { base, slot } = splitSlot(name);
    for (const rival of [name, slot ? base : `${base}~`]) {
      this.end({ name: rival, token: token - 1, code: "lease_lost", reason }, finder);
    }
  }

  sawState(info: Pick<LeaseInfo, "name" | "state" | "token" | "index">, finder?: Claim): void {
    const { name, state, token, index } = info;
    if (state === "held") return this.sawGrant(name, token, finder);
    const reason = `nobody held it at index ${index}`;
    for (const vacant of state === "shared" ? [name] : [name, `${name}~`]) {
      this.end({ name: vacant, token: index, code: "lease_lost", reason }, finder);
    }
  }

  /** A page of a list also shows that the names that it covers but omits are free or shared. */
  sawPage(leases: readonly LeaseInfo[], index: number, covers: (name: string) => boolean): void {
    const listed = new Map(leases.map((info) => [info.name, info]));
    const names = new Set([...listed.keys(), ...this.#leases.keys(), ...this.#claims.keys()]);
    for (const name of [...names].filter(covers)) {
      this.sawState(listed.get(name) ?? { name, state: "shared", token: 0, index });
    }
  }

  sawEvent(event: LeaseEvent): void {
    switch (event.kind) {
      case "granted":
      case "renewed":
        return this.sawGrant(event.name, event.token);
      case "released":
      case "expired":
      case "revoked":
      case "reclaimed": {
        const { name, token, why } = event;
        return this.end({ name, token, code: "lease_lost", reason: why || `it was ${event.kind}` });
      }
    }
  }
}
