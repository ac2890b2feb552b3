package cluster

import (
	"errors"
	"testing"

	"github.com/hashicorp/raft"

	"leasehold/transport"
)

// hello returns the probe response of a running node in the given term.
func hello(term uint64) transport.Hello { return transport.Hello{Running: true, Term: term} }

// newRound returns a round of probes for term 5 that is in progress. It needs responses from two of
// the four other voters.
func newRound() (*peers, *round) {
	r := &round{
		done: make(chan struct{}), term: 5, missing: 2,
		voters: map[raft.ServerID]raft.Server{"n2": {}, "n3": {}, "n4": {}, "n5": {}},
	}
	return &peers{running: r}, r
}

// ended reports whether a round has ended, and with which error.
func (r *round) ended() (bool, error) {
	select {
	case <-r.done:
		return true, r.err
	default:
		return false, nil
	}
}

// A round confirms the leader when a majority has responded with the same or an older term.
func TestRound_Majority(t *testing.T) {
	p, r := newRound()
	p.countLocked(r, "n2", hello(5))
	if over, _ := r.ended(); over {
		t.Fatal("the round ended after one response, want it to need two")
	}
	p.countLocked(r, "n4", hello(3))
	if over, err := r.ended(); !over || err != nil {
		t.Errorf("after two responses the round has ended: %v, with the error %v; want a confirmation", over, err)
	}
	if p.running != nil {
		t.Error("the round is still registered as running")
	}
	p.countLocked(r, "n5", hello(9)) // This response arrives after the round has ended.
	if _, err := r.ended(); err != nil {
		t.Errorf("a late response changed the result to %v", err)
	}
}

// A single response with a newer term makes the round fail.
func TestRound_NewerTerm(t *testing.T) {
	p, r := newRound()
	p.countLocked(r, "n2", hello(5))
	p.countLocked(r, "n3", hello(6))
	over, err := r.ended()
	var unavailable *Unavailable
	if !over || !errors.As(err, &unavailable) || unavailable.Reason != NoLeader {
		t.Errorf("the round has ended: %v, with the error %v; want no_leader", over, err)
	}
}

// A round ignores duplicate responses, responses from nodes that are not voters, and responses from
// nodes that have not started Raft.
func TestRound_WhatDoesNotCount(t *testing.T) {
	p, r := newRound()
	p.countLocked(r, "n2", hello(5))
	p.countLocked(r, "n2", hello(5))
	p.countLocked(r, "stranger", hello(5))
	p.countLocked(r, "stranger", hello(6))
	p.countLocked(r, "n3", transport.Hello{})
	if over, err := r.ended(); over {
		t.Errorf("the round ended with the error %v after only one valid response", err)
	}
	p.countLocked(r, "n3", hello(5)) // n3 has now started Raft.
	if over, err := r.ended(); !over || err != nil {
		t.Errorf("after two valid responses the round has ended: %v, with the error %v; want a confirmation", over, err)
	}
}

// A response to a probe of an earlier round does not count in the current round.
func TestRound_IgnoresResponseForAnOlderRound(t *testing.T) {
	p, old := newRound()
	_, now := newRound()
	p.running = now
	for _, id := range []string{"n2", "n3", "n4", "n5"} {
		p.countLocked(old, raft.ServerID(id), hello(5))
		p.countLocked(old, raft.ServerID(id), hello(6))
	}
	if over, err := now.ended(); over || now.missing != 2 {
		t.Errorf("the current round has ended: %v, with the error %v and %d responses missing; want it unchanged", over, err, now.missing)
	}
}
