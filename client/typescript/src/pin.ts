// Decides which cluster a client uses. A node that was listed by mistake, or set up again with an
// empty disk, would grant leases that are held in the real cluster.
//
// The first requests carry the list of servers, and a leader confirms that its cluster would win a
// vote among them. Without that confirmation, the servers vote with the headers of GET /livez. Once
// a vote has begun, only a vote decides, so the two ways cannot race. The choice of the cluster is
// final. A restore from a backup keeps the cluster ID and starts a new "life". A response from
// another life is ignored and starts a new vote, which may move the client to that life. Calls share
// a vote, and it continues after they have given up. With LEASEHOLD_CLUSTER_ID, the same rules choose
// among the lives of that one cluster.

import { addressOf, type Resolver } from "./resolver.js";
import { fields, readJson, redirectOf, rejectsClient } from "./response.js";
import { now, onAbort, Scope, waitFor } from "./time.js";
import { Failure, type HttpRequest, type HttpResponse, type Transport } from "./transport.js";

export const PROBE_TIMEOUT_MS = 2000;
/** After this, an aborted request counts as a failure. A hastier caller may be on a slow link. */
const MAX_SILENCE_MS = 2000;
/** How long a vote waits for the first lookups of the listed names. */
const LOOKUP_WAIT_MS = 1000;
/** How long the first vote waits for further addresses once every listed name has voted. */
const GRACE_MS = 500;
export const RESTORED = "the cluster was restored from a backup";

export interface Identity {
  cluster: string;
  life: string;
}

/** Returns undefined if the response does not come from a member of any cluster. */
export function identityOf(response: HttpResponse): Identity | undefined {
  const cluster = response.header("x-leasehold-cluster");
  // A proxy may drop the life header. The first life of a cluster has the ID of the cluster.
  return cluster ? { cluster, life: response.header("x-leasehold-life") ?? cluster } : undefined;
}

/** Is like `identityOf`, but throws a Failure instead of returning undefined. */
function memberOf(server: string, response: HttpResponse): Identity {
  const identity = identityOf(response);
  if (identity) return identity;
  // A node that has not joined a cluster applies nothing. A proxy may have passed the request on.
  const { status } = response;
  const refused = status === 400 || response.header("x-leasehold-node") !== undefined;
  const hint = status === 400 ? "; it may require https" : "";
  throw new Failure(server, `status ${status} without a cluster ID${hint}`, !refused);
}

type Probed = HttpResponse & { json: unknown };

interface Candidate {
  identity: Identity;
  servers: string[];
}

export class Pin {
  /** The cluster and the life in use, or undefined until the client has settled on a cluster. */
  identity: Identity | undefined;
  /** Why the latest vote was not decided. */
  problem = "no server has responded";
  /** When each server last responded as a member, unless it has failed since; see members.ts. */
  readonly memberAt = new Map<string, number>();
  #hasVoted = false;
  #vote: Promise<void> | undefined;
  readonly #probes = new Map<string, Promise<Probed>>();
  /** The servers that were last seen in the required cluster. */
  readonly #admitted = new Set<string>();

  constructor(
    private readonly transport: Transport,
    private readonly resolver: Resolver,
    /** The cluster that LEASEHOLD_CLUSTER_ID names, or "". */
    private readonly required: string,
    private readonly stopped: AbortSignal,
    /** Is called when the client moves to another life, before any response of that life is used. */
    private readonly onRestored: () => void,
  ) {}

  /** Whether requests have to wait for a vote, because the first responses have left doubt. */
  get needsVote(): boolean {
    return this.#hasVoted && !this.identity;
  }

  /** The headers with which a node of another cluster refuses a request. */
  get headers(): Record<string, string> {
    if (this.identity) return { "X-Leasehold-Cluster": this.identity.cluster };
    const { servers } = this.resolver;
    return servers.length > 1 ? { "X-Leasehold-Servers": servers.map(addressOf).join(",") } : {};
  }

  /** The value of `Call.mayHaveArrived` for a write that has no response. */
  get doubt(): true | "outside" {
    return this.identity ? true : "outside";
  }

  isForeign(identity: Identity | undefined): boolean {
    return !!identity && !!this.identity && identity.cluster !== this.identity.cluster;
  }

  /** Reports whether a response comes from the cluster and the life in use. */
  isOwn(response: HttpResponse): boolean {
    const identity = identityOf(response);
    return !!identity && !this.isForeign(identity) && identity.life === this.identity?.life;
  }

  /** Is like `Transport.send`, and records the result in `memberAt` and `Resolver.winners`. */
  async send(server: string, request: HttpRequest, signal: AbortSignal): Promise<HttpResponse> {
    if (this.required && request.path !== "/livez") {
      if (!this.#admitted.has(server)) await this.#admit(server, signal);
      request = {
        ...request,
        headers: { ...request.headers, "X-Leasehold-Cluster": this.required },
      };
    }
    const [begun, heardAt] = [now(), this.memberAt.get(server)];
    const hadWinner = this.resolver.winners.has(server);
    const response = await this.transport.send(server, request, signal).catch((error: unknown) => {
      // An attempt that had to find the address first may have run out of time for that reason.
      if (hadWinner || !signal.aborted) this.resolver.winners.delete(server);
      const wasSilent = this.memberAt.get(server) === heardAt && now() - begun >= MAX_SILENCE_MS;
      if (!signal.aborted || wasSilent) this.memberAt.delete(server);
      throw error;
    });
    const isFailedProbe = request.path === "/livez" && response.status !== 200;
    if (this.isOwn(response) && !isFailedProbe) this.memberAt.set(server, now());
    else this.memberAt.delete(server);
    this.#checkRequired(server, response);
    return response;
  }

  /** Asks a server for its cluster before a request, because a proxy may drop the request's header. */
  async #admit(server: string, signal: AbortSignal): Promise<void> {
    try {
      const response = await this.send(server, { path: "/livez" }, signal);
      await this.read(server, response); // keeps the connection usable
      memberOf(server, response);
    } catch (error) {
      if (error instanceof Failure) error.mayHaveArrived = false; // the request was not sent
      throw error;
    }
  }

