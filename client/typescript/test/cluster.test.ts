import assert from "node:assert/strict";
import { test } from "node:test";
import { inspect } from "node:util";
import { OutcomeUnknown, Unavailable } from "../src/index.js";
import { always, type Answer, inTurn, problem, World } from "./fake.js";

const stranger = { headers: { "x-leasehold-cluster": "X" } };
const unlisted = { ...problem(421, "other_cluster"), ...stranger };
const anonymous = { headers: { "x-leasehold-cluster": undefined } };
const unjoined = { headers: { ...anonymous.headers, "x-leasehold-node": "n1" } };

function redirect(location: string): Answer {
  return { ...problem(307, "not_leader"), headers: { location } };
}

test("the majority chooses the cluster without waiting for a silent node", async (t) => {
  const world = new World(t, { servers: "a:1,b:1,c:1,d:1,e:1" });
  world.rule = ({ host }) => ({ a: unlisted, e: "silence" as const })[host];
  const lease = await world.settle(world.client.acquire("job"));
  assert.equal(lease.clusterId, "C");
  assert.equal(world.now, 0);
  assert.equal(world.of("acquire")[1]?.headers["X-Leasehold-Cluster"], "C");
});

for (const count of [2, 3]) {
  test(`a vote does not wait long for a name with ${count} addresses`, async (t) => {
    const world = new World(t, { servers: "all:1", timeoutMs: 1000 });
    world.lookUp = () => Promise.resolve(["192.0.2.1", "192.0.2.2", "192.0.2.3"].slice(0, count));
    world.rule = (r) => (r.host === "192.0.2.1" ? { ...world.success(r), headers: {} } : "silence");
    await world.settle(world.client.acquire("job"));
    assert.equal(world.now, 500);
  });
}

for (const servers of ["a:1,b:1", "a:1,b:1,c:1"]) {
  test(`a nearby node of another cluster does not win a vote among ${servers}`, async (t) => {
    const world = new World(t, { servers });
    world.rule = (r) => ({
      ...world.success(r),
      ...(r.host === "a" ? stranger : { delayMs: 1500 }),
    });
    const lease = await world.settle(world.client.acquire("job").catch(() => undefined));
    assert.equal(lease?.clusterId, servers === "a:1,b:1" ? undefined : "C");
  });
}

test("a client on a slow link votes once", async (t) => {
  const world = new World(t, { servers: "first:1,second:1" });
  world.rule = (r) => ({ ...world.success(r), headers: {}, delayMs: 900 });
  for (const name of ["x", "y", "z"]) await world.settle(world.client.acquire(name));
  assert.equal(world.of("livez").length, 2);
});

test("after a tie between clusters, nothing is written", async (t) => {
  const world = new World(t);
  world.rule = ({ host }) => ({ a: unlisted, b: "silence" as const })[host];
  const error = { name: "Unavailable", message: /different clusters/ };
  await assert.rejects(world.settle(world.client.acquire("job")), error);
  assert.equal(world.of("acquire").length, 1, "only the refused acquire was sent");
});

test("a leader that cannot confirm the list gets the request again after a vote", async (t) => {
  const world = new World(t);
  world.rule = inTurn("acquire", problem(421, "other_cluster"));
  await world.settle(world.client.acquire("job"));
  assert.deepEqual(
    world.sent.map(({ op, host }) => `${op}@${host}`),
    ["acquire@a", "livez@a", "livez@b", "livez@c", "acquire@a"],
  );
  assert.deepEqual(world.sent.at(-1)?.headers, { "X-Leasehold-Cluster": "C" });
  assert.equal(world.now, 0);
});

test("a grant without a confirmed list counts only if the vote confirms its cluster", async (t) => {
  const world = new World(t);
  world.rule = (r) => ({ ...world.success(r), headers: {}, ...(r.host === "a" && stranger) });
  assert.equal((await world.settle(world.client.acquire("job"))).clusterId, "C");
  assert.equal(world.of("acquire").length, 2);
});

