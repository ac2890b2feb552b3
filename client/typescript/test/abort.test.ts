// The reason of an abort belongs to the program. Whatever it is, it has the effects of a plain Error.

import assert from "node:assert/strict";
import { once } from "node:events";
import { test, type TestContext } from "node:test";
import * as leasehold from "../src/index.js";
import { always, type Fate, problem, type Sent, World } from "./fake.js";

// A mock records a stack trace for each call, which would take most of the time of these tests.
Error.stackTraceLimit = 0;

/** The signal aborts at this time after the start of the call. No response or timer coincides. */
const ABORT_MS = 10;
const SLOW_MS = 100;

type Call = (client: leasehold.Client, signal: AbortSignal) => Promise<unknown>;
type Rule = (request: Sent, world: World) => Fate | undefined;

const neverWorks = () => assert.fail("the work has begun");

function acquires(options: leasehold.AcquireOptions = {}): Record<string, Call> {
  return {
    acquire: (client, signal) => client.acquire("job", { ...options, signal }),
    tryAcquire: (client, signal) => client.tryAcquire("job", { ...options, signal }),
    withLease: (client, signal) => client.withLease("job", { ...options, signal }, neverWorks),
    withLeases: (client, signal) =>
      client.withLeases(["first", "job"], { ...options, signal }, neverWorks),
    elect: (client, signal) => client.elect("job", { ...options, signal }, neverWorks),
  };
}

const reads: Record<string, Call> = {
  get: (client, signal) => client.get("job", { signal }),
  list: (client, signal) => client.list({ prefix: "job", signal }).next(),
  observe: (client, signal) => client.observe("job", { signal }).next(),
  watch: (client, signal) => client.watch({ signal }).next(),
};

const streams: Record<string, Call> = {
  watch: (client, signal) => client.watch({ signal }).next(),
  async observe(client, signal) {
    const states = client.observe("job", { signal });
    await states.next();
    return states.next();
  },
};

const workers: Record<string, Call> = {
  withLease: (client, signal) => client.withLease("job", { signal }, () => stop(signal)),
  withLeases: (client, signal) =>
    client.withLeases(["first", "job"], { signal }, () => stop(signal)),
  elect: (client, signal) =>
    client.elect("job", { signal }, async (_, term) => {
      await once(term, "abort");
      assert.equal(term.reason, signal.reason);
      term.throwIfAborted();
    }),
};

/** Stands for work that watches the signal itself. */
async function stop(signal: AbortSignal): Promise<void> {
  await once(signal, "abort");
  signal.throwIfAborted();
}

const quickWorkers: Record<string, Call> = {
  withLease: (client, signal) => client.withLease("job", { signal }, () => "done"),
  withLeases: (client, signal) => client.withLeases(["first", "job"], { signal }, () => "done"),
  elect: (client, signal) => client.elect("job", { signal }, () => undefined),
};

function isAboutJob({ op, body }: Sent): boolean {
  return body.name === "job" || ["leases", "events"].includes(op);
}

function slow(op: string): Rule {
  return (request, world) => {
    if (request.op !== op || request.body.name !== "job") return undefined;
    return { ...world.success(request), delayMs: SLOW_MS };
  };
}

/** Makes a grant for the first acquire of "job", and lets the lookups of that request find it. */
const unansweredGrant: Rule = (request) => {
  if (request.op === "requests") return { body: [{ name: "job", holder: "me", token: 99 }] };
  return isAboutJob(request) && request.op !== "release" ? "silence" : undefined;
};

/** Refuses "job" because of the grant of the abandoned request, until that grant is released. */
const abandonedGrant: Rule = (request, world) => {
  const abandoned = world.of("acquire").find(isAboutJob);
  if (request.op === "release" && isAboutJob(request)) return slow("release")(request, world);
  if (request.op !== "acquire" || !isAboutJob(request)) return undefined;
  const isReleased = world.of("release").some((each) => isAboutJob(each) && !each.closedAt);
  const lease = { holder: "me", token: 99, request_id: abandoned?.body.request_id };
  return isReleased ? undefined : problem(409, "held", { lease });
};

interface Moment {
  calls: Record<string, Call>;
  rule: Rule;
  /** The operation of a request that proves that the call has reached the moment. */
  reached?: string;
  prepare?: (world: World) => Promise<void>;
  /** The tokens of "job" that must be released afterwards. */
  releases?: number[];
  /** The call has done its work, and waits for its release despite the signal. */
  finishes?: true;
}

const moments: Record<string, Moment> = {
  "before it is sent": { calls: { ...acquires(), ...reads }, rule: () => undefined },
  "while its acquire is in flight": {
    calls: acquires({ waitMs: 0 }),
    rule: unansweredGrant,
    reached: "acquire",
    releases: [99],
  },
  "while it waits in the queue": {
    calls: acquires({ waitMs: 60_000 }),
    rule: unansweredGrant,
    reached: "acquire",
    releases: [99],
  },
  "while its read is in flight": {
    calls: reads,
    rule: () => "silence",
    reached: "leases events",
  },
  "while it waits to retry": {
    calls: { ...acquires(), ...reads },
    rule: (request) => (isAboutJob(request) ? problem(503, "overloaded") : undefined),
    reached: "acquire leases events",
  },
  "while it confirms its grant": {
    calls: acquires(),
    rule: (request, world) => {
      if (!isAboutJob(request)) return undefined;
      if (request.op === "renew") return "silence";
      return world.success({ ...request, body: { ...request.body, token: 99, replayed: true } });
    },
    reached: "renew",
    releases: [99],
  },
  "while it releases an abandoned grant": {
    calls: acquires(),
    async prepare(world) {
      world.rule = ({ op }) => ({ acquire: "reset" as const, requests: "refuse" as const })[op];
      await assert.rejects(world.settle(world.client.acquire("job")), leasehold.OutcomeUnknown);
      await world.advance(30_000);
    },
    rule: abandonedGrant,
    reached: "release",
    releases: [99, 99], // the second is the work of the next acquire
  },
  "while it waits for an event": {
    calls: streams,
    rule: ({ op }) => (op === "events" ? { stream: [] } : { body: { name: "job", state: "free" } }),
    reached: "events",
  },
  "while it works": { calls: workers, rule: () => undefined, reached: "acquire" },
  "while it releases its lease": {
    calls: quickWorkers,
    rule: slow("release"),
    reached: "release",
    finishes: true,
  },
};

