// Tests how a scenario ends when the cluster loses the mode that it needs.

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { clusterAt } from '../model/cluster.mjs';
import { record } from '../model/history.mjs';
import { sleep } from '../net/api.mjs';
import { ScenarioError, startScenario } from '../scenarios/guide.mjs';
import { fakeNodes, pollAll } from './raftfixtures.mjs';

const lostMode = /^The scenario needs manual mode, but n\d now runs in automatic mode\.$/;

/** Starts a scenario on three nodes in manual mode. Their traces, and so the picture, stay in automatic mode. */
function start(play) {
  const history = pollAll(fakeNodes(3), 100);
  const report = (manual, ids = ['n1', 'n2', 'n3']) => ids.map((id) => history.nodes.get(id))
    .forEach((node) => Object.assign(node, { responds: true, status: { ...node.status, manual }, statusAt: performance.now() }));
  report(true);
  const app = { history, current: () => clusterAt(history, 100), redraw() {}, navigate() {}, transcript: { addGap() {} } };
  return { app, report, failure: startScenario(app, { manual: true, play: (_, run) => play(run) }) };
}

for (const [state, play] of [
  ['waits for the user', (run) => run.show(1, 'title', 'text')],
  ['works', (run) => run.until('nothing', () => false)],
]) {
  test(`a scenario that ${state} ends when a node reports the other mode`, { timeout: 10_000 }, async () => {
    const { report, failure } = start(play);
    report(false, ['n2']);
    assert.match(await failure, lostMode);
  });
}

for (const [name, manual, expected] of [['the switch that has caused it', false, lostMode], ['itself if the mode has stayed', true, /^n2 has refused/]]) {
  test(`a failed request is reported as ${name}`, async () => {
    const response = Promise.withResolvers();
    const { report, failure } = start(() => response.promise);
    report(manual);
    response.reject(new ScenarioError('n2 has refused the request.'));
    assert.match(await failure, expected);
  });
}

test('a trailing picture and the old status of a silent node do not end a scenario', async () => {
  const { app, report, failure } = start((run) => run.show(1, 'title', 'text'));
  report(false, ['n3']);
  record(app.history, { type: 'silence', id: 'n3', at: 100 });
  await sleep(300);
  assert.equal(app.run.action, 'Next');
  app.run.next();
  assert.equal(await failure, '');
});