test("a waiter leaves the queue of another cluster that does not check the list", async (t) => {
  const world = new World(t);
  world.rule = ({ host, op }) => {
    if (host !== "a") return undefined;
    return op === "acquire" ? "silence" : stranger;
  };
  const lease = await world.settle(world.client.acquire("job", { waitMs: 60_000 }));
  assert.equal(lease.clusterId, "C");
  assert.ok((world.of("acquire")[0]?.closedAt ?? Infinity) < 400);
});

for (const lookupMs of [200, 2500]) {
  test(`a vote counts each address of a name whose lookup takes ${lookupMs} ms`, async (t) => {
    const world = new World(t, { servers: "a:1,nodes:1" });
    const ips = ["192.0.2.1", "192.0.2.2", "192.0.2.3"];
    const lookups = [
      Promise.resolve(["192.0.2.9"]),
      new Promise<string[]>((resolve) => setTimeout(() => resolve(ips), lookupMs)),
    ];
    world.lookUp = () => lookups.shift() ?? assert.fail("there was a third lookup");
    world.rule = (r) => {
      if (r.host === "a") return { ...world.success(r), ...stranger };
      return r.host === "nodes" ? "silence" : undefined;
    };
    assert.equal((await world.settle(world.client.acquire("job"))).clusterId, "C");
  });
}

for (const [target, expected] of [
  ["c", "acquire@a,acquire@c"],
  ["unlisted", "acquire@a,livez@a,livez@b,livez@c,acquire@b"],
] as const) {
  test(`a new client votes before a redirect only if it leaves the list (${target})`, async (t) => {
    const world = new World(t);
    const headers = { ...stranger.headers, location: `http://${target}:1/v1/acquire` };
    world.rule = ({ host }) =>
      host === "a" ? { ...problem(307, "not_leader"), headers } : undefined;
    await world.settle(world.client.acquire("job"));
    assert.equal(world.sent.map(({ op, host }) => `${op}@${host}`).join(), expected);
  });
}

test("a client never moves to another cluster", async (t) => {
  const world = new World(t);
  const lease = await world.settle(world.client.acquire("job"));
  world.rule = (request) => ({ ...world.success(request), ...stranger });
  await assert.rejects(world.settle(world.client.get("job")), /another cluster/);
  assert.equal(lease.state, "lost");
});

test("after a restore, old leases are lost and new calls succeed", async (t) => {
  const world = new World(t);
  const lease = await world.settle(world.client.acquire("job"));
  world.rule = (request) => ({ ...world.success(request), headers: { "x-leasehold-life": "L2" } });
  await world.advance(4000);
  assert.throws(() => lease.check(), { code: "restored" });
  assert.equal((await world.settle(world.client.acquire("job"))).state, "held");
});

test("a node of another life does not win a vote by responding first", async (t) => {
  const world = new World(t);
  const lease = await world.settle(world.client.acquire("job"));
  const restored = { headers: { "x-leasehold-life": "L2" } };
  const slow = always("livez", { delayMs: 1500 });
  world.rule = (r) => (r.host === "a" ? restored : slow(r));
  await world.advance(30_000);
  assert.equal(lease.state, "held");
});

test("one node of another life is ignored", async (t) => {
  const world = new World(t);
  const lease = await world.settle(world.client.acquire("job"));
  const restored = { ...problem(410, "lease_lost"), headers: { "x-leasehold-life": "L2" } };
  world.rule = ({ host }) => (host === "a" ? restored : undefined);
  await world.advance(30_000);
  assert.equal(lease.state, "held");
});

test("one redirect is followed, and the leader is remembered", async (t) => {
  const world = new World(t, { servers: "a:1" });
  world.rule = inTurn("acquire", redirect("http://leader:1/v1/acquire?via=a"));
  await world.settle(world.client.acquire("one"));
  await world.settle(world.client.acquire("two"));
  assert.equal(
    world
      .of("acquire")
      .map(({ host }) => host)
      .join(),
    "a,leader,leader",
  );
});

