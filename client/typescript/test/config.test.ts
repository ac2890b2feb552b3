import assert from "node:assert/strict";
import { syncBuiltinESMExports } from "node:module";
import os from "node:os";
import { test } from "node:test";
import { inspect } from "node:util";
import { readConfig } from "../src/config.js";
import { Client, Denied, InvalidArgument } from "../src/index.js";
import { always, problem, World } from "./fake.js";

test("servers come from the options, the environment or the default", () => {
  const servers = (options: object, env = {}) => readConfig(options, env).servers.join(" ");
  assert.equal(servers({}), "http://127.0.0.1:8001 http://127.0.0.1:8002 http://127.0.0.1:8003");
  assert.equal(servers({}, { LEASEHOLD_SERVER: " a:1 , [::1]:2,\n" }), "http://a:1 http://[::1]:2");
  assert.equal(servers({ servers: ["https://a:1/"] }, { LEASEHOLD_SERVER: "b:2" }), "https://a:1");
  assert.equal(servers({ servers: "a:1,A:1", tls: {} }), "https://a:1");
});

test("another base port rules out the default servers", () => {
  const env = { LEASEHOLD_BASE_PORT: "9000" };
  assert.throws(() => readConfig({}, env), {
    name: "InvalidArgument",
    message: /LEASEHOLD_BASE_PORT.*set LEASEHOLD_SERVER/,
  });
  assert.deepEqual(readConfig({ servers: "a:1" }, env).servers, ["http://a:1"]);
  assert.deepEqual(readConfig({}, { ...env, LEASEHOLD_SERVER: "a:1" }).servers, ["http://a:1"]);
  for (const LEASEHOLD_BASE_PORT of ["", "8000", "\uFEFF8000\r\n"]) {
    assert.equal(readConfig({}, { LEASEHOLD_BASE_PORT }).servers[0], "http://127.0.0.1:8001");
  }
});

test("the cluster ID applies unless the program names the servers", () => {
  const env = { LEASEHOLD_CLUSTER_ID: "\uFEFF C\r\n" };
  assert.equal(readConfig({}, env).clusterId, "C");
  assert.equal(readConfig({}, { ...env, LEASEHOLD_SERVER: "a:1" }).clusterId, "C");
  assert.equal(readConfig({ servers: "a:1" }, env).clusterId, "");
});

test("a key may be the contents of a file", () => {
  assert.equal(readConfig({}, { LEASEHOLD_KEY: "\uFEFFsecret\r\n" }).key, "secret");
});

test("a key needs TLS, loopback or an explicit scheme", () => {
  for (const [options, refusal] of [
    [{ servers: "127.0.0.1:1,127.9.9.9:1,LocalHost:1,[::1]:1" }],
    [{ servers: "http://a:1,https://b:1" }],
    [{ servers: "a:1,http://127.0.0.1:1", tls: {} }],
    [{ servers: "a:1" }, /a:1 without TLS; use no key/],
    [{ servers: "127.0.0.1:1,10.0.0.1:1" }, /10.0.0.1:1 without TLS; use no key/],
    [{ servers: "https://a:1,b:1" }, /b:1 without TLS; use no key/],
    [{ servers: "localhost.example:1" }, /without TLS/],
    [{ servers: "127.0.0.1.example:1" }, /without TLS/],
    [{ servers: "a:1,http://b:1", tls: {} }, /use no key and no CA/],
  ] as [object, RegExp?][]) {
    assert.equal(readConfig(options, {}).key, "");
    const withKey = () => readConfig(options, { LEASEHOLD_KEY: "secret" });
    if (refusal) assert.throws(withKey, refusal);
    else assert.equal(withKey().key, "secret");
  }
});

test("a key in the place of a file name is not shown", () => {
  for (const key of ["app.SECRETSECRETSECRETSECRET22", "app.SECRETSECRETSECRETSECRETSECRET22"]) {
    assert.throws(
      () => readConfig({}, { LEASEHOLD_CA: key }),
      (error) => error instanceof InvalidArgument && !inspect(error).includes("SECRET"),
    );
  }
});

