// Joins the feed, the state and the view, and does what the user asks for.

import { fill, html } from './dom.mjs';
import { startFaults } from './faults.mjs';
import { Feed, isHere, key } from './feed.mjs';
import { entryText, grantText, lastIndex, legend, log, logLength, unheard } from './log.mjs';
import { startRegisters } from './registers.mjs';
import { headline, initial, reduce } from './state.mjs';
import { startTime } from './time.mjs';
import * as view from './view.mjs';
import { startWorkers } from './workers.mjs';

const $ = (id) => document.getElementById(id);
const mineName = 'leasehold-grants';

let state = initial;
let drawn = false;
const entryHint = $('entry').firstChild;
const mine = new Set(JSON.parse(sessionStorage.getItem(mineName) ?? '[]')); // "CLUSTER NAME TOKEN" of grants made here

const feed = new Feed({
  state: () => state,
  dispatch,
  window: () => {
    const { names, from, to } = visible();
    return { prefix: $('prefix').value, after: names[from - 1] ?? '', limit: Math.max(20, to - from) };
  },
  logs: () => $('log').open,
  lanes: () => ($('time').open ? time.leases.map((lease) => lease.name) : []),
  locked: () => askForKey(key.get() ? 'They do not know the one that was given.' : 'One that may read is enough to look.'),
});

function dispatch(message) {
  const { clusterId } = state;
  state = reduce(state, { now: performance.now(), wall: Date.now(), ...message });
  if (clusterId && clusterId !== state.clusterId) {
    picked = described = 0;
    $('entry').replaceChildren(entryHint);
    for (const id of ['rows', 'result', 'events', 'register', 'written']) fill($(id), []);
    feed.begin();
  }
  if (clusterId !== state.clusterId) feed.listed = false;
  if (drawn) return;
  drawn = true;
  requestAnimationFrame(() => {
    drawn = false;
    draw();
  });
}

const drawFaults = startFaults(feed);
const drawWorkers = startWorkers(feed);
const time = startTime((index) => pick(index));

// ---- Drawing ----

function visible() {
  const names = view.namesOf(state, $('prefix').value);
  const height = view.rowHeight();
  const from = Math.min(Math.max(0, Math.floor($('rows').scrollTop / height) - 2), names.length);
  return { names, from, to: Math.min(names.length, from + 14) }; // the style shows no more than 9
}

function draw() {
  if ($('leases').open) drawLeases(); // first: it reads how far they are scrolled, which after a change costs a layout
  const { tone, title, text, spoken = `${title} ${text}` } = headline(state);
  $('headline').className = tone;
  fill($('headline'), [html('h1', {}, title), html('p', {}, text)]);
  fill($('spoken'), [document.createTextNode(spoken)]);
  document.title = `${title} leasehold`;
  if ($('cluster').open) {
    fill($('ring'), view.ring(state));
    fill($('nodes'), view.nodeList(state));
  }
  drawFaults(state);
  if ($('log').open) drawLog();
  drawWorkers(state);
  if ($('time').open) time.draw(state, $('prefix').value);
  if ($('story').open) drawStory();
  warn();
}

let described = 0; // the entry whose text stands below the log, and stays when it leaves the log
let logged = {}; // what the log in the document was drawn from

function drawLog() {
  const away = unheard(state).join();
  if (logged.nodes !== state.nodes || logged.away !== away || logged.picked !== picked) fill($('entries'), log(state, picked));
  logged = { nodes: state.nodes, away, picked };
  if (!picked || described === picked) return;
  const text = entryText(state, picked) ?? grantText(state, picked);
  if (text) described = picked;
  $('entry').textContent = text ?? `Entry ${picked} is not among the last ${logLength}.`;
}

let current = ''; // the lease in whose row the focus is, or was last

// reached returns the index of the one lease that the Tab key reaches: with thousands it would else
// never come to what stands below them.
function reached({ names, from, to }) {
  const at = names.slice(from, to).indexOf(current);
  return at >= 0 ? from + at : Math.min(names.length - 1, Math.ceil($('rows').scrollTop / view.rowHeight()));
}

