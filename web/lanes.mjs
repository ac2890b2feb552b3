// What the panel of time draws, without a document: lanes with bars from one time to another,
// in milliseconds of the log's time of day.

import { faultWords } from './faults.mjs';
import { most } from './past.mjs';

const maxLanes = 12;
const calm = { changes: 24, within: 5000 }; // the most grants that may begin or end for an eye to follow
const maxRows = 10; // of troubles
const assumedTTL = 10_000; // until a node has told the real one
const mayBelieve = 60_000; // how long after an expiry the page reminds that its holder may not know

export const millis = (ms) => `${Math.round(ms).toLocaleString('en')} ms`;

// lanesOf returns the leases that changed hands last, as {name, clients: [{holder, truth, belief}]},
// with a bar for each grant and for each belief in one, and how many leases it leaves out. Those
// with a wrong belief come before others, then, if much happens, those in shown, so that lanes stay
// in sight. What is shorter than least is drawn as one with its neighbours.
export function lanesOf(state, { prefix, from, to, least, shown }) {
  const now = state.now + state.ahead;
  const beliefs = new Map(state.beliefs.map((b) => [b.token, { from: b.from + state.ahead, to: b.to === null ? null : b.to + state.ahead }]));
  const leases = new Map();
  const busy = isBusy(state.grants.filter((g) => g.name.startsWith(prefix)));
  const latest = new Map(); // grants by name
  const followed = new Map(); // by the token of a grant whose holder may not know of its end: when the next one began
  for (const grant of state.grants) {
    const before = latest.get(grant.name);
    if (before && remindedUntil(before) > grant.began) followed.set(before.token, grant.began);
    latest.set(grant.name, grant);
    const last = Math.max(grant.ended ?? now, grant.late?.at ?? 0, beliefs.has(grant.token) ? beliefs.get(grant.token).to ?? now : 0);
    if (Math.max(last, Math.min(now, remindedUntil(grant))) < from || grant.began > to || !grant.name.startsWith(prefix)) continue;
    if (!leases.has(grant.name)) leases.set(grant.name, { name: grant.name, clients: new Map(), rank: 0 });
    const lease = leases.get(grant.name);
    if (!lease.clients.has(grant.holder)) lease.clients.set(grant.holder, []);
    lease.clients.get(grant.holder).push(grant);
    const wrong = grant.ended !== null && last > grant.ended;
    lease.rank = Math.max(lease.rank, (wrong ? 4e15 : 0) + (busy && shown.has(grant.name) ? 2e15 : 0) + changedAt(grant));
  }
  const chosen = [];
  let room = maxLanes;
  for (const { name, clients } of [...leases.values()].sort((a, b) => b.rank - a.rank)) {
    if (clients.size > room && chosen.length > 0) break;
    const about = { beliefs, now, least, ttl: state.leases.get(name)?.ttl_ms ?? assumedTTL, followed, heldUntil: latest.get(name).ended ?? now };
    chosen.push({ name, clients: [...clients].slice(-room).sort(byFirst).map(([holder, own]) => lane(holder, own, about)) });
    room -= clients.size;
  }
  return { leases: chosen.sort(byName), hidden: leases.size - chosen.length };
}

const changedAt = ({ began, ended }) => ended ?? began ?? 0;

// isBusy counts back from the latest change and not from now, so that lanes do not change when nothing happens.
function isBusy(grants) {
  const last = grants.reduce((at, g) => Math.max(at, changedAt(g)), 0);
  return grants.filter((g) => changedAt(g) > last - calm.within).length > calm.changes;
}

const byFirst = ([a], [b]) => (a < b ? -1 : 1);
const byName = (a, b) => (a.name < b.name ? -1 : 1);

function lane(holder, grants, { beliefs, least, now, ...about }) {
  const truth = grants.map((g) => ({ kind: 'truth', from: g.began ?? -Infinity, to: g.ended ?? Infinity, token: g.token, text: `token ${g.token}`, short: `${g.token}` }));
  const belief = grants.flatMap((g, i) => (beliefs.has(g.token) ? told(g, beliefs.get(g.token), now) : guessed(g, grants[i + 1], { now, ...about })));
  return { holder, truth: merged(truth, least), belief: merged(belief, least) };
}

// told is what a worker of this page believed: that is known.
function told({ token, ended }, { from, to }, now) {
  const right = Math.max(from, Math.min(to ?? Infinity, ended ?? Infinity));
  return [
    { kind: 'belief', from, to: right, token, text: 'believes' },
    ended !== null && (to ?? now) > ended && { kind: 'wrong', from: right, to: to ?? now, token, text: millis((to ?? now) - right) },
  ].filter(Boolean);
}

// remindedUntil returns until when the page reminds that the holder may not know of the end.
const remindedUntil = ({ heard, ended, late }) => (ended > heard && !late ? ended + mayBelieve : 0);

