import assert from "node:assert/strict";
import { test } from "node:test";
import { Denied, LeaseLost, NotAcquired, OutcomeUnknown, Unavailable } from "../src/index.js";
import { always, type Answer, inTurn, problem, type Sent, World } from "./fake.js";

function held(lease: object) {
  return problem(409, "held", { lease, retry_after_ms: 1234 });
}

/** Returns the response to the lookup of a request that waits. */
function queued({ query }: Sent, term = "1"): Answer {
  const body = [{ name: query.get("name"), holder: "me", state: "queued" }];
  return { body, headers: { "x-leasehold-term": term, "x-leasehold-listed": "true" } };
}

/** Returns a rule under which acquires wait in the queue, unless `rule` decides otherwise. */
function queue(rule: World["rule"] = () => undefined): World["rule"] {
  return (r) => rule(r) ?? { acquire: "silence" as const, requests: queued(r) }[r.op];
}

function startWaiters(world: World, count: number): void {
  for (let i = 0; i < count; i++) void world.client.acquire(`job/${i}`, { waitMs: Infinity });
}

function requestIds(requests: Sent[]): number {
  return new Set(requests.map(({ body }) => body.request_id)).size;
}

test("a refusal names the holder and the time to retry", async (t) => {
  const world = new World(t);
  world.rule = always("acquire", held({ holder: "bob", token: 4 }));
  const error = { name: "NotAcquired", code: "held", holder: "bob", retryAfterMs: 1234 };
  await assert.rejects(world.settle(world.client.acquire("job")), error);
  assert.equal(await world.settle(world.client.tryAcquire("job")), null);
  await world.advance(10_000);
  assert.deepEqual(world.of("requests"), [], "a plain refusal leaves nothing to look up");
});

test("a grant without a generation is refused", async (t) => {
  const world = new World(t);
  world.rule = (r) => (r.op === "acquire" ? { body: { ...r.body, token: 9 } } : undefined);
  await assert.rejects(world.settle(world.client.acquire("job")), OutcomeUnknown);
});

test("a grant that ends before its first renewal is not returned", async (t) => {
  const world = new World(t);
  const renew = inTurn("renew", problem(410, "lease_lost"), problem(410, "lease_lost"));
  world.rule = (r) => (r.op === "acquire" ? { ...world.success(r), delayMs: 2000 } : renew(r));
  await assert.rejects(world.settle(world.client.acquire("job")), LeaseLost);
  const lease = await world.settle(world.client.acquire("job", { waitMs: 60_000 }));
  assert.equal(lease.state, "held");
  assert.equal(requestIds(world.of("acquire")), 3, "the wait continues with a new request ID");
});

for (const outcome of ["granted", "queued"]) {
  test(`an outage after a wait that was ${outcome} is not Unavailable`, async (t) => {
    const world = new World(t);
    world.rule = (r) => {
      if (world.now > 0) return "refuse";
      const answer = outcome === "granted" ? world.success(r) : problem(503, "no_leader");
      return r.op === "acquire" ? { ...answer, delayMs: 1500 } : undefined;
    };
    const lease = world.client.acquire("job", { waitMs: 2000 });
    await assert.rejects(world.settle(lease), OutcomeUnknown);
  });
}

test("a wait without limit outlasts an outage and a full queue, and reports both", async (t) => {
  const world = new World(t);
  world.rule = () => "refuse";
  const lease = world.client.acquire("job", { waitMs: Infinity });
  await world.advance(60_000);
  assert.ok(world.sent.splice(0).length < 750, "the client must back off");
  world.rule = always("acquire", problem(429, "too_many_waiters"));
  await world.advance(60_000);
  world.rule = () => undefined;
  (await world.settle(lease)).check();
  const codes = world.reports.map(({ code }) => code);
  assert.deepEqual([...new Set(codes)], ["unavailable", "too_many_waiters"]);
  assert.ok(codes.length <= 25 && world.of("acquire").length < 250, "the client must back off");
});

