import assert from 'node:assert/strict';
import { test } from 'node:test';

import { currentBallot, refusalReason, verdictOf } from '../model/ballot.mjs';
import { clusterAt } from '../model/cluster.mjs';
import { recordedFlights } from '../model/flights.mjs';
import { newHistory, record } from '../model/history.mjs';
import { lastElection, milestones } from '../model/milestones.mjs';
import { Player } from '../model/player.mjs';
import { appendTime, flightsOf, positionOf, recordElection, recordExchange, timeAt } from '../model/recording.mjs';
import { cellFinder } from '../model/table.mjs';
import { chaptersOf } from '../scenarios/crash.mjs';
import { failover, failoverHistory, fakeNodes, pollAll, random } from './raftfixtures.mjs';

const recordingOf = (history) => recordElection(history, lastElection(milestones(history, Infinity)));

test('a replay is causal however slow the polls are', () => {
  for (let seed = 1; seed <= 60; seed++) {
    const recording = recordingOf(failoverHistory(seed, [1, 20, 120][seed % 3]));
    const votes = recording.ballots.flatMap((ballot) => ballot.messages).filter(({ to }) => to !== 'n1');
    assert.equal(votes.filter(({ receipt }) => receipt).length, 9, `seed ${seed}`);
    for (const { sent, arrived, replied, returned } of recording.messages.filter((message) => message.returned)) {
      assert.ok(sent < arrived && arrived <= replied && replied < returned, `seed ${seed}: ${[sent, arrived, replied, returned]}`);
    }
    const { node, term, voters, lostAt, t } = recording.election;
    assert.deepEqual({ node, term, voters }, { node: 'n2', term: 3, voters: ['n4', 'n5'] });
    assert.ok(t - lostAt > 800 && t - lostAt < 1200, `seed ${seed}: the failover took ${t - lostAt} ms`);
  }
});

test('a recording does not change the live history, and outlasts it', () => {
  const history = failoverHistory();
  const offsets = () => [...history.nodes.values()].map(({ boots }) => boots[0].offset);
  const before = offsets();
  const recording = recordingOf(history);
  assert.deepEqual(offsets(), before);
  const shown = () => JSON.stringify(clusterAt(recording.history, recording.election.t - 5).nodes);
  const early = shown();
  record(history, { type: 'tick', at: 3_600_000 });
  assert.equal(shown(), early);
});

test('an election can be replayed after its heartbeats have been forgotten', () => {
  const history = failoverHistory();
  record(history, { type: 'tick', at: 3_600_000 });
  const { ballots } = recordingOf(history);
  assert.deepEqual(ballots.map(({ candidate, preVote }) => [candidate, preVote]), [['n4', true], ['n2', true], ['n2', false]]);
});

test('the crash scenario describes the recorded election', () => {
  const recording = recordingOf(failoverHistory());
  const [, preVote, vote] = chaptersOf(recording, 'n1');
  assert.match(preVote.text, /n4 fails at first, because nodes that still follow n1 refuse\. Then n2 succeeds\./);
  assert.equal(vote.text, 'It has its own vote and one from n4. The vote from n5 is in flight. n3 refuses because it still follows n1.');

  const clusterThen = (t) => clusterAt(recording.history, t);
  const cluster = clusterThen(vote.until);
  const ballot = currentBallot(recording.ballots, cluster);
  assert.deepEqual(cluster.nodes.map((node) => Object.values(verdictOf(ballot, node, cluster.t, clusterThen)).join('|')), [
    '|No response. Its last known log is shown.|',
    'granted|Voted for itself|last entry: index 3, term 2',
    'refused|Refused|still follows n1',
    'granted|Voted for n2|same last entry',
    'granted|Voted for n2|response in flight',
  ]);
  assert.deepEqual(recordedFlights(recording, cluster).map(({ from, to, glyph, lost }) => [from, to, glyph, lost]),
    [['n2', 'n1', 'vote', true], ['n5', 'n2', 'granted', false]]);
});

test('a refusal has a reason only if the voter recorded one', () => {
  const reason = (voter, state) => refusalReason({
    from: 'n2', to: 'n3', rpc: 'request_vote', request: { request_term: 5, log_index: 7, log_term: 4 },
    receipt: voter && { record: { role: 'follower', term: 4, last_index: 7, last_term: 4, ...voter } },
  }, state);
  assert.equal(reason({ term: 6 }), 'is already in term 6');
  assert.equal(reason({}, { term: 5, vote: 'n4' }), 'has already voted for n4');
  assert.equal(reason({ last_index: 8 }), 'has a more recent log');
  assert.equal(reason({ last_index: 9, last_term: 3 }), '');
  assert.equal(reason(null), '');
});

