// Talks to the nodes: asks each member itself, so that the page outlives the node that it
// came from, and hands what they say to dispatch.

import { entriesOf, framesOf } from './frames.mjs';
import { logLength } from './log.mjs';
import { answering, leaderOf, presence } from './state.mjs';

const period = 1000;
const timeout = 2500;
const heartbeatTimeout = 3000; // a stream of events has one every second
const storyAtStart = 5000; // entries of the log before the page was opened
const maxLeases = 10_000; // beyond that the page asks for a prefix
const longest = 20; // ms in which the page may read events and do nothing else
export const maxWaits = 3; // a browser has six connections to a node, and the page needs some itself
const keyName = 'leasehold-key';

export const key = {
  get: () => sessionStorage.getItem(keyName) ?? '',
  set: (text) => sessionStorage.setItem(keyName, text),
};

// isHere reports whether the page was opened under an address. Browsers leave out the usual port.
export const isHere = (address) => new URL(`${location.protocol}//${address}`).host === location.host;

const pause = (ms) => new Promise((resolve) => setTimeout(resolve, ms));

// Feed asks while the page can be seen. Its callbacks: state() returns the latest state,
// dispatch(message) changes it, window() says which leases are on the screen, logs() whether the
// log is, lanes() names the leases in the panel of time, and locked() is called when a node wants another key.
export class Feed {
  constructor(callbacks) {
    Object.assign(this, callbacks);
    this.home = { id: '', url: new URL('.', location.href).href.slice(0, -1) }; // a proxy may add a path prefix
    this.waits = 0; // requests that wait for a lease
    this.refused = null; // a prefix that no name can have
    this.cutOff = false; // there are more leases than the page lists
    this.run = null; // what to abort when the page is hidden
  }

  start() {
    this.stop();
    this.begin();
  }

  // begin asks anew, and drops what is on its way.
  begin() {
    this.run?.abort();
    this.run = new AbortController();
    this.asked = new Map(); // by node: its two loops
    this.listed = false;
    const { signal } = this.run;
    if (this.home.id === '') this.follow('', signal);
    else this.followOthers(signal);
    this.keepLeases(signal);
  }

  stop() {
    this.run?.abort();
    this.dispatch({ type: 'wake' });
  }

  urlOf(id) {
    if (id === '' || id === this.home.id) return this.home.url;
    return `${location.protocol}//${this.state().nodes[id].address}`;
  }

  // ask sends one request to one node. Its result is {ok, status, body, date}.
  ask(id, path, { method = 'GET', body, signal: given } = {}) {
    return this.whileHeard(id, given, async (signal) => {
      const headers = key.get() ? { 'X-Leasehold-Key': key.get() } : {};
      if (body) headers['Content-Type'] = 'application/json';
      const answer = await fetch(this.urlOf(id) + path, { method, headers, signal, redirect: 'manual', body: body && JSON.stringify(body) });
      if (answer.type === 'opaqueredirect') return { ok: false, status: 503, body: { detail: 'Another node leads now. Ask again.' } };
      if (answer.status === 401) this.locked();
      return { ok: answer.ok, status: answer.status, body: await answer.json(), date: Date.parse(answer.headers.get('Date')) };
    });
  }

  // whileHeard ends work, by its signal, when the node falls silent. One that is frozen or cut off keeps
  // its connections, and says nothing on them.
  async whileHeard(id, signal, work) {
    const silence = new AbortController();
    const watch = this.isSilent(id) ? 0 : setInterval(() => this.isSilent(id) && silence.abort(new DOMException(`${id} says nothing`, 'TimeoutError')), 250);
    try {
      return await work(signal ? AbortSignal.any([signal, silence.signal]) : silence.signal);
    } finally {
      clearInterval(watch);
    }
  }

  // isSilent reports whether a node that this page has heard says nothing any more.
  isSilent(id) {
    const { nodes, now } = this.state();
    return nodes[id]?.heard > -Infinity && presence(nodes[id], now) === 'silent';
  }

  // askLeader names itself with via, for a browser does not follow a redirect between nodes.
  async askLeader(path, options) {
    const leader = leaderOf(this.state());
    if (!leader) return { ok: false, status: 503, body: { detail: 'Nobody leads at the moment. Try again when a node does.' } };
    if (!this.inReach(leader.id)) {
      return { ok: false, status: 503, body: { detail: `${leader.id} leads, and under this address the page can ask only ${this.home.id}. Nothing was sent.` } };
    }
    const waits = options?.body?.wait_ms > 0;
    if (waits && this.waits === maxWaits) {
      return { ok: false, status: 429, body: { detail: `This page waits for ${maxWaits} leases already; browsers allow it no more.` } };
    }
    this.waits += waits;
    try {
      return await this.ask(leader.id, `${path}${path.includes('?') ? '&' : '?'}via=page`, options);
    } finally {
      this.waits -= waits;
    }
  }

