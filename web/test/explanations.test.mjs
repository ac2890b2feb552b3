// Tests that each caption and each piece of advice names the fact that has decided.

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { currentBallot } from '../model/ballot.mjs';
import { clusterAt } from '../model/cluster.mjs';
import { storyAt } from '../model/fencing.mjs';
import { record } from '../model/history.mjs';
import { isLed, timersRun } from '../model/leases.mjs';
import { voteMessages } from '../model/messages.mjs';
import { milestones } from '../model/milestones.mjs';
import { cellFinder } from '../model/table.mjs';
import { Api } from '../net/api.mjs';
import { figureOf } from '../view/cluster/figure.mjs';
import { footnote } from '../view/cluster/footnote.mjs';
import { milestoneLabel } from '../view/cluster/lanes.mjs';
import { replaySummary } from '../view/cluster/replay.mjs';
import { lanes } from '../view/fencing/lanes.mjs';
import { versusCard } from '../view/fencing/versus.mjs';
import { headline, notices } from '../view/header.mjs';
import { fakeNodes, pollAll } from './raftfixtures.mjs';

const textOf = (child) => (Array.isArray(child) ? child.map(textOf).join('') : child?.children ? textOf(child.children) : child || '');
const cut = (node, direction, ...peers) => node.faults.push({ id: 'f', fault: 'cut', direction, peers, duration_ms: 60_000, remaining_ms: 59_000 });

/** Returns the state at time 2000 of nodes that the scene has changed. The scene may return the nodes that are dead. */
function stateOf(size, scene) {
  const nodes = fakeNodes(size);
  const dead = scene(...nodes) ?? [];
  const history = pollAll(nodes, 500);
  for (const { id } of dead) record(history, { type: 'process', id, state: 'dead', commanded: true, sentAt: 600, at: 700 });
  pollAll(nodes.filter((node) => !dead.includes(node)), 2000, history);
  return { history, cluster: clusterAt(history, 2000) };
}

const captionOf = ({ history, cluster }, ballot) => textOf(footnote({ history, cluster, ballot, cellOf: cellFinder([history], cluster, cluster.t) }, 0));

/** Returns the caption after n2 has asked n3 for a vote in term 3, and n3 has refused. */
function refusalCaption(rpc, prepare) {
  const state = stateOf(3, (n1, n2, n3) => {
    n1.become(900, 'follower');
    n2.become(1000, 'candidate');
    if (rpc === 'request_vote') n2.vote(1001, 3, 'n2');
    prepare(n3);
    n2.call(n3, { rpc, request_term: 3, log_index: 3, log_term: 2 }, [1200, 1201, 1202], false);
  });
  const find = (id, type) => state.history.nodes.get(id).boots[0].steps.find(({ record: one }) => one.type === type);
  const message = {
    from: 'n2', to: 'n3', rpc, request: find('n2', 'sent').record, receipt: find('n3', 'received'), sent: 1200, arrived: 1201, replied: 1201, returned: 1202, success: false,
  };
  return captionOf(state, { candidate: 'n2', preVote: rpc === 'pre_vote', term: 3, began: 1200, messages: [message] });
}

const forget = (node) => node.become(1100, 'follower');
for (const [name, rpc, prepare, expected] of [
  ['a follower', 'pre_vote', () => {}, /^Known leader: n3 refused because it still follows n1\. In the Raft library, .*timer/],
  ['a follower with a longer log', 'request_vote', (n3) => n3.append(1100, 4, 2, 'acquire'), /^Known leader: n3 refused because it still follows n1/],
  ['a leader', 'pre_vote', (n3) => n3.become(1100, 'leader', 'n3'), /^Known leader: .* is still the leader\. In the Raft library, .*steps down/],
  ['a longer log', 'request_vote', (n3) => [forget(n3), n3.append(1110, 4, 2, 'acquire')], /^Election restriction .* has a more recent log\. In the paper/],
  ['an earlier vote', 'request_vote', (n3) => [forget(n3), n3.vote(1110, 3, 'n3')], /^One vote per term .* voted for itself\. In the paper/],
  ['a later term', 'request_vote', (n3) => [forget(n3), n3.vote(1110, 4, 'n1')], /^Stale term .* already in term 4\. In the paper/],
  ['a rival', 'pre_vote', (n3) => [n3.become(1100, 'candidate'), n3.vote(1110, 3, 'n3')], /^Rival candidate: .* candidate in term 3\. .*leasehold’s/],
  ['no recorded reason', 'request_vote', forget, /^Reason unknown: n3 refused\. /],
]) {
  test(`the caption of a refusal comes from the voter: ${name}`, () => assert.match(refusalCaption(rpc, prepare), expected));
}

