// Package work provides the client workload for a cluster under test. Clients hold and renew
// leases, compete and queue for them or their slots, increment registers, renew in batches, run
// leader elections, read, and probe whether the cluster is available. Some clients pause in the
// middle of their work and then act on outdated state. Others hold leases without using them.
//
//	role ──▶ client.Client, client.API ──▶ recorder ──▶ pauser ──▶ network
//	  │                                       │
//	  └── beliefs, pauses ──▶ history ◀───────┘ one operation for each exchange
//
// Start reading at work.go. The main concepts are:
//
//   - A [Worker] is one client, with its own name, random source and network.
//   - A role is the behavior of a worker during the run. [Roles] lists them.
//   - An exchange is one HTTP request and its response. The history records exchanges, not calls to
//     package client, so each retry, hedged request and followed redirect is a separate operation
//     that creates at most one log entry. Only probes are recorded as whole calls.
//
// The package works with both simulated and real clusters, because it only needs a dial function.
// All randomness comes from the seed, with a separate source for each worker.
//
// Pausing a client imitates a stopped process: its connections block in both directions, and its
// role sleeps. The timers of package client keep running. A pause therefore tests two things: that
// the client considers a lease lost before the server expires it, and how the cluster and the
// registers treat a holder that resumes too late.
package work
