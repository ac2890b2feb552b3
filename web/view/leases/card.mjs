// The Leases card of the Cluster view: up to three leases, now or at an earlier time.

import { committedIndex, isConnecting } from '../../model/cluster.mjs';
import { cardRows, summarize } from '../../model/leasepast.mjs';
import { number } from '../../model/words.mjs';
import { button, cardHead, userText } from '../controls.mjs';
import { fieldsOf } from '../dialogs.mjs';
import { h } from '../dom.mjs';
import { acquire, acquireFields, askToAcquire } from './actions.mjs';
import { clockOf, dash, expiry, holderOf, isUnapplied, noLeaderNote, unappliedNote } from './parts.mjs';

/** @import { App } from '../../app.mjs' */
/** @import { Cluster } from '../../model/cluster.mjs' */
/** @import { Summary } from '../../model/leasepast.mjs' */
/** @import { LeaseState } from '../../model/leases.mjs' */
/** @import { Clock } from './parts.mjs' */

/**
 * @typedef {object} CardOptions
 * @property {Cluster} cluster The cluster on the screen.
 * @property {boolean} live If false, the card shows the leases at the time of that cluster, without actions.
 * @property {boolean} first Whether to show the form for the first lease.
 * @property {string} selected The name of the selected lease, or ''.
 * @property {(lease: {name: string, token: number} | null) => void} select The token is 0 for a cooling lease.
 */

const maxRows = 3;
const maxChips = 2;
const explanation = 'A lease is a lock that expires unless its holder renews it. Acquire one and watch it replicate to every log.';

/**
 * @param {App} app
 * @param {CardOptions} options
 */
export function leaseCard(app, options) {
  const { cluster, live, first, selected, select } = options;
  const { table, past, ready } = app.leases;
  past.hold(!live);
  const present = ready && table.prefix === '' ? summarize(table, selected) : null;
  const summary = live ? present : past.at(committedIndex(app.player.shown, cluster));
  const rows = summary ? cardRows(summary, selected, maxRows) : [];
  const visible = live ? rows.map(({ name }) => name) : [];
  app.leases.show({ prefix: '', selected, visible, queues: true });
  if (first && live) return firstLease(app, select);

  const clock = clockOf(cluster, summary?.term ?? 0, live && isConnecting(cluster));
  const column = (/** @type {string} */ name) => rows.length > 0 && h('span.wide', { 'aria-hidden': true }, name);
  return h('section.card.list', { 'aria-label': 'Leases', tabindex: -1 },
    h('div.lease.titles', null,
      h('div.row', null, h('h2', null, 'Leases'), summary && shownLink(summary, rows.length)),
      column('Holder'), column('Token'), column('Expires in'),
      h('div.row.last', null, column('Queue'),
        live && button('Acquire', () => askToAcquire(app, select), { icon: 'plus', class: 'small push' }))),
    rows.map((lease) => row(lease, clock, options)),
    rows.length === 0 && h('p.lease-note', null, live && isUnapplied(app) ? unappliedNote : emptyNote(summary, live)),
    rows.length > 0 && rows.length < maxRows && !clock.hasLeader && h('p.foot', null, noLeaderNote));
}

/**
 * @param {Summary | null} summary
 * @param {boolean} live
 */
function emptyNote(summary, live) {
  if (live) return summary ? `No lease is held. ${explanation}` : 'Waiting for a node to list the leases…';
  return summary ? 'No lease was held at this moment.' : 'The web UI has no record of the leases at this moment.';
}

/**
 * @param {Summary} summary
 * @param {number} shown
 */
function shownLink({ total, truncated }, shown) {
  const text = `${shown} of ${number(total)}${truncated ? '+' : ''}`;
  return total > shown && h('a.shown', { href: '#leases', title: 'Show all leases' }, total < 1000 ? `${text} shown` : text);
}

/**
 * @param {LeaseState} lease
 * @param {Clock} clock
 * @param {CardOptions} options
 */
function row(lease, clock, { selected, select }) {
  const { name, token, waiters } = lease;
  const on = name === selected;
  const named = lease.queue.slice(0, maxChips);
  const others = waiters - named.length;
  const onclick = () => select(on ? null : { name, token });
  return h('button.lease', { key: name, type: 'button', class: on && 'on', 'aria-pressed': on, onclick },
    h('b.clip', { title: name }, userText(name)),
    h('span.clip', { title: lease.holder }, holderOf(lease)),
    h('span', null, token > 0 ? [h('span.label', null, 'token '), h('span.token', null, token)] : dash),
    h('span.row.expiry', null, expiry(lease, clock)),
    h('span.row.queue', { class: waiters === 0 && 'wide' },
      waiters === 0 ? dash : h('span.label', null, 'Queue '),
      named.map(({ holder }, i) => h('span.chip.waiter', { title: holder }, h('span.dim', null, i + 1), userText(holder, 'clip'))),
      others > 0 && h('span.chip', null, named.length > 0 ? `+${number(others)}` : `${number(others)} waiting`)));
}

let submitting = false;

/**
 * @param {App} app
 * @param {CardOptions['select']} select
 */
function firstLease(app, select) {
  /** @param {Event} event */
  async function onsubmit(event) {
    const fields = fieldsOf(event);
    if (submitting) return;
    submitting = true;
    const error = await acquire(app, fields, select);
    submitting = false;
    if (error) app.notify(error, { bad: true });
  }
  return h('section.card.list', { 'aria-label': 'Leases', tabindex: -1 },
    cardHead('Leases', 'None yet'),
    h('p.lease-note', null, explanation),
    h('form.first-lease', { onsubmit },
      acquireFields('jobs/nightly', 'alice'),
      h('button.btn.main', { 'aria-disabled': submitting }, 'Acquire lease')));
}
