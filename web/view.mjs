// Draws the state. Each function returns new elements, from which dom.mjs changes the old.

import { html, svg } from './dom.mjs';
import { linkFault } from './faults.mjs';
import { grantOf } from './past.mjs';
import { awaited, hasCommands, leaderOf, presence, seconds } from './state.mjs';

export const rowHeight = () => (matchMedia('(max-width: 820px)').matches ? 144 : 40);

// ---- Cluster ----

const words = { answers: '', late: 'late', silent: 'no answer' };

// stateOf is the one word for a node: what it says of itself while it answers.
const stateOf = (node, now) => (node.heard === -Infinity && !node.lost ? 'not asked' : words[presence(node, now)] || node.role);

const shapes = {
  leader: () => svg('path', { d: 'M0-24 21-12V12L0 24-21 12V-12Z' }),
  candidate: () => svg('path', { d: 'M0-24 23 17H-23Z' }),
  other: () => svg('circle', { r: 20 }),
};

export function ring(state) {
  const nodes = sorted(state, awaited(state));
  const place = new Map(nodes.map((n, i) => {
    const angle = (2 * Math.PI * i) / nodes.length - Math.PI / 2;
    return [n.id, { x: Math.round(90 * Math.cos(angle)), y: Math.round(74 * Math.sin(angle)) }];
  }));
  const leader = leaderOf(state);
  const pairs = nodes.flatMap((a, i) => nodes.slice(i + 1).map((b) => [a.id, b.id]));
  const links = pairs.flatMap(([a, b]) => {
    const [from, to] = [place.get(a), place.get(b)];
    const fault = linkFault(state, a, b);
    const leads = leader && (a === leader.id || b === leader.id);
    if (!fault && !leads) return [];
    const down = leads && state.nodes[leader.id].status?.peers?.find((p) => p.id === (a === leader.id ? b : a))?.reachable === false;
    return [
      svg('line', { x1: from.x, y1: from.y, x2: to.x, y2: to.y, class: down || fault === 'cut' ? 'link broken' : 'link' }),
      svg('text', { x: (from.x + to.x) / 2, y: (from.y + to.y) / 2 + 4, class: 'fault' }, fault),
    ];
  });
  const marks = nodes.map((n) => {
    const { x, y } = place.get(n.id);
    const is = n.role === 'awaited' ? n.role : stateOf(n, state.now);
    return svg('g', { transform: `translate(${x} ${y})`, class: `node ${presence(n, state.now)} ${n.role ?? ''}` },
      (shapes[presence(n, state.now) === 'answers' ? n.role : 'other'] ?? shapes.other)(),
      svg('text', { y: 5 }, shorten(n.id, 6)), svg('text', { y: y < 0 ? -30 : 40, class: 'word' }, is));
  });
  const lowest = Math.max(44, ...[...place.values()].map(({ y }) => y)); // its word stands below it
  return [svg('svg', { viewBox: `-130 -116 260 ${162 + lowest}`, role: 'img', 'aria-label': 'The nodes; the table beside says the same' }, ...links, ...marks)];
}

const sorted = (state, more = []) => [...Object.values(state.nodes), ...more].sort((a, b) => a.id.localeCompare(b.id, 'en', { numeric: true }));

const shorten = (text, length) => (text.length > length ? `${text.slice(0, length - 1)}…` : text);

const votes = (state, node) => state.cluster?.members.find((m) => m.id === node.id)?.suffrage !== 'nonvoter';

export function nodeList(state) {
  const { now } = state;
  return sorted(state).map((n) => {
    const is = presence(n, now);
    const fact = (name, value, title) => html('div', { title }, html('dt', {}, name), html('dd', {}, value));
    return html('section', { 'data-key': n.id, class: `${is} ${n.role ?? ''}` },
      html('h3', {}, html('span', { class: 'dot' }), n.id, html('small', {}, stateOf(n, now), votes(state, n) ? '' : ', has no vote')),
      html('dl', {},
        fact('term', `${n.term ?? '–'}`),
        fact('applied', `${n.status?.applied_index ?? '–'}`, 'Index of the last entry of the log that this node has applied'),
        fact('state', n.status?.state_hash.slice(0, 6) ?? '–', 'Hash of its state: equal on all nodes with the same applied index'),
        fact('heard', Number.isFinite(n.heard) ? `${seconds(Math.max(0, now - n.heard))} ago` : 'never', 'When this page heard from it last')),
      ...commands(n, is));
  });
}

// commands are those of scripts/cluster.sh, if the node can be one of its cluster.
function commands(node, is) {
  if (!hasCommands(node)) return [];
  const list = is === 'silent' ? ['start', 'resume'] : ['kill', 'pause'];
  return [html('p', {}, ...list.map((verb) => {
    const command = `scripts/cluster.sh ${verb} ${node.id}`;
    return html('button', { type: 'button', 'data-copy': command, title: `Copy: ${command}` }, `Copy “${verb}”`);
  }))];
}

// ---- Leases ----

const lettersInLine = 16; // of a holder: a longer one gets two lines

let order = { leases: null, prefix: null, names: [] };

// namesOf returns the names with a prefix in order. The server sorts them as JavaScript does.
export function namesOf({ leases }, prefix) {
  if (order.leases !== leases || order.prefix !== prefix) {
    order = { leases, prefix, names: [...leases.keys()].filter((n) => n.startsWith(prefix)).sort() };
  }
  return order.names;
}

