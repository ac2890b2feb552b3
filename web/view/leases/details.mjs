// The details of the selected lease: its timer, grant, queue and recent activity, and the actions on it.

import { describe, leaseFilter, plainText } from '../../model/journal.mjs';
import { readerSlots } from '../../model/leases.mjs';
import { leaseOfSlot, nameOrder } from '../../model/names.mjs';
import { formatRoute } from '../../model/route.mjs';
import { clip, count, duration, number } from '../../model/words.mjs';
import { button, iconButton, ttlBar, userText } from '../controls.mjs';
import { copy } from '../dialogs.mjs';
import { h } from '../dom.mjs';
import { actAsHolder, askToAcquire, askToRevoke } from './actions.mjs';
import { age, holderOf, leftText, noLeaderNote, shortName, stateNames, timeOfDay, timerOf, ttlText } from './parts.mjs';

/** @import { App } from '../../app.mjs' */
/** @import { Received } from '../../model/events.mjs' */
/** @import { LeaseState, LeaseTable, SharedLease } from '../../model/leases.mjs' */
/** @import { Child } from '../dom.mjs' */
/** @import { Clock } from './parts.mjs' */

const maxActivity = 5;
const maxSlots = 8;
const maxValue = 160; // characters

/**
 * @param {App} app
 * @param {string} name The selected lease, or ''. It stays selected when it becomes free.
 * @param {Clock} clock
 * @param {(name: string) => void} select Selects another lease, or none.
 */
export function leaseDetails(app, name, clock, select) {
  const props = { 'aria-label': 'Lease details', tabindex: -1 };
  if (!name) {
    return h('section.card.details.unselected.wide', props,
      h('b', null, 'No lease selected'),
      h('p', null, 'Select a lease to see its grant, its queue and its recent activity.'),
      !clock.hasLeader && app.leases.table.leases.size > 0 && h('p.bad', null, noLeaderNote));
  }
  const { table } = app.leases;
  const lease = table.find(name);
  const events = app.events.recent.about(name);
  // A slot has no queue of its own.
  const [shared, queued] = [table.shared.get(leaseOfSlot(name) || name), table.find(leaseOfSlot(name) || name)];
  return h('section.card.details', props,
    h('div.head', null,
      h('h2', null, userText(name)), app.leases.ready && h('span.chip', null, stateNames[lease?.state ?? 'free']), iconButton('close', 'Close the details', () => select(''), { class: 'push' })),
    h('div.scrolling', { key: name, tabindex: 0, role: 'group', 'aria-label': 'State of the lease' },
      !lease && h('section', null, h('p', null, app.leases.ready ? 'Nobody holds this lease.' : 'Loading…')),
      lease && lease.state !== 'shared' && timer(lease, clock),
      lease?.state === 'held' && grant(app, lease),
      shared && slotList(table, shared, name, select),
      queued && queue(app, queued, app.events.recent.about(queued.name)),
      activity(lease, events)),
    actions(app, name, lease));
}

/**
 * @param {LeaseState} lease
 * @param {Clock} clock
 */
function timer(lease, clock) {
  const { left, fraction, low } = timerOf(lease, clock);
  const cooling = lease.state === 'cooling';
  const unknown = clock.running ? 'Time left is unknown' : 'No timer is running';
  return h('section', null,
    h('div.row.countdown', null,
      h('b.num', { class: low && 'bad' }, Number.isNaN(left) ? unknown : `${cooling ? 'Reopens' : 'Expires'} in ${leftText(left, lease.ttl)}`),
      lease.ttl > 0 && h('span.dim.push', null, `${cooling ? 'Lock delay' : 'TTL'} ${ttlText(lease.ttl)}`)),
    h('div.row', null, ttlBar(fraction, cooling ? 'cooling' : '')),
    h('p', null, clock.running ? outlook(lease) : clock.hasLeader ? 'The new leader is taking over the timers.' : noLeaderNote));
}

/**
 * Lists the slots of a shared lease with their holders.
 * @param {LeaseTable} table
 * @param {SharedLease} shared
 * @param {string} selected
 * @param {(name: string) => void} select
 */
function slotList(table, { lease, slots }, selected, select) {
  const link = (/** @type {string} */ name, /** @type {Child} */ label) =>
    (name === selected ? label : h('button.link', { type: 'button', onclick: () => select(name) }, label));
  const first = [...slots].sort((a, b) => (nameOrder(a) < nameOrder(b) ? -1 : 1)).slice(0, maxSlots).flatMap((name) => table.leases.get(name) ?? []);
  return h('section.slots', null,
    h('h3', null, 'Slots of ', link(lease.name, shortName(lease.name))),
    h('ol', null, first.map((slot) => h('li', { key: slot.name },
      link(slot.name, slot.name.slice(lease.name.length)),
      h('span.clip', { title: slot.holder }, holderOf(slot)),
      slot.token > 0 && h('span.dim.push.num', null, `token ${slot.token}`)))),
    slots.size > maxSlots && h('p.dim', null, `${number(slots.size - maxSlots)} more`));
}

/** @param {number} slots The number of slots that a waiter accepts. */
const waiterKind = (slots) => (slots === 0 ? 'writer' : slots === readerSlots ? 'reader' : `1 of ${count(slots, 'slot')}`);

/**
 * Says what happens when the timer ends.
 * @param {LeaseState} lease
 * @returns {Child}
 */
function outlook(lease) {
  const heir = lease.queue.length > 0 ? shortName(lease.queue[0].holder) : 'the first client in the queue';
  const next = lease.waiters > 0 ? ['passes to ', heir] : 'becomes free';
  if (lease.state === 'cooling') return ['The last holder may still be working, so the lease is closed. Afterwards it ', next, '.'];
  const renewed = lease.renewals > 0 ? `Last renewed ${age(lease.renewedAt)} ago.` : 'Not renewed yet.';
  return [`${renewed} If the lease expires, it `, next, lease.lockDelay > 0 && ' after the lock delay', '.'];
}

