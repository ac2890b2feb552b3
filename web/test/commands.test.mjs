// Tests the shell commands that the web UI shows, and the list of the user's free play.

import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { test } from 'node:test';

import { clusterAt } from '../model/cluster.mjs';
import { newHistory, record } from '../model/history.mjs';
import { failureText } from '../model/words.mjs';
import { Api } from '../net/api.mjs';
import { advice, curl, faultCommand, healCommand, limitCommand, nodeCommand, program, serverFlag } from '../net/commands.mjs';
import { remainders, replace } from '../net/faults.mjs';
import { Transcript } from '../net/transcript.mjs';
import { fakeNodes } from './raftfixtures.mjs';

/** @import { TestContext } from 'node:test' */

const ok = { ok: true, status: 200, body: {} };
const failed = (/** @type {number} */ status, /** @type {string} */ code) => ({ ok: false, status, body: { code, detail: '$(reboot)' } });
const fault = (/** @type {string} */ id, /** @type {object} */ fields) => ({ id, duration_ms: 86_400_000, remaining_ms: 86_399_900, ...fields });

/**
 * Opens the web UI at a gateway of three new nodes in manual mode.
 * @param {TestContext} t
 */
function open(t, { command = 'scripts/cluster.sh', url = 'http://127.0.0.1:8100/' } = {}) {
  let now = 10_000;
  t.mock.method(performance, 'now', () => now);
  const stored = new Map();
  globalThis.sessionStorage = { getItem: (key) => stored.get(key) ?? null, setItem: (key, value) => stored.set(key, value) };
  globalThis.location = new URL(url);
  const history = newHistory();
  const api = Object.assign(new Api(history, () => undefined, () => {}), { gateway: true });
  const nodes = fakeNodes(3);
  const reload = () => new Transcript(api, () => clusterAt(history, now));
  const transcript = reload();
  const poll = (fields = {}) => {
    now += 1000;
    for (const node of nodes) {
      const report = node.poll(now, nodes.filter((other) => other !== node));
      const status = { ...report.status, manual: true, cluster_command: command || undefined, cluster_id: '', term: 1, last_index: 1, ...fields };
      record(history, { ...report, status });
    }
    transcript.follow();
  };
  poll();
  return { api, history, nodes, transcript, poll, reload, faults: () => clusterAt(history, now).faults };
}

test('commands fit the way in which the cluster was started, also while no node responds', (t) => {
  for (const [command, want] of [
    ['scripts/cluster.sh', 'bin/leasehold'],
    ['LEASEHOLD_CLUSTER_DIR=\'/a b\' scripts/cluster.sh', 'bin/leasehold'],
    ['leasehold cluster', 'leasehold'],
    ['$env:LEASEHOLD_CLUSTER_DIR=\'C:\\$&\'; .\\bin\\leasehold cluster', '.\\bin\\leasehold'],
  ]) {
    const { api, history } = open(t, { command });
    for (const id of history.nodes.keys()) record(history, { type: 'silence', id, at: 11_000 });
    assert.deepEqual([program(api), nodeCommand(api, 'start', 'n2'), advice(api, 'Run “add”.', '')], [want, `${command} start n2`, `Run “${command} add”.`]);
  }
});

test('without a cluster command, the commands use the API, or there is none', (t) => {
  const { api } = open(t, { command: '' });
  assert.deepEqual([nodeCommand(api, 'timeout', 'n2'), limitCommand(api, 'n1', 4, ['n2']), nodeCommand(api, 'kill', 'n2'), advice(api, 'Run “add”.', 'Add nodes.')], [
    'curl -sS -X POST 127.0.0.1:8100/nodes/n2/v1/timeout',
    'leasehold fault entry_limit --index 4 --peers n2 --for 24h --server 127.0.0.1:8100/nodes/n1',
    '',
    'Add nodes.',
  ]);
});

test('addresses are those of the proxy, and only curl is given a path prefix', (t) => {
  const { api } = open(t, { url: 'https://proxy.example/' });
  assert.equal(faultCommand(api, 'n1', { fault: 'cut' }), 'bin/leasehold fault cut --for 24h --server https://proxy.example:443/nodes/n1');
  assert.equal(serverFlag(api), '--server https://proxy.example:443');
  assert.equal(healCommand(open(t, { url: 'https://proxy.example/lab/' }).api, 'n1', 'f2'), 'curl -sS -X DELETE https://proxy.example:443/lab/nodes/n1/v1/faults/f2');
});

test('a shell passes the text of a user to curl unchanged', (t) => {
  const body = { holder: 'o\'neil’s $(echo x) `echo y` "\\ !! é😀\n# &' };
  const line = curl(open(t).api, 'n1', '/v1/acquire', { body });
  assert.match(line, /^[ -~]+$/);
  assert.deepEqual(JSON.parse(execFileSync('sh', ['-c', `curl() { printf %s "$4"; }; ${line}`], { encoding: 'utf8' })), body);
});

test('actions are listed in the order of sending, and only if the cluster accepts them', async (t) => {
  const { transcript, reload } = open(t);
  let accept;
  const slow = transcript.addAction('first', new Promise((resolve) => { accept = resolve; }));
  await transcript.addAction('refused', Promise.resolve(failed(409, 'is_leader')));
  await transcript.addAction('second', Promise.resolve(ok));
  assert.deepEqual(transcript.lines, ['second']);
  accept(ok);
  await slow;
  assert.deepEqual(reload().lines, ['first', 'second']);
});

