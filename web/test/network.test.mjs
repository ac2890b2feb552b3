// Tests that the rows about the network describe the links, and agree with the header.

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { clusterAt } from '../model/cluster.mjs';
import { record } from '../model/history.mjs';
import { describe, journal, plainText } from '../model/journal.mjs';
import { milestones } from '../model/milestones.mjs';
import { milestoneLabel } from '../view/cluster/lanes.mjs';
import { headline } from '../view/header.mjs';
import { fakeNodes, pollAll, random } from './raftfixtures.mjs';

const day = 86_400_000;
const pollPeriod = 250;

/** A cluster whose faults change as they do under scripts/cluster.sh and the menu of a node. */
class Lab {
  now = 1000;
  down = new Set();
  paused = new Set();
  #side = [];
  #lastID = 0;

  constructor(size) {
    this.nodes = fakeNodes(size);
    this.ids = this.nodes.map(({ id }) => id);
    this.history = pollAll(this.nodes, this.now);
  }

  get running() { return this.nodes.filter(({ id }) => !this.down.has(id) && !this.paused.has(id)); }

  node(id) { return this.nodes[this.ids.indexOf(id)]; }

  cut(id, peers, direction, duration = day) {
    this.now += 5;
    this.node(id).faults.push({ id: `f${++this.#lastID}`, fault: 'cut', peers, direction, duration_ms: duration, to: this.now + duration });
  }

  partition(side) {
    this.#side = side;
    for (const node of this.running) this.#applyPartition(node);
  }

  heal() { this.partition([]); }

  #applyPartition(node) {
    node.faults = [];
    if (this.#side.length > 0) this.cut(node.id, this.ids.filter((id) => this.#side.includes(id) !== this.#side.includes(node.id)));
  }

  reconnect(id) {
    this.#side = [];
    this.node(id).faults = [];
    for (const node of this.running) {
      for (const fault of node.faults.filter(({ peers }) => peers?.includes(id))) {
        node.faults = node.faults.filter((other) => other !== fault);
        if (fault.peers.length > 1) this.cut(node.id, fault.peers.filter((peer) => peer !== id), fault.direction);
      }
    }
  }

  #control(id, state) {
    record(this.history, { type: 'process', id, state, commanded: true, sentAt: this.now + 5, at: this.now += 10 });
  }

  kill(id) {
    this.down.add(id);
    this.node(id).faults = [];
    this.#control(id, 'dead');
  }

  start(id) {
    this.down.delete(id);
    Object.assign(this.node(id), { offset: this.now += 10, boot: `boot-${this.now}`, records: [] });
    this.node(id).become(this.now + 1, 'follower');
    this.#applyPartition(this.node(id));
  }

  pause(id) {
    this.paused.add(id);
    this.#control(id, 'paused');
  }

  resume(id) {
    this.paused.delete(id);
    this.node(id).become(this.now += 10, 'follower');
    this.#applyPartition(this.node(id));
  }

  /** Lets time pass, and polls each running node at its own time. */
  poll(times = 3, period = pollPeriod) {
    for (let i = 0; i < times; i++) {
      this.now += period;
      for (const node of this.running) {
        const t = this.now += 3;
        node.faults = node.faults.filter(({ to }) => to > t).map((fault) => ({ ...fault, remaining_ms: fault.to - t + 1 }));
        record(this.history, node.poll(t, this.nodes.filter((other) => other !== node)));
      }
    }
    this.now += 3;
  }

  /** Whether the faults, as the nodes have them, cut any link. */
  get hasCut() { return this.nodes.some(({ faults }) => faults.length > 0); }

  /** The rows of the Events view about faults, oldest first. */
  get rows() {
    return milestones(this.history, this.now)
      .filter(({ kind }) => !['elected', 'stepped-down', 'silent', 'returned'].includes(kind))
      .map((milestone) => ({ milestone, title: describe({ milestone }).title, text: plainText(describe({ milestone }).parts) }));
  }

  get texts() { return this.rows.map(({ title, text }) => (title === 'Healed' ? title : text)); }

  /** What the header says about the network. */
  get header() { return headline(clusterAt(this.history, this.now)).map(({ text }) => text).filter((text) => /cut|split|fault/.test(text)); }
}

/** Makes a random change, and returns its description. */
function changeAtRandom(lab, next) {
  const pick = (items) => items[Math.floor(next() * items.length)];
  const { id } = pick(lab.running);
  const peer = pick(lab.ids.filter((other) => other !== id));
  const [verb, ...args] = pick([
    ['partition', [id, peer]], ['partition', [id]], ['heal'],
    ['cut', id], ['cut', id, [peer]], ['cut', id, [peer], pick(['in', 'out'])], ['reconnect', id],
    lab.running.length > 1 ? ['kill', id] : ['heal'],
    lab.down.size > 0 ? ['start', pick([...lab.down])] : ['reconnect', id],
  ]);
  lab[verb](...args);
  return `${verb} ${args.join(' ')}`;
}

