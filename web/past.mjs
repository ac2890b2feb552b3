// What happened in the last minutes, for the panel of time: who held which lease, when its
// holder was heard, what the workers of this page believed, and what was wrong with the nodes.
//
// A grant is {name, holder, token, why, began, heard, ended, end, late}, with times of the log in
// milliseconds. The log cannot know what a holder believes. But whoever renews or writes with a
// token believes in it: heard is when its holder did so last, and late when it did so after the
// end. All other times are those of the browser's monotonic clock.

export const kept = 15 * 60_000;
export const most = 20_000; // grants
const mostOthers = 400; // beliefs, and troubles
const shortest = 100; // a trouble that this page can tell from its own delay
export const farOff = 1500; // more than what a date in whole seconds can be off

// followClock returns by how much the log's time of day is ahead of the browser's clock, after an
// answer of the leader with its date. That takes a moment to come, and knows no parts of a second:
// so the greatest difference is right, unless the clock was set or another leader has another one.
export function followClock(ahead, date, now) {
  const seen = date - now;
  if (!Number.isFinite(seen)) return ahead;
  return ahead === null || ahead > seen + farOff ? seen : Math.max(ahead, seen);
}

// ---- Grants, in the order of their tokens ----

function placeOf(grants, token) {
  let [low, high] = [0, grants.length];
  while (low < high) {
    const middle = (low + high) >> 1;
    if (grants[middle].token < token) low = middle + 1;
    else high = middle;
  }
  return low;
}

// grantOf returns the grant with a token, if it is known.
export function grantOf(grants, token) {
  const grant = grants[placeOf(grants, token)];
  return grant?.token === token ? grant : undefined;
}

const ends = new Set(['released', 'expired', 'revoked', 'reclaimed']);
const given = new Set(['released', 'reclaimed']); // ends by the holder's own will

// followGrants returns the grants after more events. One that began before all events that are
// known has no beginning until a list tells it.
export function followGrants(grants, events) {
  const next = grants.slice();
  for (const { kind, name, register, holder, token, index, at, why } of events) {
    if (!token) continue;
    const time = Date.parse(at);
    const place = placeOf(next, token);
    const known = next[place]?.token === token ? next[place] : null;
    const change = (fields) => {
      next.splice(place, known ? 1 : 0, { name, holder, token, why: '', began: null, heard: time, ended: null, end: null, late: null, ...known, ...fields });
    };
    if (kind === 'granted') change({ why, began: time });
    else if (kind === 'renewed') change({ heard: time });
    else if (ends.has(kind)) change({ ended: time, end: { kind, index, why }, ...(given.has(kind) && { heard: time }) });
    else if (known && (register || holder === known.holder) && (kind === 'written' || kind === 'refused')) {
      if (known.ended === null) change({ heard: time });
      else if (register || !given.has(known.end.kind)) change({ late: { at: time, index, kind, why } });
    }
  }
  return next.length > most + most / 10 ? withoutOldest(next) : next;
}

// withListed adds the live grants of a list whose beginning no event told.
export function withListed(grants, leases) {
  const missing = leases.filter((l) => {
    const known = grantOf(grants, l.token);
    return l.state === 'held' && (!known || (known.began === null && known.ended === null));
  });
  if (missing.length === 0) return grants;
  const listed = new Map(missing.map(({ name, holder, token, granted_at: began, renewed_at: heard }) => [token, {
    name, holder, token, why: '', began: Date.parse(began), heard: Date.parse(heard ?? began), ended: null, end: null, late: null,
  }]));
  return [...grants.filter((g) => !listed.has(g.token)), ...listed.values()].sort((a, b) => a.token - b.token);
}

function withoutOldest(grants) {
  let over = grants.length - most;
  return grants.filter((g) => g.ended === null || over-- <= 0);
}

// ---- What the workers of this page believe ----

// followBeliefs notes that a worker believes in a token, or no longer does.
export function followBeliefs(beliefs, { now, token, name, holder, over }) {
  if (over) return beliefs.map((b) => (b.token === token && b.to === null ? { ...b, to: now } : b));
  return [...beliefs, { name, holder, token, from: now, to: null }].slice(-mostOthers);
}

// ---- What is wrong with the nodes ----

// followTroubles begins and ends them. on lists those of now as {key, from, until, …}: until is
// when one will end by itself, if that is known.
export function followTroubles(troubles, on, now) {
  const open = new Set(troubles.filter((t) => t.to === null).map((t) => t.key));
  const keys = new Set(on.map((t) => t.key));
  if (on.length === open.size && on.every((t) => open.has(t.key))) return troubles;
  const ended = troubles.map((t) => (t.to === null && !keys.has(t.key) ? { ...t, to: Math.min(now, t.until ?? now) } : t));
  const begun = on.filter((t) => !open.has(t.key)).map((t) => ({ ...t, to: null }));
  return withTroubles(ended.filter((t) => t.to === null || t.to - t.from >= shortest), begun);
}

// withTroubles adds some. One that had only seemed to be over takes the place of its first part.
export function withTroubles(troubles, more) {
  return [...troubles.filter((t) => !more.some((m) => m.key === t.key && m.from === t.from)), ...more].slice(-mostOthers);
}
