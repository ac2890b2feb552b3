// The only listed server, e:1, is not among the members a:1, b:1 and c:1.

import assert from "node:assert/strict";
import { test, type TestContext } from "node:test";
import { Denied, Unavailable } from "../src/index.js";
import { type Fate, problem, World } from "./fake.js";

const requiresTls = problem(400, "tls_required");
const nonMembers: Record<string, Fate> = {
  silent: "silence",
  broken: "reset",
  "a stranger": { headers: { "x-leasehold-cluster": undefined } },
  "in another cluster": { headers: { "x-leasehold-cluster": "D" } },
  "in another life": { headers: { "x-leasehold-life": "L" } },
};
const heartbeat = (leader: string) => `event: heartbeat\ndata: {"since":1,"leader":${leader}}\n\n`;
const redirectToB = { ...problem(307, "not_leader"), headers: { location: "http://b:1/" } };

class Layout extends World {
  /** What has replaced the server at a host. */
  hosts: Record<string, Fate> = {};

  constructor(t: TestContext, servers = "e:1") {
    super(t, { servers });
    this.members = "a:1,b:1,c:1";
    const lease = { body: { name: "job", state: "free" } };
    this.rule = ({ host, op }) => this.hosts[host] ?? (op === "leases" ? lease : undefined);
  }

  /** Replaces servers, and forgets the earlier requests. */
  put(hosts: Record<string, Fate>): void {
    this.hosts = hosts;
    this.sent.length = 0;
  }

  read(): Promise<unknown> {
    return this.settle(this.client.get("job"));
  }

  /** Only a request for /livez lacks the key. */
  keysAt(host: string): number {
    return this.sent.filter((each) => each.host === host && each.op !== "livez").length;
  }
}

for (const [kind, fate] of Object.entries({ ...nonMembers, dead: "refuse" as const })) {
  if (kind === "in another life") continue; // the listed servers decide about a restore
  test(`a holder survives if its only server is ${kind}`, async (t) => {
    const world = new Layout(t);
    const lease = await world.settle(world.client.acquire("job"));
    world.put({ e: fate });
    await world.advance(30_000);
    lease.check();
  });
}

test("a call leaves its only server when it is late", async (t) => {
  const world = new Layout(t);
  await world.read();
  world.put({ e: "silence" });
  const begun = world.now;
  await world.read();
  assert.ok(world.now - begun < 500, `the call took ${world.now - begun} ms`);
});

test("a spare loses the key when its stream ends", async (t) => {
  const world = new Layout(t);
  await world.read();
  world.put({
    e: "refuse",
    a: "refuse",
    b: { stream: ["event: heartbeat\ndata: {}\n\n"] },
    c: "refuse",
  });
  const { rule } = world;
  // The stream is invalid, and later probes fail.
  world.rule = (r) => {
    if (r.op !== "livez" || r.host !== "b") return rule(r);
    return world.keysAt("b") ? "silence" : {};
  };
  world.client
    .watch()
    .next()
    .catch(() => undefined);
  await world.advance(10_000);
  assert.equal(world.keysAt("b"), 1);
});

test("a holder survives lost probes", async (t) => {
  const world = new Layout(t);
  const lease = await world.settle(world.client.acquire("job", { ttlMs: 1500 }));
  world.put({ e: "refuse", a: "silence", b: "silence", c: "silence" });
  await world.advance(700);
  assert.ok(world.of("livez").length > 0);
  world.put({ e: "refuse" });
  await world.advance(5000);
  lease.check();
});

test("a silent spare loses the key even if calls end before their attempts", async (t) => {
  const world = new Layout(t);
  await world.read();
  world.put({ e: "refuse", a: "refuse", c: "refuse" });
  await world.read();
  world.put({ ...world.hosts, b: "silence" });
  for (let i = 0; i < 3; i++) {
    const caller = new AbortController();
    setTimeout(() => caller.abort(), 2500);
    await assert.rejects(world.settle(world.client.get("job", { signal: caller.signal })));
  }
  assert.equal(world.keysAt("b"), 1);
});

test("a waiter leaves an address that a stranger has taken", async (t) => {
  const world = new Layout(t);
  world.rule = ({ host, op, at }) => {
    if (host !== "b") return at === 0 ? redirectToB : undefined;
    if (op === "acquire") return "silence"; // the connection outlives the node
    return nonMembers["a stranger"];
  };
  await world.settle(world.client.acquire("job", { waitMs: 30_000 }));
  assert.equal(world.keysAt("b"), 2); // the acquire and the first check
});

test("a waiter stays behind a proxy that blocks all checks", async (t) => {
  const world = new Layout(t);
  world.rule = ({ host, op }) => {
    if (host !== "b") return op === "acquire" ? redirectToB : undefined;
    return op === "acquire" ? "silence" : nonMembers["a stranger"];
  };
  world.client.acquire("job", { waitMs: 60_000 }).catch(() => undefined);
  await world.advance(30_000);
  const waits = world.of("acquire").filter(({ host }) => host === "b");
  assert.deepEqual(
    waits.map(({ closedAt }) => closedAt),
    [undefined],
  );
  assert.ok(world.of("acquire").length <= 5, `${world.of("acquire").length} acquires were sent`);
});

