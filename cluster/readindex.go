package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"leasehold/transport"
)

// A leader may answer a read from its own state only if no other node had become leader when
// the request arrived: that one may have granted and released what this one still shows. This
// is the ReadIndex of the Raft thesis (section 6.4), but the leader asks every voter for its
// term instead of sending heartbeats. A newer leader has the votes of a majority, and all of
// these voters have its term. So if a majority, this node included, answers without a newer
// term, no newer leader existed when the request arrived.
//
// A voter must be asked after the request has arrived. Raft's VerifyLeader also counts the
// answer to a heartbeat that was sent before. That answer may have waited in a socket while
// this process was paused, and another leader may have come and gone since.
//
// Reads share rounds of questions. One round is under way at a time, and a read that arrives
// meanwhile takes part in the next one.
//
// A lease of the leader on its leadership would save the question, but it trusts clocks,
// and a leader that was paused between a look at its clock and the answer is wrong.

const roundTimeout = time.Second

// round is one round of questions. Its result is set before done is closed.
type round struct {
	done    chan struct{}
	err     error
	term    uint64                        // that of the leader
	missing int                           // answers, until it is a majority
	voters  map[raft.ServerID]raft.Server // that have not responded yet
	timer   *time.Timer                   // ends the round when too few answer
}

// confirm returns nil if no leader of a newer term than that existed when it was called.
func (p *peers) confirm(ctx context.Context, term uint64) error {
	p.mu.Lock()
	r := p.next
	if r != nil && r.term != term { // this node was elected again meanwhile
		if r.term > term {
			p.mu.Unlock()
			return newerTerm(p.node.cfg.ID, r.term, term)
		}
		r.err = newerTerm(p.node.cfg.ID, term, r.term)
		close(r.done)
		r = nil
	}
	if r == nil {
		r = &round{done: make(chan struct{}), term: term}
		p.next = r
	}
	if p.running == nil {
		p.startRoundLocked()
	}
	p.mu.Unlock()

	select {
	case <-r.done:
		return r.err
	case <-ctx.Done():
		if errors.Is(context.Cause(ctx), errNoMajority) {
			return p.node.noQuorumError()
		}
		return ctx.Err()
	}
}

// startRoundLocked begins the next round, if anybody waits for one.
func (p *peers) startRoundLocked() {
	r := p.next
	p.running, p.next = r, nil
	if r == nil {
		return
	}
	// This node is a voter, too. Raft may have adopted a newer term already, and not have
	// reported that this node no longer leads.
	if own := p.node.raft.CurrentTerm(); own > r.term {
		p.endRoundLocked(r, newerTerm(p.node.cfg.ID, own, r.term))
		return
	}
	r.voters = make(map[raft.ServerID]raft.Server)
	for _, s := range p.node.servers() {
		if s.Suffrage == raft.Voter {
			r.voters[s.ID] = s
		}
	}
	r.missing = len(r.voters)/2 + 1
	if self := raftID(p.node.identity.get()); r.voters[self].ID == self {
		delete(r.voters, self)
		r.missing--
	}
	if r.missing == 0 {
		p.endRoundLocked(r, nil)
		return
	}
	p.probeNowLocked()
	r.timer = time.AfterFunc(roundTimeout, func() {
		err := p.node.noQuorumError()
		p.mu.Lock()
		defer p.mu.Unlock()
		p.endRoundLocked(r, err)
	})
}

// countLocked counts a peer's answer to a question that was asked during round r, which is
// nil if there was none.
func (p *peers) countLocked(r *round, id raft.ServerID, hello transport.Hello) {
	if r == nil || p.running != r {
		return
	}
	voter, isMissing := r.voters[id]
	switch {
	case !isMissing || !hello.Running:
		// The peer is no voter, was counted, or does not run Raft yet.
	case hello.Address != string(voter.Address):
		// Links follow a move late. A directory that was left behind does not have the voter's term.
	case hello.Term > r.term:
		p.endRoundLocked(r, newerTerm(hello.ID, hello.Term, r.term))
	default:
		delete(r.voters, id)
		if r.missing--; r.missing == 0 {
			p.endRoundLocked(r, nil)
		}
	}
}

func newerTerm(id string, newer, term uint64) error {
	return &Unavailable{NoLeader, fmt.Sprintf("%s is in term %d: a newer leader than that of term %d may exist", id, newer, term)}
}

// endRoundLocked ends the round under way, once, and begins the next.
func (p *peers) endRoundLocked(r *round, err error) {
	if p.running != r {
		return
	}
	if r.timer != nil {
		r.timer.Stop()
	}
	r.err = err
	close(r.done)
	p.startRoundLocked()
}
