package cluster

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"leasehold/cluster/expiry"
	"leasehold/lease"
)

// A request to a node ends in one of five ways, and a client must know which:
//
//	it took effect        a value, no error
//	it was refused        *Refusal: the replicated state forbids it
//	nothing happened      *NotLeader, *Unavailable, *LimitError, *RenewedError, *lease.FieldError
//	nobody knows          *Unknown
//	it has its place      *Queued: in the queue of its lease, and the next leader answers it
//
// Errors of the Raft library are mapped to "nothing happened" or "nobody knows" in propose.go.

// Peer is a node as others know it.
type Peer struct{ ID, Address string }

// NotLeader: another node leads, ask it. Nothing happened.
type NotLeader struct{ Leader Peer }

func (e *NotLeader) Error() string {
	return fmt.Sprintf("node %s at %s is the leader", e.Leader.ID, e.Leader.Address)
}

// HandedOver: this node led, and has another lead because it is to be removed. It unwraps
// to where to ask. Nothing else happened.
type HandedOver struct{ Err *NotLeader }

func (e *HandedOver) Error() string { return e.Err.Error() }
func (e *HandedOver) Unwrap() error { return e.Err }

// Reason why a node cannot serve.
type Reason string

// The reasons of [Unavailable].
const (
	NoLeader     Reason = "no_leader"    // an election is under way
	NoQuorum     Reason = "no_quorum"    // this node reaches no majority of voters
	Transferring Reason = "transferring" // leadership is being handed over
)

// Unavailable: no leader can take the request now. Nothing happened; try again.
type Unavailable struct {
	Reason Reason
	Detail string // a sentence for people
}

func (e *Unavailable) Error() string { return e.Detail }

// Unknown: the request was handed to Raft, and time was up, the client gone or leadership lost
// before its outcome was known. It may take effect or not. A client asks again with the same
// request id.
type Unknown struct{ Cause error }

func (e *Unknown) Error() string {
	return fmt.Sprintf("the outcome is unknown: %v; repeat the request with the same request id to learn it", e.Cause)
}
func (e *Unknown) Unwrap() error { return e.Cause }

// TooManyRegisters is the code of the limit that retrying does not lift.
const TooManyRegisters = "too_many_registers"

// LimitError: a bound of this server is reached. Nothing happened.
type LimitError struct {
	Code   string // "too_many_leases", TooManyRegisters
	Detail string
}

func (e *LimitError) Error() string { return e.Detail }

// ErrWaitTimeout: the request waited as long as it asked for, and was then taken
// out of the queue.
var ErrWaitTimeout = errors.New("the wait is over")

// Queued: the request is in the queue of its lease, but this node can no longer
// answer it. It keeps its place for a client that asks the next leader with the
// same request id soon enough. It unwraps to where to ask.
type Queued struct{ Err error }

func (e *Queued) Error() string {
	who := "this node no longer leads"
	if _, known := errors.AsType[*NotLeader](e.Err); known {
		who = e.Err.Error()
	}
	return fmt.Sprintf("%s; the request keeps its place in the queue if its client asks the next leader with the same request_id within %v of that one's start", who, expiry.WaitGrace)
}
func (e *Queued) Unwrap() error { return e.Err }

// Refusal: an entry of the log refused the request. It unwraps to the error of package
// lease that says why, or to [ErrWaitTimeout].
type Refusal struct {
	Outcome
	// RetryAfter is when a retry may succeed; 0 if none will.
	RetryAfter time.Duration
	// Last is how the lease's previous grant ended, nil if not known.
	Last *lease.Ended
	// Note adds an explanation; it may be empty.
	Note string
}

func (e *Refusal) Error() string {
	why := e.Note
	for _, ev := range e.Result.Events {
		if ev.Kind == lease.KindRefused || ev.Kind == lease.KindAbandoned {
			why = ev.Why()
		}
	}
	return strings.TrimSuffix(fmt.Sprintf("%v: %s", e.Result.Err, why), ": ")
}
func (e *Refusal) Unwrap() error { return e.Result.Err }

// notServingError says why this node cannot take a request now: it returns *NotLeader if
// another leader is known, else *Unavailable.
func (n *Node) notServingError() error {
	if leader := n.knownLeader(); leader.ID != "" && leader.ID != n.cfg.ID {
		return &NotLeader{leader}
	}
	if cause := n.withdrawal.reason(); cause != nil {
		return &Unavailable{NoLeader, cause.Error()}
	}
	if err := n.noQuorumError(); err.Reason == NoQuorum {
		return err
	}
	return n.noLeaderError()
}

func (n *Node) transferringError() *Unavailable {
	return &Unavailable{Transferring, fmt.Sprintf("%s is handing its leadership over", n.cfg.ID)}
}

func (n *Node) noLeaderError() *Unavailable {
	if waiting := n.waitingFor(); waiting != "" {
		return &Unavailable{NoLeader, "there is no cluster yet: " + waiting}
	}
	return &Unavailable{NoLeader, "no leader is known, an election is under way"}
}

// noQuorum says which voters this node reaches, if they are no majority.
func (n *Node) noQuorumError() *Unavailable {
	ids, voters := n.peers.reachable()
	if len(ids) > voters/2 || voters == 0 {
		return n.noLeaderError()
	}
	return &Unavailable{NoQuorum, fmt.Sprintf("%s reaches %d of %d voters %v, a majority is %d; nothing is granted, renewed, released or expired until more are back",
		n.cfg.ID, len(ids), voters, ids, voters/2+1)}
}

// nextLeader waits briefly for the next leader, so that waiting clients can be redirected
// to it.
func (n *Node) nextLeader(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, nextLeaderTimeout)
	defer cancel()
	tick := time.NewTicker(nextLeaderTimeout / 20)
	defer tick.Stop()
	for {
		err := n.notServingError()
		if n.leaving.Err() != nil && n.leading.Load() != nil {
			err = n.transferringError()
		}
		if _, known := errors.AsType[*NotLeader](err); known {
			return err
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return err
		}
	}
}

const nextLeaderTimeout = 500 * time.Millisecond
