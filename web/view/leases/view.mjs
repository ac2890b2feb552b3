// The Leases view: counts that act as filters, the table of all leases, and the details of one.

import { clusterAt, isConnecting, isUp } from '../../model/cluster.mjs';
import { listLeases } from '../../model/leaselist.mjs';
import { maxLeases } from '../../model/leases.mjs';
import { isValidPrefix, nameRule } from '../../model/names.mjs';
import { count, number } from '../../model/words.mjs';
import { button, searchField, userText } from '../controls.mjs';
import { h } from '../dom.mjs';
import { at, crown, drawing, termClass } from '../shapes.mjs';
import { VirtualTable } from '../table.mjs';
import { askToAcquire } from './actions.mjs';
import { leaseDetails } from './details.mjs';
import { age, clockOf, dash, expiry, holderOf, isUnapplied, noLeaderNote, unappliedNote } from './parts.mjs';

/** @import { App } from '../../app.mjs' */
/** @import { Category, Column, Listing, Query } from '../../model/leaselist.mjs' */
/** @import { LeaseState } from '../../model/leases.mjs' */
/** @import { Clock } from './parts.mjs' */

/** @type {[Column, string, string][]} The key, the title and the classes of each column. */
const columns = [
  ['name', 'Name', ''], ['holder', 'Holder', ''], ['token', 'Token', 'right'], ['expiry', 'Expires in', 'expiry'],
  ['queue', 'Queue', 'right'], ['age', 'Held for', 'right wide'], ['renewals', 'Renewals', 'right wide'],
];

/** On a phone, a row takes several lines, so a value is not under its title and repeats it as a label. */
const labels = Object.fromEntries(columns.map(([column, title]) => [column, h('span.narrow.label', null, `${title} `)]));

// Sorting thousands of leases in every frame would be wasteful, and the rows would not hold still.
const sortPeriod = 500;
const smallTable = 200;

// The chips have room for about this many characters.
const chipRoom = 74;

export class LeasesView {
  interval = 200;

  #grid = new VirtualTable('leases');
  #selected = '';
  #life = '';
  #allChips = false;

  /** Whether the next frame scrolls to the selected lease, once that is in the table. */
  #seeking = false;

  /** @type {Omit<Query, 'prefix'>} */
  #query = { category: 'all', column: 'name', descending: false };

  /** @type {{key: string, at: number, listing: Listing} | null} */
  #cache = null;

  /** @param {App} app */
  constructor(app) {
    this.app = app;
  }

  get #prefix() { return this.app.route.params.prefix ?? ''; }