// guessed is what the log says of a holder elsewhere: until when it was heard, and whether it used
// its token when the grant was over. Holders renew after a third of the TTL: one that has said
// nothing for half of it is silent. When another has the lease the two may overlap. That has no
// milliseconds: the silent one may as well be dead, or have stopped in time.
function guessed(grant, next, { now, ttl, followed, heldUntil }) {
  const { token, began, heard, ended, late } = grant;
  const silent = ended === null ? now - heard > ttl / 2 : ended > heard;
  const bars = [
    { kind: 'belief', from: began ?? -Infinity, to: silent ? heard : ended ?? Infinity, token, text: 'believes' },
    silent && { kind: 'silent', from: heard, to: ended ?? Infinity, token, text: 'silent' },
  ];
  if (late) bars.push({ kind: 'wrong', from: ended, to: late.at, token, text: millis(late.at - ended) });
  else if (ended > heard) {
    const overlap = next ? undefined : followed.get(token);
    const to = Math.min(next?.began ?? Infinity, remindedUntil(grant));
    bars.push({ kind: 'unknown', from: ended, to, token, ...(overlap ? { text: '' } : { text: 'may still believe', short: '?' }) });
    if (overlap) bars.push({ kind: 'overlap', from: overlap, to: Math.min(to, heldUntil), token, text: 'overlap?' });
  }
  return bars.filter(Boolean);
}

// merged draws neighbours as one that are too short to be seen by themselves.
function merged(bars, least) {
  const all = [];
  for (const bar of bars) {
    const last = all.at(-1);
    const short = last && bar.to - bar.from < least && bar.from - last.to < least && (last.many || last.to - last.from < least);
    if (short && bar.kind === last.kind) Object.assign(last, { to: bar.to, many: (last.many ?? 1) + 1, text: `${(last.many ?? 1) + 1}×`, short: '' });
    else all.push({ ...bar });
  }
  return all;
}

// leadersOf returns a bar for each leader, until this page saw that it was gone, or else until the next one.
export function leadersOf({ leaders, ahead }) {
  return leaders.map(({ at, gone, index, node, term }, i) => {
    const from = Date.parse(at);
    const next = leaders[i + 1] ? Date.parse(leaders[i + 1].at) : Infinity;
    const to = Math.max(from, Math.min(next, (gone ?? Infinity) + ahead));
    return { kind: 'leads', from, to, index, text: `${node}, term ${term}`, short: node };
  });
}

// knownSince returns from when on the grants are known.
export function knownSince({ grants, since }) {
  return grants.length < most ? since : grants.find((g) => g.ended !== null)?.ended ?? since;
}

// troublesOf returns what was wrong between two times as rows, {label, bars}: one for each kind of
// trouble, however often it came. Of too many kinds the latest share a row.
export function troublesOf({ troubles, ahead }, { from, to }) {
  const rows = new Map();
  const seen = troubles.map((t) => ({ kind: 'trouble', key: `${t.key} ${t.from}`, from: t.from + ahead, to: t.to === null ? Infinity : t.to + ahead, text: textOf(t) }))
    .filter((b) => b.to >= from && b.from <= to).sort((a, b) => a.from - b.from);
  for (const bar of seen) {
    const label = rows.has(bar.text) || rows.size < maxRows ? bar.text : 'other faults';
    if (!rows.has(label)) rows.set(label, []);
    rows.get(label).push(bar);
  }
  return [...rows].sort(byFirst).map(([label, bars]) => ({ label, bars }));
}

function textOf({ node, fault, atMost }) {
  if (fault) return `${node}: ${faultWords(fault)}`;
  if (node) return `${node} does not answer`;
  return atMost ? 'no sign of a leader' : 'nobody leads';
}

// momentsOf lists what happened to the leases in the lanes, to a leader and to the nodes, in order,
// as {at, name, index, text}.
export function momentsOf(state, leases) {
  const names = new Set(leases.map((l) => l.name));
  const all = state.leaders.map((e) => ({ at: Date.parse(e.at), index: e.index, text: e.why }));
  for (const { name, holder, token, why, began, ended, end, late } of state.grants) {
    if (!names.has(name)) continue;
    if (began !== null) all.push({ at: began, name, index: token, text: `${holder} has ${name}, with token ${token}${why && `: ${why}`}` });
    if (ended !== null) all.push({ at: ended, name, index: end.index, text: `the grant of ${holder} is over (${end.kind}): ${end.why}` });
    if (late) all.push({ at: late.at, name, index: late.index, text: `${holder} still used token ${token}, ${millis(late.at - ended)} after its end: ${late.kind}, ${late.why}` });
  }
  for (const t of state.troubles) all.push({ at: t.from + state.ahead, text: textOf(t) });
  return all.sort((a, b) => a.at - b.at || (a.index ?? 0) - (b.index ?? 0));
}

// stateAt tells who had a lease at a time, and who believed so.
export function stateAt({ name, clients }, at) {
  const holder = clients.find((c) => c.truth.some((b) => b.from <= at && at < b.to))?.holder;
  return [`By the log ${holder ?? 'nobody'} holds ${name}.`, ...clients.map((c) => {
    const { kind, token } = c.belief.findLast((b) => b.from <= at && at <= b.to) ?? {};
    if (kind === 'wrong') return `${c.holder} still believes in token ${token}, and is wrong.`;
    return kind === 'unknown' || kind === 'overlap' ? `${c.holder} may still believe in token ${token}: the log cannot know.` : '';
  })].filter(Boolean).join(' ');
}
