// Tests the choice between the IPv4 and the IPv6 address of one host, with the clock of a World.

import assert from "node:assert/strict";
import net from "node:net";
import { test, type TestContext } from "node:test";
import { Pin, PROBE_TIMEOUT_MS } from "../src/pin.js";
import { Resolver } from "../src/resolver.js";
import { onAbort } from "../src/time.js";
import { Failure, Transport } from "../src/transport.js";
import { World } from "./fake.js";

const SERVER = "https://node.test:1";
const [V4, V6] = ["192.0.2.1", "2001:db8::1"];

/** Simulates a link on which a request takes three round trips after its address is chosen. */
function newLink(t: TestContext, roundTripMs: number) {
  const world = new World(t);
  world.lookUp = () => Promise.resolve([V4, V6]);
  const faults = new Map<string, "refuses" | "drops" | "stalls after TCP">();
  /** The address of each connection for a request, and how long its choice took. */
  const dials: string[] = [];

  t.mock.method(net, "connect", ({ host = "" }: net.TcpNetConnectOpts) => {
    const socket = new net.Socket();
    const fault = faults.get(host);
    if (fault === "refuses") setTimeout(() => socket.destroy(new Error(fault)), roundTripMs);
    else if (fault !== "drops") setTimeout(() => socket.emit("connect"), roundTripMs);
    return socket;
  });
  const resolver = new Resolver([SERVER]);
  const transport = new Transport("", undefined, resolver);
  transport.send = (server, request, signal) =>
    new Promise((resolve, reject) => {
      const begun = world.now;
      const fail = () => reject(new Failure(server, "no response", false));
      onAbort(signal, fail);
      resolver.lookupFor(server, signal)("node.test", {}, (error, ip) => {
        if (error || typeof ip !== "string") return fail();
        dials.push(`${ip} after ${world.now - begun}`);
        const respond = () => Transport.prototype.send(server, request, signal).then(resolve, fail);
        if (!faults.has(ip)) setTimeout(() => void respond(), 3 * roundTripMs);
        if (faults.get(ip) === "refuses") setTimeout(fail, roundTripMs);
      });
    });
  const pin = new Pin(transport, resolver, "", new AbortController().signal, () => undefined);
  const attempt = (timeoutMs = PROBE_TIMEOUT_MS) =>
    pin.get(SERVER, "/livez", timeoutMs).then(
      () => "ok",
      () => "failed",
    );
  return { world, faults, dials, attempt };
}

test("on a slow link, only the first connection waits for a probe", async (t) => {
  const { world, attempt } = newLink(t, 550);
  assert.equal(await world.settle(attempt()), "failed");
  assert.deepEqual(await world.settle(Promise.all([attempt(), attempt()])), ["ok", "ok"]);
  await world.advance(60_000);
  assert.equal(await world.settle(attempt()), "ok");
});

test("on a fast link, no connection uses a remembered address", async (t) => {
  const { world, faults, dials, attempt } = newLink(t, 10);
  await world.settle(attempt());
  faults.set(V4, "drops");
  await world.settle(attempt());
  await world.settle(attempt());
  assert.deepEqual(dials, [`${V4} after 10`, `${V6} after 260`, `${V6} after 260`]);
});

for (const [fault, timeoutMs, next] of [
  ["refuses", 2000, `${V6} after 800`],
  ["drops", 2000, `${V6} after 800`],
  ["drops", 100, `${V6} after 800`],
  ["stalls after TCP", 2000, `${V4} after 550`],
] as const) {
  test(`an address that ${fault} is forgotten by an attempt of ${timeoutMs} ms`, async (t) => {
    const { world, faults, dials, attempt } = newLink(t, 550);
    await world.settle(attempt());
    faults.set(V4, fault);
    assert.equal(await world.settle(attempt(timeoutMs)), "failed");
    await world.settle(attempt());
    assert.deepEqual(dials.slice(1), [`${V4} after 0`, next]);
  });
}

test("a remembered address is replaced while its connection is late", async (t) => {
  const { world, faults, dials, attempt } = newLink(t, 550);
  await world.settle(attempt());
  faults.set(V4, "drops");
  void attempt(10_000);
  await world.advance(801);
  assert.equal(await world.settle(attempt()), "ok");
  assert.deepEqual(dials.slice(1), [`${V4} after 0`, `${V6} after 0`]);
});

test("localhost has only its loopback addresses", async (t) => {
  new World(t).lookUp = () => Promise.resolve([V4, "127.0.0.1", V6, "::1"]);
  const { firstLookups } = new Resolver(["http://localhost:1"]);
  assert.deepEqual(await Promise.all(firstLookups), [["127.0.0.1", "::1"]]);
});

test("localhost without a loopback address is not dialed", async (t) => {
  new World(t).lookUp = () => Promise.resolve([V4]);
  // The name is not listed, as if it came from a redirect.
  const lookUp = new Resolver([SERVER]).lookupFor("http://localhost:1", t.signal);
  const error = await new Promise((resolve) => lookUp("localhost", {}, resolve));
  assert.match(
    String(error),
    /localhost resolves to 192\.0\.2\.1, which is not a loopback address/,
  );
});
