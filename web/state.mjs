// What the page knows: reduce(state, message) returns the state after a message. No
// document, no clock, no network: each message says when it came, in milliseconds of the
// browser's monotonic clock (now) and of its time of day (wall).

import { farOff, followBeliefs, followClock, followGrants, followTroubles, withListed, withTroubles } from './past.mjs';

const lateAfter = 1500;
const silentAfter = 3000;
const shortest = 100; // a time without a leader that this page can tell from its own delay
const storyLength = 2000;
const linesOfOne = 50; // that the story keeps of one lease or register: a busy one does not push out the others
const leadersKept = 50;
const mostFree = 100; // leases that stay in sight after they became free
const mostRegisters = 100; // names to choose from

export const initial = {
  now: 0,
  clusterId: '', // of the cluster that all below is about
  nodes: {}, // by id: what each says of itself, and when it was heard last
  cluster: null, // the answer to /v1/cluster
  index: 0, // all events up to this entry are known
  from: null, // events up to this entry are older than the page: lists tell who holds a lease
  leases: new Map(), // by name
  free: new Set(), // names of leases that became free, the latest last
  ahead: null, // of the browser's clock, the time of day in the log: see past.mjs, also for the next four
  since: null, // the date of the oldest event
  grants: [],
  beliefs: [],
  troubles: [],
  queues: new Map(), // by name: those who wait, in order
  story: [], // oldest first
  registers: new Set(), // names that events told of, the latest new one last
  leaders: [], // the events of the latest of them, oldest first; see also followTerm
  leader: null, // {id, term}
  led: null, // {term, first, at}: the first and the last sign that a node led
  leaderless: null, // while nobody leads: {from, atMost}, see vacancy
  election: null, // the latest time without a leader: {from, to, atMost, sameTerm}
};

const handlers = { status, cluster, beat, lost, entries, list, log, gap, wake, belief, tick: (state) => state };

export function reduce(state, message) {
  const heard = followCluster(handlers[message.type]({ ...state, now: message.now }, message), message);
  const next = followTerm(followLeader(heard, message));
  const seen = message.type === 'wake' ? state.now : message.now; // until when the page has looked
  return followPresence({ ...next, troubles: followTroubles(next.troubles, troublesOf(next), seen) }, message);
}

// troublesOf lists what is wrong now: nobody leads, a node is silent, or a lab has begun a fault.
function troublesOf({ nodes, leaderless, now }) {
  const all = leaderless === null ? [] : [{ key: 'leader', ...leaderless }];
  for (const node of Object.values(nodes)) {
    const { id, heard, asked } = node;
    if (heard > -Infinity && presence(node, now) === 'silent') all.push({ key: `silent ${id}`, node: id, from: heard });
    for (const fault of node.status?.faults ?? []) {
      const until = asked + fault.remaining_ms;
      if (until > now) all.push({ key: `${id} ${fault.id}`, node: id, fault, from: until - fault.duration_ms, until });
    }
  }
  return all;
}

// belief: a worker of this page believes in a token, or no longer does.
function belief(state, message) {
  return { ...state, beliefs: followBeliefs(state.beliefs, message) };
}

// ---- Which cluster ----

// Nodes that were wiped begin a new cluster under the old names and addresses: one after the other,
// while some may still run in the old one. Each names its cluster with each status. The page shows the
// one that most of them are in, and does not leave it for one with as many.

const stranger = 'other cluster'; // the role of a node that is in another one than the page shows

// awaitedBy returns the first members that a forming node waits for. A status names them only in a
// sentence: "…; waiting for n2 (ADDRESS), n3 (ADDRESS)".
const awaitedBy = (node) => node.status?.waiting?.split('; waiting for ')[1]?.split(', ').map((one) => one.split(' ')[0]) ?? [];

const isForming = (node, now) => presence(node, now) === 'answers' && awaitedBy(node).length > 0;

