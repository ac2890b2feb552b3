// Plays clients of one lease in the page, to see what a frozen one believes and what the log
// says. Each writes to a register, the resource that the lease protects.

import { fill, html, svg } from './dom.mjs';
import { maxWaits } from './feed.mjs';
import { lanesOf, millis } from './lanes.mjs';

const names = ['alice', 'bob', 'carol', 'dave', 'erin', 'frank'];
const subject = 'demo/workers'; // the lease, and the register
const ttl = 5000;
const rest = 1000;
const span = 60_000; // of the time that is drawn

const pause = (ms) => new Promise((resolve) => setTimeout(resolve, ms));

// reasonOf returns why a request failed, as a part of a sentence and without advice for people.
export const reasonOf = ({ detail }) => detail.split(/\.(?: |$)/)[0];

class Worker {
  token = null; // of the grant that it believes in
  says = 'begins';
  wrote = null; // what became of its latest write: {ok, text}
  sendsToken = true;
  leaving = new AbortController();
  thawed = Promise.resolve();
  thaw = null; // wakes it while it is frozen

  constructor(name, feed) {
    this.name = name;
    this.feed = feed;
  }

  // repeats: its latest write failed for the reason that it already gives.
  get repeats() { return !this.wrote.ok && this.says.endsWith(this.wrote.reason); }

  freeze() {
    this.thawed = new Promise((resolve) => { this.thaw = resolve; });
  }

  wake() {
    this.thaw?.();
    this.thaw = null;
  }

  ask(path, body, method = 'POST') {
    return this.feed.askLeader(path, { method, body, signal: this.leaving.signal })
      .catch(() => ({ ok: false, body: { detail: 'no answer' } }));
  }

  // live goes on until the worker leaves. It writes as soon as it has the lease, which shows its
  // token to the register. It freezes where it hurts: when it has seen that it has the lease, and
  // before it writes.
  async live() {
    while (!this.leaving.signal.aborted) {
      if (this.token === null) await this.acquire();
      else await this.renew();
      await this.thawed;
      if (this.token !== null) await this.write();
      await pause(rest);
    }
  }

  async acquire() {
    this.says = `will wait for the lease when one of ${maxWaits} others does no more: browsers allow a page few connections`;
    await this.feed.roomToWait();
    if (this.leaving.signal.aborted) return;
    this.says = 'waits for the lease';
    // With the same request id it keeps its place in the queue when another node leads.
    this.request ??= `${this.name}-${Math.random().toString(36).slice(2)}`;
    const { ok, status, body } = await this.ask('/v1/acquire', {
      name: subject, holder: this.name, ttl_ms: ttl, wait_ms: 600_000, request_id: this.request,
    });
    await this.thawed;
    if (this.leaving.signal.aborted) return;
    if (ok || (status >= 400 && status < 500)) this.request = null;
    if (ok) this.believe(body.token);
    else this.says = `has no lease, and will ask again: ${reasonOf(body)}`;
  }

  async write() {
    const token = this.sendsToken ? { token: this.token } : {};
    const { ok, body } = await this.ask(`/v1/registers/${subject}`, { value: `${this.name} was here`, ...token }, 'PUT');
    this.wrote = { ok, reason: ok ? null : reasonOf(body), text: ok ? `wrote ${this.sendsToken ? `with token ${this.token}` : 'without a token'}` : `its write failed: ${reasonOf(body)}` };
  }

  async renew() {
    const asked = performance.now();
    const { ok, body } = await this.ask('/v1/renew', { name: subject, holder: this.name, token: this.token });
    if (ok) this.until = asked + ttl;
    else if (body.code === 'lease_lost' || performance.now() > this.until) this.believe(null);
  }

  believe(token) {
    const tell = (fields) => this.feed.dispatch({ type: 'belief', name: subject, holder: this.name, ...fields });
    if (this.token !== null) tell({ token: this.token, over: true });
    if (token !== null) tell({ token });
    this.token = token;
    this.until = performance.now() + ttl;
    this.says = token === null ? 'has learnt that its lease is lost' : `believes that it holds the lease, with token ${token}`;
  }