test("a wait with a limit fails at a full queue", async (t) => {
  const world = new World(t);
  world.rule = always("acquire", problem(429, "too_many_waiters"));
  await assert.rejects(world.settle(world.client.acquire("job", { waitMs: 9000 })), NotAcquired);
});

test("a long wait overlaps its connections, also if one of them fails", async (t) => {
  const world = new World(t, { maxRequestWaitMs: 20_000 });
  world.rule = queue(inTurn("acquire", "silence", "silence", "refuse"));
  void world.client.acquire("job", { waitMs: 45_000 });
  await world.advance(40_000);
  const sent = world.of("acquire");
  const seconds = (ms = NaN) => Math.round(ms / 1000);
  assert.deepEqual(
    sent.map(({ at, closedAt, body }) => [at, body.wait_ms as number, closedAt].map(seconds)),
    [
      [0, 20, 20],
      [15, 20, 35],
      [30, 15, NaN],
      [30, 15, NaN],
    ],
  );
  assert.equal(requestIds(sent), 1);
});

for (const count of [1, 200]) {
  test(`${count} healthy waiters only look their requests up, in turn`, async (t) => {
    const world = new World(t);
    world.rule = queue();
    startWaiters(world, count);
    await world.advance(21_000);
    const lookups = world.of("requests");
    assert.equal(world.sent.length, count + lookups.length);
    assert.equal(new Set(lookups.map(({ query }) => query.get("name"))).size, count);
    assert.equal(lookups.length, count === 1 ? 11 : 208);
    assert.ok(lookups.every(({ query }) => query.get("consistency") === "stale"));
    assert.ok(world.sent.every(({ closedAt }) => closedAt === undefined));
  });

  for (const servers of ["a:1,b:1,c:1", "balancer:1"]) {
    test(`${count} waiters at ${servers} follow a frozen leader's successor in time`, async (t) => {
      const world = new World(t, { servers });
      world.rule = queue();
      startWaiters(world, count);
      await world.advance(2400);
      const older = world.sent.splice(0).filter(({ op }) => op === "acquire");
      world.leader = "c";
      world.rule = queue((r) => {
        if (r.host === "a") return "silence";
        return r.op === "requests" ? queued(r, "2") : undefined;
      });
      await world.advance(2500);
      assert.equal(requestIds(world.of("acquire")), count);
      const overlaps = older.every(({ closedAt }) => closedAt === undefined);
      assert.ok(overlaps || servers !== "balancer:1", "the copies must overlap");
      await world.advance(30_000);
      assert.equal(world.of("acquire").length, count);
      assert.equal(requestIds([...older, ...world.of("acquire")]), count);
      assert.ok(older.every(({ closedAt }) => closedAt !== undefined));
    });
  }
}

for (const state of ["unknown", "granted", "ended"]) {
  test(`a wait at a dead connection or frozen follower is repeated if it is ${state}`, async (t) => {
    const world = new World(t, { servers: "balancer:1" });
    const body = state === "unknown" ? [] : [{ name: "job", holder: "me", state, token: 99 }];
    const first = inTurn("acquire", "silence");
    world.rule = (r) => (r.op === "requests" ? { body } : first(r));
    const lease = await world.settle(world.client.acquire("job", { waitMs: 60_000 }));
    assert.notEqual(lease.token, 99, "a grant must not come from a lookup");
    assert.ok(world.now <= 2300, `the acquire took ${world.now} ms`);
    assert.equal(requestIds(world.of("acquire")), 1);
  });
}

for (const delayMs of [500, 1900]) {
  test(`a leader that takes ${delayMs} ms to queue and to respond gets no further copy`, async (t) => {
    const world = new World(t);
    world.rule = queue((r) => {
      if (r.op !== "requests") return undefined;
      return { ...queued(r), delayMs, ...(r.at < delayMs && { body: [] }) };
    });
    startWaiters(world, 3);
    await world.advance(60_000);
    assert.equal(world.of("acquire").length, 3);
  });
}

