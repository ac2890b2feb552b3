// The menu of a node: crash, pause, isolate or promote it, and undo that.

import { failureText } from '../../model/words.mjs';
import { cut, heal } from '../../net/faults.mjs';
import { userText } from '../controls.mjs';
import { copy } from '../dialogs.mjs';
import { h } from '../dom.mjs';
import { icon } from '../shapes.mjs';
import { figureOf } from './figure.mjs';

/** @import { App } from '../../app.mjs' */
/** @import { NodeView } from '../../model/cluster.mjs' */
/** @import { Result } from '../../net/api.mjs' */
/** @import { Icon } from '../shapes.mjs' */

/**
 * An item has a request to send or a command to copy. With neither, it is disabled.
 * @typedef {object} Item
 * @property {Icon} icon
 * @property {string} name
 * @property {string} detail
 * @property {() => Promise<Result<unknown>>} [send]
 * @property {string} [command]
 */

export const menuWidth = 252;

/**
 * @param {App} app
 * @param {NodeView} node
 * @returns {Item[]}
 */
function itemsOf(app, node) {
  const { api, poller, cluster } = app;
  const { id, presence } = node;
  /** @type {(icon: Icon, name: string, detail: string, action: 'kill' | 'pause' | 'resume' | 'start') => Item} */
  const control = (symbol, name, detail, action) => {
    // The last running node could crash itself, but then the web UI could neither confirm nor undo that.
    const operator = poller.operatorFor(id);
    if (operator && operator !== id) return { icon: symbol, name, detail, send: () => poller.control(id, action) };
    const fromScript = /^n\d$/.test(id) && node.address.startsWith('127.0.0.1:');
    if (fromScript) return { icon: symbol, name, detail: 'Click to copy the command', command: `scripts/cluster.sh ${action} ${id}` };
    return { icon: symbol, name, detail: operator ? 'Requires another running node' : 'Requires --lab-control' };
  };
  const crash = control('crash', 'Crash', 'Kill the process (SIGKILL)', 'kill');
  const resume = control('play', 'Resume', 'Continue the process (SIGCONT)', 'resume');
  const restart = control('replay', 'Restart', 'Start it again from its disk', 'start');
  if (presence === 'crashed' || presence === 'stopped') return [restart];
  if (presence === 'paused') return [resume, crash];
  if (presence !== 'up' && presence !== 'indirect') return [restart, resume];

  const faults = cluster.faults.filter(({ node: owner, fault }) => owner === id || fault.peers?.includes(id));
  const others = faults.filter(({ fault }) => fault.fault !== 'cut').map(({ fault }) => fault.fault);
  /** @type {Item} */
  let links = { icon: 'isolate', name: 'Isolate', detail: 'Cut its links to all other nodes', send: () => cut(api, id) };
  if (!node.status?.lab) links = { icon: 'isolate', name: 'Isolate', detail: presence === 'up' ? 'Requires --lab' : 'The browser cannot reach it' };
  if (faults.length > 0) links = { icon: 'isolate', name: 'Reconnect', detail: 'Restore its links', send: () => heal(api, faults) };
  if (others.length > 0) links = { ...links, name: 'Heal', detail: `End its faults: ${[...new Set(others)].join(', ')}` };

  /** @type {Item[]} */
  const items = [crash, control('pause', 'Pause', 'Freeze the process (SIGSTOP)', 'pause'), links];
  if (cluster.leader && cluster.leader.id !== id && node.voter && !cluster.blocked(cluster.leader.id, id)) {
    const send = () => api.requestLeader('/v1/transfer', { body: { to: id } });
    items.push({ icon: 'crown', name: 'Make leader', detail: `Transfer leadership from ${cluster.leader.id}`, send });
  }
  return items;
}

/**
 * @param {App} app
 * @param {Item} item
 */
async function perform(app, { send, command }) {
  if (command && await copy(command)) app.notify(`Copied: ${command}`);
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
    const items = [.../** @type {HTMLElement} */ (event.currentTarget).querySelectorAll('button')];
    const position = items.findIndex((item) => item === event.target);
    const next = new Map([['ArrowDown', position + 1], ['ArrowUp', Math.max(0, position) - 1], ['Home', 0], ['End', -1]]).get(event.key);
    if (next !== undefined) items.at(next % items.length)?.focus();
    else if (event.key === 'Escape' || event.key === 'Tab') close(true);
    else if (!event.key.startsWith('Arrow')) return;
    event.preventDefault();
  }
  const choose = (/** @type {Item} */ item) => {
    if (!item.send && !item.command) return;
    close(true);
    perform(app, item);
  };
  return [
    h('div.backdrop', { key: 'backdrop', onclick: () => close(false) }),
    h('div.menu', { key: node.id, style: { left: `${corner.x}px`, top: `${corner.y}px` }, tabindex: -1, onkeydown },
      h('p', null, h('b', null, userText(node.id)), h('span.dim', null, ` · ${figureOf(node, app.cluster).title} · ${node.address}`)),
      h('div', { role: 'menu', tabindex: -1, 'aria-label': `Actions for ${node.id}` }, itemsOf(app, node).map((item) => h('button', {
        key: item.name, type: 'button', role: 'menuitem', class: item.icon === 'crash' && 'bad', 'aria-disabled': !item.send && !item.command, onclick: () => choose(item),
      }, icon(item.icon), h('span', null, h('b', null, item.name), h('small', null, item.detail), item.command && h('code', null, item.command)))))),
  ];
}
