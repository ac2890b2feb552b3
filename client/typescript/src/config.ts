// Checks the configuration and the arguments of calls. Programs in JavaScript can pass anything,
// so these functions do not rely on the declared types.

import { randomBytes, X509Certificate } from "node:crypto";
import { readFileSync } from "node:fs";
import { hostname } from "node:os";
import { InvalidArgument } from "./errors.js";
import { isLoopback } from "./resolver.js";
import { SHARED, splitSlot } from "./slots.js";
import type { AcquireOptions, ClientOptions } from "./types.js";

const DEFAULT_SERVERS = "127.0.0.1:8001,127.0.0.1:8002,127.0.0.1:8003";

export interface Config {
  /** The origins of the nodes, such as `http://127.0.0.1:8001`. */
  servers: string[];
  /** The only cluster that the client may use, or "". */
  clusterId: string;
  holder: string;
  key: string;
  ca: string | undefined;
  timeoutMs: number;
  maxRequestWaitMs: number;
}

function invalid(message: string): InvalidArgument {
  // The message may quote an API key that was given in the place of another argument.
  const redacted = message.replace(/\.[A-Z2-7]{26,}\b/g, ".[redacted]");
  return new InvalidArgument("invalid_argument", redacted);
}

export function readConfig(options: ClientOptions, env = process.env): Config {
  checkOptions(options, "servers holder key tls timeoutMs maxRequestWaitMs onError");
  const host = () => hostname().replace(/[\p{C}\p{Z}]/gu, ""); // a host name may contain any bytes
  const {
    tls = readCaFile(env.LEASEHOLD_CA),
    servers = env.LEASEHOLD_SERVER?.trim() ? env.LEASEHOLD_SERVER : defaultServers(env),
    holder = `${host().slice(0, 64)}-${process.pid}-${randomBytes(6).toString("hex")}`,
    key = env.LEASEHOLD_KEY ?? "",
    timeoutMs = 10_000,
    maxRequestWaitMs = 600_000,
  } = options;
  if (options.onError !== undefined) checkFunction("onError", options.onError);
  if (tls !== undefined) checkOptions(tls, "ca");
  if (!/^\P{Cc}+$/u.test(checkText("holder", holder, 255))) {
    throw invalid("holder must not be empty or contain control characters");
  }
  return {
    servers: parseServers(servers, { hasTls: tls !== undefined, hasKey: parseKey(key) !== "" }),
    clusterId: options.servers === undefined ? (env.LEASEHOLD_CLUSTER_ID ?? "").trim() : "",
    holder,
    key: parseKey(key),
    ca: tls?.ca === undefined ? undefined : parseCa(tls.ca),
    timeoutMs: checkMillis("timeoutMs", timeoutMs, 1),
    maxRequestWaitMs: checkMillis("maxRequestWaitMs", maxRequestWaitMs, 4000, 600_000),
  };
}

function defaultServers(env: NodeJS.ProcessEnv): string {
  if (["", "8000"].includes((env.LEASEHOLD_BASE_PORT ?? "").trim())) return DEFAULT_SERVERS;
  throw invalid(
    "LEASEHOLD_BASE_PORT is not 8000, so the default servers may belong to another cluster; " +
      "set LEASEHOLD_SERVER to the nodes of your cluster",
  );
}

function parseServers(
  servers: unknown,
  { hasTls, hasKey }: { hasTls: boolean; hasKey: boolean },
): string[] {
  const scheme = hasTls ? "https" : "http";
  const entries = [servers]
    .flat()
    .flatMap((entry) => checkText("servers", entry).split(","))
    .map((entry) => entry.trim())
    .filter((entry) => entry !== "");
  if (entries.length === 0) throw invalid("servers must list at least one node");
  const origins = entries.map((entry, i) => {
    const hasScheme = entry.includes("://");
    const url = URL.parse(hasScheme ? entry : `${scheme}://${entry}`);
    const isOrigin = url && /^https?:$/.test(url.protocol) && url.href === `${url.origin}/`;
    if (!isOrigin || !(hasScheme || /:\d+$/.test(entry))) {
      // The entry is not quoted, because it may contain a password or a misplaced key.
      throw invalid(`server ${i + 1} must be host:port, http://host:port or https://host:port`);
    }
    if (hasKey && url.protocol === "http:" && !isLoopback(url.hostname)) {
      const problem = `the API key would be sent to ${url.host} without TLS`;
      const remedy = hasTls
        ? "if that server has no TLS, use no key and no CA (LEASEHOLD_KEY, LEASEHOLD_CA), " +
          "and otherwise remove http:// before each address"
        : "use no key (LEASEHOLD_KEY) if that server needs none, set tls or LEASEHOLD_CA if it has TLS, " +
          "or write http:// before each address to send the key unencrypted";
      if (hasTls || !hasScheme) throw invalid(`${problem}; ${remedy}`);
    }
    return url.origin;
  });
  return [...new Set(origins)];
}

function parseKey(key: unknown): string {
  const trimmed = checkText("key", key).trim(); // also removes a byte-order mark
  if (!/^[!-~]*$/.test(trimmed)) throw invalid("key must be one word of printable ASCII");
  return trimmed;
}

