// Cuts and heals the links between nodes, with the fault API of nodes that run with --lab.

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
  return results.find((result) => !result.ok && result.status !== 404) ?? { ok: true, status: 200, body: null, node: '' };
}