test('after any change, the latest row agrees with the header, and reports a heal only if no link is cut', () => {
  const titles = new Set();
  for (let seed = 1; seed <= 300; seed++) {
    const next = random(seed);
    const lab = new Lab(3 + seed % 3);
    const changes = [];
    for (let i = 0; i < 12; i++) {
      const before = lab.texts;
      changes.push(changeAtRandom(lab, next));
      lab.poll(3, next() < 0.2 ? 5000 : pollPeriod);
      const { rows, texts, header } = lab;
      const context = `seed ${seed}, after ${changes.join(', ')}: the header says "${header}", and the rows are\n${texts.join('\n')}`;
      assert.ok(!lab.hasCut || !texts.slice(before.length).includes('Healed'), `a heal is reported while a link is cut; ${context}`);
      const latest = rows.at(-1);
      const labels = latest && latest.title !== 'Healed' ? latest.text.replace(/^The nodes are | (is|are)(?= )/g, '').split('. ') : [];
      assert.deepEqual(labels.map((label) => label.split(/:| from /)[0]), header, context);
      assert.equal(header.length > 0, lab.hasCut, context);
      assert.deepEqual(texts.slice(0, before.length), before, `an earlier row has changed; ${context}`);
      assert.ok(texts.length <= before.length + 1, `one change has several rows; ${context}`);
      assert.ok(texts.every((text, k) => text !== texts[k - 1]), `a row is repeated; ${context}`);
      if (header.length > 0) assert.equal(milestoneLabel(latest.milestone).texts[0], header.join(', '), context);
      titles.add(latest?.title);
    }
  }
  assert.deepEqual([...titles].filter(Boolean).sort(), ['Healed', 'Links cut', 'Partition']);
});

/** Applies changes to five nodes, and returns the texts of the rows. */
function rowsAfter(...changes) {
  const lab = new Lab(5);
  for (const change of changes) {
    change(lab);
    lab.poll();
  }
  return lab.texts;
}

const partition = (lab) => lab.partition(['n1', 'n2']);
const partitioned = 'n1 and n2 are cut off from n3, n4 and n5.';
const isolated = 'n1 is cut off from n2, n3, n4 and n5.';

test('a row names the groups, and the cut links within them', () => {
  assert.deepEqual(rowsAfter((lab) => lab.cut('n1'), (lab) => lab.cut('n2'), partition, (lab) => lab.cut('n4', ['n3'], 'out')), [
    isolated, 'The nodes are split into 3 groups: n1 | n2 | n3 n4 n5.', partitioned, `${partitioned} 1 link is cut: n4→n3.`,
  ]);
  assert.deepEqual(rowsAfter(partition, (lab) => lab.reconnect('n1'), (lab) => lab.reconnect('n3'), (lab) => lab.heal()), [
    partitioned, '3 links are cut: n2–n3, n2–n4 and n2–n5.', '2 links are cut: n2–n4 and n2–n5.', 'Healed',
  ]);
});

test('there is no row if the links stay the same', () => {
  const crashes = [(lab) => lab.kill('n4'), (lab) => lab.kill('n5'), (lab) => lab.start('n4')];
  assert.deepEqual(rowsAfter(partition, partition, (lab) => lab.cut('n1', ['n3']), ...crashes), [partitioned]);
});

test('a crash of all nodes is not a heal', () => {
  assert.deepEqual(rowsAfter(partition, (lab) => lab.ids.forEach((id) => lab.kill(id)), (lab) => lab.ids.forEach((id) => lab.start(id))), [partitioned]);
});

test('even a short cut has its rows', () => {
  assert.deepEqual(rowsAfter((lab) => {
    lab.cut('n1', undefined, undefined, 200);
    lab.poll(1, 50);
  }), [isolated, 'Healed']);
});

test('no heal is assumed between two distant polls', () => {
  assert.deepEqual(rowsAfter((lab) => lab.cut('n1'), (lab) => {
    lab.now += 30_000;
    lab.cut('n2');
    lab.reconnect('n1');
  }), [isolated, 'n2 is cut off from n1, n3, n4 and n5.']);
});

test('the changes during a pause keep their rows', () => {
  const rows = rowsAfter(partition, (lab) => lab.pause('n1'), (lab) => lab.partition(['n1']), partition, (lab) => lab.heal(), (lab) => lab.resume('n1'));
  assert.deepEqual(rows, [partitioned, isolated, partitioned, '3 links are cut: n1–n3, n1–n4 and n1–n5.', 'Healed']);
});

test('a cut of the clients is a fault, and its end is not a heal', () => {
  const rows = rowsAfter(partition, (lab) => lab.cut('n3', ['clients'], undefined, 1000), () => {});
  assert.deepEqual(rows, [partitioned, 'The fault cut on n3 (links to clients) was injected for 1 s.', 'The fault cut on n3 (links to clients) has ended.']);
});

test('the first rows outlast many changes', () => {
  const changes = Array.from({ length: 100 }, (_, i) => (i % 2 === 0 ? partition : (lab) => lab.heal()));
  assert.equal(rowsAfter(...changes).length, changes.length);
});

test('a cut from before the traces divides the nodes as it does now', () => {
  const lab = new Lab(3);
  lab.node('n1').faults = [{ id: 'f1', fault: 'cut', peers: ['n2'], duration_ms: day, to: day - 100_000 }];
  lab.node('n3').faults = [{ id: 'f1', fault: 'cut', peers: ['n2'], duration_ms: day, to: day - 50_000 }];
  lab.poll();
  assert.deepEqual(lab.texts, ['1 link is cut: n1–n2.', 'n2 is cut off from n1 and n3.']);
});

for (const [name, downtime] of [['soon', 1], ['much later', 40]]) {
  test(`faults end with the crash of their node and not before it, if the node restarts ${name}`, () => {
    const lab = new Lab(3);
    lab.cut('n1');
    lab.cut('n1', ['clients']);
    lab.poll();
    lab.kill('n1');
    lab.poll(downtime);
    lab.start('n1');
    lab.poll();
    const lines = journal([], milestones(lab.history, lab.now), [], 0).toReversed().slice(2);
    assert.deepEqual(lines.map((line) => describe(line).title), ['Down', 'Fault ended', 'Healed', 'Restarted']);
    assert.deepEqual(lines.slice(1, 3).map(({ t, milestone }) => [t, milestone.bound]), [[lines[0].t, undefined], [lines[0].t, undefined]]);
  });
}
