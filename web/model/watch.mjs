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
 * @property {number} since Events up to this index are ignored, except for a grant that is still live.
 * @property {Timed[]} events In log order. The array is replaced, never modified.
 * @property {number} offset Added to the leader's wall clock, it gives the time on the browser's clock.
 * @property {boolean} leaseRead Whether the lease has been read. Until then, a lack of events does not mean that it is free.
 * @property {{token: number, ttl: number, renewedAt: number, expiresAt: number} | null} timer From the latest read of the
 *   lease. Only the leader reports the time that is left, so `expiresAt` may be NaN.
 * @property {string | null} content The value from the latest read of the register.
 */

export const maxEvents = 2000;
const trimmedAtOnce = 200;

/** The kinds of event that end a grant. */
export const ends = new Set(['released', 'expired', 'revoked', 'reclaimed']);

/**
 * Reports whether an event proves who holds the lease, or that nobody does.
 * @param {LeaseEvent} event
 */
export const revealsHolder = ({ kind }) => kind === 'granted' || kind === 'renewed' || ends.has(kind);

/**
 * @param {Subject} subject
 * @param {number} offset A first estimate, which is used until an event arrives on time.
 * @param {number} since
 * @returns {Watch}
 */
export const newWatch = (subject, offset, since = 0) => ({ subject, since, events: [], offset, leaseRead: false, timer: null, content: null });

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
  watch.events = trimmed(watch.events.concat(timed));
}

/**
 * Drops the oldest events if there are too many. Those that tell the holder and the start of its TTL
 * are kept, or a flood of writes would make a held lease look free.
 * @param {Timed[]} events
 */
function trimmed(events) {
  if (events.length <= maxEvents) return events;
  const cut = events.length - maxEvents + trimmedAtOnce;
  const old = events.slice(0, cut);
  const [holder, leader] = [old.findLast(revealsHolder), old.findLast(({ kind }) => kind === 'leader')];
  const isNeeded = (/** @type {Timed} */ event) => event === holder || event === leader || (event.kind === 'granted' && event.token === holder?.token);
  return old.filter(isNeeded).concat(events.slice(cut));
}

/**
 * Adds an event that a read implies, unless the stream has delivered it or is yet to deliver it.
 * @param {Watch} watch
 * @param {Omit<LeaseEvent, 'term'>} event
 * @param {number} covered The index that the stream has reached.
 */
function reconstruct(watch, event, covered) {
  const { events } = watch;
  if (event.index > covered || events.some(({ index, kind }) => index === event.index && kind === event.kind)) return;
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
  watch.leaseRead = true;
  if (last && last.index > watch.since) reconstruct(watch, { ...last, name, kind: last.how }, covered);
  if (lease.state !== 'held' || !token || !lease.granted_at) return;
  reconstruct(watch, { index: token, kind: 'granted', name, holder, token, at: lease.granted_at, why: '' }, covered);
  const renewedAt = Math.min(sentAt, Date.parse(lease.renewed_at ?? lease.granted_at) + watch.offset);
  watch.timer = { token, ttl: lease.ttl_ms ?? NaN, renewedAt, expiresAt: sentAt + (lease.remaining_ms ?? NaN) };
}

/**
 * Adds a read of the register. It supplies the value, and the writes that are older than the known events.
 * @param {Watch} watch
 * @param {Register} register
 * @param {number} covered The index that the stream has reached.
 */
export function addRegister(watch, { name, value, writes }, covered) {
  for (const { index, token, verdict, at } of writes ?? []) {
    const kind = verdict === 'accepted' ? 'written' : 'refused';
    if (index > watch.since) reconstruct(watch, { index, kind, register: name, token, at, why: '' }, covered);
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
