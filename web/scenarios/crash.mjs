// "Crash the leader": kills the leader's process, records the election, and replays it in four parts.

import { grantsOf, passes, refusalReason, winningBallots } from '../model/ballot.mjs';
import { clusterAt } from '../model/cluster.mjs';
import { milestones } from '../model/milestones.mjs';
import { halfway, recordElection } from '../model/recording.mjs';
import { duration, failureText, list } from '../model/words.mjs';
import { must, ScenarioError } from './guide.mjs';
import { awaitTraces, isWhole, labObstacle, nextLeader, stableLeader } from './raft.mjs';

/** @import { Ballot } from '../model/ballot.mjs' */
/** @import { Election } from '../model/milestones.mjs' */
/** @import { Recording } from '../model/recording.mjs' */

/** @typedef {{title: string, text: string, until: number}} Chapter A step, and the moment at which its replay pauses. */

/** @type {import('./guide.mjs').Scenario} */
export const crash = {
  name: 'Crash the leader',
  icon: 'crash',
  teaser: 'Replay an election',
  pitch: 'Kill the leader, then replay the election slowly.',
  view: 'cluster',
  manual: false,
  kills: true,
  steps: [
    ['The leader sends heartbeats', 'Each heartbeat empties a follower’s ring. As long as heartbeats arrive, no follower starts an election.'],
    ['The leader crashes', 'Followers cannot tell a crashed leader from a slow one. They can only wait for a timeout.'],
    ['Followers ask for pre-votes', 'A pre-vote tests for support without raising the term. Nodes that still follow the old leader refuse, so the first attempts often fail.'],
    ['A candidate collects votes', 'It raises the term, votes for itself and asks the others. Each node has one vote per term, and a majority wins.'],
    ['The new leader takes over', 'It commits a no-op and a lead entry. A failover ends no lease: holders and tokens stay, and every TTL restarts.'],
  ],

  obstacle: (app) => labObstacle(app) || crashObstacle(app.cluster),

  async play(app, run) {
    const { player, poller, history } = app;
    player.goLive();
    run.defer(() => player.goLive());
    await run.show(1, ...crash.steps[0], 'Crash the leader');

    run.working(2, 'Crashing the leader', 'The followers wait for their timeout. The election itself is too fast to watch, so it is recorded first and then replayed.');
    const old = await stableLeader(app, run);
    must(await poller.control(old.id, 'kill'));
    run.defer(async () => {
      const result = await poller.control(old.id, 'start');
      if (!result.ok) app.notify(failureText(result.body), { bad: true });
    });
    const leader = await nextLeader(app, run, old.term);
    await awaitTraces(app, run, performance.now() + 300);
    const election = milestones(history, Infinity).filter((one) => one.kind === 'elected').find(({ term }) => term === leader.term);
    if (!election?.replayable) throw new ScenarioError('The traces do not contain the election. Start the scenario again.');

    const recording = recordElection(history, election);
    run.loss = () => ''; // the replay needs no mode
    let t = recording.from;
    for (const [i, { title, text, until }] of chaptersOf(recording, old.id).entries()) {
      if (player.recording !== recording) player.replay(recording);
      player.play(t, until);
      t = Math.max(t, until);
      await run.show(i + 2, title, text, i === 3 ? `Restart ${old.id}` : 'Next');
    }
  },
};

/** @param {import('../model/cluster.mjs').Cluster} cluster */
function crashObstacle(cluster) {
  const { control, manual } = cluster;
  if (!isWhole(cluster)) return `This scenario needs a healthy cluster. First restart, resume or reconnect the other nodes${control ? ' by clicking them' : ''}.`;
  // In manual mode, no election would follow a crash. The offer to switch the mode says what to do.
  if (control || manual) return '';
  return 'The web UI cannot kill the processes of this cluster. Stop the leader’s process yourself with “kill -9”, wait for a new leader, and click “Replay last election”.';
}

/**
 * Describes the steps 2 to 5 with the facts of a recorded election.
 * @param {Recording} recording
 * @param {string} old The leader that crashed.
 * @returns {Chapter[]}
 */