test("an invalid configuration is rejected without quoting secrets", () => {
  const servers = ["", "a", "ftp://a:1", "a:1/path", "a:1?b", "a:99999", "http://u:secret@a:1", 7];
  for (const options of [
    ...servers.map((each) => ({ servers: each })),
    ...["two secret words", "secret\nline", 7].map((key) => ({ key })),
    ...["", "a\nb", "\uD800", "x".repeat(256)].map((holder) => ({ holder })),
    ...[0, NaN, Infinity, "5"].map((timeoutMs) => ({ timeoutMs })),
    ...[3999, 600_001].map((maxRequestWaitMs) => ({ maxRequestWaitMs })),
    ...[{ ca: "ca.pem" }, true, null].map((tls) => ({ tls })),
    { onError: "log" },
    { server: "a:1" },
    null,
  ]) {
    assert.throws(
      () => new Client(options as never),
      (error) => error instanceof InvalidArgument && !inspect(error).includes("secret"),
      inspect(options),
    );
  }
  assert.throws(() => readConfig({}, { LEASEHOLD_CA: "/no/such/file" }), /LEASEHOLD_CA/);
});

test("invalid arguments are rejected before anything is sent", async (t) => {
  const { client, sent } = new World(t);
  for (const name of ["", "a/../b", "a?b", "a//b", "/a", "a b", "a\n", "ä", "x".repeat(256), 7]) {
    await assert.rejects(client.get(name as never), InvalidArgument);
    await assert.rejects(client.acquire(name as never), InvalidArgument);
    assert.throws(() => client.observe(name as never), InvalidArgument);
  }
  for (const options of [
    ...[NaN, -1, Infinity, "10", null].map((ttlMs) => ({ ttlMs })),
    ...[NaN, -1].map((waitMs) => ({ waitMs })),
    ...["\uDC00", "ü".repeat(2049), 1].map((value) => ({ value })),
    { lockDelayMs: 60_001 },
    { reclaim: "yes" },
    { signal: new AbortController() },
    { ttl: 10 },
  ]) {
    await assert.rejects(client.acquire("a", options as never), InvalidArgument, inspect(options));
  }
  for (const names of [[], ["a", "a"], "ab"]) {
    await assert.rejects(client.withLeases(names as never, {}, String), InvalidArgument);
  }
  await assert.rejects(client.withLease("a", {}, undefined as never), InvalidArgument);
  await assert.rejects(client.withLease("a", {} as never), /work must be a function/);
  await assert.rejects(client.withLease("a", String as never, {} as never), /options/);
  await assert.rejects(client.elect("a", String as never, {} as never), /options/);
  assert.throws(() => client.list({ prefix: "my jobs" }), InvalidArgument);
  assert.throws(() => client.watch({ since: -1 }), InvalidArgument);
  assert.deepEqual(sent, []);
});

test("the key appears in no object and no error", async (t) => {
  const world = new World(t, { key: "secret" });
  const lease = await world.settle(world.client.acquire("a"));
  world.rule = always("acquire", problem(401, "unauthenticated", { detail: "who is secret?" }));
  const error = await world.settle(world.client.acquire("b")).catch((e: unknown) => e);
  assert.ok(error instanceof Denied);
  assert.doesNotMatch(inspect([world.client, lease, error], true, 20), /secret/);
});

test("the default holder is valid for any host name", (t) => {
  const { mock } = t.mock.method(os, "hostname", () => "café\t1\n");
  syncBuiltinESMExports();
  t.after(() => {
    mock.restore();
    syncBuiltinESMExports();
  });
  assert.match(readConfig({}, {}).holder, /^café1-/);
});

test("a client with its own holder does not read the host name", (t) => {
  const { mock } = t.mock.method(os, "hostname", () => assert.fail("the host name was read"));
  syncBuiltinESMExports();
  t.after(() => {
    mock.restore();
    syncBuiltinESMExports();
  });
  assert.equal(readConfig({ holder: "me" }, {}).holder, "me");
});
