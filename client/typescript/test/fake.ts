// A fake clock and a fake network for the unit tests. No real time passes, and no socket is opened.

import assert from "node:assert/strict";
import dns from "node:dns/promises";
import { Readable } from "node:stream";
import type { TestContext } from "node:test";
import { setImmediate } from "node:timers/promises";
import { Client, type ClientOptions, type LeaseholdError } from "../src/index.js";
import { type Fields, fields } from "../src/response.js";
import { clocks, now, onAbort } from "../src/time.js";
import { Failure, type HttpRequest, type HttpResponse, Transport } from "../src/transport.js";

/** A request that the client has sent. */
export interface Sent {
  /** The host of the server, such as "a", or its IP address if the name has several. */
  host: string;
  /** The first segment of the path after /v1, or "livez". */
  op: string;
  query: URLSearchParams;
  body: Fields;
  headers: Record<string, string>;
  at: number;
  /** The signal that the transport has received. */
  signal: AbortSignal;
  /** When the client closed the connection, if it had no response by then. */
  closedAt?: number;
}

export interface Answer {
  status?: number;
  body?: unknown;
  /** The chunks of an event stream, after which the server is silent. */
  stream?: readonly string[];
  headers?: Record<string, string | undefined>;
  delayMs?: number;
}

/**
 * "refuse" is a refused connection, "unreachable" a connection that is never established, and "reset"
 * a connection that breaks after the request.
 */
export type Fate = Answer | "refuse" | "unreachable" | "reset" | "silence";

export function problem(status: number, code: string, more: object = {}): Answer {
  return { status, body: { code, detail: `the detail of ${code}`, ...more } };
}

interface Timer {
  time: number;
  action: () => void;
}

export class World {
  now = 0;
  /** How far the wall clock has been set forward. */
  wallShiftMs = 0;
  readonly sent: Sent[] = [];
  readonly reports: LeaseholdError[] = [];
  readonly client: Client;
  /** Decides the fate of a request. If it returns undefined, the request succeeds. */
  rule: (request: Sent) => Fate | undefined = () => undefined;
  /** Looks up a host name. */
  lookUp = (): Promise<string[]> => Promise.resolve(["192.0.2.1"]);
  /** The host that GET /v1/status names as the leader. */
  leader: string | undefined = "a";
  /** The value of X-Leasehold-Members. */
  members = "";
  readonly #timers = new Set<Timer>();
  #index = 3; // the first token is 4

