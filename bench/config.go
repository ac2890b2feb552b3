package bench

import (
	"crypto/tls"
	"time"

	"leasehold/client"
)

// Config configures a benchmark.
type Config struct {
	Clients  int
	Duration time.Duration // length of the measured period
	Warmup   time.Duration // how long the load runs before the measured period
	TTL      time.Duration // TTL of the leases
	Work     string        // one of Works
	Key      string        // API key; empty if the nodes do not require one
	TLS      *tls.Config   // for a leader that uses TLS; nil trusts the system's CAs
	// Programs, if not empty, are the API clients that send the requests. The benchmark's clients
	// are divided among them, like the goroutines of real programs. If Programs is empty, each
	// client uses its own raw connection, which needs less CPU.
	Programs []*client.API

	// The following fields apply only to WorkQueue and WorkPoll.

	Hold      time.Duration // how long a client holds the lease in each turn
	PollEvery time.Duration // average pause between attempts in WorkPoll; varies by ±50%
}

// These are the workloads that [Config.Work] can select.
const (
	WorkCycle = "cycle" // each client acquires and releases its own lease
	WorkRenew = "renew" // each client renews its own lease
	WorkQueue = "queue" // all clients queue for one lease, hold it and release it
	WorkPoll  = "poll"  // like WorkQueue, but clients poll instead of queuing
)

// Works lists all workloads.
var Works = []string{WorkCycle, WorkRenew, WorkQueue, WorkPoll}

// shared reports whether all clients compete for the same lease.
func (c Config) shared() bool { return c.Work == WorkQueue || c.Work == WorkPoll }
