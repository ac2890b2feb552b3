// One HTTP exchange with one server. This uses node:http, because fetch gives up after 300 s
// without a response, and cannot trust a private CA for a single client.

import http from "node:http";
import https from "node:https";
import { onAbort } from "./time.js";

export interface HttpRequest {
  /** The path, with the query. */
  path: string;
  /** A request with a body is a POST, and may change something. Any other request is a GET. */
  body?: object;
  headers?: Record<string, string>;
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
    /** The origin of the leader, if the server has redirected the request. */
    readonly redirect?: string,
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

export class Transport {
  readonly #key: string;
  readonly #http: http.Agent;
  readonly #https: https.Agent;

  constructor(key: string, ca: string | undefined) {
    // The number of sockets is not limited, so that a renewal never queues behind waiting requests.
    // The timeout closes only idle sockets.
    const options = { keepAlive: true, timeout: 30_000 };
    this.#key = key;
    this.#http = new http.Agent(options);
    this.#https = new https.Agent({ ...options, ca });
  }

  /**
   * Sends a request and resolves when the headers of the response have arrived. The signal closes
   * the connection, also while the body is being read. It rejects only with a Failure.
   */
  send(server: string, request: HttpRequest, signal: AbortSignal): Promise<HttpResponse> {
    return new Promise((resolve, reject) => {
      let connected = false; // nothing can have been sent while this is false
      const fail = (error: unknown) => reject(new Failure(server, describe(error), connected));
      if (signal.aborted) return fail(signal.reason);

      const secure = server.startsWith("https:");
      const outgoing = (secure ? https : http).request(server + request.path, {
        agent: secure ? this.#https : this.#http,
        method: request.body ? "POST" : "GET",
        headers: {
          ...request.headers,
          ...(request.body && { "Content-Type": "application/json" }),
          ...(this.#key && request.path !== "/livez" && { "X-Leasehold-Key": this.#key }),
        },
      });
      const forget = onAbort(signal, () => {
        fail(signal.reason);
        outgoing.destroy();
      });
      outgoing.on("socket", (socket) => {
        socket.unref();
        if (outgoing.reusedSocket) connected = true;
        else socket.once(secure ? "secureConnect" : "connect", () => (connected = true));
      });
      outgoing.on("response", (incoming) => {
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

  close(): void {
    this.#http.destroy();
    this.#https.destroy();
  }
}
