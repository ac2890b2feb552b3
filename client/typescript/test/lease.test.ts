import assert from "node:assert/strict";
import { test } from "node:test";
import { LeaseLost, OutcomeUnknown } from "../src/index.js";
import { always, inTurn, problem, World } from "./fake.js";

test("the state counts from before the acquire was sent", async (t) => {
  const world = new World(t);
  world.rule = (r) => (r.op === "acquire" ? { ...world.success(r), delayMs: 900 } : undefined);
  const lease = await world.settle(world.client.acquire("job"));
  const { signal } = lease;
  world.rule = () => "silence";
  for (const [time, state] of [
    [4999, "held"],
    [5000, "uncertain"],
    [9489, "uncertain"],
    [9490, "lost"],
  ] as const) {
    await world.advance(time - world.now);
    assert.equal(signal.aborted, state === "lost");
    assert.equal(lease.state, state);
    assert.equal(lease.remainingMs, 9490 - time);
  }
});

test("after a blocked event loop, the first look finds the loss", async (t) => {
  const world = new World(t);
  const acquire = (name: string) => world.settle(world.client.acquire(name));
  const [a, b, c] = [await acquire("a"), await acquire("b"), await acquire("c")];
  world.now += 9490; // no timer runs
  assert.equal(a.state, "lost");
  assert.ok(b.signal.reason instanceof LeaseLost);
  assert.throws(() => c.check(), { code: "deadline_passed" });
});

test("remainingMs is whole, grows with a renewal, and is 0 after a release", async (t) => {
  const world = new World(t);
  const lease = await world.settle(world.client.acquire("job"));
  await world.advance(3300.5);
  assert.equal(lease.remainingMs, 9489);
  await world.settle(lease.release());
  assert.equal(lease.remainingMs, 0);
});

for (const [what, fate, code] of [
  ["silence", "silence", "outcome_unknown"],
  ["a refused connection", "refuse", "unavailable"],
  ["a removed key", problem(401, "unauthenticated"), "unauthenticated"],
] as const) {
  test(`renewals that meet ${what} are reported every 5 s, and each loss once`, async (t) => {
    const world = new World(t);
    await world.settle(Promise.all(["a", "b"].map((name) => world.client.acquire(name))));
    await world.advance(7000);
    assert.equal(world.reports.length, 0);
    world.rule = always("renew-many", fate);
    await world.advance(60_000);
    const renewals = world.reports.filter((report) => !(report instanceof LeaseLost));
    assert.deepEqual(
      renewals.map((report) => `${report.message.split(":")[0] ?? ""}: ${report.code}`),
      Array(2).fill(`renew a and 1 more: ${code}`),
    );
    assert.equal(world.reports.length, 4);
  });
}

test("silence is reported every 5 s during a long TTL", async (t) => {
  const times: number[] = [];
  const world: World = new World(t, { onError: () => void times.push(world.now) });
  await world.settle(world.client.acquire("job", { ttlMs: 60_000 }));
  world.rule = () => "silence";
  await world.advance(50_000);
  assert.deepEqual(times, [20_900, 25_900, 30_900, 35_900, 40_900, 45_900]);
});