// followCluster forgets all that it knows when more nodes are in another cluster. One that falls silent
// counts no more; one that the page has not asked since it woke counts where it was. A cluster that is
// forming has no id yet, and is shown only when no node is left in any other.
function followCluster(state, { wall }) {
  const sizes = new Map([[state.clusterId, 0]]);
  for (const node of Object.values(state.nodes)) {
    const id = node.status?.cluster_id;
    const gone = presence(node, state.now) === 'silent' && (node.lost || node.heard > -Infinity);
    if (id && !gone) sizes.set(id, (sizes.get(id) ?? 0) + 1);
  }
  const [largest, size] = [...sizes].reduce((most, one) => (one[1] > most[1] ? one : most));
  const clusterId = size === 0 && Object.values(state.nodes).some((n) => isForming(n, state.now)) ? '' : largest;
  if (clusterId === state.clusterId) return state;
  let next = { ...initial, now: state.now, clusterId };
  for (const { id, address, heard, lost, asked, epoch, status: body } of Object.values(state.nodes)) {
    if (body?.cluster_id === clusterId) next = status(next, { now: asked, body, date: epoch + asked });
    next = withNode(next, id, body?.cluster_id === clusterId ? { heard, lost } : { address });
  }
  const news = clusterId ? `The nodes are in a new cluster, ${clusterId}` : 'A new cluster is forming';
  return state.clusterId ? note(next, 'cluster', `${news}: the old one is forgotten here`, wall) : next;
}

// ---- Nodes ----

function withNode(state, id, change) {
  const known = state.nodes[id] ?? { id, address: '', heard: -Infinity, lost: false, status: null, entries: [], shown: null };
  return { ...state, nodes: { ...state.nodes, [id]: { ...known, ...change } } };
}

// status: a node answered GET /v1/status. date is the time of day there.
function status(state, { now, body, date }) {
  if (body.cluster_id && body.cluster_id !== state.clusterId) {
    return withNode(state, body.id, {
      address: body.address, heard: now, lost: false, refuses: false, status: body, asked: now, epoch: date - now, role: stranger, term: body.term, entries: [],
    });
  }
  const ahead = body.role === 'leader' || state.ahead === null ? followClock(state.ahead, date, now) : state.ahead;
  let next = withNode({ ...state, ahead, from: state.from ?? body.applied_index }, body.id, {
    address: body.address, heard: now, lost: false, refuses: false, status: body, asked: now, epoch: date - now,
    role: body.role, term: body.term,
  });
  for (const peer of body.peers ?? []) {
    if (!next.nodes[peer.id]) next = withNode(next, peer.id, { address: peer.address });
  }
  return next;
}

// cluster: the members. Whoever is none any more is forgotten.
function cluster(state, { body }) {
  if (body.cluster_id !== state.clusterId) return state;
  let next = { ...state, cluster: body, nodes: {} };
  for (const member of body.members) {
    next.nodes[member.id] = state.nodes[member.id];
    next = withNode(next, member.id, { address: member.address });
  }
  return next;
}

function beat(state, { now, body }) {
  const known = state.nodes[body.node];
  if (!known) return state;
  if (known.role === stranger) return withNode(state, body.node, { heard: now, lost: false });
  const leads = body.leader?.id === body.node;
  const role = leads ? 'leader' : known.role === 'leader' ? 'follower' : known.role;
  return withNode(state, body.node, { heard: now, lost: false, role, term: body.term });
}

// lost: the node refused a connection, or broke one, or it refuses this page.
function lost(state, { id, refuses = false }) {
  return state.nodes[id] ? withNode(state, id, { lost: true, refuses }) : state;
}

// wake: the page did not listen for a while, and knows nothing of the nodes until they answer.
function wake(state) {
  let next = { ...state, leader: null, led: null, leaderless: null, election: null };
  for (const id of Object.keys(state.nodes)) next = withNode(next, id, { heard: -Infinity, lost: false, shown: null });
  return next;
}

function log(state, { id, entries }) {
  return state.nodes[id] ? withNode(state, id, { entries }) : state;
}