test('a ballot without a refusal is not explained by a rule for refusals', () => {
  for (const [isCut, expected] of [[false, /^Election \(§5.2\): n2 needs 2 votes, including its own, to lead term 3\. $/], [true, /n2 reaches only 1 of 3 voters/]]) {
    const state = stateOf(3, (n1, n2) => {
      n2.become(1000, 'candidate');
      n2.vote(1001, 3, 'n2');
      if (isCut) cut(n2, 'in');
    });
    const ballot = currentBallot([{ candidate: 'n2', preVote: false, term: 3, began: 0, messages: voteMessages(state.history, 'n2', 3) }], state.cluster);
    assert.match(captionOf(state, ballot), expected);
    assert.match(captionOf(state, { ...ballot, preVote: true }), /^Pre-Vote \(not in the paper\): n2 asks whether it would get 2 votes/);
  }
});

test('a tie is a split vote even if a dead voter could still break it', () => {
  const state = stateOf(3, (n1, ...candidates) => {
    for (const node of candidates) node.vote(1000, 3, node.id);
    return [n1];
  });
  const caption = captionOf(state, { candidate: 'n2', preVote: false, term: 3, began: 0, messages: [] });
  assert.match(caption, /^Split vote \(§5.2\): n2 has 1 vote and n3 has 1 vote, .* so nobody can win term 3 without n1\.$/);
});

const overwrite = (n1, n2) => {
  n2.append(100, 4, 1, 'acquire');
  n1.append(900, 4, 2, 'acquire');
  n2.append(1000, 4, 2, 'acquire');
};
for (const [name, size, scene, caption, header] of [
  ['a follower is dead', 3, (n1, n2) => [n2], /^All nodes commit/, /^Leader: n1/],
  ['the leader is dead', 3, (n1) => [n1], /^No node is known to be the leader/, /^No leader/],
  ['a majority with the leader is dead', 5, (n1, n2, n3) => [n1, n2, n3], /^No quorum: only 2 of 5 voters respond, and a majority is 3/, /^No quorum/],
  ['a leader has outlived its majority', 3, (n1, n2, n3) => [n2, n3], /^No quorum: only 1 of 3 voters responds/, /^No quorum, Leader: n1/],
  ['the last link is cut in one direction', 3, (n1, n2, n3) => cut(n2, 'out') && [n3], /^No quorum: links are cut/, /^No quorum/],
  ['the leader receives nothing', 3, (n1) => void cut(n1, 'in'), /^The leader n1 reaches only 1 of 3 voters/, /^Leader: n1/],
  ['a follower receives nothing', 3, (n1, n2) => void cut(n2, 'in'), /^A cut link keeps the leader n1 from replicating to n2\./, /^Leader: n1/],
  ['only the link to the leader is cut', 3, (n1, n2) => void cut(n2, 'both', 'n1'), /^A cut link keeps the leader n1 from replicating to n2\./, /^Leader: n1/],
  ['no node responds', 3, (...nodes) => nodes, /^The web UI gets no report/, /^No node responds/],
  ['an entry was overwritten', 3, overwrite, /^Overwritten entry \(§5.3\): n2 replaced the uncommitted entry 4 of term 1/, /^Leader: n1/],
  ['a client has written since', 3, (n1, n2) => void [overwrite(n1, n2), n1.append(1500, 5, 2, 'acquire')], /^All nodes commit/, /^Leader: n1/],
]) {
  test(`the caption and the header when ${name}`, () => {
    const state = stateOf(size, scene);
    assert.match(captionOf(state), caption);
    assert.match(headline(state.cluster).map(({ text }) => text).join(', '), header);
  });
}

test('a non-voter does not count towards a quorum', () => {
  const state = stateOf(4, (n1, n2) => [n1, n2]);
  state.history.memberships = [{ from: 0, members: state.cluster.nodes.map(({ id }) => ({ id, suffrage: id === 'n4' ? 'nonvoter' : 'voter' })) }];
  const cluster = clusterAt(state.history, 2000);
  assert.match(captionOf({ ...state, cluster }), /^No quorum: only 1 of 3 voters responds/);
  assert.deepEqual(headline(cluster).map(({ text }) => text), ['No quorum', '1 of 3 voters up']);
});

test('nodes that are merely out of reach may have a quorum', () => {
  const state = stateOf(3, (n1, n2) => [n1, n2]);
  assert.doesNotMatch(captionOf(state), /may still grant/);
  for (const node of state.cluster.nodes.slice(0, 2)) node.presence = 'unreachable';
  assert.match(captionOf(state), /may still grant and expire leases/);
});

test('a request without a leader advises waiting only if an election can succeed', async (t) => {
  globalThis.location = new URL('http://n3:1/');
  t.mock.method(performance, 'now', () => 2000);
  for (const [scene, expected] of [[(n1) => [n1], /knows no leader .* Try again/], [(n1, n2) => [n1, n2], /^No quorum: only 1 of 3 .* First start, resume or reconnect/]]) {
    const { body } = await new Api(stateOf(3, scene).history, () => undefined, () => {}).requestLeader('/v1/acquire');
    assert.equal(body.code, 'no_leader');
    assert.match(body.detail, expected);
  }
});

