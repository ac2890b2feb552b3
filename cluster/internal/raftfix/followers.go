package raftfix

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// follower is what the requests of one term have shown about a follower. The library does not expose
// its own records. A heartbeat confirms no new entry, because it bypasses the follower's main goroutine
// and disk.
type follower struct {
	term uint64

	confirmed uint64    // highest index up to which the follower has confirmed the leader's log
	sentAt    time.Time // when the latest confirmed request was sent
	withheld  uint64    // index of a confirmation that waits for the leader's flush, or 0
	rejected  uint64    // index at which the search for a matching entry began; see skipConflicts
	pace      pace
	snapshot  sentSnapshot // zero unless the follower is catching up from a snapshot
}

// followers holds the latest record of each follower.
type followers struct {
	mu  sync.Mutex // guards all
	all map[raft.ServerID]follower
}

// update changes the record of a follower in a term, if change is not nil, and returns the record.
// It does not keep the record of an earlier term.
func (fs *followers) update(id raft.ServerID, term uint64, change func(*follower)) follower {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	f := fs.all[id]
	isOutdated := term < f.term
	if f.term != term {
		f = follower{term: term, pace: f.pace.nextTerm()}
	}
	if change != nil {
		change(&f)
	}
	if !isOutdated {
		fs.all[id] = f
	}
	return f
}

// confirm records a successful response.
func (f *follower) confirm(index uint64, sentAt time.Time) {
	f.confirmed, f.rejected = max(f.confirmed, index), 0
	if sentAt.After(f.sentAt) {
		f.sentAt = sentAt
	}
}

// follower returns the record of a follower, or the zero value if this node does not lead.
func (s *Shim) follower(id raft.ServerID) follower {
	if r := s.role(); r.state == raft.Leader {
		return s.followers.update(id, r.term, nil)
	}
	return follower{}
}

// Confirmed returns the highest index up to which a follower has confirmed this leader's log in the
// current term, and a time no later than when the latest confirmed request was sent. Both are zero
// if the follower has confirmed nothing, or if this node does not lead. An idle leader still sends
// every follower a request, at intervals of one to two CommitTimeouts. During a slow flush, a
// heartbeat takes the place of that request (repeatWithheld).
func (s *Shim) Confirmed(id raft.ServerID) (index uint64, sentAt time.Time) {
	f := s.follower(id)
	return f.confirmed, f.sentAt
}