// presence of a node: "answers", "late" or "silent". One that broke a connection and takes no
// other is given up sooner than one that only says nothing.
export function presence(node, now) {
  const quiet = now - node.heard;
  if (quiet >= (node.lost ? lateAfter : silentAfter)) return 'silent';
  return node.lost || quiet >= lateAfter ? 'late' : 'answers';
}

export const voters = (state) =>
  Object.values(state.nodes).filter((n) => state.cluster?.members.find((m) => m.id === n.id)?.suffrage !== 'nonvoter');

// isThere: it answers and is in this cluster. One that has lost its data is in none until it has joined.
const isThere = (state, node) => presence(node, state.now) === 'answers' && (node.status?.cluster_id ?? '') === state.clusterId;

// answering returns the nodes of the cluster that answer.
export const answering = (state) => Object.values(state.nodes).filter((n) => isThere(state, n));

// awaited returns the first members that a forming cluster waits for, as nodes to draw and not to ask.
export function awaited(state) {
  const ids = new Set(answering(state).flatMap(awaitedBy));
  return [...ids].filter((id) => !state.nodes[id]).map((id) => ({ id, role: 'awaited', heard: -Infinity }));
}

// leaderOf returns the node that leads, or null. Of two that say so the one with the higher
// term is right. A leader that is a little late may lead on: this browser may be slow itself.
// One that this browser cannot reach is known by what others heard of it.
export function leaderOf(state) {
  const claims = Object.values(state.nodes)
    .filter((n) => n.role === 'leader' && !n.lost && presence(n, state.now) !== 'silent')
    .map((n) => ({ id: n.id, term: n.term }));
  const won = state.leaders.at(-1);
  const winner = state.nodes[won?.node];
  const behind = winner?.term < won?.term && winner.status?.applied_index < won.index;
  if (behind && winner.status.cluster_id === state.clusterId && !winner.lost && presence(winner, state.now) !== 'silent') {
    claims.push({ id: won.node, term: won.term }); // its entry came before its next answer
  }
  for (const n of answering(state)) {
    const leader = n.status?.leader;
    const heard = (n.status?.last_contact_ms ?? Infinity) + state.now - n.asked;
    if (leader && leader.id !== n.id && heard < lateAfter && state.nodes[leader.id]?.heard === -Infinity) {
      claims.push({ id: leader.id, term: n.term });
    }
  }
  return claims.reduce((best, claim) => (best && best.term >= claim.term ? best : claim), null);
}

// lastSign returns when the leader was last known to lead: by its own word, or by what a follower heard.
function lastSign({ nodes, leader, led }) {
  const signs = Object.values(nodes).filter((n) => n.term === leader.term && n.role !== stranger).map(({ id, role, heard, asked, status: said }) => {
    if (id === leader.id) return role === 'leader' ? heard : -Infinity;
    return said?.leader?.id === leader.id && said.last_contact_ms >= 0 ? asked - said.last_contact_ms : -Infinity;
  });
  return Math.max(led.at, ...signs);
}

// vacancy returns since when nobody leads, at the moment when the page learns that the leader is gone.
// One that dies breaks its connections at once. Of one that is frozen, cut off or has stepped down only the
// last sign is known, so the time from then on is an upper bound.
function vacancy({ nodes, leader, led, election, now }) {
  if (!leader || (nodes[leader.id]?.lost && now - led.at < lateAfter)) return { from: now, atMost: false };
  const woke = election?.sameTerm && led.at - election.to < lateAfter; // and only believed for a moment that it still led
  return { from: woke ? election.from : led.at, atMost: true };
}

const lengthOf = ({ from, to, atMost }) => `${atMost ? 'at most ' : ''}${seconds(to - from)}`;