test("spares get nothing while the listed server serves", async (t) => {
  const world = new Layout(t);
  await world.settle(world.client.acquire("job"));
  await world.advance(60_000);
  assert.ok(world.sent.every(({ host }) => host === "e"));
});

test("the members that a gateway names are not spares", async (t) => {
  const world = new Layout(t);
  world.rule = (r) => ({ ...world.success(r), headers: { "x-leasehold-gateway": "true" } });
  await world.settle(world.client.acquire("job"));
  world.rule = () => "refuse";
  await world.advance(10_000);
  assert.ok(world.sent.every(({ host }) => host === "e"));
});

for (const [kind, fate] of Object.entries({ ...nonMembers, "behind TLS": requiresTls })) {
  test(`a spare that is ${kind} gets only rare probes without the key`, async (t) => {
    const world = new Layout(t);
    await world.read();
    world.put({ e: "refuse", a: "refuse", b: fate, c: "refuse" });
    await assert.rejects(world.read(), Unavailable);
    await world.advance(60_000); // an idle client sends nothing
    const probes = world.sent.filter(({ host }) => host === "b").length;
    assert.equal(world.keysAt("b"), 0);
    assert.ok(probes >= 2 && probes <= 11, `${probes} probes were sent`);
  });
}

for (const [kind, fate] of Object.entries({ ...nonMembers, "TLS-only": requiresTls })) {
  test(`a spare that becomes ${kind} loses the key at its first failure`, async (t) => {
    const world = new Layout(t);
    await world.read();
    world.put({ e: "refuse", a: "refuse", c: "refuse" });
    await world.read();
    world.put({ ...world.hosts, b: fate });
    await assert.rejects(world.read(), Unavailable);
    assert.equal(world.keysAt("b"), 1);
  });
}

test("a probe does not count in the next outage", async (t) => {
  const world = new Layout(t);
  await world.read();
  world.put({ e: "refuse" });
  await world.read(); // all spares pass their probes, and a:1 serves
  await world.advance(2000);
  world.put({ e: "refuse", a: "refuse", b: "silence" });
  await world.read();
  assert.equal(world.keysAt("b"), 0);
});

test("the leader that a status names gets no key", async (t) => {
  const world = new Layout(t, "e:1,a:1");
  await world.read();
  world.leader = "b";
  world.put({ e: "silence", b: requiresTls });
  await world.read();
  assert.ok(world.of("status").length > 0);
  assert.equal(world.keysAt("b"), 0);
});

test("a key that a spare refuses ends no call and no watch", async (t) => {
  const world = new Layout(t);
  const { rule } = world;
  world.rule = (r) => {
    if (r.host !== "e" && r.op !== "livez") return problem(401, "unauthenticated");
    return rule(r) ?? (r.op === "events" ? { stream: [heartbeat("{}")] } : undefined);
  };
  let hasEnded = false;
  world.client
    .watch()
    .next()
    .catch(() => (hasEnded = true));
  await world.read();
  world.put({ e: "refuse" });
  await world.advance(6000); // the stream times out after 3 s
  assert.ok(world.of("events").some(({ host }) => host !== "e"));
  await assert.rejects(world.read(), Unavailable);
  setTimeout(() => world.put({}), 4000);
  await world.read();
  assert.equal(hasEnded, false);
});

test("a key that is refused after a redirect ends the call", async (t) => {
  const world = new Layout(t);
  world.put({ e: redirectToB, b: problem(401, "unauthenticated") });
  await assert.rejects(world.read(), Denied);
  await assert.rejects(world.read(), Denied);
  assert.equal(world.sent.map(({ host }) => host).join(""), "ebeb");
});

for (const fate of ["refuse", "unreachable"] as const) {
  test(`the error names the redirect to an unreachable leader (${fate})`, async (t) => {
    const world = new Layout(t);
    world.members = "";
    world.put({ e: redirectToB, b: fate });
    await assert.rejects(world.read(), /e:1 redirected to http:\/\/b:1: /);
  });
}

test("a former leader is a spare without an announcement", async (t) => {
  const world = new Layout(t);
  world.members = "";
  world.put({ e: redirectToB });
  const lease = await world.settle(world.client.acquire("job"));
  world.put({ e: "refuse", b: "refuse" });
  await world.advance(5000);
  world.put({ e: "refuse" });
  await world.advance(20_000);
  lease.check();
});

test("a quiet holder learns the members from a spare", async (t) => {
  const world = new Layout(t);
  await world.settle(world.client.acquire("job", { ttlMs: 3_600_000 }));
  world.put({ e: "silence" });
  await world.advance(10_000);
  world.put(world.hosts);
  await world.advance(20_000);
  assert.deepEqual(
    world.sent.map(({ host, op }) => `${host} ${op}`),
    Array(4).fill("a cluster"),
  );
});
