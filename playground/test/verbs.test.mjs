// Tests how the terminal's version of scripts/cluster.sh treats its arguments.

import assert from 'node:assert/strict';
import { test } from 'node:test';

globalThis.Worker = class extends EventTarget {}; // no test starts a node
const { Invocation } = await import('../site/verbs.mjs');

const cluster = (line) => new Invocation({}, { manual: true }, {}).cluster(line.split(' '));

for (const [line, flag] of [
  ['status --json', '--json'], ['heal --all', '--all'], ['isolate n1 --for 5s', '--for'], ['start --slow', '--slow'], ['kill -9 n1', '-9'],
  ['start 5 --manual', '--manual'], ['restart n1 --manual', '--manual'], ['restart --no-slow', '--no-slow'], ['wipe -f', '-f'],
  ['restart --manual --slow', '--manual and --slow'],
  ['start --no-manual --no-slow --no-gateway --no-lab', '--no-manual, --no-slow, --no-gateway and --no-lab'],
]) {
  test(`the refusal of “${line}” names the flag`, () =>
    assert.rejects(cluster(line), { message: new RegExp(`^The playground cannot run “${line.split(' ')[0]}” with ${flag}\\. `) }));
}

test('the flag that switches the mode is accepted', () => assert.rejects(cluster('restart --manual'), /already in manual mode/));

test('a flag before the command is refused with its place', () => assert.rejects(cluster('--manual restart'), /--manual after the command/));

test('a line that starts a new cluster is referred to the button', async () => {
  for (const line of ['start 3', 'start 5 --manual', 'wipe']) await assert.rejects(cluster(line), /click “New cluster”/, line);
});
