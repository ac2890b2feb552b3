// The requests of the HTTP API. Each accepts a 200 response only if it fits the request, because a
// proxy or another service at the same address can respond with 200, too.

import type { Request } from "./cluster.js";
import { count, type Fields, fields, text } from "./response.js";
import { asksFor, splitSlot } from "./slots.js";
import type { LeaseInfo } from "./types.js";

/** Identifies a grant. */
export interface GrantId {
  name: string;
  holder: string;
  token: number;
}

export interface Grant extends GrantId {
  ttlMs: number;
  remainingMs: number;
  replayed: boolean;
  generation: number;
  /** The index of the log entry that made or renewed the grant. */
  index: number;
}

export interface AcquireBody {
  name: string;
  holder: string;
  request_id: string;
  ttl_ms: number;
  value: string;
  lock_delay_ms: number;
  wait_ms?: number;
  reclaim?: true;
  reclaim_token?: number;
  slots?: number;
}

function parseGrant(body: unknown, name: string, holder: string): Grant | undefined {
  const grant = fields(body);
  const [token, ttlMs, index] = [count(grant.token), count(grant.ttl_ms), count(grant.index)];
  const generation = count(grant.generation);
  if (grant.name !== name || grant.holder !== holder) return undefined;
  if (!token || !ttlMs || !generation) return undefined;
  const [remainingMs, replayed] = [count(grant.remaining_ms), grant.replayed === true];
  return { name, holder, token, ttlMs, index, remainingMs, replayed, generation };
}

export function acquire(body: AcquireBody): Request<Grant> {
  const parse = (reply: unknown) => {
    const name = text(fields(reply).name);
    const fits = fields(reply).request_id === body.request_id && asksFor(body, name);
    return fits ? parseGrant(reply, name, body.holder) : undefined;
  };
  return { path: "/v1/acquire", body, parse };
}

export function renew({ name, holder, token }: GrantId, value?: string): Request<Grant> {
  const parse = (reply: unknown) =>
    fields(reply).token === token ? parseGrant(reply, name, holder) : undefined;
  return { path: "/v1/renew", body: { name, holder, token, value }, parse };
}

/** The results are in the order of the grants. */
export function renewMany(
  holder: string,
  grants: readonly GrantId[],
): Request<{ results: Fields[]; index: number }> {
  return {
    path: "/v1/renew-many",
    body: { holder, renewals: grants.map(({ name, token }) => ({ name, token })) },
    parse(reply) {
      const results = objects(fields(reply).results) ?? [];
      const fits = grants.every(
        ({ name, token }, i) => results[i]?.name === name && results[i].token === token,
      );
      return fits ? { results, index: count(fields(reply).index) } : undefined;
    },
  };
}

export function release({ name, holder, token }: GrantId): Request<true> {
  const parse = (reply: unknown) =>
    (fields(reply).name === name && fields(reply).token === token) || undefined;
  return { path: "/v1/release", body: { name, holder, token }, parse };
}

/** Returns what became of an acquire. The state is "" if the cluster does not know the request. */
export function lookUp(
  acquire: Pick<AcquireBody, "name" | "holder" | "request_id">,
): Request<{ name: string; state: string; token: number }> {
  const { name, holder, request_id } = acquire;
  return {
    path: `/v1/requests/${request_id}?name=${encodeURIComponent(name)}`,
    parse(reply) {
      const known = objects(reply);
      const own = known?.find(
        (each) => splitSlot(text(each.name)).base === name && each.holder === holder,
      );
      return (
        known && {
          name: text(own?.name) || name,
          state: text(own?.state),
          token: count(own?.token),
        }
      );
    },
  };
}

export function get(name: string): Request<LeaseInfo> {
  const parse = (reply: unknown) =>
    fields(reply).name === name ? parseInfo(fields(reply), count(fields(reply).index)) : undefined;
  return { path: `/v1/leases/${name}`, parse };
}

/** A page of 200 leases fits into the limit for a body, even with the longest values. */
export function list(
  prefix: string,
  after: string,
): Request<{ leases: LeaseInfo[]; next: string; index: number }> {
  const query = new URLSearchParams({ limit: "200", ...(prefix && { prefix }) });
  if (after) query.set("after", after);
  return {
    path: `/v1/leases?${query.toString()}`,
    parse(reply) {
      const page = fields(reply);
      const index = count(page.index);
      const leases = objects(page.leases)?.map((lease) => parseInfo(lease, index));
      const next = text(page.next);
      const advances = next === "" || next > after;
      return advances && leases?.every((lease) => lease !== undefined)
        ? { leases, next, index }
        : undefined;
    },
  };
}

export function parseInfo(lease: Fields, index: number): LeaseInfo | undefined {
  const { state } = lease;
  if (state !== "free" && state !== "held" && state !== "cooling" && state !== "shared")
    return undefined;
  return {
    name: text(lease.name),
    state,
    holder: text(lease.holder),
    token: count(lease.token),
    value: text(lease.value),
    ttlMs: count(lease.ttl_ms),
    remainingMs: count(lease.remaining_ms),
    waiters: count(lease.waiters),
    index,
  };
}

function objects(value: unknown): Fields[] | undefined {
  return Array.isArray(value) ? value.map(fields) : undefined;
}
