package replica

import (
	"context"
	"time"

	"leasehold/transport"
)

const (
	// ProbeInterval is the time between two probes of a peer.
	ProbeInterval = 200 * time.Millisecond
	// ProbeTimeout limits each round trip of a probe. It is short so that a peer that comes back is
	// noticed soon: a new attempt is faster than waiting for TCP to retransmit.
	ProbeTimeout = 500 * time.Millisecond
	// ReachableFor is how long a peer counts as reachable after its last response.
	ReachableFor = ProbeInterval + ProbeTimeout + 100*time.Millisecond
)

const (
	// ResponseTimeout is the time within which a node responds to a request; see cluster/propose.go.
	ResponseTimeout = 1900 * time.Millisecond
	// SlowCommit is the duration of a commit at which requests begin to time out, because a request
	// waits for the previous batch as well as its own.
	SlowCommit = ResponseTimeout / 2
	// SlowVoter is the time to store and apply entries from which a voter would make requests time out
	// under load. Such a node is promoted only if it lacks no entries.
	SlowVoter = SlowCommit * 3 / 4
)

// Contact is what the latest probes showed about a peer. cluster/peers.go sends the probes.
type Contact struct {
	Asked time.Time       // when the probe of the last response was sent
	Heard time.Time       // time of the last response; zero if there was none
	Hello transport.Hello // the last response
	// ConnRefusedAt is when the peer's address last refused a TCP connection, or zero if the peer
	// has responded since.
	ConnRefusedAt time.Time
	// EmptiedAt is when a node with an empty data directory last refused a probe at the peer's
	// address, or zero if the peer has responded since.
	EmptiedAt time.Time
	// EarlierIndex is the peer's last log index according to the response before Hello, or 0.
	EarlierIndex uint64
	// Committed is this node's commit index when the last probe was sent.
	Committed uint64
	// Behind is the number of committed entries that the peer lacked. Entries that were committed
	// since the previous probe do not count, because a peer under load always lacks them.
	Behind uint64
	// CaughtUp is the time since which the peer has kept up with the log, or zero if it does not now.
	CaughtUp time.Time
}

// Ago returns the time since the peer's last response, or -1 if there was none.
func (c Contact) Ago() time.Duration {
	if c.Heard.IsZero() {
		return -1
	}
	return time.Since(c.Heard)
}

// WorkTime returns how long the peer takes to store and apply entries, or 0 if it does not report that.
func (c Contact) WorkTime() time.Duration {
	return time.Duration(c.Hello.WorkMillis) * time.Millisecond
}

// IsReachable reports whether the peer has responded recently.
func (c Contact) IsReachable() bool { return !c.Heard.IsZero() && c.Ago() < ReachableFor }

// IsEmptied reports whether a node with an empty data directory runs in the peer's place.
func (c Contact) IsEmptied() bool {
	return !c.EmptiedAt.IsZero() && time.Since(c.EmptiedAt) < ReachableFor
}

// Sleep waits for d, and returns an error if ctx ends first.
func Sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
