// One HTTP exchange with one server. This uses node:http, because fetch gives up after 300 s
// without a response, and cannot trust a private CA for a single client.

import http from "node:http";
import https from "node:https";
import type { Resolver } from "./resolver.js";
import { now, onAbort } from "./time.js";

export interface HttpRequest {
  /** The path, with the query. */
  path: string;
  /** A request with a body is a POST, and may change something. Any other request is a GET. */
  body?: object;
  headers?: Record<string, string>;
  /** Is called as soon as the request may have been sent. */
  onSent?: () => void;
}

export interface HttpResponse {
  status: number;
  header(name: string): string | undefined;
  body: AsyncIterable<Uint8Array>;
}

/** A Failure is an attempt without a result. Another attempt or another server may succeed. */
export class Failure extends Error {
  constructor(
    readonly server: string,
    reason: string,
    /** Whether the request may have taken effect nevertheless. */
    public mayHaveArrived: boolean,
    readonly advice: {
      /** The origin of the leader, if the server has redirected the request. */
      redirect?: string | undefined;
      /** How long to pause, if the server is overloaded. */
      pauseMs?: number;
      /** Whether the server belongs to another cluster. */
      isForeign?: boolean;
    } = {},
  ) {
    super(`${server}: ${reason}`);
  }
}

/**
 * Describes an error. The error itself is dropped, since it can contain raw data. `instanceof` would
 * not do here: under Jest, the errors of Node.js do not extend the `Error` that this module sees.
 */
export function describe(error: unknown): string {
  const { errors, message } = Object(error) as Partial<Record<string, unknown>>;
  if (Array.isArray(errors) && errors.length > 0) return errors.map(describe).join(", ");
  if (typeof message === "string") return message;
  return typeof error === "string" ? error : "no reason was given";
}

/** An agent passes the options of a request on to `createConnection`, except for `signal`. */
type DialOptions = http.RequestOptions & { dialSignal: AbortSignal };

export class Transport {
  /** When the latest request began. */
  sentAt = 0;
  readonly #key: string;
  readonly #agents = new Map<string, http.Agent>();
  /** The time of the latest response from each server. */
  readonly #heardAt = new Map<string, number>();

  constructor(
    key: string,
    private readonly ca: string | undefined,
    private readonly resolver: Resolver,
  ) {
    this.#key = key;
  }

  /**
   * Sends a request and resolves when the headers of the response have arrived. The signal closes
   * the connection, also while the body is being read. It rejects only with a Failure.
   */
  send(server: string, request: HttpRequest, signal: AbortSignal): Promise<HttpResponse> {
    this.sentAt = now();
    return new Promise((resolve, reject) => {
      let connected = false; // nothing can have been sent while this is false
      const fail = (error: unknown) => reject(new Failure(server, describe(error), connected));
      if (signal.aborted) return fail(signal.reason);

      const secure = server.startsWith("https:");
      const options: DialOptions = {
        agent: this.#agentOf(server),
        dialSignal: signal,
        method: request.body ? "POST" : "GET",
        headers: {
          ...request.headers,
          ...(request.body && { "Content-Type": "application/json" }),
          ...(this.#key && request.path !== "/livez" && { "X-Leasehold-Key": this.#key }),
        },
      };
      const outgoing = (secure ? https : http).request(new URL(request.path, server), options);
      const forget = onAbort(signal, () => {
        fail(signal.reason);
        outgoing.destroy();
      });
      outgoing.on("socket", (socket) => {
        socket.unref();
        const onConnected = () => {
          connected = true;
          request.onSent?.();
        };
        if (outgoing.reusedSocket || !secure) onConnected();
        else socket.once("secureConnect", onConnected);
      });
      outgoing.on("response", (incoming) => {
        this.#heardAt.set(server, now());
        const header = (name: string) => incoming.headers[name]?.toString();
        resolve({ status: incoming.statusCode ?? 0, header, body: incoming });
      });
      outgoing.on("error", fail);
      outgoing.on("close", () => {
        forget();
        fail(new Error("the connection was closed")); // has no effect after a response or an error
      });
      outgoing.end(request.body && JSON.stringify(request.body));
    });
  }

  /** Removes the key from a text that a server has sent. */
  redact(text: string): string {
    return this.#key ? text.replaceAll(this.#key, "[key]") : text;
  }

  /** A load balancer or NAT that has forgotten one connection has probably forgotten them all. */
  closeIdleIfSilent(server: string, since: number): void {
    if ((this.#heardAt.get(server) ?? -Infinity) >= since) return;
    const idle = Object.values(this.#agents.get(server)?.freeSockets ?? {}).flat();
    for (const socket of idle) socket?.destroy();
  }

  close(): void {
    for (const agent of this.#agents.values()) agent.destroy();
  }

  #agentOf(server: string): http.Agent {
    const existing = this.#agents.get(server);
    if (existing) return existing;
    // The number of sockets is not limited, so that a renewal never queues behind waiting requests.
    // The timeout closes only idle sockets.
    const settings = { keepAlive: true, timeout: 30_000, ca: this.ca };
    const secure = server.startsWith("https:");
    const agent = new (secure ? https : http).Agent(settings);
    const hooks = agent as { createConnection(options: object, done?: unknown): unknown };
    const startTls = hooks.createConnection.bind(agent);
    hooks.createConnection = (
      options: DialOptions,
      done: (error: unknown, s?: unknown) => void,
    ) => {
      this.resolver
        .dial(server, options.dialSignal)
        .then((socket) => (secure ? startTls({ ...options, socket }) : socket))
        .then((socket) => done(null, socket), done);
    };
    this.#agents.set(server, agent);
    return agent;
  }
}
