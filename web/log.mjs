// Draws the end of each node's log, one column for each index, so that it shows who has what.

import { html } from './dom.mjs';
import { presence } from './state.mjs';

export const logLength = 60;

const signs = {
  lead: '★', acquire: '+', renew: '·', 'renew-many': ':', release: '−', expire: '×', revoke: '!',
  reopen: '○', abandon: '<', write: '=', configuration: '#', noop: '~', barrier: '‖',
};

export const legend = [...Object.entries(signs).map(([kind, sign]) => `${sign}\u00a0${kind}`), 'framed:\u00a0not\u00a0committed', 'gap:\u00a0not\u00a0there', '?\u00a0not\u00a0known'].join('   ');

const byName = (a, b) => a.id.localeCompare(b.id, 'en', { numeric: true });

const lastOf = (nodes) => Math.max(0, ...nodes.map((n) => n.entries.at(-1)?.index ?? 0));

// lastIndex returns the index of the newest entry that any node has.
export const lastIndex = (state) => lastOf(Object.values(state.nodes));

// unheard returns the ids of the nodes that do not answer: their logs may have grown since they were read.
export const unheard = ({ nodes, now }) => Object.values(nodes).filter((n) => presence(n, now) !== 'answers').map((n) => n.id);

// log draws the rows. The entry at the index picked is lit, on every node that has it.
export function log(state, picked) {
  const nodes = Object.values(state.nodes).sort(byName);
  const last = lastOf(nodes);
  const first = Math.max(1, last - logLength + 1);
  const away = unheard(state);
  return nodes.map((node) => {
    const old = away.includes(node.id);
    const entries = new Map(node.entries.map((e) => [e.index, e]));
    const cells = Array.from({ length: last - first + 1 }, (_, i) => cell(entries.get(first + i), first + i, node, picked, old));
    const seen = entries.size > 0 ? 'as last seen' : 'not seen';
    const mark = away.length > 0 && html('small', {}, old && seen); // in all rows, so that the columns stay in line
    return html('div', { 'data-key': node.id, class: 'log' }, html('b', {}, node.id), mark, html('span', {}, ...cells));
  });
}

function cell(entry, index, node, picked, old) {
  if (!entry) return html('i', { class: index === picked ? 'missing lit' : 'missing' }, old && '?');
  const committed = index <= node.status.commit_index;
  const kind = ['entry', entry.kind, committed ? '' : 'hollow', index === picked ? 'lit' : ''].join(' ');
  return html('i', { class: kind, 'data-index': index }, signs[entry.kind] ?? '?');
}

// grantText tells of a grant whose entry is not among the last, or null if nobody holds a lease with that token.
export function grantText({ leases }, token) {
  const lease = [...leases.values()].find((l) => l.token === token);
  return lease ? `Entry ${token}: ${lease.holder} was granted ${lease.name}${lease.value ? `, value ${lease.value}` : ''}` : null;
}

// entryText says what the log has at an index, the most telling first, or null if no node has
// the entry among its last.
export function entryText(state, index) {
  const entry = Object.values(state.nodes).flatMap((n) => n.entries).find((e) => e.index === index);
  if (!entry) return null;
  const { term, kind, at, request_id: request, ...fields } = entry;
  delete fields.index;
  const text = Object.entries({ ...fields, ...(request && { request_id: request }), at })
    .map(([name, value]) => `${name} ${typeof value === 'object' ? JSON.stringify(value) : value}`);
  return `Entry ${index}, term ${term}: ${kind}, ${text.join(', ')}`;
}
