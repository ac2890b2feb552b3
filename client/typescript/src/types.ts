// The types of the public interface. All durations are in milliseconds.

import type { LeaseholdError } from "./errors.js";

export interface ClientOptions {
  /**
   * The nodes of one cluster, each as `host:port` or as a URL. A string may list several, separated
   * by commas. The default is `LEASEHOLD_SERVER`, or else ports 8001 to 8003 of 127.0.0.1. List all
   * nodes, or a name with all their addresses, so that the client can find the next leader. Without
   * this option, the client uses only the cluster that `LEASEHOLD_CLUSTER_ID` names, if it is set.
   */
  servers?: string | readonly string[] | undefined;
  /** The name under which the client holds leases. The default is unique to this client. */
  holder?: string | undefined;
  /**
   * The API key. The default is `LEASEHOLD_KEY`. It needs TLS, except for servers on loopback. To
   * send it unencrypted to other servers, write them with `http://`, and do not set `tls`.
   */
  key?: string | undefined;
  /**
   * Makes `host:port` mean https. `ca` is a PEM certificate that replaces the system's CAs. The
   * default is the file that `LEASEHOLD_CA` names.
   */
  tls?: { ca?: string | Uint8Array | undefined } | undefined;
  /** Limits a call with its retries, except for a wait and the first DNS lookup (default 10 s). */
  timeoutMs?: number | undefined;
  /**
   * Limits how long one HTTP request waits in a queue, from 4 s to 10 min (the default). Lower it
   * if a proxy ends silent requests. A longer wait keeps its position.
   */
  maxRequestWaitMs?: number | undefined;
  /**
   * Receives failures that no call can throw, such as a failed renewal, a loss, an outage during a
   * wait or a release that reached no server. Failed renewals and outages are reported at most every
   * 5 s, and losses that `close` has caused are not reported. The default emits a process warning.
   */
  onError?: ((error: LeaseholdError) => void) | undefined;
}

export interface CallOptions {
  /** Cancels the call, which then rejects with the reason of the signal. */
  signal?: AbortSignal | undefined;
}

/** The `signal` of these options cancels only the acquisition. It does not release the lease. */
export interface AcquireOptions extends CallOptions {
  /** How long the grant lasts if this process stops renewing it. The default is 10 s. */
  ttlMs?: number | undefined;
  /**
   * How long to wait in the queue. With `Infinity`, the call also keeps trying during an outage or
   * while the queue is full. The default is 0, but `Infinity` in `elect`.
   */
  waitMs?: number | undefined;
  /** A text of at most 4,096 bytes that is published with the lease. */
  value?: string | undefined;
  /** How long nobody can acquire the lease after this grant has expired or was revoked. */
  lockDelayMs?: number | undefined;
  /**
   * Replaces a live grant of the same holder, without waiting for the work under that grant to
   * stop. It is meant for a process that has restarted. A call, even of `elect`, reclaims only once.
   */
  reclaim?: boolean | undefined;
  /**
   * Acquires one of this many slots, so that up to this many clients hold the lease at a time. A
   * reader uses `SHARED`. A call without `slots` is granted only when no slot is in use. The lease has
   * the name of its slot, such as "db~2", and `reclaim` replaces the holder's lowest slot.
   */
  slots?: number | undefined;
}

export interface ListOptions extends CallOptions {
  /** Selects the names that start with this text. */
  prefix?: string | undefined;
}

export interface WatchOptions extends ListOptions {
  /** The log index after which the events begin. By default, they begin when the loop connects. */
  since?: number | undefined;
}

/**
 * A lease is `uncertain` when no renewal has been confirmed for half of its TTL. It is still valid
 * then, but the program should begin no long work. Steps of the wall clock of up to 5 s count
 * toward that half. If they were short suspensions of the machine, the lease may have expired.
 * A longer jump also counts toward the deadline. `lost` and `released` are final.
 */
export type LeaseState = "held" | "uncertain" | "lost" | "released";

/**
 * A grant that the client renews until it is released or lost. After a loss, the end of an
 * `await using` block throws `LeaseLost`, unless a method of the lease has already thrown it.
 */
export interface Lease extends AsyncDisposable {
  readonly name: string;
  readonly holder: string;
  /** The fencing token. Send it with every read and write, as docs/use/fencing.md describes. */
  readonly token: number;
  /** The number of the slot, or 0 if the lease is exclusive. */
  readonly slot: number;
  /**
   * Replaces the token for a resource that readers and writers have in common. All simultaneous
   * holders of slots have the same generation. For an exclusive lease, it is the token.
   */
  readonly generation: number;
  /** The cluster that made the token. Tokens of different clusters are not comparable. */
  readonly clusterId: string;
  /** The state at this moment, according to the clock. */
  readonly state: LeaseState;
  /**
   * The whole milliseconds until the lease is lost unless it is renewed, or 0 once it has ended.
   * It suits `AbortSignal.timeout`, but note that some libraries take a timeout of 0 as no limit.
   */
  readonly remainingMs: number;
  /**
   * Aborts when the lease is lost or released, with a `LeaseLost` as its reason. Reading this
   * property reads the clock. A signal that is kept in a variable learns that the deadline has
   * passed only at the next turn of the event loop.
   */
  readonly signal: AbortSignal;
  /** Reads the clock, and throws `LeaseLost` if the lease is lost or released. */
  check(): void;
  /** Publishes a new value. Concurrent changes are applied in the order of the calls. */
  setValue(value: string): Promise<void>;
  /**
   * Ends the lease locally and then at the server. It rejects with `LeaseLost` if the lease was
   * lost before. Other failures go to `onError`, because the grant then expires by itself. Further
   * calls have the same result. A grant with a lock delay is left to expire if it, or another lease
   * of the same `withLeases`, was lost.
   */
  release(): Promise<void>;
}

/** The state of a lease as of a log index. It may be outdated when the program sees it. */
export interface LeaseInfo {
  name: string;
  /** A lease is `cooling` during a lock delay, and `shared` while its slots are in use. */
  state: "free" | "held" | "cooling" | "shared";
  /** The holder, or "" if the lease is not held. */
  holder: string;
  /** The token, or 0 if the lease is not held. */
  token: number;
  value: string;
  ttlMs: number;
  /** What is left of the TTL or of the lock delay. */
  remainingMs: number;
  /** The length of the queue. */
  waiters: number;
  /** The log index of this state, which `watch` accepts as `since`. */
  index: number;
}

/** One effect of a log entry. The events of one entry have the same `index`. */
export type LeaseEvent = {
  index: number;
  term: number;
  /** The wall-clock time, in RFC 3339 format. */
  at: string;
  /** An explanation for people. */
  why: string;
} & (
  | { kind: "leader"; node: string }
  | {
      kind: "granted" | "renewed" | "released" | "expired" | "reclaimed";
      name: string;
      holder: string;
      token: number;
    }
  | { kind: "revoked"; name: string; holder: string; token: number; reason?: string; by?: string }
  | { kind: "queued" | "abandoned"; name: string; holder: string; reason?: string }
  | { kind: "cooling"; name: string; lockDelayMs: number }
  | { kind: "reopened"; name: string }
  | { kind: "written"; register: string; name?: string; token?: number }
  | { kind: "refused"; cause: string; name?: string; register?: string; holder?: string }
);