test('the list is complete from the first accepted action until a scenario acts', async (t) => {
  const { transcript, reload } = open(t);
  await transcript.addAction('refused', Promise.resolve(failed(409, 'is_leader')));
  assert.deepEqual([transcript.isPlaying, transcript.isComplete], [false, false]);
  await transcript.addAction('kill', Promise.resolve(ok));
  assert.equal(reload().isComplete, true);
  transcript.addGap('a scenario has acted on the cluster');
  await transcript.addAction('start', Promise.resolve(ok));
  assert.deepEqual([reload().isPlaying, reload().isComplete], [true, false]);
});

test('a request is listed when it is sent, and runs in the background unless the user has waited for it', async (t) => {
  const { transcript } = open(t);
  const line = 'curl -sS 127.0.0.1:8100/nodes/n1/v1/acquire -d \'{}\'';
  await transcript.addRequest('n1', 'acquire', {}, Promise.resolve(failed(504, 'outcome_unknown')));
  let respond;
  const hanging = transcript.addRequest('n1', 'acquire', {}, new Promise((resolve) => { respond = resolve; }));
  assert.deepEqual([transcript.lines.at(-1), transcript.inFlight], [`${line} &`, 1]);
  const healing = transcript.addAction('heal', hanging); // The response overtakes that of the action which has caused it.
  respond({ ...ok, body: { token: 5 } });
  await healing;
  assert.deepEqual(transcript.lines, [line, '# 504 outcome_unknown', `${line} &`, '# 200 OK, token 5', 'heal']);
});

test('lifted faults are named by ID unless none remains, and without the limits that the command has replaced', async (t) => {
  const { transcript, nodes, poll, faults } = open(t);
  const limit = (/** @type {string} */ id, /** @type {string[]=} */ peers) => fault(id, { fault: 'entry_limit', index: 3, peers });
  nodes[0].faults = [limit('f1', ['n2']), limit('f2'), limit('f3', ['n2'])];
  nodes[1].faults = [fault('f1', { fault: 'cut' })];
  poll();
  assert.equal(transcript.healCommands(faults()), 'scripts/cluster.sh heal');
  assert.deepEqual(transcript.healCommands(faults().slice(0, 3)).match(/heal \w+/g), ['heal f2', 'heal f3']);
  await transcript.addAction('a fault that no node has reported yet', Promise.resolve(ok));
  assert.match(transcript.healCommands(faults()), /heal f1 --server \S+n2$/);
});

test('a silent node does not keep the other nodes from replacing their faults', async () => {
  const sent = [];
  const request = async (node, path, { method = 'POST', body }) => {
    sent.push(`${node} ${method} ${body?.peers ?? path}`);
    return { ok: node !== 'n3' };
  };
  const old = ['n3', 'n4'].map((node) => ({ node, to: 9000, fault: fault('f1', { fault: 'cut', peers: ['n1', 'n2'] }) }));
  assert.equal((await replace({ request }, old, remainders(old, 'n1', 0))).ok, false);
  assert.deepEqual(sent, ['n3 POST n2', 'n4 POST n2', 'n4 DELETE /v1/faults/f1']);
});

test('the list starts anew for another cluster, whether or not that cluster has an ID', async (t) => {
  const { transcript, poll } = open(t);
  await transcript.addAction('timeout', Promise.resolve(ok));
  poll();
  poll({ term: 2, uptime_ms: 100 }); // restarted with its data
  assert.deepEqual(transcript.lines, ['timeout']);
  poll({ uptime_ms: 100 });
  assert.deepEqual(transcript.lines, []);

  await transcript.addAction('timeout', Promise.resolve(ok));
  poll({ term: 2, cluster_id: 'a' });
  assert.deepEqual(transcript.lines, ['timeout']);
  poll({ term: 2, cluster_id: 'b' });
  assert.deepEqual(transcript.lines, []);
});

test('the list keeps the first action after the wipe of a cluster that it had no commands for', async (t) => {
  const { transcript, poll } = open(t);
  poll({ term: 2, cluster_id: 'a' });
  poll({ uptime_ms: 100 });
  await transcript.addAction('timeout', Promise.resolve(ok));
  poll({ term: 2, cluster_id: 'b' });
  assert.deepEqual(transcript.lines, ['timeout']);
});

test('the history starts anew after the wipe of a cluster that had no ID yet', (t) => {
  const { history, poll } = open(t);
  poll({ term: 2 });
  const before = history.nodes.get('n1');
  poll({ term: 2 });
  assert.equal(history.nodes.get('n1'), before);
  poll({ uptime_ms: 100 });
  assert.notEqual(history.nodes.get('n1'), before);
  assert.equal(history.nodes.size, 3);
});

test('the list says where it is incomplete', async (t) => {
  const { transcript, poll } = open(t);
  poll({ term: 2 });
  await transcript.addAction('timeout', Promise.resolve(ok));
  transcript.addGap('a scenario has acted on the cluster');
  await transcript.addAction('kill', Promise.resolve(failed(0, 'no_response')));
  assert.deepEqual(transcript.lines.map((line) => line.split(':')[0]), ['# Incomplete', 'timeout', '# Incomplete', '# Incomplete']);
});

test('only a request that has had no effect is called a failure', () => {
  const texts = ['held', 'outcome_unknown', 'internal'].map((code) => failureText({ code, detail: 'why' }));
  assert.deepEqual(texts, ['The request failed: why.', 'The outcome is unknown: why.', 'The outcome is unknown: why.']);
});