  /** Throws a Failure if LEASEHOLD_CLUSTER_ID names another cluster, and records the result. */
  #checkRequired(server: string, response: HttpResponse): void {
    const cluster = identityOf(response)?.cluster;
    if (!this.required || !cluster) return;
    if (cluster === this.required) return void this.#admitted.add(server);
    this.#admitted.delete(server);
    const reason =
      `the node belongs to cluster ${cluster}, but LEASEHOLD_CLUSTER_ID names cluster ` +
      `${this.required}; set LEASEHOLD_SERVER to the nodes of that cluster, ` +
      "or unset LEASEHOLD_CLUSTER_ID to use another cluster on purpose";
    throw new Failure(server, reason, ![307, 421].includes(response.status), { isForeign: true });
  }

  /** Is like `readJson`, and records a refusal of this client in `memberAt`. */
  async read(server: string, response: HttpResponse): Promise<unknown> {
    const json = await readJson(server, response);
    if (rejectsClient(response.status, fields(json).code)) this.memberAt.delete(server);
    return json;
  }

  /** Returns the identity of a response that may be used, and otherwise rejects with a Failure. */
  async check(server: string, response: HttpResponse, signal: AbortSignal): Promise<Identity> {
    const identity = memberOf(server, response);
    const { status } = response;
    if (!this.identity) {
      // A node of another cluster may redirect to a leader behind a proxy that drops the list.
      const target = redirectOf(server, response);
      const staysInList =
        target && this.resolver.servers.map(addressOf).includes(addressOf(target));
      const isListed = response.header("x-leasehold-listed") === "true";
      const isConfirmed = isListed || this.resolver.servers.length === 1;
      if (isConfirmed && !this.#hasVoted) this.identity = identity;
      else if (staysInList || status === 503) return identity;
      else await waitFor(this.vote(), signal);
    }
    const mayHaveArrived = status !== 307 && status !== 421;
    if (!this.identity) throw new Failure(server, "its cluster is not confirmed", mayHaveArrived);
    if (this.isForeign(identity)) {
      throw new Failure(server, "belongs to another cluster", mayHaveArrived, { isForeign: true });
    }
    if (identity.life !== this.identity.life) {
      void this.vote();
      throw new Failure(server, "belongs to another life of the cluster", mayHaveArrived);
    }
    return identity;
  }

  /** Sends a GET. It rejects with a Failure. */
  async get(server: string, path: string, timeoutMs = PROBE_TIMEOUT_MS): Promise<Probed> {
    const begun = now();
    using scope = new Scope([this.stopped], begun + timeoutMs);
    onAbort(scope.signal, () => this.transport.closeIdleIfSilent(server, begun));
    const headers = this.#hasVoted ? {} : this.headers;
    const response = await this.send(server, { path, headers }, scope.signal);
    return { ...response, json: await this.read(server, response) };
  }

  /** Is like `get`, but joins the same request if it is in flight. */
  probe(server: string, path = "/livez"): Promise<Probed> {
    const key = server + path;
    const send = () => this.get(server, path).finally(() => this.#probes.delete(key));
    const probe = this.#probes.get(key) ?? send();
    this.#probes.set(key, probe);
    return probe;
  }

  /** Holds a vote, or joins the vote that is in progress. It never rejects. */
  vote(): Promise<void> {
    this.#hasVoted = true;
    return (this.#vote ??= this.#decide().finally(() => (this.#vote = undefined)));
  }

  async #decide(): Promise<void> {
    const candidates = new Map<string, Candidate>();
    const problems: string[] = [];
    await waitFor(
      Promise.allSettled(this.resolver.firstLookups),
      this.stopped,
      now() + LOOKUP_WAIT_MS,
    );
    const { servers } = this.resolver;
    const unheard = new Set(servers.map((server) => new URL(server).origin));
    using vote = new Scope([this.stopped]);
    const ballots = servers.map(async (server) => {
      try {
        const identity = memberOf(server, await this.probe(server));
        if (this.isForeign(identity)) throw new Error(`${server}: belongs to another cluster`);
        const key = `${identity.cluster} ${identity.life}`;
        const candidate = candidates.get(key) ?? { identity, servers: [] };
        candidates.set(key, candidate);
        if (candidate.servers.push(server) > servers.length / 2) vote.abort();
        unheard.delete(new URL(server).origin);
        // A move to another life ends all leases, so only the first vote is hurried.
        if (unheard.size === 0 && !this.identity) vote.after(GRACE_MS, () => vote.abort());
      } catch (error) {
        problems.push((error as Error).message);
      }
    });
    await waitFor(Promise.all(ballots), vote.signal);
    const hasGrown = this.resolver.servers.length > servers.length; // after a late lookup
    if (hasGrown) return await this.#decide();

    const [first, second] = [...candidates.values()].sort(
      (a, b) => b.servers.length - a.servers.length,
    );
    if (!first) {
      this.problem = problems.join("; ");
    } else if (first.servers.length === second?.servers.length) {
      this.problem = `${first.servers.join(", ")} and ${second.servers.join(", ")} belong to different clusters`;
    } else {
      const restored = this.identity && this.identity.life !== first.identity.life;
      this.identity = first.identity;
      if (restored) this.onRestored();
    }
  }
}
