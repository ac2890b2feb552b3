// Decides which cluster a client uses. A node that was listed by mistake, or set up again with an
// empty disk, would grant leases that are held in the real cluster.
//
// Before the first request, the listed servers vote with the headers of GET /livez. The cluster
// that wins is final. A restore from a backup keeps the cluster ID and starts a new "life". A
// response from another life is ignored and starts a new vote, which may move the client to that
// life. Calls share a vote, and it continues after they have given up.

import { readJson } from "./response.js";
import { now, Scope } from "./time.js";
import { Failure, type HttpResponse, type Transport } from "./transport.js";

export const PROBE_TIMEOUT_MS = 2000;
export const RESTORED = "the cluster was restored from a backup";

export interface Identity {
  cluster: string;
  life: string;
}

/** Returns undefined if the response does not come from a member of any cluster. */
export function identityOf(response: HttpResponse): Identity | undefined {
  const cluster = response.header("x-leasehold-cluster");
  // Older nodes do not name their life. The first life of a cluster has the ID of the cluster.
  return cluster ? { cluster, life: response.header("x-leasehold-life") ?? cluster } : undefined;
}

interface Candidate {
  identity: Identity;
  servers: string[];
}

export class Pin {
  /** The cluster and the life in use, or undefined before the first successful vote. */
  identity: Identity | undefined;
  /** The listed servers that voted for the identity, fastest first. */
  voters: readonly string[] = [];
  /** Why the latest vote was not decided. */
  problem = "no server has responded";
  #vote: Promise<void> | undefined;
  readonly #probes = new Map<string, Promise<HttpResponse>>();

  constructor(
    private readonly transport: Transport,
    private readonly servers: readonly string[],
    private readonly stopped: AbortSignal,
    /** Is called when the client moves to another life, before any response of that life is used. */
    private readonly onRestored: () => void,
  ) {}

  /** Requests /livez, or joins such a request that is in flight. It rejects with a Failure. */
  probe(server: string): Promise<HttpResponse> {
    const send = async () => {
      using scope = new Scope([this.stopped], now() + PROBE_TIMEOUT_MS);
      const response = await this.transport.send(server, { path: "/livez" }, scope.signal);
      await readJson(server, response);
      return response;
    };
    const probe = this.#probes.get(server) ?? send().finally(() => this.#probes.delete(server));
    this.#probes.set(server, probe);
    return probe;
  }

  /** Holds a vote, or joins the vote that is in progress. It never rejects. */
  vote(): Promise<void> {
    return (this.#vote ??= this.#decide().finally(() => (this.#vote = undefined)));
  }

  async #decide(): Promise<void> {
    const candidates = new Map<string, Candidate>();
    const problems: string[] = [];
    // The vote ends when a majority of the list agrees, or else when every probe has ended.
    await new Promise((end) => {
      const ballots = this.servers.map(async (server) => {
        try {
          const identity = await this.#ballot(server);
          const key = `${identity.cluster} ${identity.life}`;
          const candidate = candidates.get(key) ?? { identity, servers: [] };
          candidates.set(key, candidate);
          if (candidate.servers.push(server) > this.servers.length / 2) end(undefined);
        } catch (error) {
          problems.push((error as Error).message);
        }
      });
      void Promise.all(ballots).then(end);
    });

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
      this.voters = [...first.servers];
      if (restored) this.onRestored();
    }
  }

  async #ballot(server: string): Promise<Identity> {
    const response = await this.probe(server);
    const identity = identityOf(response);
    if (!identity) {
      const hint = response.status === 400 ? "; it may require https" : "";
      throw new Failure(server, `status ${response.status} without a cluster ID${hint}`, false);
    }
    if (this.identity && identity.cluster !== this.identity.cluster) {
      throw new Failure(server, "belongs to another cluster", false);
    }
    return identity;
  }
}