function followLeader(before, { now, wall }) {
  const state = before.leader ? { ...before, led: { ...before.led, at: lastSign(before) } } : before;
  const found = leaderOf(state);
  if (!found) {
    const heard = Object.values(state.nodes).some((n) => n.heard > -Infinity);
    if (state.leaderless !== null || !heard) return state;
    return { ...state, leader: null, leaderless: vacancy(state) };
  }
  if (state.leader?.id === found.id && state.leader.term === found.term) return state;
  const next = { ...state, leader: found, led: { term: found.term, first: now, at: now }, leaderless: null, election: null };
  const { from, atMost } = state.leaderless ?? vacancy(state);
  if (now - from < shortest) return next;
  next.election = { from, to: now, atMost, sameTerm: state.led?.term === found.term };
  if (state.leader) { // the election was over before the page missed the old leader
    next.troubles = withTroubles(state.troubles, [{ key: 'leader', from, to: now, atMost }]);
    next.leaders = state.leaders.map((won) => (won.term === state.leader.term ? { ...won, gone: from } : won));
  }
  return note(next, 'leader', `${found.id} leads; nobody led for ${lengthOf(next.election)}`, wall);
}

// followTerm notes in the event of the latest leader since when it is gone: the log has no entry for that.
// One that is back with the same term has led all the time, and only this page did not hear it.
function followTerm(state) {
  const won = state.leaders.at(-1);
  if (!won) return state;
  const gone = state.leader?.term === won.term ? null : won.gone ?? state.leaderless?.from ?? null;
  return gone === won.gone ? state : { ...state, leaders: state.leaders.with(-1, { ...won, gone }) };
}

// ledFor returns for how long a node leads, by its own time of day, or null if the events
// do not reach back that far.
function ledFor({ leaders, nodes, now }, { id, term }) {
  const won = leaders.at(-1);
  const epoch = nodes[id]?.epoch;
  if (won?.node !== id || won.term !== term || !Number.isFinite(epoch)) return null;
  return Math.max(0, now + epoch - Date.parse(won.at));
}

// followPresence tells in the story when a node falls silent and when it is back.
function followPresence(state, { wall }) {
  let next = state;
  for (const node of Object.values(state.nodes)) {
    const is = presence(node, state.now);
    if (is === 'late' || is === node.shown || node.heard === -Infinity) continue;
    if (is === 'silent') next = note(next, 'silent', `${node.id} has not answered this page for ${seconds(state.now - node.heard)}`, wall);
    if (is === 'answers' && node.shown === 'silent') next = note(next, 'back', `${node.id} answers again`, wall);
    next = withNode(next, node.id, { shown: is });
  }
  return next;
}

// ---- Leases ----

// list: a part of the table, as it was at an index: all leases with the prefix, after one
// name and up to another (no end if that is empty).
function list(state, { now, index, prefix, after, upTo, leases }) {
  const table = new Map(state.leases);
  const listed = new Set(leases.map((l) => l.name));
  for (const [name, lease] of table) {
    const covered = name.startsWith(prefix) && name > after && (!upTo || name <= upTo);
    if (covered && !listed.has(name) && lease.state !== 'free' && lease.index <= index) table.delete(name);
  }
  for (const lease of leases) {
    const old = table.get(lease.name);
    if (old?.index > index) continue;
    const last = lease.last ?? (old?.token === lease.token ? old?.last : undefined); // the cluster forgets old ends
    const ends = lease.remaining_ms === undefined ? null : now + lease.remaining_ms;
    table.set(lease.name, { ...lease, index, ends, last });
  }
  return { ...state, leases: table, grants: withListed(state.grants, leases) };
}

// gap: events were missed, so the queues are not known any more, nor which grants have ended.
function gap(state, { index }) {
  const from = Math.max(index, state.index);
  return { ...state, index: from, from: Math.max(from, state.from), queues: new Map(), grants: state.grants.filter((g) => g.ended !== null) };
}