test("after a needless doubt, the older copy keeps the position and gets the grant", async (t) => {
  const world = new World(t, { servers: "balancer:1" });
  world.rule = (r) => {
    if (r.op !== "acquire") return undefined;
    if (r.at === 0) return { ...world.success(r), delayMs: 6000 };
    return r.at < 3000 ? "refuse" : "silence";
  };
  await world.settle(world.client.acquire("job", { waitMs: 60_000 }));
  assert.equal(world.now, 6000);
  assert.notEqual(world.of("acquire").at(-1)?.closedAt, undefined);
});

test("a copy that is sent after a doubt follows a redirect", async (t) => {
  const world = new World(t, { servers: "balancer:1" });
  const redirect = { ...problem(307, "not_leader"), headers: { location: "http://a:1/" } };
  world.rule = inTurn("acquire", "silence", redirect);
  await world.settle(world.client.acquire("job", { waitMs: 60_000 }));
  assert.deepEqual([world.of("acquire")[2]?.host, world.now], ["a", 2300]);
});

test("waits leave a silent server within 4 s", async (t) => {
  const world = new World(t);
  world.rule = queue();
  const leases = ["x", "y"].map((name) => world.client.acquire(name, { waitMs: 60_000 }));
  await world.advance(2400);
  world.rule = ({ host }) => (host === "a" ? "silence" : undefined);
  await world.settle(Promise.all(leases));
  assert.ok(world.now <= 6400, `the waits left at ${world.now} ms`);
});

for (const [what, fate] of Object.entries({
  "meets overload": problem(503, "overloaded"),
  "is refused": problem(403, "forbidden"),
  "is blocked by a proxy": { status: 403, headers: { "x-leasehold-cluster": undefined } },
} as const)) {
  test(`a waiter keeps its only copy if the lookup ${what}`, async (t) => {
    const world = new World(t, { servers: "a:1" });
    world.rule = queue(always("requests", fate));
    startWaiters(world, 1);
    await world.advance(30_000);
    assert.deepEqual(
      world.of("acquire").map(({ closedAt }) => closedAt),
      [undefined],
    );
    assert.ok(world.of("requests").length > 5 && world.of("requests").length < 150);
  });
}

test("a node that is not ready raises no doubt", async (t) => {
  const world = new World(t, { servers: "a:1" });
  const fates = { acquire: "silence", readyz: problem(503, "no_leader") } as const;
  world.rule = ({ op }) => fates[op as keyof typeof fates];
  startWaiters(world, 1);
  await world.advance(30_000);
  assert.equal(world.of("acquire").length, 1);
  assert.ok(world.of("readyz").length > 0);
});

test("a wait at a gateway stays open while the nodes are silent", async (t) => {
  const world = new World(t, { servers: "a:1" });
  world.rule = queue(always("requests", { body: [], headers: { "x-leasehold-gateway": "true" } }));
  startWaiters(world, 1);
  await world.advance(1000);
  world.rule = queue(always("requests", "silence"));
  await world.advance(30_000);
  assert.equal(world.of("acquire").length, 1);
});

test("a proxy that blocks lookups does not hide a frozen node", async (t) => {
  const world = new World(t, { servers: "a:1" });
  const blocked = { status: 403, headers: { "x-leasehold-cluster": undefined } };
  world.rule = ({ op }) => (op === "requests" ? blocked : "silence");
  startWaiters(world, 1);
  await world.advance(3000);
  assert.equal(world.of("acquire").length, 2, "the wait was not sent again");
});

test("a wait at a frozen cluster is reported, and its outcome is unknown", async (t) => {
  const world = new World(t);
  world.rule = queue();
  const waits = ["x", "y"].map((name) => world.client.acquire(name, { waitMs: 20_000 }));
  await world.advance(1000);
  world.rule = () => "silence";
  await world.advance(19_000);
  const reported = world.reports.map(({ message }) => message.split(":")[0]);
  assert.deepEqual(new Set(reported), new Set(["wait for x", "wait for y"]));
  for (const result of await world.settle(Promise.allSettled(waits))) {
    assert.ok(result.status === "rejected" && result.reason instanceof OutcomeUnknown);
    assert.ok(!(result.reason instanceof Unavailable));
  }
  assert.equal(world.now, 30_000);
});

