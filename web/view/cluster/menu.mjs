// The menu of a node: crash, pause, isolate or promote it, drive it in manual mode, and undo that.

import { host } from '../../model/host.mjs';
import { failureText } from '../../model/words.mjs';
import { faultCommand, healCommand, nodeCommand } from '../../net/commands.mjs';
import { cut, heal, remainders, replace } from '../../net/faults.mjs';
import { compact, timeOut } from '../../net/manual.mjs';
import { shellCommand, userText } from '../controls.mjs';
import { copy } from '../dialogs.mjs';
import { h } from '../dom.mjs';
import { askToAcquireAt } from '../leases/actions.mjs';
import { icon } from '../shapes.mjs';
import { figureOf } from './figure.mjs';
import { askToCut, askToLimit, limitsText, linkedPeers } from './links.mjs';

/** @import { App } from '../../app.mjs' */
/** @import { Cluster, NodeView } from '../../model/cluster.mjs' */
/** @import { Result } from '../../net/api.mjs' */
/** @import { Icon } from '../shapes.mjs' */

/**
 * An item has a request to send, a dialog to open, or else a command to copy. With none of them, it is disabled.
 * @typedef {object} Item
 * @property {Icon} icon
 * @property {string} name
 * @property {string} detail
 * @property {() => Promise<Result<unknown>>} [send]
 * @property {() => unknown} [open]
 * @property {string} [command] The shell command that does the same. The menu shows it.
 */

export const menuWidth = 280;

// The Nodes card begins at most this far below the top of the view.
const tallestGuide = 190;

/** @type {(app: App, faults: Cluster['faults']) => Promise<Result<unknown>>} */
const lift = ({ api, transcript }, faults) => transcript.addAction(transcript.healCommands(faults), heal(api, faults));

/**
 * Ends the faults of a node and of its links. A fault that also names other peers continues for them.
 * @param {App} app
 * @param {string} id
 * @param {Cluster['faults']} faults
 */
function reconnect(app, id, faults) {
  const { api, cluster, transcript } = app;
  const kept = remainders(faults, id, cluster.t);
  if (kept.length === 0) return lift(app, faults);
  const commands = [...kept.map(({ node, fault }) => faultCommand(api, node, fault)), ...faults.map(({ node, fault }) => healCommand(api, node, fault.id))];
  return transcript.addAction(commands.join('\n'), replace(api, faults, kept));
}

/**
 * @param {App} app
 * @param {NodeView} node
 * @returns {Item[]}
 */
function itemsOf(app, node) {
  const { api, poller, cluster, transcript } = app;
  const { id, presence } = node;
  /** @type {(icon: Icon, name: string, detail: string, action: 'kill' | 'pause' | 'resume' | 'start') => Item} */
  const control = (symbol, name, detail, action) => {
    // The last running node could crash itself, but then the web UI could neither confirm nor undo that.
    const operator = poller.operatorFor(id);
    const command = nodeCommand(api, action, id, operator === id ? undefined : operator);
    if (operator && operator !== id) return { icon: symbol, name, detail, send: () => transcript.addAction(command, poller.control(id, action)) };
    if (command) return { icon: symbol, name, detail: 'Click to copy the command', command };
    return { icon: symbol, name, detail: operator ? 'Requires another running node' : 'Do this on the node’s machine' };
  };
  const crash = control('crash', 'Crash', host.isPlayground ? 'It keeps only its disk' : 'Kill the process (SIGKILL)', 'kill');
  const pause = control('pause', 'Pause', host.isPlayground ? 'Freeze it with its memory intact' : 'Freeze the process (SIGSTOP)', 'pause');
  const resume = control('play', 'Resume', host.isPlayground ? 'Let it continue' : 'Continue the process (SIGCONT)', 'resume');
  const restart = control('replay', 'Restart', 'Start it again from its disk', 'start');
  if (presence === 'down' || presence === 'stopped') return [restart];
  if (presence === 'paused') return [resume, crash];
  if (presence !== 'up' && presence !== 'indirect') return [restart, resume];

  const faults = cluster.faults.filter(({ node: owner, fault }) => fault.fault !== 'entry_limit' && (owner === id || fault.peers?.includes(id)));
  const others = faults.filter(({ fault }) => fault.fault !== 'cut').map(({ fault }) => fault.fault);
  // The cluster command isolate would replace all other cuts, and would outlast a restart of the node.
  const isolate = () => transcript.addAction(faultCommand(api, id, { fault: 'cut' }), cut(api, id));
  /** @type {Item} */
  let links = { icon: 'isolate', name: 'Isolate', detail: 'Cut its links to all other nodes', send: isolate };
  if (!node.status?.lab) links = { icon: 'isolate', name: 'Isolate', detail: presence === 'up' ? 'Requires --lab' : 'The browser cannot reach it' };
  if (faults.length > 0) links = { icon: 'isolate', name: 'Reconnect', detail: 'Restore its links', send: () => reconnect(app, id, faults) };
  if (others.length > 0) links = { ...links, name: 'Heal', detail: `End its faults: ${[...new Set(others)].join(', ')}` };

  /** @type {Item[]} */
  const items = [crash, pause, links];
  if (node.status?.lab && linkedPeers(cluster, node).length > 0) {
    items.push({ icon: 'split', name: 'Cut link to…', detail: 'Choose the other nodes', open: () => askToCut(app, node) });
  }
  if (cluster.manual) return [...node.manual ? manualItems(app, node) : [], ...items];
  if (cluster.leader && cluster.leader.id !== id && node.voter && !cluster.blocked(cluster.leader.id, id)) {
    const send = () => api.requestLeader('/v1/transfer', { body: { to: id } });
    items.push({ icon: 'crown', name: 'Make leader', detail: `Transfer leadership from ${cluster.leader.id}`, send });
  }
  return items;
}