function drawLeases(kept = []) {
  const seen = visible();
  const { names, from, to } = seen;
  $('cut-off').hidden = !feed.cutOff;
  if (names.length > 0) fill($('rows'), view.rows(state, names, from, to, mine, names[reached(seen)], kept));
  else if (feed.listed) fill($('rows'), view.noRows($('prefix').value));
}

let told = {}; // the story that stands in the document

function drawStory() {
  const prefix = $('prefix').value;
  if (state.index === 0 && state.story.length === 0 || told.story === state.story && told.prefix === prefix) return;
  told = { story: state.story, prefix };
  $('filtered').hidden = !prefix;
  $('filtered').querySelector('code').textContent = prefix;
  fill($('events'), view.story(state, prefix));
}

// warn tells why only one node can be asked, and who can reach the nodes and should not.
function warn() {
  const home = state.nodes[feed.home.id]?.status;
  const notice = [];
  if (home && !isHere(home.address)) {
    const url = `${location.protocol}//${home.address}/${location.hash}`;
    // Another port than the node's is that of a tunnel, and 127.0.0.1 another machine.
    if (location.hostname === 'localhost' && home.address.startsWith('127.') && home.address.endsWith(`:${location.port}`)) location.replace(url);
    notice.push('Under this address browsers let the page ask only the node that it came from. All of them: ', html('a', { href: url }, url));
  } else if (home?.warning) {
    notice.push(home.warning);
  }
  $('notice').hidden = notice.length === 0;
  fill($('notice'), notice.map((part) => (part instanceof Node ? part : document.createTextNode(part))));
  $('other-key').hidden = !home?.keys;
}

// ---- What the user does ----

function tell(text, bad) {
  $('result').textContent = text;
  $('result').className = bad ? 'bad' : '';
}

async function send(path, body, done) {
  try {
    const answer = await feed.askLeader(path, { method: 'POST', body });
    if (answer.ok) done(answer.body);
    else tell(answer.body.detail, true);
  } catch {
    tell('The connection broke, so nobody knows whether it happened. The list shows what is true now.', true);
  }
}

function keep({ cluster_id: cluster, name, token }) {
  mine.add(`${cluster} ${name} ${token}`);
  sessionStorage.setItem(mineName, JSON.stringify([...mine].slice(-100)));
}

$('acquire').addEventListener('submit', (event) => {
  event.preventDefault();
  const { name, holder, ttl, wait } = Object.fromEntries(new FormData(event.target));
  const body = { name, holder, ttl_ms: Math.round(1000 * ttl), wait_ms: Math.round(1000 * wait) };
  if (body.wait_ms > 0) tell(`${holder} asks for ${name}, and waits for up to ${wait} s.`);
  send('/v1/acquire', body, (grant) => {
    keep(grant);
    tell(`${grant.holder} holds ${grant.name} with token ${grant.token}. This page does not renew it by itself.`);
  });
});

const actions = {
  renew: (lease) => send('/v1/renew', lease, () => tell(`${lease.name} has its full TTL again.`)),
  release: (lease) => send('/v1/release', lease, () => tell(`${lease.holder} gave ${lease.name} back.`)),
  revoke: async ({ name, holder, token }) => {
    $('revoke-what').textContent = `${holder} holds ${name} with token ${token}.`;
    const form = await ask($('revoke'));
    if (form) send('/v1/revoke', { name, token, reason: form.reason }, () => tell(`${name} was taken away from ${holder}.`));
  },
};

// ask shows a dialog and returns its fields, or null if the user thought better of it.
function ask(dialog) {
  const form = dialog.querySelector('form');
  form.reset();
  dialog.returnValue = '';
  dialog.showModal();
  return new Promise((resolve) => {
    dialog.addEventListener('close', () => resolve(dialog.returnValue === 'yes' ? Object.fromEntries(new FormData(form)) : null), { once: true });
  });
}

$('other-key').addEventListener('click', () => askForKey('Reading needs one for reading, Acquire one for writing, Revoke one for operators.'));

async function askForKey(why) {
  if ($('key').open) return;
  feed.stop();
  $('key-why').textContent = why;
  const form = await ask($('key'));
  if (form) key.set(form.key);
  feed.start();
}

