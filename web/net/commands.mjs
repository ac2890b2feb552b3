// Makes the shell commands that the web UI shows. They fit the way in which the cluster was started, and they
// name each node by the address at which the browser reaches it.

import { host } from '../model/host.mjs';
import { faultDuration } from './faults.mjs';

/** @import { Fault } from '../model/wire.mjs' */
/** @import { Api } from './api.mjs' */

/**
 * Returns a line that runs the cluster command, or '' if that command has not started the cluster.
 * The history keeps the last status of a silent node, so this also works while no node responds.
 * @param {Api} api
 * @param {string} args
 * @param {string} [id] The node that the line acts on. It may have been added by hand.
 */
export function clusterCommand({ history }, args, id) {
  const statuses = [...history.nodes.values()].flatMap((node) => node.status ?? []);
  const source = statuses.find((status) => status.id === id) ?? statuses.find((status) => status.cluster_command);
  return source?.cluster_command ? `${source.cluster_command} ${args}` : '';
}

/** @type {(api: Api) => string} Returns what the user types to run leasehold. */
export const program = (api) => clusterCommand(api, '').trim().replace(/scripts\/cluster\.sh$/, 'bin/leasehold cluster').split(' ').at(-2) ?? 'leasehold';

/** @param {string} word */
export const quote = (word) => (/^[\w.,:/%@=+-]+$/.test(word) ? word : `'${word.replaceAll('\'', '\'\\\'\'')}'`);

/**
 * Returns a node's address, with the port that --server requires.
 * @param {Api} api
 * @param {string} id
 */
function addressOf(api, id) {
  if (host.isPlayground) return api.history.nodes.get(id)?.address ?? '';
  const { protocol, hostname, port, pathname } = URL.parse(api.urlOf(id)) ?? location;
  const path = pathname.replace(/\/$/, '');
  return protocol === 'https:' ? `https://${hostname}:${port || 443}${path}` : `${hostname}:${port || 80}${path}`;
}

/** The flag --server accepts no path prefix, so only curl can use a proxy that adds one. */
const hasPathPrefix = () => !host.isPlayground && new URL('.', location.href).pathname !== '/';

/**
 * Returns a request for one node. The JSON has only printable ASCII and no apostrophe, so a user's text stays
 * text in a POSIX shell and in PowerShell 7.
 * @param {Api} api
 * @param {string} id
 * @param {string} path
 * @param {{method?: string, body?: object | string, follows?: boolean}} options A body that is a string must be valid JSON.
 */
export function curl(api, id, path, { method, body, follows } = {}) {
  const escape = (/** @type {string} */ character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`;
  const json = typeof body === 'string' ? body.replace(/[\t\r\n]/g, ' ') : JSON.stringify(body);
  const data = body ? ` -d '${json.replace(/'|[^ -~]/g, escape)}'` : '';
  return `curl -sS${follows ? 'L' : ''} ${method ? `-X ${method} ` : ''}${quote(addressOf(api, id) + path)}${data}`;
}

/**
 * Injects a fault into one node. It uses curl for the kinds of fault that the web UI does not offer.
 * @param {Api} api
 * @param {string} id
 * @param {Pick<Fault, 'fault' | 'index' | 'peers' | 'direction'>} fault
 */
export function faultCommand(api, id, fault) {
  const ms = faultDuration(api, id);
  if (hasPathPrefix() || !['cut', 'entry_limit'].includes(fault.fault)) return curl(api, id, '/v1/faults', { body: { ...fault, duration_ms: ms } });
  const index = fault.index ? ` --index ${fault.index}` : '';
  const peers = fault.peers ? ` --peers ${quote(fault.peers.join())}` : '';
  const direction = fault.direction ? ` --direction ${fault.direction}` : '';
  const duration = ms >= 3_600_000 ? `${ms / 3_600_000}h` : `${ms / 60_000}m`;
  return `${program(api)} fault ${fault.fault}${index}${peers}${direction} --for ${duration} --server ${quote(addressOf(api, id))}`;
}

/** @type {(api: Api, id: string, fault: string) => string} */
export const healCommand = (api, id, fault) => (hasPathPrefix()
  ? curl(api, id, `/v1/faults/${fault}`, { method: 'DELETE' })
  : `${program(api)} fault heal ${quote(fault)} --server ${quote(addressOf(api, id))}`);

/**
 * Acts on one node. It uses the cluster command if there is one, and is '' if nothing can control the process.
 * @param {Api} api
 * @param {string} action
 * @param {string} id
 * @param {string} [operator] A node that can control the process.
 */
export function nodeCommand(api, action, id, operator) {
  const command = clusterCommand(api, `${action} ${quote(id)}`, id);
  if (command) return command;
  if (action === 'timeout' || action === 'compact') return curl(api, id, `/v1/${action}`, { method: 'POST' });
  return operator ? curl(api, operator, '/v1/control', { body: { node: id, action } }) : '';
}

/** @type {(api: Api, id: string, index: number, peers?: string[]) => string} */
export const limitCommand = (api, id, index, peers) =>
  clusterCommand(api, `limit ${quote(id)} ${index}${peers ? ` ${quote(peers.join())}` : ''}`, id) || faultCommand(api, id, { fault: 'entry_limit', index, peers });

/** @type {(api: Api) => string} Returns the flag with which a client reaches the whole cluster. */
export function serverFlag(api) {
  const ids = api.gateway || api.history.only ? [api.home] : [...api.history.nodes.keys()];
  return `--server ${hasPathPrefix() ? 'HOST:PORT' : quote(ids.map((id) => addressOf(api, id)).join())}`;
}

/**
 * Returns a sentence that quotes a line of the cluster command, or the other sentence if there is no such command.
 * @param {Api} api
 * @param {string} sentence Contains the arguments in quotation marks.
 * @param {string} otherwise
 */
export const advice = (api, sentence, otherwise) =>
  (clusterCommand(api, '') ? sentence.replace(/“(.*?)”/, (_, args) => `“${clusterCommand(api, args)}”`) : otherwise);

/** @param {Api} api */
export const labAdvice = (api) => advice(api, 'To turn lab mode on, run “restart” without --lab=false in LEASEHOLD_SERVE_FLAGS.',
  'Add the flag to “leasehold serve” on each node, and restart the nodes.');
