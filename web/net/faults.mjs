// Cuts and heals the links between nodes, with the fault API of nodes that run with --lab.

import { success } from './api.mjs';

/** @import { FaultSpan } from '../model/history.mjs' */
/** @import { Fault } from '../model/wire.mjs' */
/** @import { Api, Result } from './api.mjs' */

/**
 * A fault heals by itself after ten minutes, or after a day in manual mode, where the user sets the pace.
 * @param {Api} api
 * @param {string} id
 */
export const faultDuration = (api, id) => (api.history.nodes.get(id)?.status?.manual ? 86_400_000 : 600_000);

/**
 * Cuts a node off from some peers, or from all other nodes. Clients can still reach it.
 * @param {Api} api
 * @param {string} id
 * @param {string[]} [peers]
 * @param {number} [ms]
 * @returns {Promise<Result<Fault>>}
 */
export const cut = (api, id, peers, ms = faultDuration(api, id)) => api.request(id, '/v1/faults', { body: { fault: 'cut', peers, duration_ms: ms } });

/**
 * Heals faults, and returns the first failure, if there is one.
 * @param {Api} api
 * @param {Pick<FaultSpan, 'node' | 'fault'>[]} faults
 * @returns {Promise<Result<unknown>>}
 */
export async function heal(api, faults) {
  const results = await Promise.all(faults.map(({ node, fault }) =>
    api.request(node, `/v1/faults/${encodeURIComponent(fault.id)}`, { method: 'DELETE' })));
  // A fault that is not found has ended already.
  return results.find((result) => !result.ok && result.status !== 404) ?? success;
}

/**
 * Returns the faults that must replace the given faults, so that only the links of one node change.
 * @param {FaultSpan[]} faults Each belongs to that node, or names it as a peer.
 * @param {string} id
 * @param {number} now
 * @returns {{node: string, fault: Omit<Fault, 'id' | 'remaining_ms'>}[]}
 */
export const remainders = (faults, id, now) => faults.flatMap(({ node, fault, to }) => {
  const peers = fault.peers?.filter((peer) => peer !== id) ?? [];
  if (node === id || peers.length === 0) return [];
  const left = Math.min(fault.duration_ms, Math.ceil(to - now));
  return { node, fault: { ...fault, id: undefined, remaining_ms: undefined, peers, duration_ms: left } };
});

/**
 * Injects new faults, and then heals old faults. In that order, no message slips through in between. A node
 * that does not respond does not hold up the other nodes.
 * @param {Api} api
 * @param {FaultSpan[]} old
 * @param {ReturnType<typeof remainders>} replacements
 */
export async function replace(api, old, replacements) {
  const results = await Promise.all([...Map.groupBy(old, ({ node }) => node)].map(async ([id, faults]) => {
    for (const { fault } of replacements.filter(({ node }) => node === id)) {
      const result = await api.request(id, '/v1/faults', { body: fault });
      if (!result.ok) return result;
    }
    return heal(api, faults);
  }));
  return results.find((result) => !result.ok) ?? results[0];
}
