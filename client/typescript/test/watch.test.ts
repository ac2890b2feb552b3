import assert from "node:assert/strict";
import { test } from "node:test";
import { Compacted, type LeaseEvent } from "../src/index.js";
import { always, inTurn, problem, World } from "./fake.js";

function frame(kind: string, data: object): string {
  return `event: ${kind}\ndata: ${JSON.stringify({ kind, name: "job", ...data })}\n\n`;
}

function heartbeat(since: number): string {
  return `:\rid: ${since}\n${frame("heartbeat", { since, leader: { id: "n1" } })}`;
}

async function take<T>(items: AsyncIterable<T>, n: number): Promise<T[]> {
  const taken: T[] = [];
  for await (const item of items) if (taken.push(item) === n) break;
  return taken;
}

function summary(events: LeaseEvent[]): string {
  return events.map(({ kind, index }) => `${kind}@${index}`).join(" ");
}

test("a watch resumes elsewhere after 3 s of silence, at the last complete entry", async (t) => {
  const world = new World(t);
  const revoked = frame("revoked", { index: 7, more: true });
  const cooling = frame("cooling", { index: 7, lock_delay_ms: 50 });
  world.rule = inTurn(
    "events",
    { stream: [heartbeat(5), frame("granted", { index: 6 }), revoked] },
    { stream: [heartbeat(6), revoked, cooling.slice(0, 20), cooling.slice(20)] },
  );
  const events = await world.settle(take(world.client.watch(), 3));
  assert.equal(summary(events), "granted@6 revoked@7 cooling@7");
  assert.deepEqual(events[2], { kind: "cooling", name: "job", index: 7, lockDelayMs: 50 });
  const [first, second] = world.of("events");
  assert.deepEqual([first?.host, first?.closedAt], ["a", 3000]);
  assert.deepEqual([second?.host, second?.query.get("since")], ["b", "6"]);
  assert.equal(second?.closedAt, world.now, "break closes the connection");
});

test("an event of an unknown kind is skipped, but completes its entry", async (t) => {
  const world = new World(t);
  const entry = [frame("granted", { index: 2, more: true }), frame("novel", { index: 2 })];
  const stream = [heartbeat(1), frame("novel", {}), ...entry, frame("released", { index: 3 })];
  world.rule = always("events", { stream });
  assert.equal(summary(await world.settle(take(world.client.watch(), 2))), "granted@2 released@3");
});

test("a watch leaves a server that sends an endless line", async (t) => {
  const world = new World(t);
  world.rule = inTurn(
    "events",
    { stream: [heartbeat(1), "x".repeat(2 << 20)] },
    { stream: [heartbeat(1), frame("granted", { index: 2 })] },
  );
  await world.settle(take(world.client.watch(), 1));
  assert.ok(world.now < 3000);
});

for (const [what, answer] of [
  ["a 410", problem(410, "compacted")],
  ["an event in the stream", { stream: [frame("compacted", {})] }],
] as const) {
  test(`${what} ends a watch with Compacted, but not an observer`, async (t) => {
    const world = new World(t);
    world.rule = always("events", answer);
    await assert.rejects(world.settle(take(world.client.watch({ since: 0 }), 1)), Compacted);
    const states = [1, 1, 2].map((token) => ({ body: { name: "job", state: "held", token } }));
    world.rule = ({ op }) => (op === "events" ? answer : states.shift());
    const seen = await world.settle(take(world.client.observe("job"), 2));
    assert.deepEqual(
      seen.map(({ token }) => token),
      [1, 2],
    );
  });
}

test("a restore ends a watch with Compacted", async (t) => {
  const world = new World(t);
  world.rule = always("events", { stream: [heartbeat(1)] });
  const events = take(world.client.watch(), 1);
  await world.advance(1000);
  world.rule = ({ op }) => ({
    headers: { "x-leasehold-life": "L2" },
    ...(op === "events" && { stream: [heartbeat(1)] }),
  });
  await assert.rejects(world.settle(events), Compacted);
});

test("return ends an iterator that is waiting for an event", async (t) => {
  const world = new World(t);
  world.rule = always("events", { stream: [heartbeat(1)] });
  const events = world.client.watch();
  const next = events.next();
  await world.advance(1000);
  await world.settle(Promise.resolve(events.return?.()));
  assert.equal((await next).done, true);
  assert.equal(world.of("events")[0]?.closedAt, 1000);
});

test("list follows the pages", async (t) => {
  const world = new World(t);
  const page = (name: string, next: string) => ({
    body: { leases: [{ name, state: "held" }], next },
  });
  world.rule = inTurn("leases", page("a+", "a+"), page("b", ""));
  const leases = await world.settle(take(world.client.list(), Infinity));
  assert.deepEqual(
    leases.map(({ name }) => name),
    ["a+", "b"],
  );
  assert.deepEqual(
    world.of("leases").map(({ query }) => query.get("after")),
    [null, "a+"],
  );
});

for (const [before, kind, after] of [
  ["free", "granted", "shared"],
  ["shared", "released", "free"],
  ["shared", "reopened", "free"],
] as const) {
  test(`an observer sees a lease become ${after} when a slot is ${kind}`, async (t) => {
    const world = new World(t);
    const states = [before, after].map((state) => ({ body: { name: "job", state, index: 1 } }));
    const stream = [frame(kind, { kind, name: "job~1", index: 2 })];
    world.rule = ({ op }) =>
      op === "events" ? { stream } : op === "leases" ? states.shift() : undefined;
    const seen = await world.settle(take(world.client.observe("job"), 2));
    assert.deepEqual(
      seen.map(({ state }) => state),
      [before, after],
    );
  });
}
