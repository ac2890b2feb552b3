// Derives what the Fencing view shows at any time: who held the lease, what the register decided, and
// what each client believed. The first two come only from the nodes. A client in the web UI reports its
// own belief. For any other holder, the log proves a belief only where the holder uses its token.

import { ends, revealsHolder } from './watch.mjs';

/** @import { Timed, Watch } from './watch.mjs' */

/**
 * The state of a client from a certain time on.
 * @typedef {object} Moment
 * @property {number} t
 * @property {'idle' | 'waiting' | 'holding' | 'stopped'} state
 * @property {boolean} frozen
 * @property {number} token The token of its latest grant, or 0.
 * @property {number} confirmedAt When the cluster last confirmed that grant.
 * @property {string} note How it learned that it had lost the lease.
 */

/**
 * What a client in the web UI reports about itself.
 * @typedef {object} Diary
 * @property {string} holder
 * @property {string} id All its request IDs start with this.
 * @property {number} ttl
 * @property {Moment[]} moments Oldest first.
 * @property {{index: number, value: number}[]} written Its accepted writes. An event has neither the author nor the value.
 */

/** @typedef {{watch: Watch, diaries: Diary[]}} Recording */

/**
 * A span is 'silent' if the holder later used its token again, and 'unknown' if it has not done so.
 * @typedef {{kind: 'waiting' | 'holding' | 'frozen' | 'silent' | 'unknown', from: number, to: number, token: number}} Span
 */

/**
 * @typedef {object} Actor
 * @property {string} holder
 * @property {Diary | null} diary Null for a holder outside the web UI.
 * @property {Moment | null} moment
 * @property {Span[]} spans
 */

/**
 * @typedef {object} Grant
 * @property {number} token
 * @property {Actor} actor
 * @property {number} from
 * @property {number} to Infinity while the grant is live.
 * @property {Timed | null} start Null if the event is no longer available.
 * @property {Timed | null} end
 * @property {number} timerAt When its TTL last started, or NaN if the stream has not reported that.
 * @property {number} usedAt When its token was last used while it was live.
 * @property {Timed[]} lateUses The renewals, releases and writes with its token after it was lost.
 */

/**
 * @typedef {object} Write
 * @property {number} t
 * @property {number} index
 * @property {number} token 0 if none was sent.
 * @property {Actor | null} actor
 * @property {boolean} accepted
 * @property {number} [value] The counter, if a client in the web UI has written it.
 * @property {number} highest The highest token that the register is known to have accepted before.
 * @property {boolean} stale Whether its author is known not to have held the lease.
 */

/**
 * A holder has stopped working, or has lost its lease without releasing it.
 * @typedef {object} Incident
 * @property {Grant} grant
 * @property {Span | null} pause
 * @property {Grant | null} successor
 * @property {number} believedUntil The last time at which the holder is known to have believed in the grant.
 * @property {{from: number, to: number} | null} overlap While another holder believed the same.
 * @property {Write | null} write Its first write after the end of the grant.
 */

/**
 * @typedef {object} Story
 * @property {number} t
 * @property {Timed[]} events
 * @property {Actor[]} actors The clients in the web UI come first.
 * @property {Grant[]} grants
 * @property {Grant | null} live
 * @property {Write[]} writes
 * @property {Incident | null} incident The latest one.
 */

/**
 * Reports whether a grant ended against the will of its holder.
 * @param {Grant} grant
 */
export const wasLost = ({ end }) => end?.kind === 'expired' || end?.kind === 'revoked';

/** @param {Span} span */
const isBelief = ({ kind, token }) => token > 0 && kind !== 'unknown';

/**
 * @param {Recording} recording
 * @param {number} t
 * @returns {Story}
 */
export function storyAt({ watch, diaries }, t) {
  const events = watch.events.filter((event) => event.t <= t);
  const actors = diaries.map((diary) => clientAt(diary, t)).filter((actor) => actor.moment);
  const authorOf = authorFinder(actors);
  const grants = grantsOf(events, authorOf);
  const live = grants.find(({ to }) => to === Infinity) ?? null;
  if (live) addRenewal(live, watch, t);
  const writes = writesOf(events, grants, actors);
  addWaits(events, authorOf, t);
  addProvenBeliefs(grants, t);
  return { t, events, actors, grants, live, writes, incident: incidentOf(grants, writes) };
}

/**
 * @param {Diary} diary
 * @param {number} t
 * @returns {Actor}
 */
function clientAt(diary, t) {
  const moments = diary.moments.filter((moment) => moment.t <= t);
  /** @type {Span[]} */
  const spans = [];
  moments.forEach(({ t: from, state, frozen, token: latest }, i) => {
    if (state === 'stopped' || (state === 'idle' && !frozen)) return;
    const kind = frozen || state === 'idle' ? 'frozen' : state;
    const [to, token, last] = [moments[i + 1]?.t ?? t, state === 'holding' ? latest : 0, spans.at(-1)];
    if (last?.kind === kind && last.token === token && last.to === from) last.to = to;
    else spans.push({ kind, from, to, token });
  });
  return { holder: diary.holder, diary, moment: moments.at(-1) ?? null, spans };
}