test("a refusal at the end of an extended wait is the error of the call", async (t) => {
  const world = new World(t, { maxRequestWaitMs: 20_000 });
  world.rule = queue(inTurn("acquire", "silence", "silence", problem(401, "unauthenticated")));
  await assert.rejects(world.settle(world.client.acquire("job", { waitMs: Infinity })), Denied);
});

test("a blocked event loop does not cost a wait its position", async (t) => {
  const world = new World(t, { servers: "a:1" });
  world.rule = queue(inTurn("requests", undefined, "silence"));
  void world.client.acquire("job", { waitMs: 60_000 });
  await world.advance(2500);
  world.now += 3000;
  await world.advance(10_000);
  assert.deepEqual(
    world.of("acquire").map(({ closedAt }) => closedAt),
    [undefined],
  );
});

test("a cancelled acquire is looked up until its late grant is released", async (t) => {
  const world = new World(t);
  const cancel = new AbortController();
  world.rule = always("acquire", "silence");
  const lease = world.client.acquire("job", { waitMs: 60_000, signal: cancel.signal });
  await world.advance(100);
  cancel.abort("enough");
  await assert.rejects(world.settle(lease), (reason) => reason === "enough");
  await world.advance(5000);
  world.rule = always("requests", { body: [{ name: "job", holder: "me", token: 9 }] });
  await world.advance(10_000);
  assert.deepEqual(
    world.of("release").map(({ body }) => body.token),
    [9],
  );
  assert.equal(world.of("acquire").length, 1);
});

test("an acquire releases the grant of an abandoned call that is in its way", async (t) => {
  const world = new World(t, { timeoutMs: 1000 });
  world.rule = always("acquire", "silence");
  await assert.rejects(world.settle(world.client.acquire("job")));
  const request_id = world.of("acquire")[0]?.body.request_id;
  world.rule = inTurn("acquire", held({ holder: "me", token: 9, request_id }));
  (await world.settle(world.client.acquire("job"))).check();
  assert.deepEqual(
    world.of("release").map(({ body }) => body.token),
    [9],
  );
});

test("a reclaim names the token, and first ends the client's own lease", async (t) => {
  const world = new World(t);
  const older = await world.settle(world.client.acquire("job"));
  const steps: unknown[] = [];
  world.rule = ({ body }) => {
    steps.push([body.reclaim, body.reclaim_token, older.state]);
    return body.reclaim ? undefined : held({ holder: "me", token: older.token });
  };
  (await world.settle(world.client.acquire("job", { reclaim: true }))).check();
  assert.deepEqual(steps, [
    [undefined, undefined, "held"],
    [true, older.token, "lost"],
  ]);
});

test("a reclaim of another holder's lease waits in the queue", async (t) => {
  const world = new World(t);
  world.rule = inTurn("acquire", held({ holder: "bob", token: 4 }));
  await world.settle(world.client.acquire("job", { reclaim: true, waitMs: 5000 }));
  const steps = world.of("acquire").map(({ body }) => [body.reclaim, body.wait_ms]);
  assert.deepEqual(steps, [
    [undefined, undefined],
    [undefined, 5000],
  ]);
});

test("of two grants for one name, the older is lost even if it arrives later", async (t) => {
  const world = new World(t);
  world.rule = (r) => (r.body.value === "old" ? { ...world.success(r), delayMs: 100 } : undefined);
  const older = world.client.acquire("job", { value: "old" });
  const newer = await world.settle(world.client.acquire("job"));
  await assert.rejects(world.settle(older), LeaseLost);
  newer.check();
});

