package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"leasehold/transport"
)

// A leader may serve a read from its own state only if no newer leader existed when the request
// arrived. A newer leader could have committed writes that this node has not seen.
//
// The check is the ReadIndex protocol of the Raft thesis (section 6.4), except that the leader
// probes every voter for its term instead of sending heartbeats. A newer leader has the votes of a
// majority, and all of those voters have adopted its term. So if a majority, including this node,
// reports no newer term, then no newer leader existed when the request arrived.
//
// Each probe must be sent after the request has arrived. That is why the library's VerifyLeader is
// not used: it also counts responses to earlier heartbeats. Such a response may have waited in a
// socket while this process was paused and another node was the leader.
//
// Concurrent reads share one round of probes. Only one round runs at a time, and a read that
// arrives during a round joins the next round.
//
// The thesis also describes an alternative without probes, in which a leader assumes that it stays
// the leader for a fixed time. (This is called a leader lease, and is unrelated to the leases of
// clients.) That alternative depends on clocks: a leader that is paused between checking its clock
// and responding would return stale data.

const roundTimeout = time.Second

// round is one round of probes to all voters. err is set before done is closed.
type round struct {
	done    chan struct{}
	err     error
	term    uint64                        // the leader's term
	missing int                           // responses that are still needed for a majority
	voters  map[raft.ServerID]raft.Server // voters that have not responded yet
	timer   *time.Timer                   // ends the round if too few voters respond
}

// confirm returns nil if, at the time of the call, no leader with a term higher than term existed.
func (p *peers) confirm(ctx context.Context, term uint64) error {
	p.mu.Lock()
	r := p.next
	if r != nil && r.term != term { // This node has been elected again since one of the reads began.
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

// startRoundLocked starts the next round, if any read is waiting for one.
func (p *peers) startRoundLocked() {
	r := p.next
	p.running, p.next = r, nil
	if r == nil {
		return
	}
	// This node's own term counts too. Raft may have adopted a newer term without having reported
	// the loss of leadership yet.
	if own := p.node.raft.CurrentTerm(); own > r.term {
		p.endRoundLocked(r, newerTerm(p.node.cfg.ID, own, r.term))
		return
	}
	r.voters = make(map[raft.ServerID]raft.Server)
	for _, s := range p.node.replica.Servers() {
		if s.Suffrage == raft.Voter {
			r.voters[s.ID] = s
		}
	}
	r.missing = len(r.voters)/2 + 1
	if self := p.node.replica.RaftID(); r.voters[self].ID == self {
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

// countLocked counts a peer's response to a probe that was sent during round r. If no round was
// running then, r is nil.
func (p *peers) countLocked(r *round, id raft.ServerID, hello transport.Hello) {
	if r == nil || p.running != r {
		return
	}
	voter, isMissing := r.voters[id]
	switch {
	case !isMissing || !hello.Running:
		// The peer is not a voter, was already counted, or has not started Raft yet.
	case hello.Address != string(voter.Address):
		// The voter has moved to a new address, but the probe went to the old address. A node with
		// a stale copy of the voter's data directory may run there, and its term says nothing about
		// the voter's term.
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
	return &Unavailable{NoLeader, fmt.Sprintf("%s is in term %d, so the leader of term %d may have been replaced", id, newer, term)}
}

// endRoundLocked ends r and starts the next round. It does nothing if r has already ended.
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