/** Returns the reasons to try. Some are errors that a client has really thrown. */
async function collectReasons(t: TestContext): Promise<Record<string, unknown>> {
  const world = new World(t);
  const failure = (promise: Promise<unknown>) =>
    world.settle(promise.then(neverWorks, (error: unknown) => error as Error));
  const acquire = (fate: Fate) => {
    world.rule = always("acquire", fate);
    return failure(world.client.acquire("other"));
  };
  const lease = await world.settle(world.client.acquire("other"));
  await world.settle(lease.release());
  const unavailable = await acquire("refuse");
  const notAcquired = await acquire(problem(409, "held"));
  const systemError = (fields: object) => Object.assign(new Error("a system error"), fields);
  const reasons = {
    NotAcquired: notAcquired,
    "the cause of NotAcquired": notAcquired.cause,
    Unavailable: unavailable,
    "the cause of Unavailable": unavailable.cause,
    OutcomeUnknown: await acquire("reset"),
    LeaseLost: await acquire(problem(410, "lease_lost")),
    "the reason of a released lease": lease.signal.reason as unknown,
    InvalidArgument: await acquire(problem(400, "invalid")),
    Denied: await acquire(problem(403, "forbidden")),
    Compacted: new leasehold.Compacted("compacted", "the events are no longer kept"),
    "the error of a closed client": await failure(
      world.client.close().then(() => world.client.get("other")),
    ),
    "a failed dial": systemError({ code: "ECONNREFUSED", syscall: "connect" }),
    "a certificate error": systemError({ code: "CERT_HAS_EXPIRED" }),
    "a reset connection": systemError({ code: "ECONNRESET", syscall: "read" }),
    "a timeout": new DOMException("it took too long", "TimeoutError"),
    "a string": "enough",
    null: null,
  };
  t.mock.reset();
  return reasons;
}

/** Aborts a call, and returns everything that the program and the server can observe. */
async function effectsOf(t: TestContext, call: Call, moment: Moment, reason: unknown) {
  t.mock.method(Math, "random", () => 0.5);
  const world = new World(t, { servers: "a:1", timeoutMs: 1000 });
  const bystander = await world.settle(world.client.acquire("bystander"));
  await moment.prepare?.(world);
  world.rule = (request) => moment.rule(request, world);
  const [begun, sentBefore] = [world.now, world.sent.length];
  const cancel = new AbortController();
  if (!moment.reached) cancel.abort(reason);
  const ended = call(world.client, cancel.signal).then(
    (value) => ({ value }),
    (error: unknown) => (error === reason ? "the reason" : { error }),
  );
  await world.advance(ABORT_MS);
  const lastOp = world.sent.slice(sentBefore).at(-1)?.op ?? "";
  assert.ok((moment.reached ?? "").split(" ").includes(lastOp), `the last request is "${lastOp}"`);

  cancel.abort(reason);
  const outcome = await world.settle(ended);
  const tookMs = world.now - begun;
  await world.advance(1000);
  if (moment.prepare) await world.settle(world.client.withLease("job", () => undefined));
  const bystanderState = bystander.state;
  await world.settle(world.client.close());
  t.mock.reset();
  return {
    outcome,
    tookMs,
    bystanderState,
    // The real transport classifies errors too, but the World replaces it.
    reachedTransport: world.sent.some(({ signal }) => signal.aborted && signal.reason === reason),
    requests: world.sent.map(({ op, body, at, closedAt }) => [op, body.name, at, closedAt]),
    releases: world.of("release").flatMap(({ body }) => (body.token === 99 ? [99] : [])),
    reports: world.reports.map(String),
  };
}

for (const [when, moment] of Object.entries(moments)) {
  for (const [name, call] of Object.entries(moment.calls)) {
    test(`the reason has no effect if ${name} is aborted ${when}`, async (t) => {
      const reasons = await collectReasons(t);
      const plain = await effectsOf(t, call, moment, new Error("a plain error"));
      for (const [what, reason] of Object.entries(reasons)) {
        Object.freeze(reason);
        const effects = await effectsOf(t, call, moment, reason);
        assert.deepEqual({ what, ...effects }, { what, ...plain });
      }

      const outcome = moment.finishes ? { value: "done" } : "the reason";
      assert.deepEqual(plain.outcome, name === "elect" ? { value: undefined } : outcome);
      assert.equal(plain.tookMs, moment.finishes ? SLOW_MS : ABORT_MS);
      assert.equal(plain.bystanderState, "held");
      assert.deepEqual(plain.releases, moment.releases ?? []);
      assert.deepEqual(plain.reachedTransport, false);
    });
  }
}

test("tryAcquire rejects with the reason although the program has reused its options", async (t) => {
  const world = new World(t);
  world.rule = () => "silence";
  const cancel = new AbortController();
  const options = { signal: cancel.signal };
  const call = world.client.tryAcquire("job", options);
  options.signal = new AbortController().signal;
  cancel.abort(new leasehold.NotAcquired("held", "another lease is held"));
  await assert.rejects(world.settle(call), (error) => error === cancel.signal.reason);
});
