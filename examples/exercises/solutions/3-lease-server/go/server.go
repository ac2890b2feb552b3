package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"
)

const (
	// queueTimeout limits how long a request waits until Raft accepts it, not until it is committed.
	queueTimeout = 2 * time.Second
	// scanInterval is how often the leader looks for grants that have reached their deadlines.
	scanInterval = 20 * time.Millisecond
)

// server handles the requests of clients. It decides nothing about a request: it proposes a
// command, and the table makes the decision when the command is applied.
type server struct {
	raft  *raft.Raft
	table *table
}

func newServer(r *raft.Raft, t *table) *server {
	return &server{raft: r, table: t}
}

func (s *server) acquire(name, holder string, ttl time.Duration) (grant, error) {
	return s.execute(command{Op: "acquire", Name: name, Holder: holder, TTL: ttl})
}

func (s *server) renew(name, holder string, token uint64) (grant, error) {
	return s.execute(command{Op: "renew", Name: name, Holder: holder, Token: token})
}

func (s *server) release(name, holder string, token uint64) error {
	_, err := s.execute(command{Op: "release", Name: name, Holder: holder, Token: token})
	return err
}

// get first commits a barrier, which is an empty log entry. That proves that this node was still the
// leader after the request arrived, and that it has applied all earlier entries.
//
// VerifyLeader proves neither. It does not wait for the table, and it counts acknowledgements that
// the followers sent before the request arrived.
func (s *server) get(name string) (grant, error) {
	if err := s.raft.Barrier(queueTimeout).Error(); err != nil {
		return grant{}, s.clientError(err)
	}
	return s.table.get(name), nil
}

// execute proposes a command, and waits until this node has applied it.
func (s *server) execute(c command) (grant, error) {
	future := s.propose(c)
	if err := future.Error(); err != nil {
		return grant{}, s.clientError(err)
	}
	r := future.Response().(result)
	return r.grant, r.err
}

func (s *server) propose(c command) raft.ApplyFuture {
	data, _ := json.Marshal(c) // Strings and numbers can always be encoded.
	return s.raft.Apply(data, queueTimeout)
}

// clientError translates an error of Raft. ErrNotLeader means that the entry was never appended.
// After ErrLeadershipLost the entry may be in the log of a follower, and the next leader may commit it.
func (s *server) clientError(err error) error {
	if !errors.Is(err, raft.ErrNotLeader) {
		return fmt.Errorf("%w: %v", errUnknown, err)
	}
	_, leader := s.raft.LeaderWithID()
	if leader == "" || string(leader) == *httpAddress { // This node may have been elected just now.
		return errNoLeader
	}
	return redirectError{Leader: string(leader)}
}

// expireLeases proposes an expire command for each grant whose TTL has passed on the leader's clock.
//
// A timer starts when the leader first sees a grant or a renewal in its term. That is after the
// client sent the request, and after the election, so a timer can be late but never early.
//
// The loop needs no lock, because its decisions may be outdated. Each command repeats the facts on
// which it is based, and table.expire ignores the command if they no longer hold:
//
//   - A renewal was still in flight: the command has an old Renewal.
//   - This node is a new leader and has not applied all old entries: the same is true.
//   - This node was deposed or paused: Raft rejects the command, or appends it in a later term.
func (s *server) expireLeases() {
	var deadlines map[command]time.Time // when to propose each command
	for range time.Tick(scanInterval) {
		term := s.raft.CurrentTerm()
		if s.raft.State() != raft.Leader {
			continue
		}
		next := make(map[command]time.Time)
		for name, l := range s.table.all() {
			// A renewal or a new term results in a different command, and so in a new deadline.
			expire := command{Op: "expire", Name: name, Renewal: l.Renewal, Term: term}
			deadline, known := deadlines[expire]
			if !known {
				deadline = time.Now().Add(l.Grant.TTL)
			}
			if time.Now().After(deadline) {
				s.propose(expire)
				deadline = time.Now().Add(time.Second) // Retry if the lease is still there.
			}
			next[expire] = deadline
		}
		deadlines = next
	}
}