test("a grant that this client has reclaimed is not returned when it arrives late", async (t) => {
  const world = new World(t);
  world.rule = (r) => (r.op === "acquire" ? { ...world.success(r), delayMs: 500 } : undefined);
  const late = world.client.acquire("job");
  await world.advance(10);
  const request_id = world.of("acquire")[0]?.body.request_id;
  world.rule = inTurn("acquire", held({ holder: "me", token: 4, request_id }));
  world.success({ ...world.sent[0], op: "requests" } as Sent); // another log entry precedes the reclaim
  const newer = await world.settle(world.client.acquire("job", { reclaim: true }));
  await world.settle(newer.release()); // from now on, anyone can get the lease
  await assert.rejects(world.settle(late), { name: "LeaseLost", code: "reclaimed" });
});

test("a call reclaims one grant, and not the grant of a later process", async (t) => {
  const world = new World(t);
  const [older, later] = [held({ holder: "me", token: 4 }), held({ holder: "me", token: 9 })];
  world.rule = inTurn("acquire", older, later);
  await assert.rejects(world.settle(world.client.acquire("job", { reclaim: true })), NotAcquired);

  // Here the later process reclaims the grant of this call before the call has seen it.
  const fates = [older, problem(410, "request_ended"), later];
  world.rule = ({ body }) => (body.wait_ms ? undefined : fates.shift());
  await world.settle(world.client.acquire("job", { reclaim: true, waitMs: 60_000 }));
  assert.ok(world.of("acquire").every(({ body }) => body.reclaim_token !== 9));
});

test("a client that is closed at the loss of an older lease adopts no new lease", async (t) => {
  const world = new World(t);
  const older = await world.settle(world.client.acquire("job"));
  older.signal.addEventListener("abort", () => void world.client.close());
  await assert.rejects(world.settle(world.client.acquire("job")), { code: "closed" });
  await world.settle(world.client.close());
  assert.equal(world.of("release").length, 1);
});

test("a refusal after a grant or a lost response leaves the outcome unknown", async (t) => {
  const world = new World(t);
  const acquire = () => world.settle(world.client.acquire("job", { waitMs: 5000 }));
  const denied = problem(401, "unauthenticated");
  world.rule = inTurn("acquire", "reset", denied);
  await assert.rejects(acquire(), OutcomeUnknown);
  world.rule = (r) => (r.op === "acquire" ? { ...world.success(r), delayMs: 2000 } : denied);
  await assert.rejects(acquire(), OutcomeUnknown);

  const redirect = { ...problem(307, "not_leader"), headers: { location: "http://b:1/" } };
  world.rule = inTurn("acquire", redirect, denied);
  await assert.rejects(world.settle(world.client.acquire("other", { waitMs: 5000 })), Denied);
});

const leftovers = {
  "an acquire that was not confirmed": (world: World) => {
    world.rule = (r) =>
      world.now > 0 ? "refuse" : { ...world.success(r), delayMs: r.op === "acquire" ? 2000 : 0 };
    return assert.rejects(world.client.acquire("job"), OutcomeUnknown);
  },
  "a release that reached no server": (world: World) => {
    world.rule = always("release", "refuse");
    return world.client.withLease("job", () => undefined);
  },
};

for (const [what, leave] of Object.entries(leftovers)) {
  for (const waitMs of [0, 60_000]) {
    test(`long after ${what}, its grant does not block a wait of ${waitMs} ms`, async (t) => {
      const world = new World(t);
      await world.settle(leave(world));
      await world.advance(120_000);
      const own = held({
        holder: "me",
        token: 4,
        request_id: world.of("acquire")[0]?.body.request_id,
      });
      let released = false;
      world.rule = ({ op, body }) => {
        released ||= op === "release" && body.token === 4;
        if (op !== "acquire" || released) return undefined;
        return body.wait_ms ? "silence" : own;
      };
      (await world.settle(world.client.acquire("job", { waitMs }))).check();
    });
  }
}

test("a reclaim with slots spares the client's exclusive lease", async (t) => {
  const world = new World(t);
  const writer = await world.settle(world.client.acquire("job"));
  world.rule = ({ op }) =>
    op === "leases" ? { body: { leases: [] } } : held({ holder: "me", token: writer.token });
  const reader = world.client.acquire("job", { slots: 2, reclaim: true });
  await assert.rejects(world.settle(reader), NotAcquired);
  assert.equal(writer.state, "held");
  assert.ok(world.of("acquire").every(({ body }) => !body.reclaim));
});

