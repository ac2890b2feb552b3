import assert from "node:assert/strict";
import { test } from "node:test";
import { type Client, Denied, OutcomeUnknown } from "../src/index.js";
import { always, type Answer, inTurn, problem, type Sent, World } from "./fake.js";

const overloaded = problem(503, "overloaded", { retry_after_ms: 1000 });

function hosts(requests: Sent[]): string {
  return requests.map(({ host }) => host).join();
}

function renewed(ttl_ms: number): Answer {
  return { body: { index: 9, results: [{ name: "job", token: 4, renewed: true, ttl_ms }] } };
}

/** Freezes the leader "a". The others elect "c" after 500 ms, and then follow the given rule. */
function freeze(world: World, others: World["rule"] = () => undefined): void {
  const electedAt = world.now + 500;
  world.sent.length = 0;
  world.rule = (request) => {
    if (world.now >= electedAt) world.leader = "c";
    return request.host === "a" ? "silence" : others(request);
  };
}

test("a client starts with one request, which lists the servers", async (t) => {
  const world = new World(t, { servers: "a:1,[::1]:2,https://c" });
  await world.settle(world.client.acquire("one"));
  await world.settle(world.client.acquire("two"));
  assert.deepEqual(
    world.sent.map(({ headers }) => headers),
    [{ "X-Leasehold-Servers": "a:1,[::1]:2,c:443" }, { "X-Leasehold-Cluster": "C" }],
  );
});

const event =
  'event: heartbeat\ndata: {"since":1}\n\nevent: granted\ndata: {"index":2,"kind":"granted","name":"job"}\n\n';
const calls: [string, string, (client: Client) => Promise<unknown>][] = [
  ["an acquire", "acquire", (client) => client.acquire("job")],
  ["a wait", "acquire", (client) => client.acquire("job", { waitMs: 60_000 })],
  ["a read", "leases", (client) => client.get("job")],
  ["a watch", "events", (client) => client.watch().next()],
];

for (const [what, op, call] of calls) {
  for (const state of ["new", "connected"]) {
    test(`${what} of a ${state} client leaves a frozen leader after the election`, async (t) => {
      const world = new World(t);
      if (state === "connected") await world.settle(world.client.acquire("other"));
      const answers = {
        leases: { body: { name: "job", state: "free" } },
        events: { stream: [event] },
      };
      freeze(world, (request) => answers[request.op as "leases"]);
      await world.settle(call(world.client));
      assert.ok(world.now <= 650, `the call took ${world.now} ms`);
      assert.equal(hosts(world.of(op)), "a,c");
      assert.equal(world.of(op)[0]?.closedAt, world.now);
      assert.ok(world.sent.length <= 5, `the client sent ${world.sent.length} requests`);
    });
  }
}

test("late calls share their probes, and are not repeated at a slow leader", async (t) => {
  const world = new World(t);
  world.rule = (r) => (r.op === "acquire" ? { ...world.success(r), delayMs: 900 } : undefined);
  const leases = [];
  for (let i = 0; i < 50; i++) {
    leases.push(world.client.acquire(`job/${i}`));
    await world.advance(3);
  }
  await world.settle(Promise.all(leases));
  assert.equal(world.of("acquire").length, 50);
  assert.match(hosts(world.of("status")), /^b,c(,b,c){1,3}(,b)?$/);
  assert.ok(world.sent.every(({ closedAt }) => closedAt === undefined));
});

test("a silent server has one probe in flight, which holds up no other probe", async (t) => {
  const world = new World(t);
  freeze(world, ({ host }) => (host === "b" ? "silence" : undefined));
  await world.settle(world.client.acquire("job"));
  assert.equal(hosts(world.of("status")), "b,c,c");
});

test("a renewal at a slow leader is repeated with growing pauses", async (t) => {
  const world = new World(t);
  const lease = await world.settle(world.client.acquire("job"));
  world.rule = (r) => (r.op === "status" ? undefined : { ...world.success(r), delayMs: 4000 });
  await world.advance(7299);
  assert.equal(hosts(world.of("renew-many")), "a,a,a");
  assert.ok(world.of("status").length <= 25);
  await world.advance(60_000);
  lease.check();
});