// exampleName returns a name that the filter lets through, or null if there is none. The rule is lease.CheckName's.
export function exampleName(prefix) {
  const isName = (name) => name.length <= 255 && name.split('/').every((one) => /^(?!\.\.?$)[\w.:@=+-]+$/.test(one));
  return ['jobs/a', prefix, `${prefix}a`].find((name) => name.startsWith(prefix) && isName(name)) ?? null;
}

// suggestion draws a text, and a command for a lease that would be in sight.
export function suggestion(text, command, prefix) {
  const name = exampleName(prefix);
  if (!name) return [html('span', {}, 'No lease here. No name can begin like that. Empty the filter of the leases to see all.')];
  return [html('span', {}, text), html('code', {}, `leasehold ${command} ${name.startsWith('-') ? '-- ' : ''}${name}`)];
}

export const noRows = (prefix) => [html('p', { class: 'empty' }, suggestion('No lease here. Acquire one above, or with: ', 'acquire --holder alice', prefix))];

// rows draws the leases from one row to another, in a space as high as all of them. The Tab key
// reaches only the row of the lease current. Rows in kept are up to date, and are not made again.
export function rows(state, names, from, to, mine, current, kept) {
  const old = (name) => kept.find((r) => r.dataset.key === name && (r.tabIndex === 0) === (name === current));
  const height = rowHeight();
  return [
    html('div', { style: `height: ${from * height}px` }),
    ...names.slice(from, to).map((name) => old(name) ?? row(state, state.leases.get(name), mine, name === current)),
    html('div', { style: `height: ${Math.max(0, names.length - to) * height}px` }),
  ];
}

function row(state, lease, mine, isCurrent) {
  const { name, holder, token, value, last } = lease;
  const tabindex = isCurrent ? 0 : -1;
  const queue = state.queues.get(name) ?? [];
  const waiting = queue.length === lease.waiters ? `${queue.length > 1 ? `${queue.length}: ` : ''}${queue.map((w) => w.holder).join(', ')}` : `${lease.waiters} waiting`;
  const cell = (label, text, kind) => html('span', { role: 'cell', 'data-label': label, class: kind, title: text }, text);
  const ttl = left(state, lease);
  const act = (verb, kind) => html('button', { type: 'button', tabindex, class: kind, 'data-do': verb, 'data-name': name, 'data-token': token, 'data-holder': holder }, verb);
  const own = mine.has(`${state.clusterId} ${name} ${token}`);
  return html('div', { role: 'row', tabindex, class: `row ${lease.state}`, 'data-key': name, 'data-lease-token': token },
    html('span', { role: 'cell', class: 'name', title: value ? `${name} = ${value}` : name },
      html('span', {}, name), value ? [html('small', {}, ' = '), html('small', { dir: 'auto' }, value)] : []),
    html('span', { role: 'cell', class: holder?.length > lettersInLine ? 'holder long' : 'holder', dir: 'auto', title: holder }, holder ?? lease.state),
    cell('Token', token ? `${token}` : '', 'number'),
    html('span', { role: 'cell', 'data-label': 'Left of TTL', class: 'ttl', title: ttl.at(-1) }, ...ttl),
    cell('Queue', lease.waiters ? waiting : '', 'wraps'),
    cell('Since', lease.state === 'held' && lease.granted_at ? clock.format(new Date(lease.granted_at)) : '', 'number'),
    cell('Renewed', lease.state === 'held' ? `${lease.renewals}×` : '', 'number'),
    previous(last),
    html('span', { role: 'cell', class: 'actions' },
      own && act('renew'), own && act('release'), lease.state === 'held' && act('revoke')));
}

// previous draws how the grant before ended. No node can tell a first holder from one whose forerunner it has forgotten.
function previous(last) {
  const cell = { role: 'cell', 'data-label': 'Previous' };
  if (!last) return html('span', { ...cell, class: 'wraps hint', title: 'There was none, or the cluster no longer knows: it keeps only the latest ends' }, 'none known');
  return html('span', { ...cell, class: 'wraps', title: `${last.how} (${last.holder}): ${last.why}` }, `${last.how} (`, html('bdi', {}, last.holder), ')');
}

// left draws what is left of the TTL, or of a lock delay. Without a leader nothing runs out.
function left(state, lease) {
  if (lease.state === 'free') return [];
  if (!leaderOf(state)) return ['stopped'];
  if (lease.ends === null) return [];
  const ms = Math.max(0, lease.ends - state.now);
  const share = ms / (lease.state === 'cooling' ? lease.lock_delay_ms : lease.ttl_ms);
  return [
    svg('svg', { viewBox: '-10 -10 20 20', 'aria-hidden': 'true' },
      svg('circle', { r: 8 }),
      svg('circle', { r: 8, class: 'left', pathLength: 100, 'stroke-dasharray': `${Math.round(100 * share)} 100` })),
    seconds(ms),
  ];
}

// ---- Story ----

const clock = new Intl.DateTimeFormat('en-GB', { timeStyle: 'medium' });

// story tells of the nodes, of names with a prefix, and of what was written with the tokens of such leases.
export function story(state, prefix) {
  const told = state.story.filter(({ name, register, token }) =>
    !(name || register) || (name ?? register).startsWith(prefix) || (register && grantOf(state.grants, token)?.name.startsWith(prefix)));
  if (told.length === 0) return [html('li', { class: 'empty' }, 'Nothing that this page knows of.')];
  return told.slice(-100).reverse().map((e) => html('li', { class: e.kind },
    html('time', { datetime: e.at }, e.at && clock.format(new Date(e.at))),
    html('span', { class: 'kind' }, e.kind),
    html('span', {}, e.text, e.times > 1 && html('small', {}, ` ${e.times.toLocaleString('en')} times`))));
}
