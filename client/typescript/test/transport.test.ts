// Tests with real sockets, against a server that misbehaves.

import assert from "node:assert/strict";
import dns from "node:dns/promises";
import { once } from "node:events";
import { createServer, type ServerResponse } from "node:http";
import net, { type AddressInfo } from "node:net";
import { test, type TestContext } from "node:test";
import { Client, type ClientOptions } from "../src/index.js";

const limit = { timeout: 60_000 };

/** Starts a server that passes every request to `respond`. */
async function start(
  t: TestContext,
  respond: (r: ServerResponse) => void,
  options?: ClientOptions,
  ips = ["127.0.0.1"],
) {
  const server = createServer((_, response) => {
    response.setHeader("X-Leasehold-Cluster", "C");
    respond(response);
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.mock.method(dns, "lookup", () => Promise.resolve(ips.map((address) => ({ address }))));
  const servers = `http://node.test:${(server.address() as AddressInfo).port}`;
  const client = new Client({ servers, timeoutMs: limit.timeout, ...options });
  t.after(async () => {
    await client.close();
    server.close().closeAllConnections();
  });
  return client;
}

const free = JSON.stringify({ name: "job", state: "free" });

test("calls reuse a connection, and send the key", limit, async (t) => {
  const seen = new Set<unknown>();
  const respond = (response: ServerResponse) => {
    seen.add(response.socket).add(response.req.headers["x-leasehold-key"]);
    response.end(free);
  };
  const client = await start(t, respond, { key: "secret" });
  for (let i = 0; i < 20; i++) await client.get("job");
  assert.equal(seen.size, 2);
  assert.ok(seen.has("secret"));
});

test("a late call closes the idle connections, so that its retry dials", limit, async (t) => {
  const dead = new Set<unknown>();
  let swallowed = 0;
  const sockets = new Set<unknown>();
  const client = await start(t, (response) => {
    sockets.add(response.socket);
    if (dead.has(response.socket)) swallowed++;
    else response.end(free);
  });
  await Promise.all(Array.from({ length: 5 }, () => client.get("job")));
  for (const socket of sockets) dead.add(socket);
  await client.get("job");
  assert.deepEqual([dead.size, swallowed, sockets.size], [5, 1, 6]);
});

test("the first address of a host is not abandoned when the second is tried", limit, async (t) => {
  const client = await start(t, (response) => response.end(free), {}, ["127.0.0.1", "::1"]);
  // The IPv6 address never connects, and the IPv4 address only after the client has tried both.
  const [slow, silent] = [new net.Socket(), new net.Socket()];
  const connect = t.mock.method(net, "connect", ({ host, port }: net.TcpNetConnectOpts) => {
    if (host === "127.0.0.1") return slow;
    slow.connect(port, "127.0.0.1");
    return silent;
  });
  await client.get("job");
  assert.equal(connect.mock.callCount(), 2);
  assert.ok(silent.destroyed);
});

const cyclic: { errors: unknown[] } = { errors: [] };
cyclic.errors.push(cyclic);

for (const [what, reason] of Object.entries({
  "a failed dial": { code: "ECONNREFUSED", syscall: "connect" },
  "a certificate error": { code: "CERT_HAS_EXPIRED" },
  "an error that contains itself": cyclic,
})) {
  test(`an acquire that is aborted with ${what} releases its grant`, limit, async (t) => {
    const cancel = new AbortController();
    let releases = 0;
    const grant = { name: "job", holder: "me", token: 9 };
    const respond = (response: ServerResponse) => {
      const { url } = response.req;
      if (url === "/v1/acquire") return cancel.abort(reason);
      if (url === "/v1/release") releases++;
      response.end(JSON.stringify(url === "/v1/release" ? grant : [grant]));
    };
    const client = await start(t, respond, { holder: "me" });
    const acquired = client.acquire("job", { signal: cancel.signal });
    await assert.rejects(acquired, (error) => error === reason);
    await client.close();
    assert.equal(releases, 1);
  });
}

const misbehaviors: Record<string, (response: ServerResponse) => void> = {
  "an endless body": (response) => {
    const fill = () => response.write(Buffer.alloc(1 << 20, " "));
    response.on("drain", fill);
    fill();
  },
  "a body that trickles": (response) => {
    const timer = setInterval(() => response.write(" "), 50);
    response.on("close", () => clearInterval(timer));
  },
  "a body that is cut off": (response) => response.write("{", () => response.destroy()),
  "a response that is not HTTP": (response) => response.socket?.end("garbage\r\n"),
  "a switch of protocols": (response) =>
    response.socket?.write("HTTP/1.1 101 Go\r\nConnection: upgrade\r\nUpgrade: other\r\n\r\n"),
};

for (const [what, misbehave] of Object.entries(misbehaviors)) {
  test(`${what} ends the attempt, and the call retries`, limit, async (t) => {
    let requests = 0;
    let written = () => 0;
    const client = await start(t, (response) => {
      if (++requests > 1) return void response.end(free);
      const { socket } = response;
      written = () => socket?.bytesWritten ?? 0;
      misbehave(response);
    });
    assert.equal((await client.get("job")).state, "free");
    assert.ok(requests > 1);
    assert.ok(written() < 64 << 20);
  });
}
