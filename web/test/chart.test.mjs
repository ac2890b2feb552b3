import assert from 'node:assert/strict';
import { test } from 'node:test';
import { lanes } from '../view/fencing/lanes.mjs';

const end = 100_000;
const descendants = (node) => [node, ...(node.children ?? []).flatMap(descendants)];

/** Draws writes, each a time and a token, and returns the marks of the register's lane from left to right. */
function draw(input, { narrow = false } = {}) {
  const liveToken = Math.max(...input.map(([, token]) => token));
  let highest = 0;
  const writes = input.map(([t, token], index) => {
    const write = { t, token, index, highest, actor: null, accepted: token >= highest, stale: token < liveToken };
    highest = Math.max(highest, token);
    return write;
  });
  const story = { t: end, events: [], actors: [], grants: [], live: null, incident: null, writes };
  const [chart] = lanes(story, { from: 0, to: end, origin: 0, width: narrow ? 340 : 1260, height: 236, narrow });
  const marks = descendants(chart).filter((node) => /^translate\((?!0 0)/.test(node.props?.transform)).map((node) => ({
    x: parseFloat(node.props.transform.slice('translate('.length)),
    label: descendants(node).filter((child) => typeof child === 'string' && child !== '!').join(' '),
  }));
  return marks.sort((a, b) => a.x - b.x);
}

const labels = (marks) => marks.map(({ label }) => label);

test('the chart shows the three writes of the tour in order, at any pace and at both ends of the axis', () => {
  for (const pause of [0, 300, 2000, 9000, 40_000]) {
    for (const gap of [0, 300, 5000]) {
      for (const start of [0, 30_000, end - pause - gap]) {
        const input = [[start, 4], [start + pause, 8], [start + pause + gap, 4]];
        const [wide, narrow] = [draw(input), draw(input, { narrow: true })];
        const shown = JSON.stringify({ input, wide, narrow });
        assert.deepEqual(labels(wide), ['4 accepted', '8', '4 rejected'], shown);
        assert.ok(wide[0].x >= 150 && wide[2].x <= 1179, `a mark is off the axis: ${shown}`);
        assert.ok(wide[1].x - wide[0].x > 90 && wide[2].x - wide[1].x > 40, `the labels overlap: ${shown}`);
        assert.ok(narrow[1].x - narrow[0].x > 25 && narrow[2].x - narrow[1].x > 25, `the marks overlap: ${shown}`);
      }
    }
  }
});

test('a lane full of rejections still shows their cause', () => {
  const rejections = Array.from({ length: 1000 }, (_, i) => [100 * i, 4]);
  assert.deepEqual(labels(draw([[0, 8], ...rejections])).slice(0, 2), ['8', '4 rejected']);
});

test('each rejection has its own cause, which may be stale too', () => {
  const marks = draw([[20_000, 8], [20_100, 4], [70_000, 12], [70_100, 8]]);
  assert.deepEqual(labels(marks), ['8 accepted', '4 rejected', '12', '8 rejected']);
});

test('writes that have room stay at their times', () => {
  assert.deepEqual(draw([[0, 4], [end / 2, 8], [end, 4]]).map(({ x }) => x), [150, 664.5, 1179]);
});

test('a stale write does not move to an earlier time while there is room after it', () => {
  assert.equal(draw([[end / 2, 4], [end / 2, 8], [end / 2, 4]])[0].x, 664.5);
});

test('the reasons for one rejection do not displace another rejection', () => {
  const repeated = [[10_000, 4], [40_000, 8], [40_200, 4], [80_000, 8], [80_200, 4]];
  assert.deepEqual(labels(draw(repeated)), ['4 accepted', '8', '4 rejected', '4 rejected']);
  const twoStaleHolders = [[10_000, 4], [11_000, 6], [40_000, 8], [60_000, 4], [90_000, 6]];
  assert.deepEqual(labels(draw(twoStaleHolders)), ['4 accepted', '6 accepted', '8', '4 rejected', '6 rejected']);
});
