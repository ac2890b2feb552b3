// Collects what the nodes report about one lease and one register, for the Fencing view.

/** @import { Received } from './events.mjs' */
/** @import { Lease, LeaseEvent, Register } from './wire.mjs' */

/** @typedef {{lease: string, register: string}} Subject Either name is empty while it is unknown. */

/**
 * An event with its time on the browser's clock. Its term is 0 if it was reconstructed from a read.
 * @typedef {LeaseEvent & {t: number}} Timed
 */

/**
 * @typedef {object} Watch
 * @property {Subject} subject
 * @property {number} since Events up to this index are ignored.
 * @property {Timed[]} events In log order. The array is replaced, never modified.
 * @property {number} offset Added to the leader's wall clock, it gives the time on the browser's clock.
 * @property {{token: number, ttl: number, expiresAt: number} | null} timer From the latest read of the lease.
 * @property {string | null} content The value from the latest read of the register.
 */

export const maxEvents = 2000;

/**
 * Reports whether the API accepts a name. Only such a name may become part of a URL.
 * @param {string} name
 */
export const isName = (name) => name.length <= 255 && name.split('/').every((part) => /^[\w.:@=+-]+$/.test(part) && !/^\.\.?$/.test(part));

/**
 * @param {Subject} subject
 * @param {number} offset A first estimate, which is used until an event arrives on time.
 * @param {number} since
 * @returns {Watch}
 */
export const newWatch = (subject, offset, since = 0) => ({ subject, since, events: [], offset, timer: null, content: null });

/**
 * Adds the events that concern the subject. A new leader concerns every lease, because it restarts the TTL.
 * @param {Watch} watch
 * @param {readonly Received[]} received
 */
export function addEvents(watch, received) {
  const { lease, register } = watch.subject;
  const punctual = received.findLast((event) => !event.late);
  if (punctual) watch.offset = punctual.arrivedAt - Date.parse(punctual.at);
  const relevant = received.filter((event) => event.index > watch.since
    && (event.kind === 'leader' || event.name === lease || event.register === register));
  if (relevant.length === 0) return;
  let previous = watch.events.at(-1)?.t ?? -Infinity;
  const timed = relevant.map((event) => {
    previous = Math.max(previous, event.late ? Math.min(event.arrivedAt, Date.parse(event.at) + watch.offset) : event.arrivedAt);
    return { ...event, t: previous };
  });
  watch.events = watch.events.concat(timed).slice(-maxEvents);
}

/**
 * Adds an event that a read implies, unless the stream has delivered it or is yet to deliver it.
 * @param {Watch} watch
 * @param {Omit<LeaseEvent, 'term'>} event
 * @param {number} covered The index that the stream has reached.
 */
function reconstruct(watch, event, covered) {
  const { events } = watch;
  if (event.index <= watch.since || !(event.index <= covered)) return;
  if (events.some(({ index, kind }) => index === event.index && kind === event.kind)) return;
  // Within one entry, the end of a grant precedes the next grant.
  const position = events.findLastIndex(({ index }) => index < event.index || (index === event.index && event.kind === 'granted')) + 1;
  const estimate = Math.max(Date.parse(event.at) + watch.offset, events[position - 1]?.t ?? -Infinity);
  watch.events = events.toSpliced(position, 0, { ...event, term: 0, t: Math.min(estimate, events[position]?.t ?? Infinity) });
}

/**
 * Adds a read of the lease. It supplies the TTL, and the grants that are older than the known events.
 * @param {Watch} watch
 * @param {Lease} lease
 * @param {number} covered The index that the stream has reached.
 * @param {number} sentAt
 */
export function addLease(watch, lease, covered, sentAt) {
  const { name, holder, token, last } = lease;
  if (last) reconstruct(watch, { ...last, name, kind: last.how }, covered);
  if (lease.state !== 'held' || !token || !lease.granted_at) return;
  reconstruct(watch, { index: token, kind: 'granted', name, holder, token, at: lease.granted_at, why: '' }, covered);
  watch.timer = { token, ttl: lease.ttl_ms ?? NaN, expiresAt: sentAt + (lease.remaining_ms ?? NaN) };
}

/**
 * Adds a read of the register. It supplies the value, and the writes that are older than the known events.
 * @param {Watch} watch
 * @param {Register} register
 * @param {number} covered The index that the stream has reached.
 */
export function addRegister(watch, { name, value, writes }, covered) {
  for (const { index, token, verdict, at } of writes ?? []) {
    reconstruct(watch, { index, kind: verdict === 'accepted' ? 'written' : 'refused', register: name, token, at, why: '' }, covered);
  }
  watch.content = value;
}

/**
 * Completes the names that the user has chosen. A register belongs to the lease whose token was last
 * sent to it. With no choice at all, the subject is the register that was written last.
 * @param {readonly LeaseEvent[]} events
 * @param {Partial<Subject>} chosen
 * @param {Subject} current It supplies a name that the events no longer contain.
 * @returns {Subject}
 */
export function chooseSubject(events, { lease = '', register = '' }, current) {
  if (lease && register) return { lease, register };
  /** @type {Map<number | undefined, string>} */
  const leaseOf = new Map();
  for (const { kind, name, token } of events) if (name && token && kind !== 'refused') leaseOf.set(token, name);
  if (lease) {
    const write = events.findLast((event) => event.register && leaseOf.get(event.token) === lease);
    return { lease, register: write?.register ?? (current.lease === lease ? current.register : '') };
  }
  const name = register || (events.findLast((event) => event.register)?.register ?? current.register);
  const write = events.findLast((event) => event.register === name && leaseOf.has(event.token));
  return { lease: leaseOf.get(write?.token) ?? (current.register === name ? current.lease : ''), register: name };
}
