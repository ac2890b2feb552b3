// Drives nodes that run with --lab-manual, and switches a local cluster into and out of that mode.

import { host } from '../model/host.mjs';
import { failure, notSent, sleep, success } from './api.mjs';
import { advice } from './commands.mjs';
import { faultDuration } from './faults.mjs';

/** @import { NodeHistory } from '../model/history.mjs' */
/** @import { Fault } from '../model/wire.mjs' */
/** @import { Api, Result } from './api.mjs' */
/** @import { Poller } from './poller.mjs' */

/** Leases in manual mode last as long as the faults, so that they do not expire while the user thinks. */
export const manualTTL = 86_400_000;

const switchTimeout = 120_000;
const checkPeriod = 250;

/**
 * Fires a node's election timer. The response names the term of the election, which may still be in progress.
 * @param {Api} api
 * @param {string} id
 * @returns {Promise<Result<{node: string, term: number}>>}
 */
export const timeOut = (api, id) => api.request(id, '/v1/timeout', { method: 'POST' });

/**
 * Makes a node take a snapshot, and discard the entries that the snapshot covers.
 * @param {Api} api
 * @param {string} id
 * @returns {Promise<Result<{node: string, snapshot_index: number}>>}
 */
export const compact = (api, id) => api.request(id, '/v1/compact', { method: 'POST' });

/**
 * Keeps a node from sending entries above an index to some peers, or to all. Healing the fault lifts the limit.
 * @param {Api} api
 * @param {string} id
 * @param {number} index
 * @param {string[]} [peers]
 * @returns {Promise<Result<Fault>>}
 */
export const limit = (api, id, index, peers) =>
  api.request(id, '/v1/faults', { body: { fault: 'entry_limit', index, peers, duration_ms: faultDuration(api, id) } });

/**
 * Restarts the whole cluster with its data, in manual or in automatic mode. It resolves when every node
 * responds in that mode, or immediately if the cluster is in that mode already. It never rejects.
 * @param {Poller} poller
 * @param {boolean} manual
 * @returns {Promise<Result<unknown>>}
 */
export async function switchMode(poller, manual) {
  const { api, history } = poller;
  const nodes = () => [...history.nodes.values()].filter(({ id }) => api.canReach(id));
  const isSwitched = (/** @type {NodeHistory} */ { responds, status }) => responds && Boolean(status?.manual) === manual;
  if (nodes().some(isSwitched) && nodes().every((node) => isSwitched(node) || !node.responds)) return success;

  const operator = poller.operatorFor('');
  if (!operator) return failure(503, 'out_of_reach', 'No node that can restart the cluster responds.');
  // To a browser, a node that has just failed looks like a lost response. In the playground, no node runs the command.
  const probe = host.isPlayground ? success : await api.request(operator, '/v1/status');
  if (probe.status === 0) return notSent(operator);
  const action = manual ? 'manual' : 'automatic';
  const late = () => nodes().filter((node) => !isSwitched(node) || node.status?.role === 'starting').map(({ id }) => id);
  poller.restarting = true;
  try {
    const result = await api.request(operator, '/v1/control', { body: { node: operator, action }, timeout: switchTimeout });
    // The operator restarts too, so its response can be lost.
    if (!result.ok && result.status !== 0) return result;
    for (let waited = 0; late().length > 0; waited += checkPeriod) {
      if (waited >= switchTimeout) {
        const remedy = advice(api, 'Run “status” to see why.', 'The logs of those nodes may say why.');
        const detail = `Not every node is in ${action} mode yet; the web UI is still waiting for ${late().join(', ')}. ${remedy}`;
        return failure(504, 'not_switched', detail);
      }
      // While all nodes are down, no peer can report that a node is back.
      late().forEach((id) => poller.expect(id));
      await sleep(checkPeriod);
    }
    return success;
  } finally {
    poller.restarting = false;
  }
}