test('the axis compresses idle time and can be inverted', () => {
  const recording = recordingOf(failoverHistory());
  const { t } = recording.election;
  const voting = positionOf(recording, t) - positionOf(recording, t - 10);
  assert.ok(voting > 0.2, `the last 10 of 950 ms get ${voting} of the axis`);
  assert.ok(Math.abs(timeAt(recording, positionOf(recording, t - 3)) - (t - 3)) < 1e-6);
});

test('stepping shows every message in flight, and playing ends', () => {
  const history = failoverHistory();
  const player = new Player(history);
  player.replay(recordingOf(history));
  const unseen = new Set(flightsOf(player.recording.messages));
  while (player.t < player.recording.to) {
    player.step(1);
    for (const flight of unseen) if (flight[0] < player.t && player.t < flight[1]) unseen.delete(flight);
  }
  assert.equal(unseen.size, 0);

  player.toggle();
  assert.equal(player.t, player.recording.from);
  for (let now = 0; now <= 21_000; now += 30) player.advance(now);
  assert.deepEqual([player.playing, player.t], [false, player.recording.to]);
});

test('the crash scenario pauses when only the deciding vote is missing', () => {
  const recording = recordingOf(failoverHistory());
  // Both voters reply at almost the same time, so both responses are in flight together.
  const [first, second] = recording.ballots.at(-1).messages.filter(({ success }) => success);
  second.replied = first.replied - 1;
  const { until } = chaptersOf(recording, 'n1')[2];
  assert.ok(first.returned < until && until < second.returned);
});

/** Returns the history of a failover in which the browser has read the polls of some nodes late. */
function lateHistory(lateNodes, delay) {
  const nodes = failover(random(1));
  const history = newHistory();
  for (const node of nodes) record(history, node.poll(3000, nodes.filter((other) => other !== node), 1, lateNodes.includes(node.id) ? delay : 1));
  return history;
}

test('a replay pairs its messages even if polls were read long after they had arrived', () => {
  for (const lateNodes of [['n2'], ['n4'], ['n3', 'n4', 'n5'], ['n1', 'n2', 'n3', 'n4', 'n5']]) {
    for (const delay of [1000, 6000, 60_000]) {
      const history = lateHistory(lateNodes, delay);
      const what = `${lateNodes} read ${delay} ms late`;
      const election = recordingOf(history);
      const termsAt = (t) => clusterAt(election.history, t).nodes.slice(1).map(({ term }) => term);
      assert.deepEqual(termsAt(election.ballots.at(-2).began), [2, 2, 2, 2], `the terms at the pre-vote, with ${what}`);
      assert.deepEqual(termsAt(election.election.t), [3, 2, 3, 3], `the terms at the victory, with ${what}`);
      const end = clusterAt(election.history, election.to);
      const cellOf = cellFinder([election.history], end, election.to);
      assert.deepEqual(end.nodes.slice(1).map((node) => cellOf(node, 4)?.kind), ['noop', 'noop', 'noop', 'noop'], `the new entries, with ${what}`);
      const messages = recordExchange(history, 100_000, -1).messages.filter(({ to }) => to !== 'n1');
      assert.ok(messages.length > 0 && messages.every(({ receipt }) => receipt), `an exchange lacks receipts, with ${what}`);
    }
  }
});

test('a replay shows an entry on the leader only after its flush', () => {
  const nodes = fakeNodes(3);
  const [n1, n2] = nodes;
  n1.append(990, 4, 2, 'renew');
  n1.call(n2, { rpc: 'append_entries', request_term: 2, log_index: 4, log_term: 2, entries: 1 }, [1000, 1000.2, 1002]);
  n2.append(1001, 5, 2, 'acquire');
  n1.append(1500, 5, 2, 'acquire');

  const during = recordExchange(pollAll(nodes, 1400), 999, 1);
  assert.equal(appendTime(during.history, during.messages[0]), NaN);
  assert.ok(during.to < 1100, `the recording ends at ${during.to}`);

  const after = recordExchange(pollAll(nodes, 2000), 999, 1);
  assert.equal(Math.round(appendTime(after.history, after.messages[0]) - after.messages[0].sent), 500);
  const leaderEnd = (t) => clusterAt(after.history, t).nodes[0].lastIndex;
  assert.deepEqual([leaderEnd(1400), leaderEnd(after.to)], [4, 5]);
});
