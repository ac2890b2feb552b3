package overload

import (
	"sync"
	"sync/atomic"
	"time"
)

const (
	// slowElection is how long a node may lack a leader. A fast failover takes much less time.
	slowElection = 500 * time.Millisecond
	// slowStart replaces slowElection for a node that has just started, and must first find its peers.
	slowStart = 10 * time.Second
	// shortTerm is how long a new leader must last for its election to count as a success.
	shortTerm = 10 * time.Second
	// recovery is how long a node remains unsettled after a failing election. The new leader receives
	// the retries of all holders, and would be deposed if they delayed its heartbeats.
	recovery = 30 * time.Second
)

// history is what a node remembers about its leaders. Its methods are pure functions.
type history struct {
	hasLeader bool
	term      uint64    // the term of the latest leader, or 0 before the first leader
	electedAt time.Time // when that leader became known; zero for the first leader, whose term may be old
	overdueAt time.Time // when the lack of a leader begins to count as a failing election
	settledAt time.Time // when the recovery from the latest failing election ends
}

// after returns the history with one more observation.
func (h history) after(now time.Time, term uint64, hasLeader bool) history {
	if h.isFailing(now) {
		h.settledAt = now.Add(recovery)
	}
	switch {
	case h.hasLeader && !hasLeader:
		h.overdueAt = now.Add(slowElection)
		if now.Sub(h.electedAt) < shortTerm {
			h.overdueAt = now
		}
	case hasLeader && term != h.term:
		if h.term != 0 {
			h.electedAt = now
		}
		h.term = term
	}
	h.hasLeader = hasLeader
	return h
}

func (h history) isFailing(now time.Time) bool { return !h.hasLeader && !now.Before(h.overdueAt) }

func (h history) isUnsettled(now time.Time) bool { return h.isFailing(now) || now.Before(h.settledAt) }

// Elections decides when clients must give way to Raft. An election is failing if it is slow, or if it
// follows soon after another election. A node is unsettled during such an election, and for a while
// afterwards. A single quick failover does not count, because a busy node serves less while it is unsettled.
//
//	settled ──no leader for slowElection, or a new leader is lost within shortTerm──▶ failing
//	   ▲                                                                               │  ▲
//	   └───────recovery has passed─────── recovering ◀──────a leader is known──────────┘  │
//	                                          └───────────either sign recurs──────────────┘
//
// Elections has no goroutine and no timer, because they would be late on the nodes that need them.
type Elections struct {
	mu      sync.Mutex // serializes Observe
	history atomic.Pointer[history]
}

// NewElections returns the Elections of a node that is starting.
func NewElections() *Elections {
	e := new(Elections)
	e.history.Store(&history{overdueAt: time.Now().Add(slowStart)})
	return e
}

// Observe must be called whenever the node has lost or found a leader. It calls current under a lock, so
// that concurrent calls cannot replace a newer observation with an older observation.
func (e *Elections) Observe(current func() (term uint64, hasLeader bool)) {
	e.mu.Lock()
	defer e.mu.Unlock()
	term, hasLeader := current()
	next := e.history.Load().after(time.Now(), term, hasLeader)
	e.history.Store(&next)
}

// IsUnsettled reports whether an election is failing, or was failing recently. It never blocks.
func (e *Elections) IsUnsettled() bool { return e.history.Load().isUnsettled(time.Now()) }
