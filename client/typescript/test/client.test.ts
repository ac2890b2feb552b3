import assert from "node:assert/strict";
import { getEventListeners, once } from "node:events";
import { test } from "node:test";
import { type Client, type Lease, LeaseLost, NotAcquired, OutcomeUnknown } from "../src/index.js";
import { always, inTurn, problem, World } from "./fake.js";

const pause = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms));

test("withLease holds the lease until the work has settled, despite the signal", async (t) => {
  const world = new World(t);
  const cancel = new AbortController();
  const result = world.client.withLease("job", { signal: cancel.signal }, async (lease) => {
    cancel.abort();
    await pause(30_000);
    return lease.state;
  });
  assert.equal(await world.settle(result), "held");
  assert.deepEqual(
    world.of("release").map(({ at }) => at),
    [30_000],
  );
});

test("withLease rejects with the loss, unless the work threw something else", async (t) => {
  const world = new World(t);
  const losing = (end: (signal: AbortSignal) => unknown) =>
    world.settle(
      world.client.withLease("job", {}, (lease) => {
        world.now += 10_000;
        return end(lease.signal);
      }),
    );
  await assert.rejects(
    losing(() => "a result"),
    LeaseLost,
  );
  await assert.rejects(
    losing((signal) => once(new EventTarget(), "never", { signal })),
    LeaseLost,
  );
  await assert.rejects(
    losing(() => Promise.reject(new RangeError())),
    RangeError,
  );
});

test("withLeases acquires in sorted order, and releases after a refusal", async (t) => {
  const world = new World(t);
  const names = (op: string) => world.of(op).map(({ body }) => body.name);
  const result = world.client.withLeases(["b", "a"], ([b, a]) => b.name + a.name);
  assert.equal(await world.settle(result), "ba");
  world.rule = inTurn("acquire", undefined, problem(409, "held"));
  const refused = world.client.withLeases(["d", "c"], {}, () => assert.fail());
  await assert.rejects(world.settle(refused), NotAcquired);
  assert.deepEqual(names("acquire"), ["a", "b", "c", "d"]);
  assert.deepEqual(names("release").sort(), ["a", "b", "c"]);
});

test("withLeases stops waiting when an earlier lease is lost", async (t) => {
  const world = new World(t);
  world.rule = ({ op, body }) => (op === "renew-many" || body.name === "b" ? "silence" : undefined);
  const result = world.client.withLeases(["a", "b"], { waitMs: Infinity }, () => assert.fail());
  await assert.rejects(world.settle(result), LeaseLost);
});

test("work does not begin if a lease was lost while the event loop was blocked", async (t) => {
  const world = new World(t);
  world.rule = ({ op, body }) => {
    if (op === "acquire" && body.name === "b") world.now += 9600;
    return undefined;
  };
  const result = world.client.withLeases(["a", "b"], {}, () => assert.fail());
  await assert.rejects(world.settle(result), LeaseLost);
});

test("elect campaigns again after a loss, and resolves after its signal", async (t) => {
  const world = new World(t);
  const cancel = new AbortController();
  const ends: string[] = [];
  world.rule = always("renew-many", "refuse");
  const elect = world.client.elect("job", { signal: cancel.signal }, async (lease, signal) => {
    if (ends.length > 0) setTimeout(() => cancel.abort(), 100);
    await once(signal, "abort");
    ends.push(lease.state);
    signal.throwIfAborted();
  });
  await world.settle(elect);
  assert.deepEqual(ends, ["lost", "held"]);
  assert.deepEqual(
    world.reports.map(({ code }) => code),
    ["unavailable", "unavailable", "deadline_passed"],
  );
});

test("elect pauses between short terms, and ends with an error of lead", async (t) => {
  const world = new World(t);
  const failure = new LeaseLost("lease_lost", "some other lease is lost");
  const elect = world.client.elect("job", () => {
    if (world.now > 10_000) throw failure;
  });
  await assert.rejects(world.settle(elect), failure);
  assert.ok(world.of("acquire").length < 50);
  assert.equal(world.of("release").length, world.of("acquire").length);
});

