import assert from "node:assert/strict";
import { test } from "node:test";
import { type Client, LeaseLost } from "../src/index.js";
import { always, type Answer, problem, World } from "./fake.js";

/** The token of the first grant in a World, which follows three probes. */
const TOKEN = 4;

function state(index: number, token?: number) {
  return { name: "job", state: token ? "held" : "free", holder: "bob", token, index };
}

function events(kind: string, token: number): Answer {
  const frame = (event: string, data: object) =>
    `event: ${event}\ndata: ${JSON.stringify(data)}\n\n`;
  return { stream: [frame(kind, { kind, name: "job", token, index: 9 })] };
}

function page(index: number, next: string, ...leases: object[]): Answer {
  return { body: { leases, next, index } };
}

const calls = {
  get: (client: Client) => client.get("job"),
  observe: (client: Client) => client.observe("job").next(),
  list: (client: Client) => client.list().next(),
  "list of a prefix": (client: Client) => client.list({ prefix: "other/" }).next(),
  watch: (client: Client) => client.watch({ since: 0 }).next(),
  tryAcquire: (client: Client) => client.tryAcquire("job"),
};

const refusal = (lease: object) => problem(409, "held", { lease });
const before = { name: "a", state: "held", token: 1 };

const signs: [keyof typeof calls, string, Answer, "held" | "lost"][] = [
  ["get", "a newer grant", { body: state(9, 9) }, "lost"],
  ["get", "a free lease", { body: state(9) }, "lost"],
  ["get", "a lock delay", { body: { ...state(9), state: "cooling" } }, "lost"],
  ["get", "the same grant", { body: state(9, TOKEN) }, "held"],
  ["get", "the time before the grant", { body: state(TOKEN - 1) }, "held"],
  ["observe", "a newer grant", { body: state(9, 9) }, "lost"],
  ["list", "a newer grant", page(9, "", state(9, 9)), "lost"],
  ["list", "no such lease", page(9, "", before), "lost"],
  ["list", "the same grant", page(9, "", state(9, TOKEN)), "held"],
  ["list", "only earlier names", page(9, "a", before), "held"],
  ["list", "the time before the grant", page(TOKEN - 1, ""), "held"],
  ["list of a prefix", "no such lease", page(9, ""), "held"],
  ["watch", "a revoke", events("revoked", TOKEN), "lost"],
  ["watch", "a newer grant", events("granted", 9), "lost"],
  ["watch", "the same grant", events("granted", TOKEN), "held"],
  ["watch", "the end of an earlier grant", events("released", TOKEN - 1), "held"],
  ["tryAcquire", "a newer grant", refusal(state(9, 9)), "lost"],
  ["tryAcquire", "the same grant", refusal(state(9, TOKEN)), "held"],
];

for (const [call, what, answer, expected] of signs) {
  test(`a lease is ${expected} after ${call} has shown ${what}`, async (t) => {
    const world = new World(t);
    const lease = await world.settle(world.client.acquire("job"));
    assert.equal(lease.token, TOKEN);
    world.rule = () => answer;
    const seen = calls[call](world.client).then(() => lease.state);
    assert.equal(await world.settle(seen), expected);
    assert.equal(world.reports.length, Number(expected === "lost"));
  });
}

test("a newer grant ends a lease before that grant is confirmed", async (t) => {
  const world = new World(t);
  const older = await world.settle(world.client.acquire("job", { ttlMs: 60_000 }));
  world.rule = (r) => (r.op === "acquire" ? { ...world.success(r), delayMs: 2000 } : "silence");
  void world.client.acquire("job");
  await world.advance(2000);
  assert.equal(older.state, "lost");
});

test("a grant whose end has overtaken it is not returned", async (t) => {
  const world = new World(t);
  world.rule = (r) => (r.op === "acquire" ? { ...world.success(r), delayMs: 500 } : undefined);
  const late = world.client.acquire("job");
  await world.advance(10);
  world.rule = always("events", events("revoked", TOKEN));
  await world.settle(calls.watch(world.client));
  await assert.rejects(world.settle(late), LeaseLost);
});

test("the move to a restored cluster ends the leases before their renewal", async (t) => {
  const world = new World(t);
  const lease = await world.settle(world.client.acquire("held"));
  world.rule = (r) => ({ ...world.success(r), headers: { "x-leasehold-life": "L2" } });
  await world.settle(world.client.acquire("other"));
  assert.equal(world.of("renew-many").length, 0);
  assert.throws(() => lease.check(), { code: "restored" });
});

for (const [olderName, newerName, expected] of [
  ["job", "job~1", "lost"],
  ["job~1", "job", "lost"],
  ["job~1", "job~2", "held"],
] as const) {
  for (const delayMs of [0, 500]) {
    test(`${olderName}, delayed by ${delayMs} ms, is ${expected} after a grant of ${newerName}`, async (t) => {
      const world = new World(t);
      const acquire = (name: string, delayMs: number) => {
        world.rule = (r) =>
          r.op === "acquire"
            ? { ...world.success({ ...r, body: { ...r.body, name } }), delayMs }
            : undefined;
        return world.client.acquire("job", { slots: name === "job" ? undefined : 2 });
      };
      const older = acquire(olderName, delayMs);
      await world.advance(10);
      const newer = await world.settle(acquire(newerName, 0));
      if (delayMs && expected === "lost") await assert.rejects(world.settle(older), LeaseLost);
      else assert.equal((await world.settle(older)).state, expected);
      newer.check();
    });
  }
}

const cooling = { ...state(9), state: "cooling" };
const slot = { name: "job~1", state: "held", token: TOKEN };

const signsForSlot: [keyof typeof calls, string, Answer, "held" | "lost"][] = [
  ["get", "a free lease", { body: state(9) }, "lost"],
  ["get", "a free lease at the index of the grant", { body: state(TOKEN) }, "lost"],
  ["get", "a lock delay", { body: cooling }, "lost"],
  ["get", "a shared lease", { body: { ...state(9), state: "shared" } }, "held"],
  ["get", "the time before the grant", { body: state(TOKEN - 1) }, "held"],
  ["observe", "a free lease", { body: state(9) }, "lost"],
  ["list", "a lock delay on an earlier page", page(9, "job", cooling), "lost"],
  ["list", "only the slot", page(9, "", slot), "held"],
  ["tryAcquire", "a lock delay", problem(409, "cooling", { lease: cooling }), "lost"],
];

for (const [call, what, answer, expected] of signsForSlot) {
  for (const delayMs of [0, 500]) {
    test(`a slot, delayed by ${delayMs} ms, is ${expected} after ${call} has shown ${what}`, async (t) => {
      const world = new World(t);
      world.rule = (r) => ({ ...world.success({ ...r, body: { ...r.body, ...slot } }), delayMs });
      const acquired = world.client.acquire("job", { slots: 2 });
      await world.advance(10);
      world.rule = () => answer;
      await world.settle<unknown>(calls[call](world.client));
      world.rule = () => undefined;
      if (delayMs && expected === "lost") await assert.rejects(world.settle(acquired), LeaseLost);
      else assert.equal((await world.settle(acquired)).state, expected);
    });
  }
}
