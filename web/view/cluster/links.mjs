// The dialogs that restrict a node's links to chosen peers: a cut, or a limit on the entries that it sends.

import { duration, failureText, list } from '../../model/words.mjs';
import { faultCommand, limitCommand } from '../../net/commands.mjs';
import { cut, faultDuration } from '../../net/faults.mjs';
import { limit } from '../../net/manual.mjs';
import { formField, showDialog } from '../dialogs.mjs';
import { h } from '../dom.mjs';

/** @import { App } from '../../app.mjs' */
/** @import { Cluster, NodeView } from '../../model/cluster.mjs' */
/** @import { Result } from '../../net/api.mjs' */

/**
 * Returns the peers with which a node can still exchange messages in at least one direction.
 * @param {Cluster} cluster
 * @param {NodeView} node
 */
export const linkedPeers = ({ nodes, blocked }, { id }) =>
  nodes.map((peer) => peer.id).filter((peer) => peer !== id && !(blocked(id, peer) && blocked(peer, id)));

/**
 * Describes a node's entry limits, as in "up to 4 to n2 and n3, up to 3 to n4", or returns ''.
 * @param {Cluster} cluster
 * @param {NodeView} node
 */
export function limitsText(cluster, { id }) {
  const peers = cluster.nodes.map((peer) => peer.id);
  const indexes = new Set(peers.map((peer) => cluster.limit(id, peer)).filter(Number.isFinite));
  return [...indexes].map((index) => `up to ${index} to ${list(peers.filter((peer) => cluster.limit(id, peer) === index))}`).join(', ');
}

/**
 * @param {string} legend
 * @param {string[]} peers
 * @param {boolean} checked
 */
const peerChoice = (legend, peers, checked) => h('fieldset.form-field', null, h('legend', null, legend),
  h('div.choices', null, peers.map((peer) => h('label.field', null, h('input', { type: 'checkbox', name: `peer ${peer}`, checked }), peer))));

/** @param {Record<string, string>} fields */
const chosenPeers = (fields) => Object.keys(fields).filter((name) => name.startsWith('peer ')).map((name) => name.slice('peer '.length));

/** @param {Record<string, string>} fields */
const shownPeers = (fields) => (chosenPeers(fields).length > 0 ? chosenPeers(fields) : ['NODE']);

/**
 * Sends a request for the chosen peers, and returns an error message or ''. To a node, no peers would mean all peers.
 * @param {Record<string, string>} fields
 * @param {(peers: string[]) => Promise<Result<unknown>>} send
 */
async function sendFor(fields, send) {
  const peers = chosenPeers(fields);
  if (peers.length === 0) return 'Select at least one node.';
  const result = await send(peers);
  return result.ok ? '' : failureText(result.body);
}

/**
 * @param {App} app
 * @param {NodeView} node
 */
export const askToCut = (app, node) => showDialog({
  title: `Cut links of ${node.id}`,
  body: [
    h('p', null, `No message passes in either direction for ${duration(faultDuration(app.api, node.id))}, `,
      `unless you reconnect ${node.id} or restart it earlier. Clients can still reach every node.`),
    peerChoice('Cut the link to', linkedPeers(app.cluster, node), false),
  ],
  command: (fields) => faultCommand(app.api, node.id, { fault: 'cut', peers: shownPeers(fields) }),
  confirm: 'Cut',
  submit: (fields) => sendFor(fields, (peers) => app.transcript.addAction(faultCommand(app.api, node.id, { fault: 'cut', peers }), cut(app.api, node.id, peers))),
});

/**
 * @param {App} app
 * @param {NodeView} node
 */
export function askToLimit(app, node) {
  const { id, lastIndex } = node;
  const limits = limitsText(app.cluster, node);
  const command = (/** @type {Record<string, string>} */ fields) => limitCommand(app.api, id, Number(fields.index) || lastIndex, shownPeers(fields));
  return showDialog({
    title: `Limit the entries that ${id} sends`,
    body: [
      h('p', null, `As the leader, ${id} holds back all later entries until you raise or lift the limit, or restart the node. `,
        `Its log ends at index ${lastIndex}.`, limits && ` It now sends entries ${limits}.`),
      formField('Send entries up to index', { name: 'index', type: 'number', value: String(lastIndex), required: true, min: 1, max: Number.MAX_SAFE_INTEGER }),
      peerChoice('Apply the limit to', app.cluster.nodes.map((peer) => peer.id).filter((peer) => peer !== id), true),
    ],
    command,
    confirm: 'Set limit',
    submit: (fields) => sendFor(fields, (peers) => app.transcript.addAction(command(fields), limit(app.api, id, Number(fields.index), peers))),
  });
}