/**
 * @param {App} app
 * @param {LeaseState} lease
 */
function grant(app, { holder, token, generation, grantedAt, value, lockDelay }) {
  const copyButton = (/** @type {string} */ what, /** @type {string} */ text) =>
    iconButton('copy', `Copy the ${what}`, async () => await copy(text) && app.notify(`Copied the ${what}.`));
  const shownValue = clip(value ?? '', maxValue);
  const fact = (/** @type {string} */ title, /** @type {Child} */ content) => [h('dt', null, title), h('dd', null, content)];
  const isRead = value !== null; // the value and the lock delay are in no event
  return h('section', null, h('dl', null,
    fact('Holder', h('b', null, userText(holder))),
    fact('Token', h('span.row', null, h('span.token.on', null, token), copyButton('token', String(token)))),
    generation > 0 && fact('Generation', h('span.token', null, generation)),
    fact('Granted', `${timeOfDay(Date.parse(grantedAt))}, ${age(grantedAt)} ago`),
    fact('Value', value ? [h('code', null, userText(shownValue)), shownValue !== value && copyButton('whole value', value)] : isRead ? 'None' : '…'),
    fact('Lock delay', lockDelay > 0 ? duration(lockDelay) : isRead ? 'None' : '…')));
}

/**
 * @param {App} app
 * @param {LeaseState} lease
 * @param {Received[]} events
 */
function queue(app, lease, events) {
  const unnamed = lease.waiters - lease.queue.length;
  const mixed = lease.state === 'shared' || lease.queue.some(({ slots }) => slots);
  return h('section.waiters', null,
    h('div.row', null, h('h3', null, 'Queue'),
      h('button.link.push', { type: 'button', onclick: () => askToAcquire(app, () => {}, lease.name) }, 'Join the queue…')),
    lease.waiters === 0 && h('p.dim', null, 'Nobody is waiting.'),
    h('ol', null, lease.queue.map(({ holder, index, slots }, i) => {
      const queuedAt = events.find((event) => event.index === index)?.at;
      const wait = [...app.leaseClient.waits].find(({ place }) => place === index);
      return h('li', { key: index },
        h('span.dim.num', null, i + 1),
        h('span.clip', { title: holder }, userText(holder)),
        mixed && slots !== undefined && h('span.chip', null, waiterKind(slots)),
        h('span.dim.push.num', null, queuedAt ? `waiting for ${age(queuedAt)}` : `since index ${index}`),
        wait && h('button.link', { type: 'button', onclick: wait.stop }, 'Leave'));
    })),
    unnamed > 0 && h('p.dim', null, `${number(unnamed)} ${lease.queue.length > 0 ? 'more' : 'waiting'}`));
}

/**
 * @param {Received} event
 * @returns {Child}
 */
function shortly(event) {
  const holder = userText(event.holder ?? '');
  switch (event.kind) {
    case 'granted': return ['Granted to ', holder];
    case 'queued': return [holder, ' joined the queue'];
    case 'abandoned': return [holder, ' left the queue'];
    case 'released': case 'reclaimed': return [holder, ` ${event.kind} it`];
    case 'expired': return `Token ${event.token} expired`;
    case 'revoked': return ['Revoked: ', userText(event.reason ?? '')];
    case 'cooling': return 'The lock delay began';
    case 'reopened': return 'The lock delay ended';
    default: return event.holder ? [holder, ` was ${event.kind}`] : `A request was ${event.kind}`;
  }
}

/**
 * Only the latest renewal is listed, because renewals would crowd out everything else.
 * @param {LeaseState | undefined} lease
 * @param {Received[]} events
 */
function activity(lease, events) {
  const items = events.slice(-maxActivity).map((event) => ({ at: event.at, text: shortly(event), title: plainText(describe({ t: 0, event }).parts) }));
  if (lease?.state === 'held') {
    const holder = userText(lease.holder);
    if (!events.some(({ index }) => index <= lease.token)) items.unshift({ at: lease.grantedAt, text: ['Granted to ', holder], title: '' });
    const position = items.findLastIndex(({ at }) => at <= lease.renewedAt) + 1;
    if (lease.renewals > 0) items.splice(position, 0, { at: lease.renewedAt, text: [holder, ' renewed'], title: '' });
  }
  return items.length > 0 && h('section.activity', null,
    h('h3', null, 'Recent activity'),
    h('ol', null, items.slice(-maxActivity).reverse().map(({ at, text, title }) =>
      h('li', null, h('span.dim.num', null, timeOfDay(Date.parse(at))), h('span.clip', { title }, text)))));
}

/**
 * @param {App} app
 * @param {string} name
 * @param {LeaseState | undefined} lease
 */
function actions(app, name, lease) {
  const own = lease && app.leaseClient.owns(lease);
  return h('div.row.actions', null,
    own && button('Renew', () => actAsHolder(app, 'renew', lease), { key: 'renew', 'data-repeats': true }),
    // A release can pass the lease to another request of this tab. With its own key, that grant's button does not inherit the focus.
    own && button('Release', () => actAsHolder(app, 'release', lease), { key: `release ${lease.token}` }),
    h('a.btn', { href: formatRoute('events', { filter: leaseFilter(name) }) }, own ? 'Events' : 'Show all events'),
    lease?.state === 'held' && button('Revoke…', () => askToRevoke(app, lease), { key: 'revoke', class: 'danger push' }),
    !lease && button('Acquire…', () => askToAcquire(app, () => {}, leaseOfSlot(name) || name), { key: 'acquire', class: 'push' }));
}
