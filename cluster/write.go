package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"leasehold/cluster/expiry"
	"leasehold/lease"
)

// Outcome is the result of a write.
type Outcome struct {
	Result lease.Result
	// Remaining is how long the grant or lock delay in Result.Lease has left on the leader's
	// lease clock. It is 0 if a later entry has ended it.
	Remaining time.Duration
	ClusterID string
	// Waited is how long the request stood in the queue, 0 if it did not.
	Waited time.Duration
	// Answered is nil, or does nothing.
	//
	// Deprecated: A grant lasts whether or not its response reaches the client.
	Answered func(written bool)
}

// Release ends a grant on behalf of its holder.
func (n *Node) Release(ctx context.Context, c lease.Release) (Outcome, error) {
	ctx, cancel := withAnswerTimeout(ctx)
	defer cancel()
	l, err := n.serve(ctx)
	if err != nil {
		return Outcome{}, err
	}
	return l.write(ctx, c, nil)
}

// write proposes a client's command and waits for its outcome. Done, if not nil, is called
// when the outcome is known, which may be after write has returned.
func (l *leadership) write(ctx context.Context, c lease.Command, done func()) (Outcome, error) {
	p := l.node.propose(l.term, c, func(*proposal) {
		if done != nil {
			done()
		}
	})
	out, err := l.awaitOutcome(ctx, p)
	if isOverLimit(err) {
		err = cmp.Or(l.confirm(ctx), err) // see limits.go
	}
	return out, err
}

// awaitOutcome waits for the result of a client's command, and returns it as an Outcome, or as a
// *Refusal.
func (l *leadership) awaitOutcome(ctx context.Context, p *proposal) (Outcome, error) {
	r, err := l.node.awaitResult(ctx, p)
	if err != nil {
		return Outcome{}, err
	}
	out := l.outcome(r)
	if r.Err != nil {
		return Outcome{}, l.refusal(out)
	}
	return out, nil
}

func (l *leadership) outcome(r lease.Result) Outcome {
	out := Outcome{Result: r, ClusterID: l.node.clusterID()}
	if r.Lease != nil {
		out.Remaining = l.keeper.Remaining(r.Lease)
	}
	return out
}

func (l *leadership) refusal(out Outcome) *Refusal {
	refused := &Refusal{Outcome: out}
	if err := out.Result.Err; errors.Is(err, lease.ErrHeld) || errors.Is(err, lease.ErrCooling) || errors.Is(err, ErrWaitTimeout) {
		// Once the deadline has passed, the next acquire proposes the end of the
		// grant before itself; expiry.ProposalRetry is for a renewal that is still in flight.
		refused.RetryAfter = max(out.Remaining, expiry.ProposalRetry)
	}
	l.node.machine.View(func(t *lease.Table) { refused.Last = t.LastEnded(out.Result.Name) })
	return refused
}

func (n *Node) checkTTL(ttl time.Duration) error {
	if ttl < n.cfg.MinTTL || ttl > n.cfg.MaxTTL {
		return &lease.FieldError{Field: "ttl_ms", Detail: fmt.Sprintf("is %d, it must be an integer from %d to %d",
			ttl.Milliseconds(), n.cfg.MinTTL.Milliseconds(), n.cfg.MaxTTL.Milliseconds())}
	}
	return nil
}
