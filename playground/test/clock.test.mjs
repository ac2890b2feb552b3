// Tests the playground's clock, on top of a fake one.

import assert from 'node:assert/strict';
import { mock, test } from 'node:test';

mock.timers.enable({ apis: ['setTimeout', 'setInterval', 'Date'], now: 1000 });
performance.now = Date.now.bind(Date);
const { setStopped } = await import('../site/clock.mjs');

const pass = (/** @type {number} */ ms) => mock.timers.tick(ms);

function stopFor(/** @type {number} */ ms) {
  setStopped(true);
  pass(ms);
  setStopped(false);
}

test('all clocks leave out every stop', () => {
  const read = () => [performance.now(), Date.now(), new Date().getTime()];
  const before = read();
  for (const ms of [5000, 70_000]) {
    pass(10);
    stopFor(ms);
  }
  assert.deepEqual(read(), before.map((time) => time + 20));
  assert.equal(new Date(0).getTime(), 0);
});

test('a timer keeps its remaining time, whether the stop is shorter or longer', () => {
  for (const ms of [10, 5000]) {
    const task = mock.fn();
    setTimeout(task, 100);
    pass(40);
    stopFor(ms);
    pass(59);
    assert.equal(task.mock.callCount(), 0);
    pass(1);
    assert.equal(task.mock.callCount(), 1);
    stopFor(ms);
    pass(100);
    assert.equal(task.mock.callCount(), 1);
  }
});

test('no timer fires during a stop, and a cleared timer never fires', () => {
  const fired = /** @type {string[]} */ ([]);
  const [during, after] = ['during', 'after'].map((name) => setTimeout(() => fired.push(name), 10));
  const interval = setInterval(() => fired.push('interval'), 100);
  setStopped(true);
  setTimeout(() => fired.push('late'));
  pass(1000);
  clearTimeout(during);
  assert.deepEqual(fired, []);
  setStopped(false);
  clearTimeout(after);
  pass(100);
  clearInterval(interval);
  assert.deepEqual(fired, ['late', 'interval']);
});
