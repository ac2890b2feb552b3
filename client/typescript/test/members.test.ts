import assert from "node:assert/strict";
import { test } from "node:test";
import type { Client } from "../src/index.js";
import { World } from "./fake.js";

async function replaceMembers(world: World): Promise<void> {
  await world.advance(6000);
  world.members = "a:1,b:1,c:1";
  await world.advance(5000);
  world.members = "c:1";
  world.rule = ({ host }) => (host === "c" ? undefined : "refuse");
}

for (const ttlMs of [10_000, 300_000]) {
  test(`a lease with a TTL of ${ttlMs} ms survives the replacement of all members`, async (t) => {
    const world = new World(t, { servers: "a:1,b:1" });
    world.members = "a:1,b:1";
    const lease = await world.settle(world.client.acquire("job", { ttlMs }));
    await replaceMembers(world);
    await world.advance(ttlMs);
    lease.check();
  });
}

const calls: Record<string, (client: Client) => Promise<unknown>> = {
  acquire: (client) => client.acquire("job", { waitMs: 60_000 }),
  events: (client) => client.watch().next(),
};

for (const [op, call] of Object.entries(calls)) {
  test(`a pending request for ${op} follows the members`, async (t) => {
    const world = new World(t, { servers: "a:1,b:1" });
    world.members = "a:1,b:1";
    world.rule = (r) => ({ acquire: "silence" as const, events: { stream: [] } })[r.op];
    call(world.client).catch(() => undefined);
    await replaceMembers(world);
    await world.advance(5000);
    assert.ok(world.of(op).some(({ host }) => host === "c"));
  });
}

test("neither a failover nor an idle client causes a request for the members", async (t) => {
  const world = new World(t);
  world.members = "a:1,b:1,c:1";
  const lease = await world.settle(world.client.acquire("job"));
  world.rule = ({ host, at }) => (host === "a" && at > 6000 ? "refuse" : undefined);
  await world.advance(20_000);
  await world.settle(lease.release());
  await world.advance(60_000);
  assert.deepEqual([...world.of("cluster"), ...world.of("livez")], []);
});

test("a watch returns to its server if the other members have become unreachable", async (t) => {
  const world = new World(t, { servers: "a:1" });
  world.members = "a:1,b:1,c:1,d:1,e:1";
  world.leader = "b";
  world.rule = ({ host, op, at }) => {
    if (host !== "a" && at > 2000) return "silence";
    return op === "events" ? { stream: [] } : undefined;
  };
  calls.events?.(world.client).catch(() => undefined);
  await world.advance(5000); // the first stream times out after 3 s
  assert.equal(world.of("events").filter(({ host }) => host === "a").length, 2);
});