for (const [what, rule] of [
  ["its signal has reported a loss", always("renew-many", "silence")],
  ["a loss that only the release reveals", always("release", problem(410, "lease_lost"))],
  ["a cancellation", () => undefined],
] as const) {
  test(`elect reports any error that lead throws after ${what}`, async (t) => {
    const world = new World(t);
    const cancel = new AbortController();
    const failure = new RangeError("the error of some library");
    let terms = 0;
    world.rule = rule;
    const elect = world.client.elect("job", { signal: cancel.signal }, async () => {
      if (++terms === 2 || what === "a cancellation") cancel.abort();
      if (terms === 2) return;
      await pause(20_000);
      throw failure;
    });
    await world.settle(elect);
    const lost = what !== "a cancellation";
    assert.equal(terms, lost ? 2 : 1);
    assert.equal(world.reports.filter(({ cause }) => cause === failure).length, 1);
    assert.equal(world.reports.filter((each) => each instanceof LeaseLost).length, Number(lost));
  });
}

test("withLeases is not Unavailable after it has acquired one of its leases", async (t) => {
  const world = new World(t);
  world.rule = ({ op, body }) => (body.name === "b" || op === "release" ? "refuse" : undefined);
  const result = world.client.withLeases(["a", "b"], () => assert.fail());
  await assert.rejects(world.settle(result), OutcomeUnknown);
});

/** The forms of a scoped lease, which have the same guarantees. */
const scopes: Record<
  string,
  (client: Client, work: (lease: Lease) => unknown) => Promise<unknown>
> = {
  withLease: (client, work) => client.withLease("job", work),
  async "await using"(client, work) {
    await using lease = await client.acquire("job");
    await work(lease);
  },
};

for (const [form, hold] of Object.entries(scopes)) {
  for (const [workMs, releases] of [
    [2000, [2000]],
    [20_000, []], // longer than timeoutMs, so the lease expires
  ] as const) {
    test(`close releases no lease while ${form} works for ${workMs} ms`, async (t) => {
      const world = new World(t);
      const work = hold(world.client, async (lease) => {
        await once(lease.signal, "abort");
        await pause(workMs);
      });
      const lost = assert.rejects(work, { name: "LeaseLost", code: "closed" });
      await world.advance(0);
      await world.settle(world.client.close());
      assert.equal(world.now, Math.min(workMs, 10_000));
      await world.settle(lost);
      assert.deepEqual(
        world.of("release").map(({ at }) => at),
        releases,
      );
    });
  }
}

test("a block that begins after close has released its lease ends with LeaseLost", async (t) => {
  const world = new World(t);
  const lease = await world.settle(world.client.acquire("job"));
  await world.settle(world.client.close());
  await lease.release();
  await assert.rejects(Promise.resolve(lease[Symbol.asyncDispose]()), { code: "closed" });
});

test("close is bounded if no server responds, and later calls fail", async (t) => {
  const world = new World(t);
  const { client } = world;
  const names = Array.from({ length: 200 }, (_, i) => `job/${i}`);
  const leases = await world.settle(Promise.all(names.map((name) => client.acquire(name))));
  world.rule = () => "silence";
  const closed = client.close();
  assert.ok(leases.every(({ state }) => state === "released"));
  await world.settle(closed);
  assert.equal(world.now, 10_000);
  await world.advance(0);
  assert.equal(world.of("release").filter(({ at }) => at === 0).length, 64);
  assert.equal(world.reports.filter(({ message }) => message.includes("will expire")).length, 200);

  const sent = world.sent.length;
  for (const call of [client.acquire("a"), client.get("a"), client.watch().next()]) {
    await assert.rejects(call, { code: "closed" });
  }
  await world.advance(60_000);
  assert.equal(world.sent.length, sent);
});