  /** @param {KeyboardEvent} event */
  onKey(event) {
    if (event.key === 'Escape' && this.#selected) this.#select('');
  }

  draw() {
    const { app } = this;
    const { table } = app.leases;
    if (this.#life !== app.history.life) [this.#life, this.#selected] = [app.history.life, ''];
    const clock = clockOf(app.cluster, table.term, isConnecting(app.cluster));
    const listing = this.#list(clock);
    const { rows } = listing;

    this.#grid.rowHeight = app.layout.narrow ? 84 : 40;
    const position = rows.findIndex(({ name }) => name === this.#selected);
    if (this.#seeking && position >= 0) {
      this.#seeking = false;
      requestAnimationFrame(() => this.#grid.reveal(position)); // the row must exist first
    }
    const [first, end] = this.#grid.inView(rows.length);
    const prefix = isValidPrefix(this.#prefix) ? this.#prefix : table.prefix;
    app.leases.show({ prefix, selected: this.#selected, visible: rows.slice(first, end).map(({ name }) => name), queues: false });

    return [
      h('div.stats', null, this.#counts(listing), nodesCard(app)),
      h('section.card.table-card', { 'aria-label': 'Leases' },
        this.#tools(listing),
        this.#grid.draw({
          role: 'grid',
          'aria-label': 'Leases',
          'aria-activedescendant': position >= first && position < end ? rowID(this.#selected) : null,
          onkeydown: (/** @type {KeyboardEvent} */ event) => this.#onGridKey(event, rows, position),
        }, this.#titles(), rows, (lease) => this.#row(table.find(lease.name) ?? lease, clock)),
        rows.length === 0 && h('div.table-note', null, this.#emptyNote(listing)),
        h('div.foot.dim.num', null,
          rows.length > 0 && h('span', null, `Showing ${number(first + 1)}–${number(end)} of ${number(rows.length)}`),
          table.truncated && h('b', null, `Only ${number(maxLeases)} leases are listed. Filter by prefix to find the others.`),
          h('span.push', null, freshness(app)))),
      leaseDetails(app, this.#selected, clock, (name) => this.#select(name)),
    ];
  }

  /** @param {Clock} clock */
  #list(clock) {
    const { table, ready } = this.app.leases;
    const query = { ...this.#query, prefix: this.#prefix };
    const key = JSON.stringify([query, ready, table.prefix, table.leases.size < smallTable && table.version]);
    if (this.#cache?.key !== key || clock.t - this.#cache.at > sortPeriod) {
      const leases = [...table.leases.values(), ...[...table.shared.values()].map(({ lease }) => lease)];
      this.#cache = { key, at: clock.t, listing: listLeases(leases, query, clock) };
    }
    return this.#cache.listing;
  }

  /** @param {Partial<Query>} change */
  #change({ prefix, ...rest }) {
    this.#query = { ...this.#query, ...rest };
    this.#seeking = false;
    if (prefix !== undefined) {
      this.#allChips = false;
      this.app.navigate('leases', { prefix });
    }
    this.#grid.reveal(0);
  }

  /** @param {string} name The lease to show in the details, or '' to close them. */
  #select(name) {
    [this.#selected, this.#seeking] = [name, Boolean(name)];
    this.app.focus(name ? '.details' : '#leases');
  }

  /** @param {Listing} listing */
  #counts({ counts }) {
    const { ready, table } = this.app.leases;
    const known = ready && !isUnapplied(this.app);
    const stat = (/** @type {Category} */ category, /** @type {string} */ title, /** @type {string} */ note) =>
      h('button.card.stat', { type: 'button', 'aria-pressed': category === this.#query.category, onclick: () => this.#change({ category }) },
        h('span', null, title),
        h('span.figures', null,
          h('b', { class: category === 'expiring' && counts.expiring > 0 && 'bad' },
            known ? `${number(counts[category])}${category === 'all' && table.truncated ? '+' : ''}` : '–'),
          h('span', null, note)));
    return [
      stat('all', this.#prefix ? 'Matching leases' : 'All leases', known ? `${number(counts.held)} held` : ''),
      stat('queued', 'With a queue', known ? `${count(counts.waiters, 'client')} waiting` : ''),
      stat('expiring', 'Close to expiry', 'at most 20% of TTL left'),
      stat('cooling', 'Cooling', 'closed by a lock delay'),
    ];
  }

  /** @param {Listing} listing */
  #tools({ groups }) {
    let room = this.app.layout.narrow ? chipRoom / 2 : chipRoom;
    const fitting = groups.filter(({ prefix, size }) => (room -= Math.min(prefix.length, 20) + number(size).length + 4) >= 0);
    const shown = this.#allChips ? groups.slice(0, 40) : fitting;
    const narrowTo = (/** @type {string} */ prefix) => {
      this.#change({ prefix });
      this.app.focus('#leases'); // the chip disappears
    };
    const acquired = (/** @type {{name: string}} */ { name }) => {
      this.#change({ category: 'all', prefix: name.startsWith(this.#prefix) ? undefined : '' });
      [this.#selected, this.#seeking] = [name, true];
    };
    return h('div.row.tools', null,
      searchField('Filter by name prefix', this.#prefix, (prefix) => this.#change({ prefix })),
      h('div.row.prefixes', null,
        shown.map(({ prefix, size }) => h('button.chip', { key: prefix, type: 'button', title: prefix, onclick: () => narrowTo(prefix) },
          userText(prefix, 'clip'), ' ', h('span.size', null, number(size)))),
        groups.length > fitting.length && h('button.more', {
          key: 'more', type: 'button', 'aria-expanded': this.#allChips, onclick: () => { this.#allChips = !this.#allChips; },
        }, this.#allChips ? 'Fewer' : `${number(groups.length - fitting.length)} more`),
        this.#prefix && h('button.more', { key: 'clear', type: 'button', onclick: () => narrowTo('') }, 'Clear filter')),
      button('Acquire', () => askToAcquire(this.app, acquired), { icon: 'plus', class: 'main push' }));
  }

  #titles() {
    return columns.map(([column, title, classes]) => {
      const active = column === this.#query.column;
      const { descending } = this.#query;
      return h('span', { role: 'columnheader', class: classes, 'aria-sort': active ? (descending ? 'descending' : 'ascending') : null },
        h('button', { type: 'button', 'data-repeats': true, onclick: () => this.#change({ column, descending: active && !descending }) },
          title, active && h('span', { 'aria-hidden': true }, descending ? ' ↓' : ' ↑')));
    });
  }

  /**
   * @param {LeaseState} lease
   * @param {Clock} clock
   */
  #row(lease, clock) {
    const { name } = lease;
    const [on, held] = [name === this.#selected, lease.state === 'held'];
    const shared = lease.state === 'shared' && this.app.leases.table.shared.get(name);
    const split = name.lastIndexOf('/') + 1;
    const onclick = () => {
      this.#selected = on ? '' : name;
      if (!on && this.app.layout.narrow) this.app.focus('.details'); // they are below the table
    };
    const role = 'gridcell';
    return {
      props: { key: name, id: rowID(name), class: on && 'on', 'aria-selected': on, onclick },
      cells: [
        h('span.name', { role, title: name }, h('span.dim.clip', null, name.slice(0, split)), h('b.clip', null, name.slice(split))),
        h('span.clip.holder', { role, title: lease.holder }, labels.holder, holderOf(lease)),
        h('span.right.num', { role }, labels.token, held ? lease.token : dash),
        h('span.row.expiry', { role }, labels.expiry, shared ? h('span.dim', null, `${count(shared.slots.size, 'slot')} in use`) : expiry(lease, clock)),
        h('span.right.waiting', { role }, labels.queue, lease.waiters > 0 ? h('span.chip', null, `${number(lease.waiters)} waiting`) : dash),
        h('span.right.num.wide', { role }, held ? age(lease.grantedAt) : dash),
        h('span.right.num.dim.wide', { role }, held ? number(lease.renewals) : dash),
      ],
    };
  }

  /**
   * The selection follows the arrow keys, and Enter moves the focus to the details.
   * @param {KeyboardEvent} event
   * @param {LeaseState[]} rows
   * @param {number} position
   */
  #onGridKey(event, rows, position) {
    if (event.target !== event.currentTarget || event.altKey || event.metaKey || rows.length === 0) return;
    const { pageSize } = this.#grid;
    /** @type {Record<string, number | undefined>} */
    const steps = { ArrowDown: 1, ArrowUp: -1, PageDown: pageSize, PageUp: -pageSize, Home: -Infinity, End: Infinity, Enter: 0 };
    const step = steps[event.key];
    if (step === undefined) return;
    event.preventDefault();
    // Several keys may arrive within one frame, so the position of that frame may be outdated.
    const current = rows[position]?.name === this.#selected ? position : rows.findIndex(({ name }) => name === this.#selected);
    const target = current < 0 && Number.isFinite(step) ? this.#grid.inView(rows.length)[0] : current + step;
    const next = Math.min(rows.length - 1, Math.max(0, target));
    this.#selected = rows[next].name;
    this.#grid.reveal(next);
    if (event.key === 'Enter') this.app.focus('.details');
  }

  /** @param {Listing} listing */
  #emptyNote({ counts }) {
    const note = (/** @type {string} */ title, /** @type {string} */ text) => [h('b', null, title), h('p', null, text)];
    if (!isValidPrefix(this.#prefix)) return note('No name can start like that', nameRule);
    if (isUnapplied(this.app)) return note('No lease is known yet', unappliedNote);
    if (!this.app.leases.ready) return note('Loading the leases…', this.app.events.node ? '' : 'The web UI is waiting for a node to list them.');
    if (counts.all > 0) return note('No lease is in this state', 'Select the first count above to see the others.');
    if (this.#prefix) return note('No lease has this prefix', 'The filter matches the beginning of a name, and is case-sensitive.');
    return note('No lease is held', 'A lease is a lock that expires unless its holder renews it. Select Acquire to create one.');
  }
}

/** @param {string} name */
const rowID = (name) => `lease:${name}`;

/** @param {App} app */
function freshness({ events, cluster }) {
  if (Number.isNaN(events.index) || isConnecting(cluster)) return '';
  if (!events.node) return h('span.bad', null, `Not connected, as of index ${events.index}`);
  return cluster.leader ? `Live, as of index ${events.index}` : h('span.bad', { title: noLeaderNote }, `No leader, as of index ${events.index}`);
}

/**
 * The state of the nodes in brief, as a link to the Cluster view.
 * @param {App} app
 */
function nodesCard({ cluster, history, now }) {
  // The nodes are polled at different moments, so a node is behind only if it lacks an entry that is a second old.
  const settled = Math.max(0, ...clusterAt(history, now - 1000).nodes.map((node) => node.commit));
  const down = cluster.nodes.filter((node) => !isUp(node) && node.presence !== 'unknown');
  const behind = cluster.nodes.filter((node) => node.presence === 'up' && !node.staleFor && node.commit < settled);
  const problems = [!cluster.leader && !isConnecting(cluster) && 'No leader', down.length > 0 && `${down.length} down`, behind.length > 0 && `${behind.length} behind`];
  const trouble = cluster.nodes.length > 0 && problems.filter(Boolean).join(', ');
  return h('a.card.stat.node-strip', { href: '#cluster' },
    h('span.row', null, 'Nodes',
      h('span.push.state', { class: trouble ? 'bad' : 'dim' }, trouble || (cluster.nodes.every((node) => node.presence === 'up' && !node.staleFor) && 'All caught up'))),
    h('span.row', null, cluster.nodes.map((node) => {
      const leads = node === cluster.leader;
      return h('span.chip', { class: down.includes(node) ? 'red down' : `${termClass(node.term)} ${leads ? 'leads' : ''}` },
        leads && drawing(14, 14, at(7, 7, crown('fill-on'), '', 0.9)), h('span.clip', null, node.id));
    })));
}