  // roomToWait waits until askLeader can wait for one more lease. The caller has to ask at once.
  async roomToWait() {
    while (this.waits === maxWaits) await pause(100);
  }

  // follow asks one node for as long as it is a member: the first one has no name yet.
  async follow(id, signal) {
    let streams = false;
    let wait = period;
    while (!signal.aborted && (id === '' || this.state().nodes[id])) {
      try {
        const answer = await this.ask(id, '/v1/status', { signal: AbortSignal.any([signal, AbortSignal.timeout(timeout)]) });
        if (answer.status === 401 || signal.aborted) return;
        if (answer.ok) {
          if (id === '') {
            id = answer.body.id;
            this.home.id = id;
            this.asked.set(id, true);
          }
          this.dispatch({ type: 'status', body: answer.body, date: answer.date });
          if (signal.aborted) return; // that was news of a new cluster
          if (id === this.home.id && answer.body.id !== id) { // a proxy has switched to another node
            this.home.id = answer.body.id;
            return this.begin();
          }
          this.followOthers(signal);
          // It has neither events nor a log of this cluster while it is in another one, or in none yet.
          const { cluster_id: cluster } = answer.body;
          const own = cluster !== '' && cluster === this.state().clusterId;
          if (own && !streams) {
            streams = true;
            this.whileHeard(id, signal, (heard) => this.stream(id, heard)).finally(() => { streams = false; });
          }
          if (own && this.logs()) await this.readLog(id, signal);
          if (this.isGuide(id)) await this.askForMembers(id, signal);
        }
        wait = period;
      } catch (error) {
        if (signal.aborted) return;
        const late = error.name === 'TimeoutError' && this.state().nodes[id]?.heard > -Infinity;
        const refuses = !late && await this.refuses(id);
        if (signal.aborted) return;
        if (!late) this.dispatch({ type: 'lost', id, refuses });
        wait = Math.min(2 * wait, (leaderOf(this.state()) ? 8 : 2) * period); // a leader tells when the node is back
      }
      await this.rest(id, wait, signal);
    }
    if (!signal.aborted) this.asked.delete(id);
  }

  // refuses reports whether a node answers, but lets this page read nothing. It does so when the node
  // that the page came from is no member any more.
  refuses(id) {
    if (id === this.home.id || !this.state().nodes[id]) return false;
    return fetch(this.urlOf(id), { mode: 'no-cors', signal: AbortSignal.timeout(timeout) }).then(() => true, () => false);
  }

  // rest ends on a full period, so that all nodes are asked together: else a follower that is asked later
  // seems to be ahead of its leader. It ends early when somebody else hears the node again, or a new leader is known.
  async rest(id, wait, signal) {
    const nudges = this.nudges;
    const heard = () => Object.values(this.state().nodes).some((n) =>
      presence(n, this.state().now) === 'answers' && n.status?.peers?.some((p) => p.id === id && p.reachable && p.last_heard_ms < period));
    const began = performance.now();
    const end = Math.floor((began + wait) / period) * period;
    for (let now = began; now < end && !signal.aborted && nudges === this.nudges; now = performance.now()) {
      if (now - began >= period && heard()) return;
      await pause(Math.min(100, Math.ceil(end - now)));
    }
  }

  nudges = 0; // whoever rests looks whether there are more

  // askSoon has all nodes asked at once, for something has changed.
  askSoon() {
    this.nudges++;
  }

  // inReach: under an address that is no member's, browsers let the page ask only the node that
  // it came from.
  inReach(id) {
    const home = this.state().nodes[this.home.id];
    return id === this.home.id || Boolean(home && isHere(home.address));
  }

  // followOthers begins with each node that is not asked yet.
  followOthers(signal) {
    for (const id of Object.keys(this.state().nodes)) {
      if (this.asked.has(id) || !this.inReach(id)) continue;
      this.asked.set(id, true);
      this.follow(id, signal);
    }
  }

  // readLog gets the end of a node's log, if it has changed. An entry that was not committed
  // may be another one now, so it is not enough to ask for newer ones.
  async readLog(id, signal) {
    const { status, entries } = this.state().nodes[id];
    const last = entries.at(-1);
    if (last?.index === status.last_index && last.term === status.term) return;
    const from = Math.max(1, status.last_index - logLength + 1);
    const answer = await this.ask(id, `/v1/log?from=${from}&limit=${Math.max(1, status.last_index - from + 1)}`, { signal });
    if (answer.ok) this.dispatch({ type: 'log', id, entries: answer.body.entries });
  }

  // isGuide: one node is enough to name the members, the leader if there is one.
  isGuide(id) {
    const guide = leaderOf(this.state())?.id ?? answering(this.state())[0]?.id;
    return guide === id;
  }

  async askForMembers(id, signal) {
    const answer = await this.ask(id, '/v1/cluster', { signal });
    if (answer.ok && answer.body.members.length > 0) this.dispatch({ type: 'cluster', body: answer.body });
  }