test("close waits for two lookups of an acquire that it has cancelled", async (t) => {
  const world = new World(t);
  world.rule = always("acquire", "silence");
  const waiting = assert.rejects(world.client.acquire("job", { waitMs: 9000 }), { code: "closed" });
  await world.advance(0);
  await world.settle(world.client.close());
  await waiting;
  assert.deepEqual(
    world.of("requests").map(({ at }) => at),
    [150, 300],
  );
});

test("elect reclaims only in its first campaign", async (t) => {
  const world = new World(t);
  const held = problem(409, "held", { lease: { holder: "me", token: 4 } });
  world.rule = ({ op, body }) => {
    if (op !== "acquire" || body.reclaim) return undefined;
    return body.wait_ms ? "silence" : held;
  };
  let terms = 0;
  void world.client.elect("job", { reclaim: true }, () => terms++);
  await world.advance(10_000);
  assert.equal(terms, 1, "two processes with one holder would take the lease from each other");
});

test("withLeases keeps the order that the names had when it was called", async (t) => {
  const world = new World(t);
  const names = ["b", "a"];
  const result = world.client.withLeases(names, {}, (leases) => leases.map(({ name }) => name));
  names.length = 0;
  assert.deepEqual(await world.settle(result), ["b", "a"]);
});

test("a call leaves no listener on its signal", async (t) => {
  const world = new World(t);
  const { signal } = new AbortController();
  await world.settle(world.client.withLease("job", { signal }, () => undefined));
  assert.deepEqual(getEventListeners(signal, "abort"), []);
});

test("close waits while a cancelled acquire keeps its position, as after a failover", async (t) => {
  const world = new World(t);
  world.rule = ({ op }) => {
    if (op === "acquire") return "silence";
    const known = world.now < 4000 ? { state: "queued", token: 0 } : { state: "held", token: 9 };
    return op === "requests" ? { body: [{ name: "job", holder: "me", ...known }] } : undefined;
  };
  const waiting = assert.rejects(world.client.acquire("job", { waitMs: 9000 }), { code: "closed" });
  await world.advance(0);
  await world.settle(world.client.close());
  await waiting;
  assert.deepEqual(
    world.of("release").map(({ body }) => body.token),
    [9],
  );
});

test("a cancelled acquire that stays in the queue is reported", async (t) => {
  const world = new World(t);
  const queued = { body: [{ name: "job", holder: "me", state: "queued", token: 0 }] };
  world.rule = ({ op }) => ({ acquire: "silence" as const, requests: queued })[op];
  const waiting = assert.rejects(world.client.acquire("job", { waitMs: 9000 }), { code: "closed" });
  await world.advance(0);
  await world.settle(world.client.close());
  await waiting;
  assert.match(world.reports.join(), /still in the queue/);
});

test("close does not interrupt the release of a grant that a late lookup has found", async (t) => {
  const world = new World(t);
  world.rule = always("acquire", "silence");
  const cancel = new AbortController();
  const waiting = assert.rejects(world.client.acquire("job", { signal: cancel.signal }));
  await world.advance(0);
  cancel.abort();
  await world.advance(500);
  const granted = { body: [{ name: "job", holder: "me", state: "held", token: 9 }] };
  world.rule = ({ op }) => (op === "requests" ? granted : "refuse");
  await world.advance(1000, () => world.of("release").length > 0);
  const refused = world.of("release").length;
  world.rule = () => undefined;
  await world.settle(world.client.close());
  await waiting;
  assert.equal(world.of("release").length, refused + 1);
});

test("a listener that closes the client at the end of a lease does not stop its release", async (t) => {
  const world = new World(t);
  const lease = await world.settle(world.client.acquire("job"));
  lease.signal.addEventListener("abort", () => void world.client.close());
  await world.settle(world.client.close());
  assert.equal(world.of("release").length, 1);
});