document.addEventListener('click', async ({ target }) => {
  const { do: verb, copy, name, holder, token } = target.dataset;
  if (verb) actions[verb]({ name, holder, token: Number(token) });
  if (copy) {
    // Browsers let only pages of https or of this machine copy; the others get the text to see.
    const copied = await navigator.clipboard?.writeText(copy).then(() => true, () => false);
    tell(copied ? `Copied: ${copy}` : copy);
  }
});

document.addEventListener('keydown', (event) => {
  if (event.target.matches('input, select') || document.querySelector('dialog[open]')) return;
  if (event.key === '?') $('help').showModal();
  if (event.key !== '/') return;
  event.preventDefault();
  $('leases').open = true;
  $('prefix').focus();
});

// ---- From lease to lease by the keyboard ----

$('rows').addEventListener('focusin', ({ target }) => {
  current = target.closest('.row')?.dataset.key ?? current;
  drawLeases();
});
$('rows').addEventListener('keydown', (event) => {
  const { scrollTop, clientHeight } = $('rows');
  const height = view.rowHeight();
  const page = Math.floor(clientHeight / height);
  const step = { ArrowUp: -1, ArrowDown: 1, PageUp: -page, PageDown: page, Home: -Infinity, End: Infinity }[event.key];
  const seen = visible();
  if (!step || seen.names.length === 0) return;
  event.preventDefault();
  const next = Math.min(seen.names.length - 1, Math.max(0, reached(seen) + step));
  current = seen.names[next];
  $('rows').scrollTop = Math.min(next * height, Math.max(scrollTop, (next + 1) * height - clientHeight));
  drawLeases();
  [...$('rows').children].find((row) => row.dataset.key === current).focus({ preventScroll: true });
});

// ---- Picking an entry of the log ----

let picked = 0;

function pick(index) {
  if (!(index > 0) || index === picked) return;
  picked = index;
  draw();
}

// The token of a lease is the index of the entry that granted it.
const pickBelow = ({ target }) => pick(Number(target.dataset?.index ?? target.closest?.('[data-lease-token]')?.dataset.leaseToken));
document.addEventListener('pointerover', pickBelow);
document.addEventListener('focusin', pickBelow);
$('entries').addEventListener('keydown', (event) => {
  const step = { ArrowLeft: -1, ArrowRight: 1 }[event.key];
  if (!step) return;
  event.preventDefault();
  pick(picked ? Math.min(picked + step, lastIndex(state)) : lastIndex(state));
});

// ---- The address remembers the prefix and the open panels ----

const panels = [...document.querySelectorAll('main details')];

const openPanels = () => panels.filter((p) => p.open).map((p) => p.id).join(',');
const usual = openPanels();

function remember() {
  const query = new URLSearchParams({
    ...($('prefix').value && { prefix: $('prefix').value }),
    ...(openPanels() !== usual && { open: openPanels() }),
  });
  history.replaceState(null, '', `#${query}`);
  draw();
}

function recall() {
  const query = new URLSearchParams(location.hash.slice(1));
  $('prefix').value = query.get('prefix') ?? '';
  feed.listed = false; // the leases with another prefix may be unknown
  const open = (query.get('open') ?? usual).split(',');
  for (const panel of panels) panel.open = open.includes(panel.id);
}

// ---- Start ----

$('legend').textContent = legend;
recall();
for (const panel of panels) panel.addEventListener('toggle', remember);
addEventListener('hashchange', recall);
$('prefix').addEventListener('input', () => {
  $('rows').scrollTop = 0;
  feed.listed = false;
  remember();
});
$('show-all').addEventListener('click', () => {
  $('events').focus(); // the button goes
  $('prefix').value = '';
  $('prefix').dispatchEvent(new Event('input'));
});
$('rows').addEventListener('scroll', () => drawn || drawLeases([...$('rows').children])); // with news, this frame draws them anyway
document.addEventListener('visibilitychange', () => (document.hidden ? feed.stop() : feed.start()));
setInterval(() => document.hidden || dispatch({ type: 'tick' }), 250);
startRegisters(feed);
if (window.top === window) feed.start(); // not in a frame, where another page could guide the clicks