// entries: events of the log, in order, each entry as a whole. Several nodes tell the same.
function entries(state, { now, entries: all }) {
  const fresh = all.filter((events) => events[0].index > state.index);
  if (fresh.length === 0) return state;
  const next = { ...state, leases: new Map(state.leases), queues: new Map(state.queues), free: new Set(state.free) };
  const events = fresh.flat();
  next.since ??= Date.parse(events[0].at);
  next.grants = followGrants(state.grants, events);
  for (const event of events) {
    changeQueue(next.queues, event);
    if (event.register && !next.registers.has(event.register)) next.registers = new Set([...next.registers, event.register].slice(-mostRegisters));
    if (event.kind === 'leader') {
      next.leaders = [...next.leaders, event].slice(-leadersKept);
      restartTTLs(next.leases, event.index, now);
    } else if (event.name) {
      if (event.index > state.from) changeLease(next, event, now);
      else changeFree(next, event, now);
    }
  }
  for (const name of [...next.free].slice(0, -mostFree)) {
    next.free.delete(name);
    if (next.leases.get(name)?.state === 'free') next.leases.delete(name);
  }
  next.story = withEvents(state.story, events.filter((e) => e.kind !== 'renewed'));
  next.index = events.at(-1).index;
  if (next.index > state.from) next.ahead = Math.max(state.ahead ?? -Infinity, Date.parse(events.at(-1).at) - now);
  return next;
}

function restartTTLs(leases, index, now) {
  for (const [name, lease] of leases) {
    if (lease.state === 'held' && lease.index < index) leases.set(name, { ...lease, index, ends: fullTTL(lease, now) });
  }
}

// fullTTL is null until a list has told the TTL.
const fullTTL = ({ ttl_ms: ttl }, now) => (ttl ? now + ttl : null);

const ends = new Set(['released', 'expired', 'revoked', 'reclaimed']);

// changeFree takes from an event that is older than the page how a lease became free: no list has those.
function changeFree(next, event, now) {
  const { name, kind } = event;
  if (ends.has(kind) || kind === 'reopened') changeLease(next, event, now);
  else if (kind === 'granted' && next.leases.get(name)?.state === 'free') next.leases.delete(name);
}

function changeLease(next, event, now) {
  const { leases } = next;
  const { name, index, kind } = event;
  const old = leases.get(name) ?? { name, state: 'free', renewals: 0, waiters: 0, index: 0 };
  if (old.index > index || (old.index === index && !old.byEvent)) return; // a list knew it already
  const waiters = old.waiters + (kind === 'queued') - (event.place > 0 && (kind === 'granted' || kind === 'abandoned'));
  const change = (fields) => leases.set(name, { ...old, index, byEvent: true, waiters, ...fields });
  if (ends.has(kind)) {
    const { token, holder, why } = event;
    change({ state: 'free', holder: undefined, token: undefined, ends: null, value: undefined, last: { how: kind, token, holder, why, index } });
    becameFree(next, name);
  } else if (kind === 'granted') {
    // The TTL is not in the event: the next list brings it.
    change({ state: 'held', holder: event.holder, token: event.token, granted_at: event.at, renewals: 0, ends: null, ttl_ms: undefined });
  } else if (kind === 'renewed') {
    change({ state: 'held', holder: event.holder, token: event.token, renewals: old.renewals + 1, ends: fullTTL(old, now) });
  } else if (kind === 'cooling') {
    change({ state: 'cooling', lock_delay_ms: event.lock_delay_ms, ends: now + event.lock_delay_ms });
  } else if (kind === 'reopened') {
    change({ state: 'free', ends: null });
    becameFree(next, name);
  } else if (kind === 'queued' || kind === 'abandoned') {
    change({});
  }
}

function becameFree({ free }, name) {
  free.delete(name);
  free.add(name);
}

function changeQueue(queues, { kind, name, holder, index, place }) {
  const queue = queues.get(name) ?? [];
  if (kind === 'queued') queues.set(name, [...queue.filter((w) => w.place !== (place || index)), { holder, place: place || index }]);
  if ((kind === 'granted' || kind === 'abandoned') && place) queues.set(name, queue.filter((w) => w.place !== place));
  if (queues.get(name)?.length === 0) queues.delete(name);
}

// ---- The story ----

const subjectOf = ({ name, register }) => (name ? `lease ${name}` : register && `register ${register}`);

const repeats = (line, event) => ['kind', 'holder', 'token', 'cause'].every((field) => line?.[field] === event[field]);