  // end stops it without a word.
  end() {
    this.token = null;
    this.leaving.abort();
    this.wake();
  }

  leave() {
    const { token } = this;
    this.believe(null);
    this.end();
    if (token !== null) this.feed.askLeader('/v1/release', { method: 'POST', body: { name: subject, holder: this.name, token } }).catch(() => {});
  }
}

// lanesOfWorkers returns by name what the log says of each and what it believed, in the last minute.
function lanesOfWorkers(state) {
  const to = state.now + state.ahead;
  const { leases } = lanesOf(state, { prefix: subject, from: to - span, to, least: 0, shown: new Set() });
  return new Map(leases.find((l) => l.name === subject)?.clients.map((c) => [c.holder, c]));
}

// draw draws a lane up to now: above what the log says, below what the worker believed. Where it
// believed in a grant that was over, the bar is thin and red.
function draw({ truth, belief }, now) {
  const x = (at) => Math.min(600, Math.max(0, 600 + (600 * (at - now)) / span));
  const bar = ({ from, to, kind, token }, y) => x(to) > 0 && svg('rect', {
    x: x(from).toFixed(1), y, width: Math.max(1, x(to) - x(from)).toFixed(1), height: kind === 'wrong' ? 5 : 10, class: kind,
  }, svg('title', {}, `token ${token}`));
  return svg('svg', { viewBox: '0 0 600 24', preserveAspectRatio: 'none', role: 'img', 'aria-label': 'The last minute: above what the log says, below what the worker believed' },
    ...truth.map((b) => bar(b, 0)), ...belief.map((b) => bar(b, 13)));
}

// startWorkers makes the panel work, and returns the function that draws it.
export function startWorkers(feed) {
  const $ = (id) => document.getElementById(id);
  const workers = new Map();
  let cluster = ''; // in which they hold leases

  function begin(name) {
    workers.get(name)?.end();
    workers.set(name, new Worker(name, feed));
    workers.get(name).live();
  }

  $('add-worker').addEventListener('click', () => begin(names.find((n) => !workers.has(n))));
  $('crew').addEventListener('click', ({ target }) => {
    const worker = workers.get(target.dataset.worker);
    if (!worker) return;
    const { act } = target.dataset;
    if (act === 'tokens') worker.sendsToken = !worker.sendsToken;
    else worker[act]();
    if (act === 'leave') workers.delete(worker.name);
  });

  const button = (worker, act, text) => html('button', { type: 'button', 'data-worker': worker.name, 'data-act': act }, text);

  return (state) => {
    if (cluster !== state.clusterId) [...workers.keys()].forEach(begin);
    cluster = state.clusterId;
    if (!$('workers').open) return;
    $('add-worker').disabled = workers.size === names.length;
    const lease = state.leases.get(subject);
    $('workers-truth').textContent = lease?.holder ? `The log says: ${lease.holder} holds ${subject}, with token ${lease.token}.` : `The log says: nobody holds ${subject}.`;
    const lanes = lanesOfWorkers(state);
    const lane = (w) => lanes.get(w.name) ?? { truth: [], belief: [] };
    const wrong = (w) => lane(w).belief.filter((b) => b.kind === 'wrong').slice(-1);
    fill($('crew'), [...workers.values()].map((w) => html('li', { 'data-key': w.name, class: w.thaw ? 'frozen' : '' },
      html('div', {}, html('b', {}, w.name), w.thaw ? ` is frozen, and ${w.says}. ` : ` ${w.says}. `,
        ...wrong(w).map((b) => `It believed in token ${b.token} for ${millis(b.to - b.from)} after its end. `),
        w.wrote && !w.repeats && html('span', { class: w.wrote.ok ? '' : 'bad' }, `Latest: ${w.wrote.text}`)),
      draw(lane(w), state.now + state.ahead),
      html('p', {}, w.thaw ? button(w, 'wake', 'Wake') : button(w, 'freeze', 'Freeze'),
        button(w, 'tokens', w.sendsToken ? 'Write without tokens' : 'Write with tokens'), button(w, 'leave', 'Leave')))));
  };
}
