// The scenario "Freeze a client". A lease does not wait for the user, so the clients play their parts
// in one real run of about eleven seconds. The steps reveal the recording of that run piece by piece.

import { storyAt } from '../model/fencing.mjs';
import { capitalize, duration, failureText } from '../model/words.mjs';
import { sleep } from '../net/api.mjs';
import { demoName } from '../net/fencing.mjs';
import { clientTTL, unreadable } from '../net/fencingclient.mjs';
import { must, ScenarioError } from './guide.mjs';

/** @import { App } from '../app.mjs' */
/** @import { Write } from '../model/fencing.mjs' */
/** @import { Lease } from '../model/wire.mjs' */
/** @import { Result } from '../net/api.mjs' */
/** @import { Client } from '../net/fencingclient.mjs' */
/** @import { Fencing, Playback } from '../net/fencing.mjs' */
/** @import { Run, Scenario } from './guide.mjs' */

/**
 * One run of the clients.
 * @typedef {object} Take
 * @property {Client} alice
 * @property {Playback} playback
 * @property {Write | null} lateWrite Alice's write after her pause, which completes the recording.
 */

// Another tab may be using the first name. Registers are permanent, so the names are not random.
const names = [demoName, `${demoName}-2`, `${demoName}-3`, `${demoName}-4`];

const discarded = 'The cluster has been recreated, or restored from a backup, so the web UI has discarded the clients and their recording.';

const renewalsBeforeFreeze = 3;
const writesBeforeWake = 3;

/** @type {Scenario} */
export const freeze = {
  name: 'Freeze a client',
  icon: 'freeze',
  teaser: 'Why writes need a token',
  pitch: 'Pause a lease holder past its TTL and see its late write rejected.',
  view: 'fencing',
  steps: [
    ['Alice holds the lease', 'She renews it every second, increments a counter, and sends her token with each write. Bob waits in the queue.'],
    ['Alice freezes', 'She stops between renewing and writing, as in a long garbage collection pause. The cluster only sees that her renewals stop.'],
    ['The lease passes to Bob', 'When the TTL runs out, one entry expires Alice’s lease and grants it to Bob. After his first write, the register requires his token or a higher one.'],
    ['Alice wakes up, and her write is rejected', 'She does not know that her lease has expired. Only the fencing token stops her from overwriting Bob’s data. A real program must protect its reads too.'],
  ],
  obstacle: (app) => app.fencing.obstacle,
  async play(app, run) {
    const { fencing } = app;
    const { sendsTokens } = fencing;
    run.defer(async () => {
      await fencing.stopClients();
      Object.assign(fencing, { playback: null, sendsTokens });
    });
    run.hindrance = () => (app.api.leader() ? '' : 'The web UI knows no leader at the moment.');
    await withTokens(app, run);
    await withoutTokens(app, run);
  },
};

/**
 * @param {App} app
 * @param {Run} run
 */
async function withTokens(app, run) {
  const [holds, freezes, passes, wakes] = freeze.steps;
  run.working(1, 'Alice acquires the lease', 'Alice and Bob run in this browser tab and send real requests to your cluster.');
  const take = await begin(app, run, true);
  const { playback } = take;

  const frozen = await untilFrozen(run, take);
  playback.stop = frozen.t - 300;
  await run.show(1, holds[0], `She renews it every second, increments a counter, and sends token ${frozen.token} with each write. Bob waits in the queue.`);

  playback.stop = frozen.t + clientTTL / 2;
  await run.show(2, ...freezes);

  playback.stop = frozen.confirmedAt + clientTTL;
  run.working(3, 'Alice’s TTL runs out', 'The leader waits for the whole TTL, because Alice may only be slow.');
  const write = await untilBobWrites(app, run, take);
  playback.stop = write.t + 500;
  await run.show(3, passes[0], `When the ${duration(clientTTL)} TTL runs out, entry ${write.token} expires Alice’s lease and grants it to Bob. `
    + `After his first write, the register requires token ${write.token} or higher.`);

  playback.stop = Infinity;
  run.working(4, 'Alice is about to wake up', 'She will continue exactly where she stopped.');
  await untilAliceWrites(run, take);
  await run.show(4, ...wakes, 'Repeat without tokens');
}

/**
 * @param {App} app
 * @param {Run} run
 */
async function withoutTokens(app, run) {
  run.working(1, 'The same run without tokens', 'Alice and Bob still use the lease, but their writes no longer carry a token.');
  const take = await begin(app, run, false);
  take.playback.stop = Infinity;
  await untilFrozen(run, take);
  run.working(2, 'Alice freezes again', 'Her renewals stop, and her TTL runs out.');
  await untilBobWrites(app, run, take);
  run.working(3, 'The lease passes to Bob', 'Bob writes, but nothing tells the register that the holder has changed.');
  const write = await untilAliceWrites(run, take);
  await run.show(4, 'Without tokens, Alice’s stale write is accepted',
    `Entry ${write.index} sets the counter back to ${write.value}, so Bob’s work is lost, and nobody gets an error. The lease worked correctly, but a lease alone cannot protect the data.`, 'Finish');
}

