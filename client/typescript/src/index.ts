/// <reference lib="es2022" preserve="true" />
/// <reference lib="esnext.disposable" preserve="true" />

// A client for leasehold. To learn how it works, read lease.ts (the deadline), renewer.ts,
// acquire.ts and holdings.ts (other signs of a loss). Requests go through cluster.ts (retries),
// attempts.ts and finder.ts (failover), and transport.ts (HTTP).

export { Client } from "./client.js";
export * from "./errors.js";
export { SHARED } from "./slots.js";
export type * from "./types.js";