/**
 * Returns a function that finds the author of an event, and adds it to the actors if it is new. Another
 * tab also has a client called alice, so the name alone does not identify a client of this tab.
 * @param {Actor[]} actors
 * @returns {(event: Timed) => Actor}
 */
function authorFinder(actors) {
  const clients = [...actors];
  /** @type {Map<string, Actor>} */
  const outsiders = new Map();
  return ({ holder = '', request_id: request, token }) => {
    const isAuthor = (/** @type {Diary} */ diary) => (request ? request.startsWith(diary.id) : diary.moments.some((moment) => moment.token === token));
    const known = clients.find(({ diary }) => diary && isAuthor(diary)) ?? outsiders.get(holder);
    if (known) return known;
    const actor = { holder, diary: null, moment: null, spans: [] };
    outsiders.set(holder, actor);
    actors.push(actor);
    return actor;
  };
}

/**
 * @param {Timed[]} events
 * @param {(event: Timed) => Actor} authorOf
 */
function grantsOf(events, authorOf) {
  /** @type {Map<number, Grant>} */
  const grants = new Map();
  /** @type {Grant | undefined} */
  let latest;
  for (const event of events) {
    const { kind, token = 0, t } = event;
    if (kind === 'leader' && latest?.to === Infinity) latest.timerAt = t;
    if (!grants.has(token) && revealsHolder(event)) {
      if (latest) latest.to = Math.min(latest.to, t); // its end may be in a gap of the stream
      const start = kind === 'granted' ? event : null;
      latest = { token, actor: authorOf(event), from: t, to: Infinity, start, end: null, timerAt: event.term ? t : NaN, usedAt: t, lateUses: [] };
      grants.set(token, latest);
    }
    const grant = grants.get(token);
    if (grant) applyEvent(grant, event);
  }
  return [...grants.values()];
}

/**
 * @param {Grant} grant
 * @param {Timed} event An event with the token of the grant.
 */
function applyEvent(grant, event) {
  const { kind, t } = event;
  const refusedHolder = kind === 'refused' && event.cause === 'lease_lost' && event.holder === grant.actor.holder;
  if (ends.has(kind)) Object.assign(grant, { to: t, end: event });
  if (kind === 'renewed') grant.timerAt = t;
  if (kind === 'renewed' || kind === 'released' || (event.register && grant.to === Infinity)) grant.usedAt = t;
  else if (wasLost(grant) && (event.register || refusedHolder)) grant.lateUses.push(event);
}

/**
 * Adds the renewal that the latest read reported, because its event may no longer be available.
 * @param {Grant} live
 * @param {Watch} watch
 * @param {number} t
 */
function addRenewal(live, { timer }, t) {
  if (timer?.token !== live.token || timer.renewedAt > t) return;
  live.usedAt = Math.max(live.usedAt, timer.renewedAt);
  live.timerAt = Math.max(live.timerAt, timer.renewedAt); // NaN stays, since a later election may be missing too
}

/**
 * @param {Timed[]} events
 * @param {Grant[]} grants
 * @param {Actor[]} actors
 * @returns {Write[]}
 */
function writesOf(events, grants, actors) {
  const byToken = new Map(grants.map((grant) => [grant.token, grant]));
  const reported = new Map(actors.flatMap((actor) => actor.diary?.written.map(({ index, value }) => [index, { actor, value }]) ?? []));
  let highestSoFar = 0;
  return events.filter((event) => event.register).map(({ t, index, kind, token = 0 }) => {
    const { value, actor = byToken.get(token)?.actor ?? null } = reported.get(index) ?? {};
    const grant = token ? byToken.get(token) : grants.findLast((other) => other.actor === actor && other.token < index);
    const write = { t, index, token, actor, value, accepted: kind === 'written', highest: highestSoFar, stale: (grant?.end?.index ?? Infinity) < index };
    if (write.accepted) highestSoFar = Math.max(highestSoFar, token);
    return write;
  });
}

/**
 * Adds the times in the queue to the spans of the holders outside the web UI.
 * @param {Timed[]} events
 * @param {(event: Timed) => Actor} authorOf
 * @param {number} t
 */
function addWaits(events, authorOf, t) {
  /** @type {Map<number, Span>} By the index of the entry that queued the request. */
  const waits = new Map();
  for (const event of events) {
    if (!event.place) continue;
    const known = waits.get(event.place);
    if (known && (event.kind === 'granted' || event.kind === 'abandoned')) known.to = event.t;
    if (known || event.kind !== 'queued' || authorOf(event).diary) continue;
    /** @type {Span} */
    const wait = { kind: 'waiting', from: event.t, to: t, token: 0 };
    waits.set(event.place, wait);
    authorOf(event).spans.push(wait);
  }
}

/**
 * Adds what the log proves about the beliefs of the holders outside the web UI.
 * @param {Grant[]} grants
 * @param {number} t
 */
