import assert from "node:assert/strict";
import { test } from "node:test";
import type { Lease } from "../src/index.js";
import { always, type Answer, problem, type Sent, World } from "./fake.js";

const forbidden = problem(403, "forbidden");

function proxyError(status: number): Answer {
  return { status, body: "an error page", headers: { "x-leasehold-cluster": undefined } };
}

function acquireAll(world: World, prefix: string, count: number): Promise<Lease[]> {
  const names = Array.from({ length: count }, (_, i) => `${prefix}/${i}`);
  return world.settle(Promise.all(names.map((name) => world.client.acquire(name))));
}

function statesOf(leases: Lease[]): string[] {
  return [...new Set(leases.map(({ state }) => state))];
}

function namesOldLease({ body }: Sent): boolean {
  return JSON.stringify(body).includes("old/");
}

for (const delayMs of [0, 200]) {
  test(`forbidden leases do not end the others if a response takes ${delayMs} ms`, async (t) => {
    const world = new World(t);
    const excluded = await acquireAll(world, "old", 400);
    const covered = await acquireAll(world, "new", 10);
    world.rule = (r) => ({ ...(namesOldLease(r) ? forbidden : world.success(r)), delayMs });
    await world.advance(12_000);
    assert.deepEqual([statesOf(excluded), statesOf(covered)], [["lost"], ["held"]]);
    const singles = world.of("renew").length;
    await world.advance(10_000);
    assert.equal(world.of("renew").length, singles, "the remaining leases share requests again");
  });
}

for (const status of [403, 404, 413]) {
  for (const count of [1, 3]) {
    test(`${count} leases survive a proxy that responds to renew-many with ${status}`, async (t) => {
      const world = new World(t, { servers: "proxy:1" });
      const leases = await acquireAll(world, "job", count);
      world.rule = always("renew-many", proxyError(status));
      await world.advance(30_000);
      assert.deepEqual(statesOf(leases), ["held"]);
      assert.equal(world.of("renew").length, count * world.of("renew-many").length);
      assert.deepEqual(world.reports, []);
    });
  }
}

test("a silent server does not hide that a proxy has refused a batch", async (t) => {
  const world = new World(t, { servers: "a:1,b:1" });
  const leases = await acquireAll(world, "job", 3);
  world.rule = (r) => (r.host === "b" ? "silence" : always("renew-many", proxyError(413))(r));
  await world.advance(30_000);
  assert.deepEqual(statesOf(leases), ["held"]);
});

test("a stranger's refusal during an outage does not multiply the requests", async (t) => {
  const world = new World(t);
  const leases = await acquireAll(world, "job", 100);
  await world.advance(3000);
  world.rule = ({ host }) => (host === "c" ? proxyError(404) : problem(503, "no_leader"));
  await world.advance(2500);
  assert.ok(world.of("renew").length <= world.of("renew-many").length);
  world.rule = ({ host }) => (host === "c" ? proxyError(404) : undefined);
  await world.advance(20_000);
  assert.deepEqual(statesOf(leases), ["held"]);
});

for (const answer of [
  problem(401, "unauthenticated"),
  problem(408, "timeout"),
  problem(421, "wrong_cluster"),
  problem(429, "quota"),
  proxyError(500),
]) {
  test(`a batch is not split after the status ${answer.status ?? 0}`, async (t) => {
    const world = new World(t);
    await acquireAll(world, "job", 3);
    world.rule = always("renew-many", answer);
    await world.advance(10_000);
    assert.equal(world.of("renew").length, 0);
  });
}

test("at most 32 single renewals are in flight, however often the batch is refused", async (t) => {
  const world = new World(t, { servers: "a:1" });
  await acquireAll(world, "job", 100);
  const isFirst = (request: Sent) => request === world.of("renew")[0];
  world.rule = (r) => (r.op === "renew" && !isFirst(r) ? "silence" : forbidden);
  await world.advance(6500);
  assert.ok(world.of("renew-many").length > 1);
  assert.equal(world.of("renew").length, 1 + 32);
});

test("a key that covers nothing causes few attempts, and is named in the loss", async (t) => {
  const world = new World(t);
  const leases = await acquireAll(world, "job", 10);
  world.rule = () => forbidden;
  await world.advance(20_000);
  const attempts = world.of("renew").length / leases.length;
  assert.ok(attempts > 1 && attempts <= 12, `each lease had ${attempts} single renewals`);
  for (const lease of leases) assert.throws(() => lease.check(), /the detail of forbidden/);
});

test("a single renewal that is refused as lost ends only its lease", async (t) => {
  const world = new World(t);
  const leases = await acquireAll(world, "job", 2);
  world.rule = ({ op, body }) => {
    if (op === "renew-many") return proxyError(413);
    return body.name === "job/0" ? problem(410, "lease_lost") : undefined;
  };
  await world.advance(3400);
  assert.deepEqual(statesOf(leases), ["lost", "held"]);
});

test("a follower's late refusal does not lead the client away from the leader", async (t) => {
  const world = new World(t);
  const leases = await acquireAll(world, "job", 3);
  world.leader = "b";
  world.rule = (r) => ({
    ...(r.host === "a" ? forbidden : world.success(r)),
    delayMs: r.host === "a" ? 20 : 30, // the split begins before the leader's response arrives
  });
  await world.advance(10_000);
  const refused = () => world.sent.filter(({ host }) => host === "a").length;
  const before = refused();
  await world.advance(20_000);
  assert.equal(refused(), before, "the follower gets no requests after the leader has been found");
  assert.deepEqual(statesOf(leases), ["held"]);
});

test("a new leader's refusal leads the client away from a silent server", async (t) => {
  const world = new World(t);
  await acquireAll(world, "job", 3);
  world.leader = "b";
  world.rule = (r) => {
    if (r.host === "a") return "silence";
    return r.op === "status" ? undefined : { ...forbidden, delayMs: 20 };
  };
  await world.advance(4200);
  const hosts = world.of("renew").map(({ host }) => host);
  assert.deepEqual(hosts.slice(1, 3), ["b", "b"], "the rest of the split goes to the leader");
});

test("leases that the leader's key covers survive a follower whose key covers none", async (t) => {
  const world = new World(t);
  const excluded = await acquireAll(world, "old", 3);
  const covered = await acquireAll(world, "new", 3);
  world.leader = "b";
  world.rule = (r) => {
    const isRefused = r.op !== "status" && (r.host !== "b" || namesOldLease(r));
    return isRefused ? forbidden : undefined;
  };
  await world.advance(20_000);
  assert.deepEqual([statesOf(excluded), statesOf(covered)], [["lost"], ["held"]]);
});

for (const [leader, refuser] of [
  ["a", "the leader"],
  ["b", "a node that names a silent leader"],
]) {
  test(`a refusal by ${refuser} sends no renewal to a silent server`, async (t) => {
    const world = new World(t);
    await acquireAll(world, "old", 3);
    const covered = await acquireAll(world, "new", 3);
    world.leader = leader;
    world.rule = (r) => (r.host !== "a" ? "silence" : namesOldLease(r) ? forbidden : undefined);
    await world.advance(6000); // the final renewals go to every server
    const hosts = [...world.of("renew"), ...world.of("renew-many")].map(({ host }) => host);
    assert.deepEqual([...new Set(hosts)], ["a"]);
    await world.advance(14_000);
    assert.deepEqual(statesOf(covered), ["held"]);
  });
}