  // stream reads the events of one node until it breaks off. Its connection may be dead while the node
  // answers on others, so it also ends when its heartbeats do.
  async stream(id, signal) {
    const { index, nodes } = this.state();
    const since = index || Math.max(0, nodes[id].status.applied_index - storyAtStart);
    const headers = key.get() ? { 'X-Leasehold-Key': key.get() } : {};
    const dead = new AbortController();
    const expectHeartbeat = () => setTimeout(() => dead.abort(), heartbeatTimeout);
    let timer = expectHeartbeat();
    let reader;
    try {
      const answer = await fetch(`${this.urlOf(id)}/v1/events?since=${since}`, { headers, signal: AbortSignal.any([signal, dead.signal]) });
      if (answer.status === 410) return this.skip(id, index === 0 && (await answer.json()).index);
      if (!answer.ok) return;
      const frames = framesOf();
      const whole = entriesOf();
      reader = answer.body.pipeThrough(new TextDecoderStream()).getReader();
      let rested = performance.now();
      for (let piece = await reader.read(); !piece.done; piece = await reader.read()) {
        clearTimeout(timer);
        timer = expectHeartbeat();
        if (!this.take(frames(piece.value), whole)) return this.skip(id);
        if (performance.now() - rested < longest) continue;
        await pause(0); // many pieces at once would be one long task
        rested = performance.now();
      }
    } catch {
      if (signal.aborted) return;
      reader?.cancel().catch(() => {});
    } finally {
      clearTimeout(timer);
    }
    this.askSoon(); // is the node down, or only the stream?
  }

  // take hands on what came in one piece, and returns false if events are missing. A stream begins
  // with a heartbeat, so events of another cluster, whose indexes mean something else, never count.
  take(frames, whole) {
    const entries = [];
    for (const { event, data } of frames) {
      if (event === 'compacted') return false;
      if (event === 'heartbeat' && data.cluster_id !== this.state().clusterId) throw new Error('the node is in another cluster');
      if (event === 'heartbeat') this.dispatch({ type: 'beat', body: data });
      else entries.push(whole(data));
    }
    const complete = entries.filter(Boolean);
    if (complete.length > 0) this.dispatch({ type: 'entries', entries: complete });
    if (complete.flat().some((e) => e.kind === 'leader')) this.askSoon();
    return true;
  }

  // skip goes on behind events that are no longer kept, and lists the leases again. A page that
  // has just begun takes the oldest that is kept; later it would only fall behind again.
  skip(id, oldest) {
    this.dispatch({ type: 'gap', index: oldest || this.state().nodes[id].status.applied_index });
    this.listed = false;
  }

  // keepLeases lists all leases once, and then again those on the screen: their TTLs and
  // values are in no event.
  async keepLeases(signal) {
    while (!signal.aborted) {
      try {
        if (!this.listed) this.listed = await this.listAll(signal);
        else if (leaderOf(this.state())) await this.listPart({ ...this.window(), signal });
        await this.learnTTL(signal);
      } catch (error) {
        if (signal.aborted) return;
      }
      const { leases } = this.state();
      for (let slept = 0; slept < period && this.listed && !signal.aborted; slept += 100) {
        await pause(100);
        if (leases !== this.state().leases && slept >= 200) break;
      }
      if (!this.listed) await pause(200);
    }
  }

  // learnTTL lists one lease whose lane cannot tell yet when its holder is silent: it is not among
  // the rows on the screen, or nobody has led since it was granted.
  async learnTTL(signal) {
    const { leases } = this.state();
    const name = this.lanes().find((one) => leases.get(one)?.state === 'held' && !leases.get(one).ttl_ms);
    if (name) await this.listPart({ prefix: name, after: '', limit: 1, signal });
  }

  async listAll(signal) {
    const { prefix } = this.window();
    let after = '';
    for (let listed = 0; listed < maxLeases; listed += 1000) {
      after = await this.listPart({ prefix, after, limit: 1000, signal });
      if (after === null) return false;
      if (after === '') break;
    }
    this.cutOff = after !== '';
    return prefix === this.window().prefix;
  }

  // listPart returns after which name to go on, empty at the end, null if it failed. Without
  // a leader to ask it takes what another node knows, which has no remaining TTLs.
  async listPart({ prefix, after, limit, signal }) {
    if (prefix === this.refused) return '';
    const query = new URLSearchParams({ prefix, after, limit }).toString().replaceAll('+', '%20');
    const leader = leaderOf(this.state());
    const [other] = answering(this.state());
    if (!leader && !other) return null;
    const answer = leader && this.inReach(leader.id)
      ? await this.askLeader(`/v1/leases?${query}`, { signal })
      : await this.ask(other.id, `/v1/leases?${query}&consistency=stale`, { signal });
    if (answer.status === 400) this.refused = prefix;
    if (!answer.ok) return null;
    const { leases, next, index } = answer.body;
    this.dispatch({ type: 'list', prefix, after, upTo: next, index, leases });
    return next;
  }
}
