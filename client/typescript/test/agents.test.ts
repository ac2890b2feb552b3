// Tests with real sockets, in a process where a library has replaced the client's agent.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import dns from "node:dns/promises";
import { once } from "node:events";
import fs from "node:fs";
import http from "node:http";
import https from "node:https";
import net from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, test, type TestContext } from "node:test";
import { setImmediate } from "node:timers/promises";
import nodeTls from "node:tls";
import { Client, type ClientOptions } from "../src/index.js";
import { Resolver } from "../src/resolver.js";
import { Transport } from "../src/transport.js";

const limit = { timeout: 60_000 };

const certs = fs.mkdtempSync(join(tmpdir(), "leasehold-"));
after(() => fs.rmSync(certs, { recursive: true }));
const program = process.env.LEASEHOLD_BIN ?? join(import.meta.dirname, "../../../../bin/leasehold");
execFileSync(program, ["cert", "--out", certs, "node.test", "127.0.0.1"]);
const read = (file: string) => fs.readFileSync(join(certs, file));
const [cert, key, ca] = [read("node.test.pem"), read("node.test-key.pem"), read("ca.pem")];

type Protocol = typeof http | typeof https;

/** Each function returns the agent that a library puts in the place of the client's own. */
const libraries: Record<string, (protocol: Protocol, own: http.Agent) => http.Agent> = {
  "global-agent": (protocol) => protocol.globalAgent,
  // nock and MSW let the original agent connect, and need the socket as its result.
  "a mock": (protocol, own) =>
    Object.assign(new protocol.Agent(), {
      createConnection(options: http.ClientRequestArgs) {
        return own.createConnection(options) ?? assert.fail("the agent has returned no socket");
      },
    }),
};

function replaceAgent(t: TestContext, protocol: Protocol, library = libraries["global-agent"]) {
  const { request } = protocol;
  t.mock.method(protocol, "request", (url: URL, options: { agent: http.Agent }) =>
    request(url, { ...options, agent: library?.(protocol, options.agent) }),
  );
}

function resolveTo(t: TestContext, ...ips: string[]) {
  t.mock.method(dns, "lookup", () => Promise.resolve(ips.map((address) => ({ address }))));
}

function respondFree(_: unknown, response: http.ServerResponse) {
  response.setHeader("X-Leasehold-Cluster", "C");
  response.end(JSON.stringify({ name: "job", state: "free" }));
}

async function listen(t: TestContext, protocol: Protocol, respond: http.RequestListener) {
  const server =
    protocol === https ? https.createServer({ cert, key }, respond) : http.createServer(respond);
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close().closeAllConnections());
  return (server.address() as net.AddressInfo).port;
}

function connect(t: TestContext, options: ClientOptions) {
  const client = new Client({ timeoutMs: limit.timeout, ...options });
  t.after(() => client.close());
  return client;
}

test("a server without TLS gets a remedy", limit, async (t) => {
  const port = await listen(t, http, respondFree);
  const client = connect(t, { servers: `127.0.0.1:${port}`, timeoutMs: 2000, tls: { ca } });
  await assert.rejects(client.get("job"), /the server has no TLS; write http:/);
});

for (const [name, library] of Object.entries(libraries)) {
  for (const [scheme, protocol] of Object.entries({ http, https })) {
    const tls = protocol === https ? { tls: { ca } } : {};

    for (const host of ["127.0.0.1", "node.test"]) {
      test(`a call to ${scheme}://${host} succeeds under ${name}`, limit, async (t) => {
        replaceAgent(t, protocol, library);
        resolveTo(t, "::1", "127.0.0.1");
        const port = await listen(t, protocol, respondFree);
        const client = connect(t, { servers: `${scheme}://${host}:${port}`, ...tls });
        assert.equal((await client.get("job")).state, "free");
      });
    }

    test(`a refused ${scheme} connection is Unavailable under ${name}`, limit, async (t) => {
      replaceAgent(t, protocol, library);
      const port = await listen(t, protocol, respondFree); // only on 127.0.0.1
      const client = connect(t, { servers: `127.0.0.2:${port}`, timeoutMs: 100, ...tls });
      await assert.rejects(client.acquire("job"), { name: "Unavailable" });
    });
  }

  test(`a server with an unknown CA gets no request under ${name}`, limit, async (t) => {
    replaceAgent(t, https, library);
    const respond = t.mock.fn(respondFree);
    const port = await listen(t, https, respond);
    const client = connect(t, { servers: `https://127.0.0.1:${port}`, timeoutMs: 300 });
    await assert.rejects(client.acquire("job"), { name: "Unavailable" });
    assert.equal(respond.mock.callCount(), 0);
  });
}

for (const [name, library] of Object.entries(libraries)) {
  test(`a key reaches a server on loopback under ${name}`, limit, async (t) => {
    replaceAgent(t, http, library);
    resolveTo(t, "127.0.0.1");
    const port = await listen(t, http, respondFree);
    const client = connect(t, { servers: `localhost:${port}`, key: "secret" });
    assert.equal((await client.get("job")).state, "free");
  });
}