test("a warning escapes the control characters that a server has sent", async (t) => {
  const world = new World(t, { onError: undefined });
  const warn = t.mock.method(process, "emitWarning", () => undefined);
  const lease = await world.settle(world.client.acquire("job"));
  world.rule = always("renew", problem(410, "lease_lost", { detail: "a\x1b[2J\nb" }));
  await assert.rejects(world.settle(lease.setValue("new")), LeaseLost);
  assert.match(String(warn.mock.calls[0]?.arguments[0]), /is lost: a\\u\{1b\}\[2J\\u\{a\}b$/);
});

test("a confirmation that is read after the deadline does not undo the loss", async (t) => {
  const world = new World(t);
  const lease = await world.settle(world.client.acquire("job"));
  world.rule = (request) => ({ ...world.success(request), delayMs: 100 });
  await world.advance(3350);
  assert.equal(world.of("renew-many").length, 1);
  world.now = 9500;
  await world.advance(0);
  assert.equal(lease.state, "lost");
});

test("a late renewal goes to the new leader after 300 ms", async (t) => {
  const world = new World(t);
  await world.settle(world.client.acquire("job"));
  world.leader = "b";
  world.rule = ({ host }) => (host === "a" ? "silence" : undefined);
  await world.advance(7000);
  const sent = world.of("renew-many").map(({ host, at }) => `${host}@${at}`);
  assert.deepEqual(sent, ["a@3300", "b@3600", "b@6900"]);
});

test("responses that take longer than an attempt still renew a lease", async (t) => {
  const world = new World(t);
  const lease = await world.settle(world.client.acquire("job"));
  world.rule = (request) => ({ ...world.success(request), delayMs: 4000 });
  await world.advance(60_000);
  lease.check();
});

for (const [nameLength, sizes] of [
  [4, [512, 88]],
  [255, [215, 215, 170]],
] as const) {
  test(`renewals share requests within the limits (names of ${nameLength} bytes)`, async (t) => {
    const world = new World(t);
    const names = Array.from({ length: 600 }, (_, i) => String(i).padStart(nameLength, "x"));
    await world.settle(Promise.all(names.map((name) => world.client.acquire(name))));
    await world.advance(4000);
    const bodies = world.of("renew-many").map(({ body }) => body);
    assert.deepEqual(
      bodies.map((body) => (body.renewals as unknown[]).length),
      sizes,
    );
    assert.ok(bodies.every((body) => JSON.stringify(body).length <= 64 << 10));
  });
}

test("a release ends the lease before it is sent, and is sent once", async (t) => {
  const world = new World(t);
  const lease = await world.settle(world.client.acquire("job"));
  const states: string[] = [];
  world.rule = () => void states.push(lease.state);
  await world.settle(Promise.all([lease.release(), lease.release()]));
  await world.advance(20_000);
  assert.deepEqual(states, ["released"]);
  assert.deepEqual(world.reports, []);
  await assert.rejects(lease.setValue("late"), { name: "LeaseLost", code: "released" });
});

test("a 410 to a release is a loss only if no earlier attempt can have arrived", async (t) => {
  const world = new World(t);
  const release = async () => (await world.client.acquire("job")).release();
  world.rule = inTurn("release", "refuse", problem(410, "lease_lost"));
  await assert.rejects(world.settle(release()), LeaseLost);
  world.rule = inTurn("release", "reset", problem(410, "lease_lost"));
  await world.settle(release());
});

test("an expiry during a slow release is not a loss, but an early expiry is", async (t) => {
  const world = new World(t);
  const release = async () => (await world.client.acquire("job", { ttlMs: 2000 })).release();
  const expired = problem(410, "lease_lost", { how: "expired" });
  world.rule = always("release", { ...expired, delayMs: 2500 });
  await world.settle(release());
  world.rule = always("release", expired);
  await assert.rejects(world.settle(release()), LeaseLost);
});

test("a release that reaches no server goes to onError", async (t) => {
  const world = new World(t);
  const lease = await world.settle(world.client.acquire("job"));
  world.rule = () => "refuse";
  await world.settle(lease.release());
  assert.deepEqual(
    world.reports.map(({ code }) => code),
    ["unavailable"],
  );
});

test("disposal reports a loss, but not a second time", async (t) => {
  const world = new World(t);
  for (const checks of [false, true]) {
    const work = async () => {
      await using lease = await world.client.acquire("job");
      world.now += 10_000;
      if (checks) lease.check();
    };
    await assert.rejects(world.settle(work()), LeaseLost);
  }
});

test("changes of the value are sent one at a time, with the latest index", async (t) => {
  const world = new World(t);
  const lease = await world.settle(world.client.acquire("job"));
  const renewed = { ...problem(412, "renewed"), headers: { "x-leasehold-index": "70" } };
  const { name, holder, token } = lease;
  const changed = { body: { name, holder, token, generation: token, ttl_ms: 10_000, index: 71 } };
  world.rule = inTurn("renew", renewed, changed);
  await world.settle(Promise.all([lease.setValue("one"), lease.setValue("two")]));
  assert.deepEqual(
    world.of("renew").map((r) => [r.body.value, Number(r.headers["X-Leasehold-Unrenewed-Since"])]),
    [
      ["one", token],
      ["one", 70],
      ["two", 71],
    ],
  );
});

test("a refused change is unknown after a lost response, and a 410 is a loss", async (t) => {
  const world = new World(t);
  const lease = await world.settle(world.client.acquire("job"));
  world.rule = inTurn("renew", "reset", problem(429, "quota_exceeded"));
  await assert.rejects(world.settle(lease.setValue("one")), OutcomeUnknown);
  world.rule = always("renew", problem(410, "lease_lost"));
  await assert.rejects(world.settle(lease.setValue("two")), LeaseLost);
  assert.equal(lease.state, "lost");
});

// Another process that knows the holder and the token can change the TTL. Here the cluster applies
// the first request last, after such a change.
for (const [order, delays] of [
  ["first", [200, 300]],
  ["last", [300, 100]],
] as const) {
  test(`a shortened TTL counts if its confirmation arrives ${order}`, async (t) => {
    const world = new World(t);
    const lease = await world.settle(world.client.acquire("job"));
    const { name, holder, token } = lease;
    const results = [{ name, token, renewed: true, ttl_ms: 1000 }];
    const fates = [
      { body: { results, index: 30 }, delayMs: delays[0] },
      {
        body: { name, holder, token, generation: token, ttl_ms: 10_000, index: 20 },
        delayMs: delays[1],
      },
    ];
    world.rule = () => fates.shift() ?? "silence";
    await world.advance(3310);
    await world.settle(lease.setValue("new"));
    await world.advance(3310 + 1000 - world.now);
    assert.equal(lease.state, "lost");
  });
}

test("a lease is renewed in time after setValue has reported a shortened TTL", async (t) => {
  const world = new World(t);
  const lease = await world.settle(world.client.acquire("job"));
  world.rule = (r) => world.success({ ...r, body: { ...r.body, ttl_ms: 1000 } });
  await world.advance(10);
  await world.settle(lease.setValue("new"));
  await world.advance(10_000);
  assert.equal(lease.state, "held");
});