// withEvents returns the story with more events. One that repeats the latest line about its lease or
// register, as writes with one token do, takes the place of that line, which counts them.
function withEvents(story, events) {
  if (events.length === 0) return story;
  const lines = story.slice(0, story.findLastIndex((line) => !line.noted) + 1);
  const notes = story.slice(lines.length); // events may be older than what the page has noted meanwhile
  const latest = new Map(lines.map((line, i) => [subjectOf(line), i]));
  for (const event of events) {
    while (notes.length > 0 && !(Date.parse(notes[0].at) > Date.parse(event.at))) lines.push(notes.shift());
    const subject = subjectOf(event);
    const old = latest.get(subject);
    const again = subject && repeats(lines[old], event);
    latest.set(subject, lines.length);
    lines.push({ ...event, text: sentenceOf(event), times: again ? lines[old].times + 1 : 1 });
    if (again) lines[old] = null;
  }
  const kept = new Map();
  return [...lines, ...notes].filter(Boolean).reverse().filter((line) => {
    const subject = subjectOf(line);
    kept.set(subject, (kept.get(subject) ?? 0) + 1);
    return !subject || kept.get(subject) <= linesOfOne;
  }).slice(0, storyLength).reverse();
}

// note adds what the page saw itself. It goes by the log's time of day if the browser's is far from that.
function note(state, kind, text, wall) {
  const byLog = state.now + state.ahead;
  const time = state.ahead !== null && Math.abs(wall - byLog) > farOff ? byLog : wall;
  const at = Number.isFinite(time) ? new Date(time).toISOString() : '';
  return { ...state, story: [...state.story, { kind, text, at, index: state.index, noted: true }].slice(-storyLength) };
}

function sentenceOf(e) {
  const begins = {
    granted: `${e.holder} holds ${e.name} with token ${e.token}`,
    released: `${e.name} was released`,
    expired: `${e.holder} lost ${e.name}: it expired`,
    reclaimed: `${e.holder} reclaimed ${e.name}`,
    revoked: `${e.name} was revoked`,
    queued: `${e.holder} waits for ${e.name}`,
    abandoned: `Queue of ${e.name}`,
    cooling: `${e.name} stays closed for ${seconds(e.lock_delay_ms)}`,
    reopened: `${e.name} is open again`,
    written: `${e.register} was written`,
    refused: `${e.holder || 'A request'} was refused for ${e.name || e.register}`,
  };
  return begins[e.kind] ? `${begins[e.kind]}: ${e.why}` : e.why;
}

// seconds writes milliseconds for people.
export function seconds(ms) {
  if (ms < 10_000) return `${(ms / 1000).toFixed(1)} s`;
  if (ms < 120_000) return `${Math.floor(ms / 1000)} s`;
  if (ms < 7_200_000) return `${Math.floor(ms / 60_000)} min`;
  return `${Math.floor(ms / 3_600_000)} h`;
}

const count = (n, one, many = `${one}s`) => `${n.toLocaleString('en')} ${n === 1 ? one : many}`;