test('a node’s advice to retry is passed on only if no obstacle is known', async (t) => {
  globalThis.location = new URL('http://n3:1/');
  t.mock.method(performance, 'now', () => 2000);
  const limit = (node, peers) => { node.faults = [{ id: 'f1', fault: 'entry_limit', index: 3, peers, duration_ms: 9000, remaining_ms: 8000 }]; };
  const body = { code: 'no_leader', detail: 'why; nothing happened, so retry the request' };
  for (const [scene, expected] of [
    [(n1) => limit(n1, ['n2']) ?? [], /^why; nothing happened, so retry the request$/],
    [(n1) => limit(n1) ?? [], /^The request failed: why\. A limit keeps the entries of n1 from a majority/],
    [(n1, n2, n3) => [n2, n3], /^The request failed: why\. No quorum/],
  ]) {
    const api = new Api(stateOf(3, scene).history, () => 'n1', () => {});
    t.mock.method(api, 'request', async () => ({ ok: false, status: 503, body }));
    assert.match((await api.requestLeader('/v1/acquire')).body.detail, expected);
  }
});

test('a client that has given up a lease which the log still grants has a false belief', () => {
  const event = (t, index, kind) => ({ t, index, term: 2, kind, name: 'jobs', holder: 'alice', token: 4, request_id: 'alice-1' });
  const holding = { t: 0, state: 'holding', frozen: false, token: 4, confirmedAt: 0, note: '' };
  const diary = { holder: 'alice', id: 'alice-', ttl: 5000, written: [], moments: [holding, { ...holding, t: 6000, state: 'waiting', note: 'No renewal.' }] };
  for (const [events, hasLeader, expected] of [
    [[event(0, 4, 'granted')], false, [/The belief is false/, /must assume that the lease has ended/, /"no leader"/]],
    [[event(0, 4, 'granted'), event(5000, 5, 'expired')], true, [/The belief is true/, /is waiting for the lease/]],
  ]) {
    const watch = { events, timer: null, subject: { lease: 'jobs' } };
    const card = JSON.stringify(versusCard(storyAt({ watch, diaries: [diary] }, 7000), watch, 0, hasLeader, {}));
    for (const pattern of expected) assert.match(card, pattern);
    assert.doesNotMatch(card, / of 5 s/);
  }
});

test('a replaced leader runs no timer', () => {
  assert.deepEqual([2, 3, 4].map((term) => [isLed({ term }, 3), timersRun({ term }, 3)]), [[false, false], [true, true], [true, false]]);
});

test('the duration of a failover says if it counts from a step-down', () => {
  const ballots = [{ candidate: 'n2', term: 3, preVote: false, began: 1500, messages: [{ request: {} }] }];
  for (const [crashes, expected] of [[true, /^The failover took/], [false, /^After n1 stepped down, the failover took 500 ms/]]) {
    const { history } = stateOf(3, (n1, n2) => {
      n2.become(1500, 'candidate');
      n2.vote(1501, 3, 'n2');
      n2.become(1510, 'leader', 'n2');
      return crashes ? [n1] : n1.become(1000, 'follower');
    });
    assert.match(replaySummary({ election: milestones(history, 2000).findLast(({ kind }) => kind === 'elected'), ballots }), expected);
  }
});

test('a process that has ended for an unknown reason is not said to have crashed', () => {
  const history = pollAll(fakeNodes(3), 500);
  record(history, { type: 'process', id: 'n3', state: 'dead', commanded: false, sentAt: 600, at: 700 });
  const cluster = clusterAt(history, 800);
  assert.equal(figureOf(cluster.nodes[2], cluster).title, 'Down');
  assert.deepEqual(milestones(history, 800).flatMap((milestone) => milestoneLabel(milestone).texts), ['n3 goes down']);
});

test('a node that skips Pre-Vote is never a pre-candidate', () => {
  const { history } = stateOf(3, (n1, n2) => {
    n1.call(n2, { rpc: 'timeout_now' }, [999, 1000, 1001]);
    n2.become(1000.1, 'candidate');
    n2.vote(1005, 3, 'n2');
  });
  assert.deepEqual([1003, 1006].map((t) => clusterAt(history, t).nodes[1].role), ['follower', 'candidate']);
});

test('a refused request, which may be a release, is not called a renewal', () => {
  const event = (t, index, kind, cause) => ({ t, index, term: 2, kind, cause, name: 'jobs', holder: 'alice', token: 4 });
  const events = [event(0, 4, 'granted'), event(2000, 5, 'expired'), event(4000, 6, 'refused', 'lease_lost')];
  const watch = { events, timer: null, subject: { lease: 'jobs' } };
  const story = storyAt({ watch, diaries: [] }, 5000);
  assert.match(textOf(versusCard(story, watch, 0, true, {})), /still tried to use this token/);
  assert.match(JSON.stringify(lanes(story, { from: 0, to: 5000, width: 1200, height: 300, register: '' })), /tries to use the token/);
});

test('the advice for a silent cluster says what may be running', () => {
  const state = stateOf(3, (...nodes) => nodes);
  const app = { ...state, api: { gateway: true, history: state.history }, poller: {} };
  assert.match(textOf(notices(app)), /If the nodes are running, check the gateway/);
});