function addProvenBeliefs(grants, t) {
  const outside = grants.filter(({ actor }) => !actor.diary);
  for (const grant of outside) {
    const { actor: { spans }, token, from, usedAt, lateUses } = grant;
    spans.push({ kind: 'holding', from, to: usedAt, token });
    if (lateUses.length > 0) spans.push({ kind: 'silent', from: usedAt, to: lateUses[lateUses.length - 1].t, token });
    else if (wasLost(grant) || grant.to === Infinity) spans.push({ kind: 'unknown', from: usedAt, to: t, token });
  }
  for (const { spans } of new Set(outside.map(({ actor }) => actor))) {
    spans.sort((a, b) => a.from - b.from);
    spans.forEach((span, i) => { if (span.kind === 'unknown') span.to = spans[i + 1]?.from ?? t; });
  }
}

/**
 * @param {Grant[]} grants
 * @param {Write[]} writes
 * @returns {Incident | null}
 */
function incidentOf(grants, writes) {
  const pauseOf = (/** @type {Grant} */ { actor, token }) => actor.spans.findLast((span) => span.token === token && span.kind !== 'holding') ?? null;
  const grant = grants.findLast((other) => wasLost(other) || (other.to === Infinity && other.actor.moment?.frozen && pauseOf(other)));
  if (!grant) return null;
  const beliefIn = (/** @type {Grant} */ { actor, token }) => actor.spans.filter((span) => span.token === token && isBelief(span));
  const believedUntil = beliefIn(grant).at(-1)?.to ?? grant.from;
  const successor = grants[grants.indexOf(grant) + 1] ?? null;
  const rival = successor ? beliefIn(successor) : [];
  const [from, to] = [Math.max(grant.to, rival[0]?.from ?? Infinity), Math.min(believedUntil, rival.at(-1)?.to ?? -Infinity)];
  const endIndex = grant.end?.index ?? Infinity;
  const write = writes.find((other) => other.stale && other.actor === grant.actor && other.index > endIndex) ?? null;
  return { grant, pause: pauseOf(grant), successor, believedUntil, overlap: from < to ? { from, to } : null, write };
}

/** The time axis covers at least this many milliseconds. */
export const minSpan = 11_000;
const maxSpan = 600_000;

// An incident stays on the axis until the log has continued for this long after it.
const afterglow = { client: 20_000, outside: 60_000 };

/**
 * Returns the part of the time axis that is worth showing. It stands still while nothing can happen.
 * @param {Story} story
 */
export function windowOf({ t, events, actors, live, incident }) {
  const own = events.filter(({ kind }) => kind !== 'leader');
  const first = Math.min(own[0]?.t ?? t, ...actors.map(({ diary }) => diary?.moments[0].t ?? t));
  const last = own.at(-1)?.t ?? t;
  const to = live || actors.some(({ moment }) => moment && moment.state !== 'stopped') ? t : last;
  let from = Math.min(to - minSpan, last - 1000);
  if (incident) {
    const { grant, pause, believedUntil } = incident;
    const concludedAt = grant.actor.diary || grant.lateUses.length > 0 ? Math.max(believedUntil, grant.end?.t ?? t) : grant.to;
    const began = Math.min(pause?.from ?? Infinity, grant.usedAt);
    if (last - concludedAt < afterglow[grant.actor.diary ? 'client' : 'outside']) from = Math.min(from, began - Math.max(3000, (to - began) / 5));
  }
  from = Math.max(from, first);
  // A lease with a long TTL can be quiet for hours. Its last events are more useful than an empty axis.
  const end = Math.min(to, last + maxSpan / 2);
  from = Math.max(from, end - maxSpan);
  return { from, to: Math.max(end, from + minSpan) };
}

/** @param {Write} write */
export const isTroublesome = (write) => !write.accepted || write.stale;

/**
 * Returns the write that deserves attention: the latest troublesome one since a time, or else the latest one.
 * @param {Story} story
 * @param {number} since
 */
export const notableWrite = ({ writes }, since) => writes.findLast((write) => write.t >= since && isTroublesome(write)) ?? writes.at(-1);

/**
 * Returns the milliseconds that are left of the live grant, and its TTL. Each is NaN if it is unknown.
 * @param {Story} story
 * @param {Watch} watch
 */
export function timeLeft({ live, t }, { timer }) {
  const read = timer?.token === live?.token ? timer : null;
  const ttl = live?.actor.diary?.ttl ?? read?.ttl ?? NaN;
  // The events may not reach back to the start of the timer, and the read may be older than its restart.
  const deadlines = [(live?.timerAt ?? NaN) + ttl, live?.actor.diary ? NaN : read?.expiresAt ?? NaN].filter(Number.isFinite);
  return { ttl, left: deadlines.length > 0 ? Math.min(ttl, Math.max(0, Math.max(...deadlines) - t)) : NaN };
}

/**
 * Reports whether the log proves that the grant of a token has ended. A later grant proves it too.
 * @param {Story} story
 * @param {number} token
 */
export const hasEnded = ({ grants }, token) => grants.some((grant) => grant.token > token || (grant.token === token && grant.to !== Infinity));
