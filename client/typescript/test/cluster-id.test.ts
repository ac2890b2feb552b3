// Tests LEASEHOLD_CLUSTER_ID. The fake nodes ignore X-Leasehold-Cluster, as if a proxy had dropped it.

import assert from "node:assert/strict";
import { test, type TestContext } from "node:test";
import { problem, World } from "./fake.js";

const stranger = { headers: { "x-leasehold-cluster": "X" } };
const refusal = {
  name: "Unavailable",
  message: /belongs to cluster X, but LEASEHOLD_CLUSTER_ID names cluster C; set LEASEHOLD_SERVER/,
};

function requireC(t: TestContext, LEASEHOLD_SERVER = "a:1,b:1,c:1"): World {
  t.mock.property(process, "env", { LEASEHOLD_SERVER, LEASEHOLD_CLUSTER_ID: "C" });
  return new World(t, { servers: undefined });
}

function opsAt(world: World, hosts: string): string[] {
  return [...new Set(world.sent.filter(({ host }) => hosts.includes(host)).map(({ op }) => op))];
}

for (const servers of ["a:1", "a:1,b:1,c:1"]) {
  test(`another cluster at ${servers} gets no request`, async (t) => {
    const world = requireC(t, servers);
    world.rule = (r) => ({ ...world.success(r), ...stranger });
    await assert.rejects(world.settle(world.client.acquire("job")), refusal);
    await assert.rejects(world.settle(world.client.acquire("job", { waitMs: 5000 })), refusal);
    await assert.rejects(world.settle(world.client.get("job")), refusal);
    const watching = new AbortController();
    const event = world.client.watch({ signal: watching.signal }).next();
    await world.advance(10_000);
    watching.abort();
    await world.settle(event.catch(() => undefined));
    assert.deepEqual(opsAt(world, "abc"), ["livez"]);
  });
}

test("a majority of another cluster does not win the vote", async (t) => {
  const world = requireC(t);
  let isDown = false;
  world.rule = (r) => {
    if (r.host !== "c") return { ...world.success(r), ...stranger };
    return isDown ? "refuse" : { ...world.success(r), headers: {} };
  };
  const lease = await world.settle(world.client.acquire("job"));
  assert.equal(lease.clusterId, "C");
  assert.equal(world.of("acquire")[0]?.headers["X-Leasehold-Cluster"], "C");
  isDown = true;
  await world.advance(30_000);
  assert.ok(lease.signal.aborted);
  assert.deepEqual(opsAt(world, "ab"), ["livez"]);
});

test("a redirect does not lead to another cluster", async (t) => {
  const world = requireC(t, "a:1");
  const redirect = { ...problem(307, "not_leader"), headers: { location: "http://b:1" } };
  world.rule = (r) => {
    if (r.host === "b") return { ...world.success(r), ...stranger };
    return r.op === "livez" ? undefined : redirect;
  };
  await assert.rejects(world.settle(world.client.acquire("job")), refusal);
  assert.deepEqual(opsAt(world, "b"), ["livez"]);
});

test("a server that names no cluster gets no request", async (t) => {
  const world = requireC(t, "a:1");
  world.rule = () => ({ headers: { "x-leasehold-cluster": undefined } });
  await assert.rejects(world.settle(world.client.acquire("job")), { name: "Unavailable" });
  assert.deepEqual(opsAt(world, "a"), ["livez"]);
});

for (const [status, name] of [
  [421, "Unavailable"],
  [200, "OutcomeUnknown"],
] as const) {
  test(`a server is checked again after a ${status} from another cluster`, async (t) => {
    const world = requireC(t, "a:1");
    world.rule = (r) =>
      world.sent.length > 1 ? { ...world.success(r), ...stranger, status } : undefined;
    await assert.rejects(world.settle(world.client.acquire("job")), { ...refusal, name });
    assert.equal(world.sent.filter(({ op }) => op !== "livez").length, 1);
    world.rule = () => undefined;
    await world.settle(world.client.acquire("later"));
  });
}

test("a server is checked once, and a restored life is accepted", async (t) => {
  const world = requireC(t);
  const lease = await world.settle(world.client.acquire("first"));
  await world.settle(world.client.acquire("second"));
  assert.equal(world.of("livez").length, 1);
  world.rule = (r) => ({ ...world.success(r), headers: { "x-leasehold-life": "restored" } });
  await world.settle(world.client.acquire("third"));
  assert.ok(lease.signal.aborted);
});