export function chaptersOf(recording, old) {
  const { ballots, history, to } = recording;
  const { node: winner, term, t: wonAt, lostAt } = /** @type {Election} */ (recording.election);
  const { majority, nodes } = clusterAt(history, wonAt);
  const { vote, preVote } = winningBallots(ballots, recording.election);
  const deciding = (/** @type {Ballot | undefined} */ ballot) => ballot && grantsOf(ballot)[majority - 2];
  const inFlight = (/** @type {Ballot | undefined} */ ballot, /** @type {number} */ otherwise) => {
    const message = deciding(ballot);
    if (!ballot || !message) return otherwise;
    // The picture is taken when the earlier votes have arrived, and only the deciding vote is missing.
    const earlier = grantsOf(ballot).slice(0, majority - 2).map(({ returned }) => returned);
    return halfway(recording, Math.max(message.replied, ...earlier), message.returned);
  };
  const boots = [...history.nodes.values()].flatMap((node) => node.boots);
  const moves = boots.flatMap((boot) => boot.changes.map(({ ms }) => ms + boot.offset)).filter((t) => t > (lostAt || recording.from));
  const firstMove = Math.min(wonAt, ...moves);
  const firstTimeout = Number.isNaN(lostAt) ? '' : ` The first timeout comes after ${duration(firstMove - lostAt)}.`;

  const failed = ballots.filter((ballot) => ballot.preVote && ballot.began < (preVote?.began ?? 0) && !passes(ballot, (t) => clusterAt(history, t)));
  const failures = [...new Set(failed.map(({ candidate }) => candidate))];
  const loyal = failed.some((ballot) => ballot.messages.some((message) => !message.success && message.receipt?.record?.leader === old));
  const attempts = failures.length === 0
    ? `${winner} collects a majority of pre-votes.`
    : `${list(failures)} ${failures.length > 1 ? 'fail' : 'fails'} at first${loyal ? `, because nodes that still follow ${old} refuse` : ''}. Then ${winner} succeeds.`;

  const voteMoment = inFlight(vote, wonAt);
  const earlier = vote ? grantsOf(vote).slice(0, majority - 2).map(({ to: voter }) => voter) : [];
  const refusals = (vote?.messages ?? []).filter((message) => !message.success && message.replied <= voteMoment).map((message) => {
    const reason = refusalReason(message, nodes.find(({ id }) => id === message.to));
    return ` ${message.to} refuses${reason && ` because it ${reason}`}.`;
  });
  const saved = clusterAt(history, voteMoment).nodes.find(({ id }) => id === winner)?.vote === winner;
  const others = earlier.length > 0 ? ` and ${saved ? '' : 'has '}${earlier.length > 1 ? 'votes' : 'one'} from ${list(earlier)}` : '';
  const votes = `It ${saved ? 'has' : 'is saving'} its own vote${others}.`;

  return [{
    title: `${old}, the leader, has crashed`,
    text: preVote
      ? `Followers cannot tell a crashed leader from a slow one, so they wait.${firstTimeout}`
      : 'With fast failover, the followers notice that its port is closed, and do not wait for a timeout.',
    until: firstMove - 0.01,
  }, {
    title: preVote ? 'Followers ask for pre-votes' : `${winner} starts an election immediately`,
    text: preVote ? `A pre-vote tests for support without raising the term. ${attempts}` : 'It knows that the leader is gone, so it skips the pre-vote.',
    until: inFlight(preVote, vote?.began ?? wonAt),
  }, {
    title: `${winner} needs one more ${saved ? '' : 'node’s '}vote to win term ${term}`,
    text: `${votes} The vote from ${deciding(vote)?.to ?? 'another node'} is in flight.${refusals[0] ?? ''}`,
    until: voteMoment,
  }, {
    title: 'The new leader takes over',
    text: `${winner} commits a no-op and a lead entry. A failover ends no lease: holders and tokens stay, and every TTL restarts.`,
    until: to,
  }];
}
