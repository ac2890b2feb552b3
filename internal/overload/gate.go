// Package overload keeps a node responsive for its holders when it receives more work than it can do.
//
// A queue absorbs a burst, but it cannot absorb a lasting overload. It only delays all work, until
// renewals arrive too late and clients retry requests that are still queued. So a [Gate] refuses new
// work while the queue in front of a resource is slow. Renewals, releases, expiries and the messages
// between nodes pass no gate.
//
//	resource    queue           new work                              gate in
//	log         the proposer's  acquires, register writes             cluster/commandchecks.go
//	processor   [Turns]         lists, logs, backups, watchers        httpapi/overload.go
//	processor   [Turns]         TLS handshakes of clients             transport/tls.go
//
// Small requests pass no gate for the processor, but give way to urgent work at a [Yielder].
//
// No gate limits the cost of receiving requests, so the retries of a large fleet can starve an election.
// The load continues after the holders have lost their leases, because they acquire again, and even a
// refused request costs processor time. [Elections] detects a failing election, and all [Clients] then
// give way to Raft, even the holders. Requests then enter Go's scheduler one at a time, so a vote or a
// heartbeat waits behind only a few of them. This priority adds no capacity.
package overload

import (
	"sync"
	"time"
)

// Code is the error code of a request that a gate has refused.
const Code = "overloaded"

// calmAfter is how long a gate must have refused nothing before it tolerates a burst again.
const calmAfter = time.Second

// Gate decides whether new work may join a queue. It tolerates a long wait at first, because the
// cause may be a short burst. Once it has had to refuse work, it tolerates only a tenth of that wait:
// under a lasting overload, a longer queue would serve no more requests.
type Gate struct {
	// BurstWait is the longest wait that the gate ever tolerates.
	BurstWait time.Duration

	mu        sync.Mutex // guards refusedAt
	refusedAt time.Time
}

// Admits reports whether to accept work that is expected to wait for the given time.
func (g *Gate) Admits(wait time.Duration) bool {
	if wait <= g.BurstWait/10 {
		return true
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if wait <= g.BurstWait && time.Since(g.refusedAt) >= calmAfter {
		return true
	}
	g.refusedAt = time.Now()
	return false
}

// IsStrict reports whether the gate has refused work so recently that it tolerates no burst.
func (g *Gate) IsStrict() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return time.Since(g.refusedAt) < calmAfter
}
