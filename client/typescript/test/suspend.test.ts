import assert from "node:assert/strict";
import os from "node:os";
import { test, type TestContext } from "node:test";
import type { Lease } from "../src/index.js";
import { clocks, now, wallLead } from "../src/time.js";
import { always, inTurn, World } from "./fake.js";

const HOUR_MS = 3_600_000;
const JUMP = "jump of the wall clock";

let sleptMs = 0;
let laptops = 0;

/** Its server confirms every renewal, so only the client's own clocks can end a lease. */
class Laptop extends World {
  /** The number of calls of os.uptime(), and the time for which each call blocks. */
  readings = 0;
  readingMs = 0;

  constructor(t: TestContext, platform: NodeJS.Platform) {
    super(t);
    const real = process.platform;
    Object.defineProperty(process, "platform", { value: platform });
    t.after(() => Object.defineProperty(process, "platform", { value: real }));
    this.now = ++laptops * HOUR_MS; // no pause between readings remains from the previous test
    t.mock.method(process, "uptime", () => this.now / 1000);
    t.mock.method(os, "uptime", () => {
      this.readings++;
      this.now += this.readingMs / 2;
      const uptime = (this.now + sleptMs) / 1000;
      this.now += this.readingMs / 2;
      return uptime;
    });
    now();
    this.suspend(2000); // absorbs the difference between the real and the fake uptime
    now();
  }

  /** No fake time passes, because the monotonic clock and the timers stop. */
  suspend(ms: number): void {
    sleptMs += ms;
    this.wallShiftMs += ms;
  }