/**
 * Starts Alice on a lease that nobody else is using, and then lets both clients play their parts.
 * @param {App} app
 * @param {Run} run
 * @param {boolean} sendsTokens
 * @returns {Promise<Take>}
 */
async function begin(app, run, sendsTokens) {
  const { fencing } = app;
  for (const name of names) {
    await fencing.stopClients();
    await run.until('a leader', () => app.api.leader() && app.events.node);
    /** @type {Result<Lease>} */
    const read = await app.api.requestLeader(`/v1/leases/${name}`);
    run.signal.throwIfAborted();
    if (must(read).state !== 'free') continue;
    fencing.prepare(name, must(read).index);
    fencing.sendsTokens = sendsTokens;
    const alice = fencing.addClient();
    const start = performance.now();
    /** @type {Playback} */
    const playback = { recording: null, origin: start, t: start, stop: start + 2700, end: Infinity };
    fencing.playback = playback;
    run.loss = () => (fencing.playback === playback ? fencing.clients.map(setbackOf).find(Boolean) ?? '' : discarded);
    /** @type {Take} */
    const take = { alice, playback, lateWrite: null };
    direct(app, run, take);
    alice.start();
    const outcome = await run.until('Alice’s lease', () => fencing.watch.events.find((event) => event.request_id?.startsWith(alice.diary.id)));
    playback.origin = outcome.t;
    if (outcome.kind === 'granted') return take;
  }
  throw new ScenarioError(`The lease ${demoName} and its alternatives are in use. Stop the clients in your other tabs and try again.`);
}

/**
 * Says why a client can no longer play its part, or returns ''. Only a client that has been frozen may lose the lease.
 * @param {Client} client
 */
function setbackOf({ failure, diary: { holder, moments } }) {
  const first = moments.find(({ frozen, note }) => frozen || (note && note !== unreadable));
  return first?.note ? `${capitalize(holder)} has lost the lease too early. ${first.note}` : failure;
}

/**
 * Makes the clients play their parts. They react only to their own progress, so the run finishes
 * whatever the user does, even in a hidden tab.
 * @param {App} app
 * @param {Run} run
 * @param {Take} take
 */
function direct({ events, fencing }, run, take) {
  const { alice } = take;
  let [renewals, aliceWrites, bobWrites] = [0, 0, 0];
  const addBob = async () => {
    await sleep(350, run.signal);
    if (alice.now.state === 'stopped') return;
    const bob = fencing.addClient();
    bob.after = async (action, result) => {
      if (action !== 'write' || !result.ok || ++bobWrites !== writesBeforeWake) return;
      await sleep(600, run.signal);
      alice.wake();
    };
    bob.start();
  };
  alice.after = async (action, result) => {
    if (action === 'renew' && ++renewals === renewalsBeforeFreeze) alice.freeze();
    if (action === 'write' && ++aliceWrites === 1) addBob();
    if (action !== 'write' || bobWrites < writesBeforeWake) return;
    fencing.stopClients();
    seal(fencing, take);
    if (result.ok || result.status === 412) return;
    await sleep(clientTTL, run.signal); // The write may be in the log although its response was lost.
    if (!take.lateWrite) alice.failure = `Alice’s late write has no result to show. ${failureText(result.body)}`;
  };
  // The response to her last write and its event can arrive in either order.
  run.defer(events.subscribe(() => alice.now.state === 'stopped' && seal(fencing, take)));
}

/**
 * Ends the recording with Alice's late write, if that has been reported.
 * @param {Fencing} fencing
 * @param {Take} take
 */
function seal(fencing, take) {
  if (take.lateWrite || fencing.playback !== take.playback) return;
  const recording = fencing.snapshot();
  const { incident } = storyAt(recording, performance.now());
  if (!incident?.write || !incident.pause) return;
  const { write, pause } = incident;
  // The last picture shows what the clients believed when she wrote, not what they learned from it.
  recording.watch.events = recording.watch.events.filter(({ index }) => index <= write.index);
  for (const diary of recording.diaries) diary.moments = diary.moments.filter(({ t }) => t <= pause.to);
  Object.assign(take.playback, { recording, end: write.t });
  take.lateWrite = write;
}

/**
 * @param {Run} run
 * @param {Take} take
 */
const untilFrozen = (run, { alice }) => run.until('Alice to renew her lease', () => alice.diary.moments.find(({ frozen }) => frozen));

/**
 * @param {App} app
 * @param {Run} run
 * @param {Take} take
 */
const untilBobWrites = ({ fencing }, run, { playback }) => run.until('Bob’s first write',
  () => storyAt(playback.recording ?? fencing.recording, performance.now()).writes.find(({ actor }) => actor?.diary?.holder === 'bob'));

/**
 * @param {Run} run
 * @param {Take} take
 */
const untilAliceWrites = (run, take) => run.until('Alice’s late write', () => take.lateWrite);