test("a leader that is not listed is not forgotten after one failure", async (t) => {
  const world = new World(t, { servers: "a:1" });
  world.rule = inTurn("acquire", redirect("http://leader:1/v1/acquire"));
  const lease = await world.settle(world.client.acquire("job"));
  const once = inTurn("renew-many", "reset");
  world.rule = (request) => (request.host === "a" ? "refuse" : once(request));
  await world.advance(30_000);
  assert.equal(lease.state, "held");
});

test("a refusal from a server outside the cluster does not end a call", async (t) => {
  const world = new World(t);
  await world.settle(world.client.acquire("one"));
  const denied = { ...problem(401, "unauthenticated"), ...unjoined };
  world.rule = ({ host }) => (host === "a" ? denied : undefined);
  (await world.settle(world.client.acquire("two"))).check();
});

test("a waiter does not return to the paused leader to which it was redirected", async (t) => {
  const world = new World(t);
  world.leader = "b";
  world.rule = ({ host, op }) => {
    if (host === "a" && op === "acquire") return redirect("http://b:1/v1/acquire");
    return host === "b" ? "silence" : undefined;
  };
  await world.settle(world.client.acquire("job", { waitMs: 60_000 }));
  assert.deepEqual(
    world.of("acquire").map(({ host }) => host),
    ["a", "b", "c"],
  );
});

test("a success that names no cluster is not believed", async (t) => {
  const world = new World(t);
  world.rule = (r) => (r.op === "acquire" ? { ...world.success(r), ...anonymous } : undefined);
  await assert.rejects(world.settle(world.client.acquire("job")), OutcomeUnknown);
});

test("a key that a response echoes is not shown", async (t) => {
  const world = new World(t, { key: "very-secret" });
  const detail = "unknown key very-secret";
  world.rule = always("acquire", problem(401, "unauthenticated", { detail }));
  const error = await world.settle(world.client.acquire("job")).catch((error: unknown) => error);
  assert.match(inspect(error), /Denied: unknown key/);
  assert.doesNotMatch(inspect(error, { depth: Infinity }), /very-secret/);
});

test("a redirect from https to http is not followed", async (t) => {
  const world = new World(t, { servers: "https://a:1" });
  world.rule = always("acquire", redirect("http://leader:1/v1/acquire"));
  await assert.rejects(world.settle(world.client.acquire("job")), Unavailable);
  assert.ok(world.sent.every(({ host }) => host === "a"));
});

test("a burst of calls takes turns, and holds up no renewal", async (t) => {
  const world = new World(t, { timeoutMs: 20_000 });
  const lease = await world.settle(world.client.acquire("first"));
  world.rule = (r) => (r.op === "acquire" ? { ...world.success(r), delayMs: 2900 } : undefined);
  const names = Array.from({ length: 500 }, (_, i) => `job/${i}`);
  const burst = Promise.allSettled(names.map((name) => world.client.acquire(name)));
  await world.advance(0);
  assert.equal(world.of("acquire").length, 1 + 64);
  const results = await world.settle(burst);
  assert.equal(results.filter(({ status }) => status === "fulfilled").length, 6 * 64);
  assert.ok((results.at(-1) as PromiseRejectedResult).reason instanceof Unavailable);
  assert.equal(lease.state, "held");

  await world.advance(60_000);
  for (const name of names.slice(0, 64)) void world.client.acquire(`again/${name}`);
  await world.advance(0);
  assert.equal(world.of("acquire").filter(({ at }) => at === world.now).length, 64);
});