function readCaFile(path: string | undefined): ClientOptions["tls"] {
  try {
    return path ? { ca: readFileSync(path) } : undefined;
  } catch (error) {
    throw invalid(`cannot read LEASEHOLD_CA: ${(error as Error).message}`);
  }
}

function parseCa(ca: string | Uint8Array): string {
  try {
    const pem = Buffer.from(ca).toString();
    new X509Certificate(pem); // a TLS connection would silently ignore anything else
    return pem;
  } catch {
    throw invalid("tls.ca, or the file that LEASEHOLD_CA names, must contain a PEM certificate");
  }
}

/** The options of an acquire, with their defaults. */
export interface Terms {
  ttlMs: number;
  waitMs: number;
  value: string;
  lockDelayMs: number;
  reclaim: boolean;
  slots: number;
}

export function readTerms(options: AcquireOptions, defaultWaitMs = 0): Terms {
  checkOptions(options, "ttlMs waitMs value lockDelayMs reclaim slots signal");
  const { ttlMs = 10_000, waitMs = defaultWaitMs, value = "", lockDelayMs = 0 } = options;
  const { reclaim = false, slots = 0 } = options;
  if (!Number.isInteger(slots) || slots < 0 || slots > SHARED) {
    throw invalid(`slots must be a whole number from 1 to ${SHARED}`);
  }
  if (typeof reclaim !== "boolean") throw invalid("reclaim must be true or false");
  return {
    // The servers have limits of their own. Below 25 ms, the safety margin would be most of the TTL.
    ttlMs: checkMillis("ttlMs", ttlMs, 25),
    waitMs: checkMillis("waitMs", waitMs, 0, Infinity),
    value: checkValue(value),
    lockDelayMs: checkMillis("lockDelayMs", lockDelayMs, 0, 60_000),
    reclaim,
    slots,
  };
}

/** Rejects unknown options, so that a mistake such as `ttl` for `ttlMs` does not go unnoticed. */
export function checkOptions(options: unknown, names: string): void {
  const known = names.split(" ");
  if (typeof options !== "object" || options === null || Array.isArray(options)) {
    throw invalid(`expected an object with the options ${known.join(", ")}`);
  }
  const unknown = Object.keys(options).find((name) => !known.includes(name));
  if (unknown !== undefined) {
    throw invalid(`unknown option ${JSON.stringify(unknown)}; expected ${known.join(", ")}`);
  }
  const { signal } = options as { signal?: unknown };
  if (signal !== undefined && !(signal instanceof AbortSignal)) {
    throw invalid("signal must be an AbortSignal");
  }
}

/** A valid name needs no escaping in a URL or in JSON. */
export function checkName(name: unknown): string {
  const text = checkText("name", name, 255);
  if (!text.split("/").every((part) => /^[\w.:@=+-]+$/.test(part) && !/^\.\.?$/.test(part))) {
    throw invalid(
      `invalid name ${JSON.stringify(text)}: must be segments of A-Z a-z 0-9 . _ : @ = + - ` +
        `joined by single slashes, and no segment may be "." or ".."`,
    );
  }
  return text;
}

export function checkNameOrSlot(name: unknown): void {
  checkName(splitSlot(checkText("name", name, 255)).base);
}

export function checkNames(names: unknown): void {
  if (!Array.isArray(names) || names.length === 0) throw invalid("names must be a non-empty array");
  if (new Set(Array.from(names, checkName)).size < names.length) {
    throw invalid("names must not contain a name twice");
  }
}

export function checkPrefix(prefix: unknown = ""): string {
  const text = checkText("prefix", prefix, 255);
  if (/^[\w.:@=+/-]*$/.test(text)) return text;
  throw invalid(
    `invalid prefix ${JSON.stringify(text)}: must consist of A-Z a-z 0-9 . _ : @ = + - /`,
  );
}

export function checkIndex(since: unknown): number | undefined {
  if (since === undefined) return undefined;
  if (typeof since === "number" && Number.isSafeInteger(since) && since >= 0) return since;
  throw invalid("since must be a log index: an integer of at least 0");
}

export function checkValue(value: unknown): string {
  return checkText("value", value, 4096);
}

function checkText(what: string, text: unknown, maxBytes = Infinity): string {
  if (typeof text !== "string") throw invalid(`${what} must be a string, not ${typeof text}`);
  if (!text.isWellFormed()) throw invalid(`${what} must not contain a lone surrogate`);
  if (Buffer.byteLength(text) > maxBytes) {
    throw invalid(`${what} must be at most ${maxBytes} bytes`);
  }
  return text;
}

export function checkFunction(what: string, value: unknown): void {
  if (typeof value !== "function") throw invalid(`${what} must be a function, not ${typeof value}`);
}

/** Returns a duration, rounded up to the whole milliseconds that the API requires. */
function checkMillis(
  what: string,
  ms: unknown,
  min: number,
  max = Number.MAX_SAFE_INTEGER,
): number {
  if (typeof ms === "number" && ms >= min && ms <= max) return Math.ceil(ms);
  const range = max < Number.MAX_SAFE_INTEGER ? `from ${min} to ${max}` : `of at least ${min}`;
  const given = typeof ms === "number" ? ms : typeof ms;
  throw invalid(`${what} must be a number of milliseconds ${range}, not ${given}`);
}