  constructor(t: TestContext, options: ClientOptions = {}) {
    const setTimer = (action: () => void, ms: number) => {
      const timer = { time: this.now + ms, action, unref: () => timer };
      this.#timers.add(timer);
      return timer;
    };
    t.mock.method(clocks, "monotonic"); // restores the clock after the test
    clocks.monotonic = () => this.now; // a mock would record a stack trace for each call
    t.mock.method(clocks, "wall");
    clocks.wall = () => this.wallTime;
    // A last gain moves the renewer to a timer that never fires, so that no later test wakes it.
    t.after(() => {
      now();
      this.wallShiftMs += 1000;
      now();
    });
    t.mock.method(globalThis, "setTimeout", setTimer);
    t.mock.method(globalThis, "clearTimeout", (timer: Timer) => this.#timers.delete(timer));
    t.mock.method(globalThis, "setInterval", () => undefined);
    t.mock.method(dns, "lookup", async () => (await this.lookUp()).map((address) => ({ address })));
    const send = this.#send.bind(this);
    t.mock.method(
      Transport.prototype,
      "send",
      function (this: Transport, ...args: Parameters<typeof send>) {
        this.sentAt = now();
        return send(...args);
      },
    );
    const onError = (error: LeaseholdError) => void this.reports.push(error);
    const servers = "http://a:1,http://b:1,http://c:1";
    this.client = new Client({ servers, holder: "me", onError, ...options });
  }

  /** The wall clock has the same lead as the real one, so that a change of clocks is not a jump. */
  get wallTime(): number {
    return Math.round(performance.timeOrigin) + this.now + this.wallShiftMs;
  }

  of(op: string): Sent[] {
    return this.sent.filter((request) => request.op === op);
  }

  /** Lets time pass, and runs the timers that become due. */
  async advance(ms: number, isDone = () => false): Promise<void> {
    const end = this.now + ms;
    for (;;) {
      await setImmediate();
      if (isDone()) return;
      let next;
      for (const timer of this.#timers) if (!next || timer.time < next.time) next = timer;
      if (!next || next.time > end) break;
      this.#timers.delete(next);
      this.now = Math.max(this.now, next.time);
      next.action();
    }
    this.now = end;
  }

  /** Lets time pass until a promise has settled, for at most a minute. */
  async settle<T>(promise: Promise<T>): Promise<T> {
    let settled = false;
    const done = () => (settled = true);
    promise.then(done, done);
    await this.advance(60_000, () => settled);
    assert.ok(settled, "the promise is still pending");
    return promise;
  }

  /** Returns the response of a healthy leader. */
  success({ host, op, body }: Sent): Answer {
    if (op === "status") {
      const leader = this.leader ? { id: this.leader, address: `${this.leader}:1` } : null;
      return { body: { role: host === this.leader ? "leader" : "follower", leader } };
    }
    const index = ++this.#index;
    const times = { ttl_ms: body.ttl_ms ?? 10_000, remaining_ms: 1 };
    if (op === "requests") return { body: [] };
    const grant = { token: index, generation: body.token ?? index, index };
    if (op !== "renew-many") return { body: { ...grant, ...times, ...body } };
    const renewals = body.renewals as object[];
    const results = renewals.map((renewal) => ({ ...renewal, ...times, renewed: true }));
    return { body: { results, index } };
  }

  #send(server: string, request: HttpRequest, signal: AbortSignal): Promise<HttpResponse> {
    return new Promise((resolve, reject) => {
      if (signal.aborted) return reject(new Failure(server, "not sent", false));
      const url = new URL(request.path, server);
      const sent: Sent = {
        host: server.split("#")[1] ?? url.hostname,
        op: url.pathname.split("/")[2] ?? url.pathname.slice(1),
        query: url.searchParams,
        body: fields(request.body),
        headers: request.headers ?? {},
        at: this.now,
        signal,
      };
      this.sent.push(sent);
      const fate = this.rule(sent) ?? this.success(sent);
      if (fate === "refuse" || fate === "reset") {
        return reject(new Failure(server, fate, fate === "reset"));
      }
      const forget = onAbort(signal, () => {
        sent.closedAt = this.now;
        reject(new Failure(server, "closed", fate !== "unreachable"));
      });
      if (fate === "unreachable") return;
      request.onSent?.();
      if (fate === "silence") return;

      const respond = () => {
        if (!fate.stream) forget();
        const headers: Answer["headers"] = { "x-leasehold-cluster": "C", ...fate.headers };
        headers["x-leasehold-members"] = this.members;
        // Only the leader of the cluster C confirms a list of servers.
        const confirms = sent.headers["X-Leasehold-Servers"] && !fate.headers && !fate.status;
        if (confirms) headers["x-leasehold-listed"] = "true";
        const body = new Readable({ objectMode: true, read: () => undefined });
        for (const chunk of fate.stream ?? [JSON.stringify(fate.body ?? {})]) {
          body.push(Buffer.from(chunk));
        }
        if (fate.stream) onAbort(signal, () => body.destroy());
        else body.push(null);
        resolve({ status: fate.status ?? 200, header: (name) => headers[name], body });
      };
      if (fate.delayMs) setTimeout(respond, fate.delayMs);
      else respond();
    });
  }
}

/** Returns a rule under which the requests for one operation have the given fates, in order. */
export function inTurn(op: string, ...fates: (Fate | undefined)[]): World["rule"] {
  return (request) => (request.op === op ? fates.shift() : undefined);
}

/** Returns a rule under which all requests for one operation have the same fate. */
export function always(op: string, fate: Fate): World["rule"] {
  return (request) => (request.op === op ? fate : undefined);
}