for (const [what, fate, error] of [
  ["a refused connection", "refuse", Unavailable],
  ["a 503", problem(503, "no_quorum"), Unavailable],
  ["a broken connection", "reset", OutcomeUnknown],
  ["silence", "silence", OutcomeUnknown],
  ["a 504", problem(504, "outcome_unknown"), OutcomeUnknown],
  ["a 502 from a proxy", { status: 502 }, OutcomeUnknown],
  ["a 503 from a proxy", { ...problem(503, "upstream_reset"), ...anonymous }, OutcomeUnknown],
  [
    "a 503 from a node without a cluster",
    { ...problem(503, "no_leader"), ...unjoined },
    Unavailable,
  ],
  ["a 200 without a grant", { body: { status: "ok" } }, OutcomeUnknown],
] as const) {
  test(`${what} makes a write fail with ${error.name}, and a read with Unavailable`, async (t) => {
    const world = new World(t);
    const first = inTurn("acquire", fate);
    world.rule = (request) => (request.op === "livez" ? undefined : (first(request) ?? "refuse"));
    await assert.rejects(world.settle(world.client.acquire("job")), error);
    assert.equal(world.now, 10_000);
    world.rule = always("leases", fate);
    await assert.rejects(world.settle(world.client.get("job")), Unavailable);
  });
}

const outages: Record<string, World["rule"]> = {
  "a proxy without a leader": () => ({ status: 503, ...anonymous }),
  "a port that accepts and closes": () => "reset",
  "a frozen node": () => "silence",
};

for (const [what, rule] of Object.entries(outages)) {
  for (const waitMs of [0, 20_000]) {
    test(`${what} gives a first wait of ${waitMs} ms an error of both classes`, async (t) => {
      const world = new World(t);
      world.rule = rule;
      const failure = () =>
        world.settle(world.client.acquire("job", { waitMs })).catch((error: unknown) => error);
      for (const error of [await failure(), ...world.reports]) {
        assert.ok(error instanceof Unavailable && error instanceof OutcomeUnknown);
        assert.deepEqual([error.name, error.code], ["OutcomeUnknown", "outcome_unknown"]);
        assert.ok(!(error instanceof class extends Unavailable {}));
      }
      const failedAt = world.now;
      await world.settle(world.client.close());
      assert.ok(world.now - failedAt <= 10_000, `close took ${world.now - failedAt} ms`);
    });
  }

  test(`${what} gives a later write only OutcomeUnknown`, async (t) => {
    const world = new World(t);
    await world.settle(world.client.acquire("first"));
    world.rule = rule;
    await assert.rejects(
      world.settle(world.client.acquire("job")),
      (error) => error instanceof OutcomeUnknown && !(error instanceof Unavailable),
    );
  });
}

test("a first write that only another cluster may have applied is Unavailable too", async (t) => {
  const world = new World(t);
  const leaderless = always("acquire", problem(503, "no_leader"));
  const first = inTurn("acquire", stranger);
  world.rule = (r) => first(r) ?? (r.host === "a" ? unlisted : leaderless(r));
  await assert.rejects(
    world.settle(world.client.acquire("job")),
    (error) => error instanceof OutcomeUnknown && error instanceof Unavailable,
  );
});

test("close releases the grant of a first write whose responses were all lost", async (t) => {
  const world = new World(t);
  const known = { body: [{ name: "job", holder: "me", token: 9 }] };
  world.rule = ({ op, at }) => (at < 18_000 ? "reset" : { requests: known }[op]);
  await assert.rejects(world.settle(world.client.acquire("job")), Unavailable);
  await world.settle(world.client.close());
  assert.equal(world.of("release")[0]?.body.token, 9);
});

for (const fate of ["refuse", "unreachable"] as const) {
  test(`close does not wait if no request was sent (${fate})`, async (t) => {
    const world = new World(t);
    world.rule = () => fate;
    const wait = world.client.acquire("job", { waitMs: 5000 });
    await assert.rejects(world.settle(wait), { name: "Unavailable" });
    const failedAt = world.now;
    await world.settle(world.client.close());
    assert.equal(world.now, failedAt);
  });
}
