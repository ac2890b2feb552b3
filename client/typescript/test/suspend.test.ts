import assert from "node:assert/strict";
import os from "node:os";
import { test, type TestContext } from "node:test";
import type { Lease } from "../src/index.js";
import { always, inTurn, World } from "./fake.js";

let sleptMs = 0;

/** Its server confirms every renewal, so only the client's own clocks can end a lease. */
class Laptop extends World {
  constructor(t: TestContext, platform: NodeJS.Platform) {
    super(t);
    const real = process.platform;
    Object.defineProperty(process, "platform", { value: platform });
    t.after(() => Object.defineProperty(process, "platform", { value: real }));
    t.mock.method(process, "uptime", () => 0);
    t.mock.method(os, "uptime", () => sleptMs / 1000);
    this.suspend(1000); // absorbs the difference between the real and the fake uptime
  }

  /** No fake time passes, because the monotonic clock and the timers stop. */
  suspend(ms: number): void {
    sleptMs += ms;
    this.wallShiftMs += ms;
  }

  acquire(ttlMs = 10_000): Promise<Lease> {
    return this.settle(this.client.acquire(`ttl/${ttlMs}`, { ttlMs }));
  }
}

const checks: Record<string, (lease: Lease) => void> = {
  state: (lease) => assert.equal(lease.state, "lost"),
  remainingMs: (lease) => assert.equal(lease.remainingMs, 0),
  signal: (lease) => assert.ok(lease.signal.aborted),
  check: (lease) => assert.throws(() => lease.check(), { code: "deadline_passed" }),
};
for (const [name, check] of Object.entries(checks)) {
  test(`${name} reports the loss immediately after a long suspension`, async (t) => {
    const laptop = new Laptop(t, "linux");
    const lease = await laptop.acquire();
    laptop.suspend(10_000);
    check(lease);
  });
}

test("a stored signal aborts soon after a long suspension", async (t) => {
  const laptop = new Laptop(t, "linux");
  const { signal } = await laptop.acquire(3_600_000);
  laptop.suspend(3_600_000);
  await laptop.advance(300);
  assert.ok(signal.aborted);
});

test("a jump of only the uptime ends no lease, and hides no later suspension", async (t) => {
  const laptop = new Laptop(t, "linux");
  const lease = await laptop.acquire();
  for (const jumpMs of [3_600_000, -3_600_000]) {
    sleptMs += jumpMs;
    await laptop.advance(300);
    assert.equal(lease.state, "held");
  }
  laptop.suspend(10_000);
  assert.equal(lease.state, "lost");
});

test("a pause while the clocks are read hides no part of a suspension", async (t) => {
  const laptop = new Laptop(t, "linux");
  const lease = await laptop.acquire();
  let pausedMs = 0;
  process.uptime = () => {
    if (pausedMs === 0) laptop.now += pausedMs = 4000;
    return pausedMs / 1000;
  };
  os.uptime = () => (sleptMs + pausedMs) / 1000;
  laptop.suspend(6000);
  assert.equal(lease.state, "lost");
});

test("suspensions add up", async (t) => {
  const laptop = new Laptop(t, "linux");
  const lease = await laptop.acquire();
  laptop.rule = () => "silence";
  for (const state of ["held", "uncertain", "lost"]) {
    laptop.suspend(3500);
    await laptop.advance(300);
    assert.equal(lease.state, state);
  }
});

test("a grant that arrives after a long suspension is not trusted", async (t) => {
  const laptop = new Laptop(t, "linux");
  laptop.rule = (r) => (r.op === "acquire" ? { ...laptop.success(r), delayMs: 20 } : "silence");
  const acquired = laptop.client.acquire("x");
  await laptop.advance(10);
  laptop.suspend(10_000);
  await assert.rejects(laptop.settle(acquired), { code: "outcome_unknown" });
});

for (const [platform, state] of [
  ["linux", "lost"],
  ["darwin", "uncertain"],
] as const) {
  test(`a renewal in flight does not hide a suspension on ${platform}`, async (t) => {
    const laptop = new Laptop(t, platform);
    const lease = await laptop.acquire();
    laptop.rule = (r) => ({ ...laptop.success(r), delayMs: 20 });
    await laptop.advance(4000, () => laptop.of("renew-many").length > 0);
    laptop.rule = always("renew-many", "silence");
    laptop.suspend(10_000);
    await laptop.advance(50);
    assert.equal(lease.state, state);
  });
}

for (const [platform, ms] of [
  ["linux", 8000],
  ["darwin", 3_600_000],
] as const) {
  test(`a lease is renewed soon after a suspension of ${ms} ms on ${platform}`, async (t) => {
    const laptop = new Laptop(t, platform);
    const lease = await laptop.acquire();
    for (let i = 0; i < 3; i++) {
      laptop.rule = inTurn("renew-many", "reset");
      laptop.suspend(ms);
      assert.equal(lease.state, "uncertain");
      await laptop.advance(600);
      assert.equal(lease.state, "held");
    }
  });

  test(`setting the wall clock does not end a lease on ${platform}`, async (t) => {
    const laptop = new Laptop(t, platform);
    const lease = await laptop.acquire();
    for (const shiftMs of [86_400_000, -86_400_000]) {
      laptop.wallShiftMs = shiftMs;
      lease.check();
      await laptop.advance(500);
      assert.equal(lease.state, "held");
    }
  });
}