test("a refusal leaves the outcome unknown if another attempt was abandoned", async (t) => {
  const world = new World(t);
  freeze(world, always("acquire", problem(401, "unauthenticated")));
  await assert.rejects(world.settle(world.client.acquire("job")), (error: Error) => {
    return error instanceof OutcomeUnknown && error.cause instanceof Denied;
  });
});

test("the grant of an abandoned attempt is released after a refusal", async (t) => {
  const world = new World(t);
  const known = { body: [{ name: "job", holder: "me", token: 9 }] };
  freeze(world, ({ op }) => ({ acquire: problem(409, "held"), requests: known })[op]);
  assert.equal(await world.settle(world.client.tryAcquire("job")), null);
  await world.advance(1000);
  assert.equal(world.of("release")[0]?.body.token, 9);
});

test("a lease survives a frozen leader if a proxy withholds the status", async (t) => {
  const world = new World(t);
  const lease = await world.settle(world.client.acquire("job"));
  freeze(world, always("status", { status: 404, headers: { "x-leasehold-cluster": undefined } }));
  await world.advance(30_000);
  lease.check();
});

for (const ttlMs of [1000, 3000, 10_000, 60_000]) {
  test(`a TTL of ${ttlMs} ms survives without probes if any server responds at the end`, async (t) => {
    const world = new World(t);
    const lease = await world.settle(world.client.acquire("job", { ttlMs }));
    const endsAt = lease.remainingMs - Math.min(ttlMs / 25, 100);
    world.rule = ({ host, op, at }) => {
      if (op === "status" || host === "a" || at < endsAt) return "silence";
      return host === "b" ? problem(401, "unauthenticated") : { ...renewed(ttlMs), delayMs: 1 };
    };
    await world.advance(ttlMs);
    lease.check();
    const rounds = world.of("renew-many").filter(({ host }) => host === "b");
    assert.ok(rounds.length <= 14, `${rounds.length} renewals went to every server`);
  });
}

test("a renewal that fails quickly is repeated until just before the deadline", async (t) => {
  const world = new World(t);
  t.mock.method(Math, "random", () => 0.99);
  const lease = await world.settle(world.client.acquire("job"));
  world.rule = ({ at }) => (at < 9400 ? "refuse" : undefined);
  await world.advance(10_000);
  lease.check();
});

test("a final renewal follows no redirect to a server at which it waits", async (t) => {
  const world = new World(t);
  await world.settle(world.client.acquire("job"));
  const redirect = { ...problem(307, "not_leader"), headers: { location: "http://a:1/" } };
  world.rule = ({ host, op }) => (host === "a" || op === "status" ? "silence" : redirect);
  await world.advance(7300);
  assert.equal(hosts(world.of("renew-many")), "a,a,a,a,b,c");
});

test("a lease survives behind a load balancer whose probes reach a frozen node", async (t) => {
  const world = new World(t, { servers: "balancer:1" });
  const redirect = { ...problem(307, "not_leader"), headers: { location: "http://a:1/" } };
  world.rule = inTurn("acquire", redirect);
  const lease = await world.settle(world.client.acquire("job"));
  world.rule = ({ host, op }) => (host === "a" || op === "status" ? "silence" : undefined);
  await world.advance(30_000);
  lease.check();
});

test("a slow leader under an alias causes one copy for each server and leader", async (t) => {
  const world = new World(t, { servers: "alias:1,b:1,c:1" });
  await world.settle(world.client.acquire("one"));
  world.rule = ({ host, op }) => {
    if (op !== "acquire") return undefined;
    if (host === "alias" || host === "a") return "silence";
    if (host === world.leader) return undefined;
    return { ...problem(307, "not_leader"), headers: { location: "http://a:1/" } };
  };
  const lease = world.client.acquire("two");
  await world.advance(2000);
  assert.equal(hosts(world.of("acquire")), "alias,alias,b,a,c");
  world.leader = "b";
  await world.settle(lease);
  assert.ok(world.now < 3000, `the acquire took ${world.now} ms`);
});