type Send = (
  request: http.ClientRequest,
  dial: () => net.Socket,
) => net.Socket | Promise<net.Socket>;

/** Each function returns the socket on which an agent sends a request to a proxy. */
const proxyAgents: Record<string, Send> = {
  "an HTTP proxy": (request, dial) => {
    request.path = `http://${String(request.getHeader("host"))}${request.path}`;
    return dial();
  },
  "a tunnel that is still connecting": (_, dial) => dial(),
  "a tunnel that is open": async (_, dial) => {
    const socket = dial();
    await once(socket, "connect");
    return socket;
  },
};

/** Sends all requests to a proxy that responds like a node, and returns the keys that it reads. */
async function divert(t: TestContext, protocol: Protocol, send: Send): Promise<unknown[]> {
  const keys: unknown[] = [];
  const port = await listen(t, protocol, (request, response) => {
    keys.push(request.headers["x-leasehold-key"]);
    respondFree(request, response);
  });
  const target = { host: "127.0.0.1", port, ca };
  const dial = () => (protocol === https ? nodeTls.connect(target) : net.connect(target));
  async function addRequest(request: http.ClientRequest) {
    request.onSocket(await send(request, dial));
  }
  replaceAgent(t, protocol, () => Object.assign(new protocol.Agent(), { addRequest }));
  return keys;
}

for (const [name, send] of Object.entries(proxyAgents)) {
  test(`a key for loopback is not sent through ${name}`, limit, async (t) => {
    const keys = await divert(t, http, send);
    for (const server of ["http://127.0.0.1:1", "http://localhost:1", "http://[::1]:1"]) {
      const transport = new Transport("secret", undefined, new Resolver([server]));
      await assert.rejects(transport.send(server, { path: "/v1/acquire", body: {} }, t.signal), {
        message: /GLOBAL_AGENT_NO_PROXY/,
        mayHaveArrived: false,
      });
    }
    // The proxy responds to this call after it has read what the earlier connections have sent.
    await connect(t, { servers: "127.0.0.1:1", key: "" }).get("job");
    assert.deepEqual(keys, [undefined]);
  });

  for (const [protocol, servers] of [
    [https, "https://127.0.0.1:1"],
    [http, "http://node.test:1"],
  ] as const) {
    test(`a key for ${servers} is sent through ${name}`, limit, async (t) => {
      resolveTo(t, "127.0.0.1");
      const keys = await divert(t, protocol, send);
      await connect(t, { servers, key: "secret" }).get("job");
      assert.deepEqual(keys, ["secret"]);
    });
  }
}

// Node.js pools the socket of a request that is aborted in the tick in which it began.
test("an early abort leaves no socket in the pool that never connects", limit, async (t) => {
  replaceAgent(t, http);
  resolveTo(t, "::1", "127.0.0.1");
  const server = `http://node.test:${await listen(t, http, respondFree)}`;
  const transport = new Transport("", undefined, new Resolver([server]));
  const aborted = new AbortController();
  const first = transport.send(server, { path: "/livez" }, aborted.signal);
  aborted.abort(null);
  await assert.rejects(first);
  await setImmediate();
  assert.equal((await transport.send(server, { path: "/livez" }, t.signal)).status, 200);
});

test("failed dials do not parse the CA again", limit, async (t) => {
  const port = await listen(t, https, respondFree);
  const client = connect(t, { servers: `127.0.0.2:${port}`, timeoutMs: 100, tls: { ca } });
  const parse = t.mock.method(nodeTls, "createSecureContext");
  await assert.rejects(client.get("job"), { name: "Unavailable" });
  assert.equal(parse.mock.callCount(), 0);
});

/** A mock's socket can hand the request to the program's handlers while it claims to be connecting. */
class MockSocket extends net.Socket {
  override readonly connecting = true;
}

const socketErrors = [
  ["a failed read", { syscall: "read" }, "OutcomeUnknown"],
  ["a refused connection", { syscall: "connect" }, "Unavailable"],
  ["an untrusted certificate", { code: "UNABLE_TO_VERIFY_LEAF_SIGNATURE" }, "Unavailable"],
] as const;

for (const [what, fields, name] of socketErrors) {
  test(`${what} on the socket of a mock is ${name}`, limit, async (t) => {
    function createConnection() {
      const socket = new MockSocket();
      queueMicrotask(() => socket.destroy(Object.assign(new Error(what), fields)));
      return socket;
    }
    replaceAgent(t, https, () => Object.assign(new https.Agent(), { createConnection }));
    const client = connect(t, { servers: "https://127.0.0.1:1", timeoutMs: 300 });
    await assert.rejects(client.acquire("job"), { name });
  });
}

test("a shared agent keeps no connection to one of the hosts of a name", limit, async (t) => {
  replaceAgent(t, http);
  resolveTo(t, "127.0.0.1", "127.0.0.2");
  let connection: string | undefined;
  const port = await listen(t, http, (request, response) => {
    connection = request.headers.connection;
    respondFree(request, response);
  });
  const client = connect(t, { servers: `node.test:${port}` });
  await client.get("job"); // the first call may begin before the hosts are known
  await client.get("job");
  assert.equal(connection, "close");
});
