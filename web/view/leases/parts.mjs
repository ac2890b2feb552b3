// The parts of a lease that the card, the table and the details share.

import { isLed, lowFraction, remaining, timersRun } from '../../model/leases.mjs';
import { clip, duration } from '../../model/words.mjs';
import { ttlBar, userText } from '../controls.mjs';
import { h } from '../dom.mjs';

/** @import { App } from '../../app.mjs' */
/** @import { Cluster } from '../../model/cluster.mjs' */
/** @import { LeaseState } from '../../model/leases.mjs' */

/** @typedef {{t: number, running: boolean, hasLeader: boolean}} Clock The time on the screen, and whether timers run. */

export const noLeaderNote = 'No leader is known, and only a leader expires leases. A new leader restarts every TTL, unless the expiry is already in its log.';

/** @type {(cluster: Cluster, term: number, connecting: boolean) => Clock} Until the nodes have reported, nothing shows that the timers have stopped. */
export const clockOf = ({ t, leader }, term, connecting) => ({ t, running: connecting || timersRun(leader, term), hasLeader: connecting || isLed(leader, term) });

export const unappliedNote = 'A node that has just started knows no leases until a leader tells it which entries are committed.';

/**
 * Reports whether the lease table may be empty only because the nodes that respond have not applied their logs.
 * @param {App} app
 */
export function isUnapplied({ cluster, history, leases }) {
  const up = cluster.nodes.filter((node) => node.presence === 'up');
  const awaitsCommit = !history.life || up.every((node) => node.commit === 0);
  return up.length > 0 && awaitsCommit && leases.table.leases.size === 0;
}

export const stateNames = { held: 'Held', cooling: 'Cooling', shared: 'Shared', free: 'Free' };

export const dash = h('span.dim', null, '–');

/**
 * Prepares a user's text for a plain string. The isolates keep it from reordering the words around it.
 * @param {string} text
 */
export const inSentence = (text) => `\u2068${clip(text, 60)}\u2069`;

/** @param {number} ms */
export const ttlText = (ms) => (ms < 10_000 || ms >= 1_000_000 ? duration(ms) : `${Math.round(ms / 1000)} s`);

/**
 * Rounds up to whole seconds, so that a lease shows 0 s only when its time is up.
 * @param {number} left
 * @param {number} ttl
 */
export function leftText(left, ttl) {
  if (ttl < 1000) return `${Math.round(left)} ms`;
  return left === 0 ? '0 s' : ttlText(Math.min(ttl, Math.ceil(left / 1000) * 1000));
}

/**
 * Returns what is left on the timer of a lease. Both numbers are NaN if it is unknown or not running.
 * @param {LeaseState} lease
 * @param {Clock} clock
 */
export function timerOf(lease, { t, running }) {
  const left = running ? remaining(lease, t) : NaN;
  const fraction = left / lease.ttl;
  return { left, fraction, low: lease.state === 'held' && fraction <= lowFraction };
}

/**
 * The bar and the remaining time.
 * @param {LeaseState} lease
 * @param {Clock} clock
 */
export function expiry(lease, clock) {
  const { left, fraction, low } = timerOf(lease, clock);
  const cooling = lease.state === 'cooling';
  const bar = ttlBar(fraction, cooling ? 'cooling' : '');
  if (!clock.running) return [bar, h('span.dim', null, clock.hasLeader ? 'restarting' : 'no leader')];
  if (Number.isNaN(left)) return [bar, h('span.dim', null, Number.isNaN(lease.ttl) ? '…' : `up to ${ttlText(lease.ttl)}`)];
  if (cooling) return [bar, h('span.dim.num', null, `reopens in ${leftText(left, lease.ttl)}`)];
  return [bar, h('span.num', null, h('b', { class: low && 'bad' }, leftText(left, lease.ttl)), h('span.dim', null, ` of ${ttlText(lease.ttl)}`))];
}

/** @param {LeaseState} lease */
export const holderOf = (lease) => (lease.state === 'held' ? userText(lease.holder) : h('span.chip', null, stateNames[lease.state]));

/**
 * A name or a holder within a sentence.
 * @param {string} name
 */
export const shortName = (name) => userText(clip(name, 48));

/**
 * Returns how long ago a time on the leader's wall clock was, in whole seconds at least.
 * @param {string} time
 */
export function age(time) {
  const seconds = Math.max(0, Math.floor((Date.now() - Date.parse(time)) / 1000));
  return seconds === 0 ? '0 s' : duration(seconds * 1000);
}

/**
 * Formats a wall time in the browser's time zone, as in "14:02:11".
 * @param {number} ms
 * @param {{millis?: boolean}} options
 */
export function timeOfDay(ms, { millis = false } = {}) {
  const date = new Date(ms);
  return date.toTimeString().slice(0, 8) + (millis ? `.${String(date.getMilliseconds()).padStart(3, '0')}` : '');
}