for (const role of ["leader", "follower"]) {
  test(`a call leaves a silent proxy for another proxy, which reaches a ${role}`, async (t) => {
    const world = new World(t, { servers: "first:1,second:1" });
    const headers = { "x-leasehold-node": "a", "x-leasehold-listed": "true" };
    world.rule = (r) => ({ ...world.success(r), headers });
    await world.settle(world.client.acquire("one"));
    const status = always("status", { body: { role, leader: { id: "a", address: "a:1" } } });
    world.rule = (r) => (r.host === "first" ? "silence" : status(r));
    await world.settle(world.client.acquire("two"));
    assert.equal(hosts(world.of("acquire")), "first,first,second");
    assert.equal(world.now, 300);
  });
}

test("a waiter keeps its position if a copy of its request meets overload", async (t) => {
  const world = new World(t);
  t.mock.method(Math, "random", () => 0.5);
  world.leader = "b";
  world.rule = (r) => {
    if (r.host === "a") return { ...world.success(r), delayMs: r.op === "requests" ? 1900 : 2300 };
    return r.op === "acquire" ? overloaded : undefined;
  };
  await world.settle(world.client.acquire("job", { waitMs: 60_000, ttlMs: 60_000 }));
  assert.equal(hosts(world.of("acquire")), "a,b,b");
  assert.equal(world.of("acquire")[0]?.closedAt, undefined);
});

test("releases do not wait behind acquires that an overloaded leader refuses", async (t) => {
  const world = new World(t);
  const lease = await world.settle(world.client.acquire("done"));
  world.rule = always("acquire", overloaded);
  for (let i = 0; i < 80; i++) world.client.acquire(`job/${i}`).catch(() => undefined);
  await world.advance(1000);
  await world.settle(lease.release());
  assert.deepEqual(
    world.of("release").map(({ at }) => at),
    [1000],
  );
});

test("a call returns to a load balancer if the target of its redirect is silent", async (t) => {
  const world = new World(t, { servers: "balancer:1" });
  const redirect = { ...problem(307, "not_leader"), headers: { location: "http://a:1/" } };
  const balancer = inTurn("acquire", redirect);
  world.rule = (request) => (request.host === "a" ? "silence" : balancer(request));
  await world.settle(world.client.acquire("job"));
  assert.equal(hosts(world.of("acquire")), "balancer,a,balancer");
  assert.equal(world.now, 300);
});

for (const waitMs of [0, 1000]) {
  test(`an overloaded leader gets the retries of a wait of ${waitMs} ms`, async (t) => {
    const world = new World(t);
    t.mock.method(Math, "random", () => 0.9);
    world.rule = () => overloaded;
    const error = { name: "Unavailable", message: /the detail of overloaded/ };
    await assert.rejects(world.settle(world.client.acquire("job", { waitMs })), error);
    assert.deepEqual(
      world.sent.map(({ host, at }) => `${host}@${at}`),
      Array.from({ length: 8 }, (_, i) => `a@${i * 1400}`),
    );
  });
}

test("each address of a name is a server", async (t) => {
  const world = new World(t, { servers: "nodes:1" });
  world.lookUp = () => Promise.resolve(["192.0.2.1", "192.0.2.2", "192.0.2.3"]);
  world.leader = "192.0.2.3";
  world.rule = ({ host }) => (host === "192.0.2.1" ? "silence" : undefined);
  await world.settle(world.client.acquire("job"));
  assert.equal(hosts(world.sent), "192.0.2.1,192.0.2.2,192.0.2.3");
});

test("a slow lookup is named, and outlives the call that started it", async (t) => {
  const world = new World(t, { servers: "a:1" });
  world.lookUp = () => new Promise((resolve) => setTimeout(() => resolve(["192.0.2.1"]), 15_000));
  const error = { name: "Unavailable", message: /the DNS lookup of a has not finished/ };
  await assert.rejects(world.settle(world.client.acquire("job")), error);
  await world.settle(world.client.acquire("job"));
  assert.equal(world.now, 15_000);
});

test("the end of a call does not hide why its earlier attempts have failed", async (t) => {
  const world = new World(t, { servers: "a:1", timeoutMs: 2000 });
  world.rule = ({ at }) => (at < 500 ? "refuse" : "unreachable");
  await assert.rejects(world.settle(world.client.acquire("job")), /a:1: refuse/);
});