// headline is the sentence on top: {tone: "good" | "warn" | "bad", title, text, spoken}. A screen reader
// says each change of spoken, if there is one: in it no clock runs, and no leases are counted.
export function headline(state) {
  const all = voters(state);
  if (all.length === 0) return { tone: 'warn', title: 'Asking the node…', text: '' };
  if (all.every((n) => n.heard === -Infinity && !n.lost)) return { tone: 'warn', title: 'Asking the nodes…', text: '' };
  const forming = !state.clusterId && all.find((n) => isForming(n, state.now));
  if (forming) return { tone: 'warn', title: 'The cluster is forming.', text: whyOutside(forming).join(' ') };
  const refusing = all.filter((n) => n.refuses);
  if (refusing.length >= all.length / 2) {
    const text = `The node that it came from is no member any more. Open that of another: ${refusing.map((n) => n.address).join(' or ')}`;
    return { tone: 'warn', title: 'This page can no longer see the cluster.', text };
  }
  const there = all.filter((n) => isThere(state, n)).length;
  const outside = Object.values(state.nodes).filter((n) => presence(n, state.now) === 'answers').flatMap(whyOutside);
  const answer = `${there} of ${count(all.length, 'node')} ${there === 1 ? 'answers' : 'answer'}.`;
  const leader = leaderOf(state);
  if (there === 0 && !leader) {
    const others = [...outside, ...refusing.map((n) => `${n.id} runs, but lets this page read nothing. Open its own: ${n.address}.`)];
    const title = others.length > 0 ? 'No node of this cluster answers.' : 'No node answers.';
    return { tone: 'bad', title, text: [...others, 'What stands below is the last that was known.'].join(' ') };
  }
  if (!leader && !state.clusterId && outside.length > 0) return { tone: 'warn', title: 'This node is in no cluster yet.', text: outside.join(' ') };
  if (!leader && there <= all.length / 2) {
    const away = all.filter((n) => !isThere(state, n));
    const text = ['Nothing is granted, renewed, released or expired.', `Bring back ${away.map((n) => n.id).join(' or ')}.`, ...outside, ...howBack(away, state.now)].join(' ');
    return { tone: 'bad', title: `NO QUORUM: ${answer}`, text };
  }
  if (!leader) {
    return { tone: 'bad', title: `Nobody leads, for ${seconds(state.now - state.leaderless.from)} now.`, text: [answer, 'An election is under way.', ...outside].join(' '), spoken: 'Nobody leads.' };
  }
  const led = ledFor(state, leader);
  const since = led === null ? '' : `, for ${seconds(led)} now`;
  const parts = [answer, ...outside, ...trouble(state, leader)];
  const tone = there < all.length || parts.length > 1 ? 'warn' : 'good';
  const spoken = [`${leader.id} leads.`, ...parts].join(' ');
  const numbers = state.nodes[leader.id]?.status ?? answering(state)[0]?.status;
  if (numbers) parts.push(`${count(numbers.leases, 'lease')}, ${numbers.waiters.toLocaleString('en')} waiting.`);
  if (state.election && state.now - state.election.to < 30_000) parts.push(`Nobody led for ${lengthOf(state.election)}.`);
  return { tone, title: `${leader.id} leads${since} (term ${leader.term}).`, text: parts.join(' '), spoken };
}

// hasCommands reports whether the page has asked a node, and its name and address are as scripts/cluster.sh gives them.
export const hasCommands = ({ id, address, heard, lost }) => (heard > -Infinity || lost) && /^n\d$/.test(id) && address === `127.0.0.1:800${id[1]}`;

// howBack names the command for the first node that does not answer. The page cannot always tell a dead one from a paused one.
function howBack(nodes, now) {
  const node = nodes.find((n) => hasCommands(n) && !n.refuses && presence(n, now) !== 'answers');
  return node ? [`Run “scripts/cluster.sh start ${node.id}”, or “scripts/cluster.sh resume ${node.id}” if it is paused.`] : [];
}

// whyOutside tells of a node that answers why it is not in this cluster.
function whyOutside({ id, role, status: said }) {
  if (role === stranger) return [`${id} is in another cluster.`];
  return said?.waiting ? [`${id} is not ready: ${said.waiting}.`] : [];
}

// trouble lists what the nodes disagree about, and the faults of a lab.
function trouble(state, leader) {
  const found = [];
  const there = answering(state).filter((n) => n.status);
  for (const n of there) {
    const heardSince = n.heard > state.led.first + shortest; // what it said before another led was no mistake
    if (n.role === 'leader' && n.id !== leader.id && heardSince) found.push(`${n.id} still believes that it leads (term ${n.term}).`);
    const other = there.find((o) => o.id > n.id && o.status.applied_index === n.status.applied_index && o.status.state_hash !== n.status.state_hash);
    if (other) found.push(`${n.id} and ${other.id} have DIFFERENT STATES at index ${n.status.applied_index}.`);
  }
  const faults = there.reduce((sum, n) => sum + (n.status.faults?.length ?? 0), 0);
  if (faults > 0) found.push(`${count(faults, 'fault')} on.`);
  return found;
}
