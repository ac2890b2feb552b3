package raftfix

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// Confirmed returns the highest index up to which a follower has confirmed this leader's log in the
// current term, and a time no later than when the latest confirmed request was sent. Both are zero
// if the follower has confirmed nothing, or if this node does not lead.
//
// The library does not expose its match indexes. Heartbeats do not count here, because they bypass
// the follower's main goroutine and disk. An idle leader still sends every follower a request that
// does count, at intervals of one to two CommitTimeouts.
func (s *Shim) Confirmed(id raft.ServerID) (index uint64, sentAt time.Time) {
	c := s.confirmed.get(id)
	if s.role() != (role{raft.Leader, c.term}) {
		return 0, time.Time{}
	}
	return c.index, c.sentAt
}

// ConfirmedBy reports whether the follower's confirmations in the current term had reached index by
// the given time, and have not gone further since then.
func (s *Shim) ConfirmedBy(id raft.ServerID, index uint64, deadline time.Time) bool {
	c := s.confirmed.get(id)
	return c.index >= index && !c.advancedAt.After(deadline) && s.role() == role{raft.Leader, c.term}
}

// confirmation is a successful response to the leader of a term.
type confirmation struct {
	term, index uint64
	sentAt      time.Time // when the request was sent
	advancedAt  time.Time // when the first response with this index arrived
}

// confirmations holds the latest confirmation of each follower.
type confirmations struct {
	mu     sync.Mutex // guards latest
	latest map[raft.ServerID]confirmation
}

func (c *confirmations) add(id raft.ServerID, term, index uint64, sentAt time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	next := confirmation{term, index, sentAt, time.Now()}
	switch old := c.latest[id]; {
	case old.term > term:
		return
	case old.term == term && old.index >= index:
		next.index, next.advancedAt = old.index, old.advancedAt
	}
	if c.latest == nil {
		c.latest = make(map[raft.ServerID]confirmation)
	}
	c.latest[id] = next
}

func (c *confirmations) get(id raft.ServerID) confirmation {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.latest[id]
}