test("a reclaim of an abandoned slot spares the slot that is in use", async (t) => {
  const world = new World(t);
  const acquire = (name: string, reclaim = false) => {
    const others = world.rule;
    world.rule = (r) =>
      r.op === "acquire" ? world.success({ ...r, body: { ...r.body, name } }) : others(r);
    return world.settle(world.client.acquire("job", { slots: 2, reclaim }));
  };
  const [abandoned, kept] = [await acquire("job~1"), await acquire("job~2")];
  world.rule = always("release", problem(403, "forbidden"));
  await world.settle(abandoned.release());

  const leases = [abandoned, kept].map(({ name, token }) => ({ name, token, holder: "me" }));
  world.rule = ({ op }) => {
    if (op === "release") leases.shift();
    if (op === "requests") return { body: [{ ...leases[0], state: "granted" }] };
    const page = { leases: leases.map((lease) => ({ ...lease, state: "held" })) };
    return op === "leases" ? { body: page } : undefined;
  };
  await acquire("job~1", true);
  assert.equal(kept.state, "held");
  assert.equal(world.of("acquire").at(-1)?.body.reclaim_token, abandoned.token);
});

for (const waitMs of [120_000, Infinity]) {
  test(`a reclaim of a slot outlasts an outage during a wait of ${waitMs} ms`, async (t) => {
    const world = new World(t);
    const slot = { name: "job~1", state: "held", holder: "me", token: 7 };
    world.rule = (request) => {
      if (world.now < 30_000) return "refuse";
      if (request.op === "leases") return { body: { leases: [slot], index: 8 } };
      return world.success({ ...request, body: { ...request.body, name: slot.name, token: 9 } });
    };
    await world.settle(world.client.acquire("job", { slots: 3, reclaim: true, waitMs }));
    const reclaimed = world.of("acquire").map(({ body }) => body.reclaim_token);
    assert.deepEqual(reclaimed, [7]);
  });
}

for (const fate of ["silence", "reset"] as const) {
  test(`a copy whose check fails (${fate}) overlaps with the next copy`, async (t) => {
    const world = new World(t, { servers: "balancer:1" });
    world.rule = queue(inTurn("requests", undefined, fate));
    world.client.acquire("job", { waitMs: 60_000 }).catch(() => undefined);
    await world.advance(30_000);
    const [first, second] = world.of("acquire");
    assert.ok(first?.closedAt && second && !second.closedAt, "only the second copy must be open");
    assert.ok(first.closedAt - second.at > 4900, `the first copy ended at ${first.closedAt} ms`);
  });
}

test("a grant on an older copy is confirmed at the server of that copy", async (t) => {
  const world = new World(t);
  await world.settle(world.client.acquire("first", { ttlMs: 3_600_000 }));
  world.rule = (request) => {
    if (request.host !== "a" || request.op === "requests") return "silence";
    return { ...world.success(request), delayMs: Math.max(4000 - world.now, 0) };
  };
  await world.settle(world.client.acquire("job", { waitMs: 60_000 }));
  const hosts = (op: string) => world.of(op).map(({ host }) => host);
  assert.ok(hosts("acquire").includes("b"), "the wait has not moved to the next server");
  assert.deepEqual(hosts("renew"), ["a"]);
});

test("checks that fail quickly do not accumulate connections", async (t) => {
  const world = new World(t, { servers: "balancer:1" });
  world.rule = ({ op }) => (op === "requests" ? "reset" : "silence");
  world.client.acquire("job", { waitMs: 60_000 }).catch(() => undefined);
  await world.advance(10_000);
  const copies = world.of("acquire");
  assert.ok(copies.length > 5, `only ${copies.length} copies were sent`);
  assert.ok(copies.filter((copy) => !copy.closedAt).length <= 1, "older copies are still open");
});
