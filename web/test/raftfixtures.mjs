// Builds traces by hand, as nodes with unrelated clocks would report them.

import { newHistory, record } from '../model/history.mjs';

/** Returns a seeded generator of numbers from 0 to 1. */
export function random(seed) {
  let state = seed * 7919 + 1;
  return () => {
    state = (state * 48271) % 2147483647;
    return state / 2147483647;
  };
}

export class FakeNode {
  records = [];
  state = { term: 2, role: 'follower', commit_index: 3, last_index: 3 };
  leader = '';
  lastTerm = 2;
  faults = [];
  life = 'life-1';
  boot = 'boot-1';

  /** The node's clock is behind the browser's by the offset. */
  constructor(id, offset) {
    Object.assign(this, { id, offset });
  }

  add(t, fields) {
    const added = { t_us: Math.round((t - this.offset) * 1000), ...this.state, ...fields };
    this.records.push(added);
    return added;
  }

  become(t, role, leader = '') {
    this.state.role = role;
    this.leader = leader;
    this.add(t, { type: 'role', leader });
  }

  vote(t, term, candidate) {
    this.add(t, { type: 'stored', stored: 'term', stored_term: term });
    this.state.term = term;
    this.add(t + 0.01, { type: 'stored', stored: 'vote', stored_term: term, peer: candidate });
  }

  append(t, index, term, kind) {
    if (index <= this.state.last_index) this.add(t - 0.01, { type: 'stored', stored: 'delete', log_index: index, entries: this.state.last_index - index + 1 });
    this.add(t, { type: 'stored', stored: 'append', log_index: index, entries: 1, log_term: term, kind });
    this.state.last_index = index;
    this.lastTerm = term;
  }

  /** Records a request on both nodes. Without a time of arrival, the request is lost. */
  call(to, request, [sent, arrived, returned], success = true) {
    const origin = this.add(sent, { type: 'sent', peer: to.id, ...request });
    if (arrived === undefined) return;
    to.add(arrived, { type: 'received', peer: this.id, leader: to.leader, last_term: to.lastTerm, ...request });
    this.add(returned, { type: 'response', peer: to.id, origin, success, ...request });
  }

  /** Returns the report of a poll. The node reads its clock at time t, somewhere within the round trip. */
  poll(t, peers, before = 1, after = 1) {
    const now = Math.round((t - this.offset) * 1000);
    const sorted = this.records.toSorted((a, b) => a.t_us - b.t_us);
    const records = sorted.filter((one) => one.t_us <= now)
      .map(({ origin, ...fields }, i) => ({ seq: i + 1, ...fields, request: origin && sorted.indexOf(origin) + 1 }));
    const status = {
      id: this.id, address: `${this.id}:1`, ...this.state, leader: null, cluster_id: this.life, last_contact_ms: 0, heartbeat_timeout_ms: 500,
      uptime_ms: now / 1000, lab: true, faults: this.faults, peers: peers.map(({ id }) => ({ id, address: `${id}:1`, reachable: true })),
    };
    const body = { node: this.id, boot_id: this.boot, now_us: now, more: false, records };
    return { type: 'poll', sentAt: t - before, status, only: false, trace: { body, sentAt: t - before, at: t + after } };
  }
}

/** Returns nodes named n1, n2 and so on. At time 0, n1 becomes the leader of term 2. */
export function fakeNodes(size) {
  const nodes = Array.from({ length: size }, (_, i) => new FakeNode(`n${i + 1}`, -1000 * (i + 1)));
  nodes.forEach((node, i) => node.become(0, i === 0 ? 'leader' : 'follower', 'n1'));
  return nodes;
}

/** Polls nodes at a time, and returns the history. */
export function pollAll(nodes, t, history = newHistory()) {
  for (const node of nodes) record(history, node.poll(t, nodes.filter((other) => other !== node)));
  return history;
}

/** Sends heartbeats about every 70 ms. */
export function heartbeats(leader, followers, from, to, next = random(1)) {
  for (const follower of followers) {
    for (let t = from + 50 * next(); t < to; t += 50 + 50 * next()) {
      leader.call(follower, { rpc: 'heartbeat', request_term: leader.state.term }, [t, t + 0.1, t + 0.2]);
    }
  }
}

/**
 * Five nodes. n1 falls silent at 1000. n4 fails a pre-vote. n2 passes one, and wins term 3 at 1950
 * with the votes of n4 and n5, while n3 still follows n1.
 */
export function failover(next) {
  const nodes = fakeNodes(5);
  const [n1, n2, n3, n4, n5] = nodes;
  heartbeats(n1, nodes.slice(1), 0, 1000, next);
  const ask = (from, rpc, t, answers) => {
    const request = { rpc, request_term: 3, log_index: 3, log_term: 2 };
    from.call(n1, request, [t]);
    answers.forEach(([to, granted], i) => {
      const sent = t + 0.01 * (i + 1);
      const saves = granted && rpc === 'request_vote';
      from.call(to, request, [sent, sent + 0.2, sent + (saves ? 2.5 + i : 0.4)], granted);
      if (!saves) return;
      to.become(sent + 0.3, 'follower');
      to.vote(sent + 2 + i, 3, from.id);
    });
  };
  n4.become(1600, 'candidate');
  ask(n4, 'pre_vote', 1600.1, [[n2, false], [n3, false], [n5, false]]);
  n5.become(1800, 'candidate');
  n2.become(1940, 'candidate');
  ask(n2, 'pre_vote', 1940.1, [[n3, false], [n4, true], [n5, true]]);
  n2.vote(1942, 3, 'n2');
  ask(n2, 'request_vote', 1943, [[n3, false], [n4, true], [n5, true]]);
  n2.become(1950, 'leader', 'n2');
  n2.append(1951, 4, 3, 'noop');
  for (const follower of [n3, n4, n5]) {
    n2.call(follower, { rpc: 'append_entries', request_term: 3, log_index: 3, log_term: 2, entries: 1 }, [1952, 1952.2, 1954]);
    follower.state.term = 3;
    follower.append(1953, 4, 3, 'noop');
  }
  return nodes;
}

/** Returns the history of a failover. Each poll takes up to the given time in each direction. */
export function failoverHistory(seed = 1, slowness = 1) {
  const next = random(seed);
  const nodes = failover(next);
  const history = newHistory();
  const poll = (node, t) => record(history, node.poll(t, nodes.filter((other) => other !== node), slowness * next(), slowness * next()));
  poll(nodes[0], 850);
  record(history, { type: 'process', id: 'n1', state: 'dead', commanded: true, sentAt: 860, at: 1400 });
  for (const node of nodes.slice(1)) poll(node, 3000);
  return history;
}