  /** Moves only the wall clock, in steps that the client sees one by one. */
  step(...steps: number[]): void {
    for (const ms of steps) {
      this.wallShiftMs += ms;
      now();
    }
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

  test(`${name} reports the loss immediately after a long jump`, async (t) => {
    const laptop = new Laptop(t, "linux");
    const lease = await laptop.acquire();
    laptop.wallShiftMs += 10_000;
    check(lease);
    assert.throws(() => lease.check(), /10\.0 s were counted for a jump of the wall clock/);
  });
}

for (const measuredMs of [0, 2000, 4000, 6000, 8000]) {
  test(`a jump of 8000 ms counts once if the uptime shows ${measuredMs} ms of it`, async (t) => {
    const laptop = new Laptop(t, "linux");
    const lease = await laptop.acquire(HOUR_MS);
    for (let i = 0; i < 3; i++) {
      const before = lease.remainingMs;
      laptop.suspend(measuredMs);
      laptop.wallShiftMs += 8000 - measuredMs;
      await laptop.advance(2000);
      assertLeft(lease, before - 10_000);
    }
  });
}

function assertLeft(lease: Lease, ms: number): void {
  assert.ok(Math.abs(lease.remainingMs - ms) <= 1, `${lease.remainingMs} ms remain, not ${ms} ms`);
}

for (const reading of [1, 2, 3, 4]) {
  test(`a pause after reading ${reading} of the wall clock does not split a jump`, async (t) => {
    const laptop = new Laptop(t, "darwin");
    const lease = await laptop.acquire(60_000);
    const end = laptop.now + lease.remainingMs;
    laptop.wallShiftMs += 8000;
    let readings = 0;
    clocks.wall = () => {
      const wall = laptop.wallTime;
      if (++readings === reading) laptop.now += 4000;
      return wall;
    };
    for (let i = 0; i < 4; i++) lease.check();
    assertLeft(lease, end - 8000 - laptop.now);
  });
}

test("a jump ends no call, because the clock may have been set", async (t) => {
  const laptop = new Laptop(t, "linux");
  laptop.rule = always("acquire", "silence");
  const acquired = laptop.client.acquire("slow");
  await laptop.advance(100);
  laptop.rule = () => undefined;
  laptop.step(HOUR_MS);
  assert.equal((await laptop.settle(acquired)).state, "held");
});

test("a loss names no jump that did not decide it", async (t) => {
  const laptop = new Laptop(t, "linux");
  const namesNoJump = (error: Error) => !error.message.includes(JUMP);
  const renewed = await laptop.acquire(20_000);
  laptop.step(8000);
  await laptop.advance(1000);
  laptop.rule = always("renew-many", "silence");
  await laptop.advance(20_000);
  assert.throws(() => renewed.check(), namesNoJump);
  const asleep = await laptop.acquire();
  laptop.suspend(60_000);
  laptop.step(8000);
  assert.throws(() => asleep.check(), namesNoJump);
});

for (const [jumpMs, lostAfterMs] of [
  [HOUR_MS, 300],
  [55_000, 2100],
] as const) {
  test(`a stored signal aborts ${lostAfterMs} ms after a jump of ${jumpMs} ms`, async (t) => {
    const laptop = new Laptop(t, "darwin");
    const { signal } = await laptop.acquire(60_000);
    laptop.rule = () => "silence";
    laptop.wallShiftMs += jumpMs;
    await laptop.advance(lostAfterMs);
    assert.match(String(signal.reason), new RegExp(JUMP));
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
    await laptop.advance(1500);
    laptop.step(4000, 4000, 4000);
    await laptop.advance(1500);
    assert.equal(lease.state, "held");
  }
  laptop.suspend(10_000);
  assert.equal(lease.state, "lost");
});

test("a pause while the clocks are read hides no part of a suspension", async (t) => {
  const laptop = new Laptop(t, "linux");
  const lease = await laptop.acquire();
  laptop.readingMs = 4000;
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

for (const platform of ["linux", "darwin"] as const) {
  test(`a renewal in flight does not hide a suspension on ${platform}`, async (t) => {
    const laptop = new Laptop(t, platform);
    const lease = await laptop.acquire();
    laptop.rule = (r) => ({ ...laptop.success(r), delayMs: 20 });
    await laptop.advance(4000, () => laptop.of("renew-many").length > 0);
    laptop.rule = always("renew-many", "silence");
    laptop.suspend(10_000);
    await laptop.advance(50);
    assert.equal(lease.state, "lost");
  });
}

for (const platform of ["linux", "darwin"] as const) {
  test(`a lease is renewed soon after a suspension that it survives on ${platform}`, async (t) => {
    const laptop = new Laptop(t, platform);
    const lease = await laptop.acquire();
    for (let i = 0; i < 3; i++) {
      laptop.rule = inTurn("renew-many", "reset");
      laptop.suspend(8000);
      assert.equal(lease.state, "uncertain");
      await laptop.advance(600);
      assert.equal(lease.state, "held");
    }
  });

  test(`steps, and setting the clock back, end no lease on ${platform}`, async (t) => {
    const laptop = new Laptop(t, platform);
    const lease = await laptop.acquire();
    for (const steps of [[3400, 4100, 5000, 5000], [-86_400_000]]) {
      laptop.step(...steps);
      lease.check();
      await laptop.advance(500);
      assert.equal(lease.state, "held");
    }
  });
}

for (const platform of ["linux", "darwin"] as const) {
  test(`a check that finds a gain causes an immediate renewal on ${platform}`, async (t) => {
    const laptop = new Laptop(t, platform);
    const lease = await laptop.acquire();
    await laptop.advance(10);
    laptop.wallShiftMs += 5000;
    assert.equal(lease.state, "uncertain");
    assert.equal(lease.remainingMs, 9480);
    await laptop.advance(2);
    assert.equal(lease.state, "held");
    await laptop.advance(3000);
    assert.equal(laptop.of("renew-many").length, 1);
  });

  test(`gains add up, and setting the clock back hides none on ${platform}`, async (t) => {
    const laptop = new Laptop(t, platform);
    const lease = await laptop.acquire();
    const states = [-HOUR_MS, 3000, -HOUR_MS, 3000, -HOUR_MS].map((stepMs) => {
      laptop.wallShiftMs += stepMs;
      return lease.state;
    });
    assert.deepEqual(states, ["held", "held", "held", "uncertain", "uncertain"]);
  });

  test(`a small gain advances the next renewal by its length on ${platform}`, async (t) => {
    const laptop = new Laptop(t, platform);
    await laptop.acquire();
    const begun = laptop.now;
    laptop.wallShiftMs += 2000;
    await laptop.advance(4000, () => laptop.of("renew-many").length > 0);
    assert.ok(Math.abs(laptop.now - begun - 1333) <= 100, `renewed after ${laptop.now - begun} ms`);
  });

  test(`acquire renews a grant whose request preceded a gain on ${platform}`, async (t) => {
    const laptop = new Laptop(t, platform);
    laptop.rule = (r) => ({ ...laptop.success(r), delayMs: 20 });
    const acquired = laptop.client.acquire("x");
    await laptop.advance(1000, () => laptop.of("acquire").length > 0);
    laptop.wallShiftMs += 4000;
    assert.equal((await laptop.settle(acquired)).state, "held");
    assert.equal(laptop.of("renew").length, 1);
  });
}

test("the response to a request from before a gain leaves the lease uncertain", async (t) => {
  const laptop = new Laptop(t, "linux");
  const lease = await laptop.acquire();
  laptop.rule = (r) => ({ ...laptop.success(r), delayMs: 20 });
  await laptop.advance(4000, () => laptop.of("renew-many").length > 0);
  laptop.rule = always("renew-many", "silence");
  laptop.step(4000, 4000, 4000);
  await laptop.advance(500);
  assert.equal(lease.state, "uncertain");
});

test("a suspension counts once, also after the clock was set back", async (t) => {
  const laptop = new Laptop(t, "linux");
  const lease = await laptop.acquire();
  laptop.wallShiftMs -= HOUR_MS;
  lease.check();
  laptop.suspend(4000);
  assert.equal(lease.state, "held");
  assert.ok(Math.abs(lease.remainingMs - 5490) <= 1, `${lease.remainingMs} ms remain`);
  laptop.wallShiftMs += 1500;
  assert.equal(lease.state, "uncertain");
});

test("pauses around the readings of the wall clock do not add up to a gain", async (t) => {
  const laptop = new Laptop(t, "darwin");
  const lease = await laptop.acquire(HOUR_MS);
  let calls = 0;
  clocks.wall = () => {
    if (++calls % 3 === 0) laptop.now += 1000;
    const wall = laptop.wallTime;
    if (calls % 3 === 1) laptop.now += 1000;
    return wall;
  };
  const end = laptop.now + 0.49 * HOUR_MS;
  while (laptop.now < end) assert.equal(lease.state, "held");
});

for (const sampleFirst of [false, true]) {
  const when = sampleFirst ? "end" : "start";
  test(`a suspension at the ${when} of a reading of the uptime counts once`, async (t) => {
    const laptop = new Laptop(t, "linux");
    const lease = await laptop.acquire();
    const longer = await laptop.acquire(HOUR_MS);
    const end = laptop.now + longer.remainingMs;
    const { uptime } = os;
    os.uptime = () => {
      os.uptime = uptime;
      const before = uptime();
      laptop.suspend(10_000);
      return sampleFirst ? before : uptime();
    };
    await laptop.advance(2000, () => os.uptime === uptime);
    assert.equal(lease.state, "lost");
    await laptop.advance(2000);
    assertLeft(longer, end - 10_000 - laptop.now);
  });
}

test("checks of a held lease do not read the uptime", async (t) => {
  const laptop = new Laptop(t, "linux");
  const lease = await laptop.acquire();
  laptop.readings = 0;
  for (let i = 0; i < 3000; i++, laptop.now++) assert.equal(lease.state, "held");
  assert.equal(laptop.readings, 0);
});

const wallClocks: Record<string, (laptop: Laptop) => number> = {
  "is right": (laptop) => laptop.wallTime,
  "is frozen": () => 0,
  "gains 4 s every second": (laptop) => laptop.now + Math.floor(laptop.now / 1000) * 4000,
};
for (const readingMs of [2, 30, 200]) {
  for (const [behavior, wall] of Object.entries(wallClocks)) {
    test(`an uptime of ${readingMs} ms costs no lease if the wall clock ${behavior}`, async (t) => {
      const laptop = new Laptop(t, "linux");
      const lease = await laptop.acquire();
      laptop.readings = 0;
      laptop.readingMs = readingMs;
      clocks.wall = () => wall(laptop);
      for (const end = laptop.now + 12_000; laptop.now < end;) {
        await laptop.advance(50);
        lease.check();
      }
      assert.ok(laptop.readings <= 40, `the uptime was read ${laptop.readings} times`);
      const renewals = laptop.of("renew-many").length;
      assert.ok(renewals <= 125, `${renewals} renewals were sent in 120 slots`);
    });
  }

  test(`an uptime of ${readingMs} ms tells a step from a suspension`, async (t) => {
    const laptop = new Laptop(t, "linux");
    const lease = await laptop.acquire();
    laptop.readings = 0;
    laptop.readingMs = readingMs;
    await laptop.advance(2000, () => laptop.readings > 0);
    const deadline = laptop.now + lease.remainingMs;
    laptop.step(3400, 4100);
    assert.equal(lease.state, "uncertain");
    assert.equal(lease.remainingMs, deadline - laptop.now);
    laptop.suspend(10_000);
    assert.equal(lease.state, "lost");
  });
}

test("the first check reports a suspension after many steps, even if the uptime is slow", async (t) => {
  const laptop = new Laptop(t, "linux");
  const lease = await laptop.acquire();
  laptop.rule = () => "silence";
  laptop.readingMs = 30;
  for (let i = 0; i < 10; i++) {
    laptop.wallShiftMs += 100;
    lease.check();
  }
  laptop.suspend(10_000);
  assert.equal(lease.state, "lost");
});

test("the first check reports a short suspension after one slow reading of the uptime", async (t) => {
  const laptop = new Laptop(t, "linux");
  await laptop.acquire();
  laptop.readings = 0;
  laptop.readingMs = 300;
  await laptop.advance(2000, () => laptop.readings > 0);
  laptop.readingMs = 0;
  const lease = await laptop.acquire(1000);
  laptop.suspend(1100);
  assert.equal(lease.state, "lost");
});

test("the fake clocks of a test do not move the client's clock", (t) => {
  const before = now();
  t.mock.timers.enable({ apis: ["Date"], now: Date.now() + HOUR_MS });
  t.mock.method(performance, "now", () => 2 * HOUR_MS);
  const lead = wallLead();
  assert.ok(now() - before < 60_000, "the fake clocks were taken for a suspension");
  assert.ok(wallLead() - lead < 60_000, "the fake Date was taken for a step");
});

test("a spy that exists during the import does not become the client's clock", async (t) => {
  t.mock.method(performance, "now", () => -1);
  const again = new URL("../src/time.js?again", import.meta.url).href;
  const imported = (await import(again)) as { clocks: typeof clocks };
  assert.ok(imported.clocks.monotonic() > 0, "the client has kept the spy");
});