/**
 * @param {App} app
 * @param {NodeView} node
 * @returns {Item[]}
 */
function manualItems(app, node) {
  const { api, cluster, transcript } = app;
  const { id, status } = node;
  /** @type {Item[]} */
  const items = [];
  if (node.voter && node.role !== 'leader') {
    const command = nodeCommand(api, 'timeout', id);
    items.push({ icon: 'timer', name: 'Time out now', detail: `Start an election for term ${node.term + 1}`, send: () => transcript.addAction(command, timeOut(api, id)), command });
  }
  items.push({ icon: 'plus', name: 'Acquire here…', detail: 'Send this node a request', open: () => askToAcquireAt(app, id) });
  if (cluster.nodes.length > 1) items.push({ icon: 'limit', name: 'Send entries up to…', detail: 'Hold back the later entries', open: () => askToLimit(app, node) });
  const limits = cluster.faults.filter((span) => span.node === id && span.fault.fault === 'entry_limit');
  if (limits.length > 0) items.push({ icon: 'go', name: 'Send all entries', detail: `Now ${limitsText(cluster, node)}`, send: () => lift(app, limits) });
  const snapshot = /** @type {const} */ ({ icon: 'compact', name: 'Take a snapshot' });
  if (!status || status.applied_index <= (status.snapshot_index ?? 0)) return [...items, { ...snapshot, detail: 'It has applied no new entry' }];
  const command = nodeCommand(api, 'compact', id);
  const send = async () => {
    const result = await transcript.addAction(command, compact(api, id));
    if (result.ok) app.notify(`${id} has replaced its entries up to index ${result.body.snapshot_index} with a snapshot.`);
    return result;
  };
  return [...items, { ...snapshot, detail: 'Discard its applied entries', send, command }];
}

/** @param {Item} item */
const isEnabled = ({ send, open, command }) => Boolean(send || open || command);

/**
 * @param {App} app
 * @param {Item} item
 */
async function perform(app, { send, open, command }) {
  open?.();
  if (!send && command && await copy(command)) app.notify(`Copied: ${command}`);
  const result = await send?.();
  if (result && !result.ok) app.notify(failureText(result.body), { bad: true });
}

/**
 * @param {App} app
 * @param {NodeView} node
 * @param {{x: number, y: number}} corner
 * @param {(refocus: boolean) => void} close
 */
export function nodeMenu(app, node, corner, close) {
  /** @param {KeyboardEvent} event */
  function onkeydown(event) {
    const buttons = [.../** @type {HTMLElement} */ (event.currentTarget).querySelectorAll('button')];
    const position = buttons.findIndex((button) => button === event.target);
    const next = new Map([['ArrowDown', position + 1], ['ArrowUp', Math.max(0, position) - 1], ['Home', 0], ['End', -1]]).get(event.key);
    if (next !== undefined) buttons.at(next % buttons.length)?.focus();
    else if (event.key === 'Escape' || event.key === 'Tab') close(true);
    else if (!event.key.startsWith('Arrow')) return;
    event.preventDefault();
  }
  const choose = (/** @type {Item} */ item) => {
    if (!isEnabled(item)) return;
    close(true);
    perform(app, item);
  };
  const items = itemsOf(app, node);
  const mirror = node.id === app.api.home && app.cluster.nodes.find((other) => other.id !== node.id && other.presence === 'up');
  // A long menu moves up, so that it ends inside the window. The heights are those of style/cluster.css.
  const height = items.reduce((sum, item) => sum + (item.command ? 48 + 14 * Math.min(2, Math.ceil(item.command.length / 32)) : 48), mirror ? 90 : 52);
  const top = app.layout.narrow ? corner.y : Math.min(corner.y, app.layout.height - tallestGuide - height);
  return [
    h('div.backdrop', { key: 'backdrop', onclick: () => close(false) }),
    h('div.menu', { key: node.id, style: { left: `${corner.x}px`, top: `${top}px` }, tabindex: -1, onkeydown },
      h('p', null, h('b', null, userText(node.id)), h('span.dim', null, ` · ${figureOf(node, app.cluster).title} · ${node.address}`),
        mirror && h('small', null, `It serves this page. While it is down, use ${mirror.address}.`)),
      h('div', { role: 'menu', tabindex: -1, 'aria-label': `Actions for ${node.id}` }, items.map((item) => h('button', {
        key: item.name, type: 'button', role: 'menuitem', class: item.icon === 'crash' && 'bad', 'aria-disabled': !isEnabled(item), onclick: () => choose(item),
      }, icon(item.icon), h('span', null, h('b', null, item.name), h('small', null, item.detail), item.command && shellCommand(item.command)))))),
  ];
}
