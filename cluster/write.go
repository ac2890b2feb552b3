package cluster

import (
	"context"
	"errors"
	"time"

	"leasehold/cluster/expiry"
	"leasehold/lease"
)

// write proposes a client's command in this leader's term, and waits for the outcome.
func (l *leadership) write(ctx context.Context, p *proposal) (Outcome, error) {
	p.term = l.term
	l.node.proposer.propose(ctx, p)
	out, err := l.awaitOutcome(ctx, p)
	if err != nil {
		return Outcome{}, l.confirmLeaderIfOverLimit(ctx, err)
	}
	return out, nil
}

// awaitOutcome waits for the result of a client's command. If the state machine refused the
// command, the error is a *Refusal.
func (l *leadership) awaitOutcome(ctx context.Context, p *proposal) (Outcome, error) {
	r, err := l.node.proposer.await(ctx, p)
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
		// A retry can succeed as soon as the remaining time has passed. The retry need not wait for
		// the keeper, because Node.Acquire itself proposes the expiry if the deadline has passed.
		// Remaining can be 0, but RetryAfter must not be, because 0 means that no retry will
		// succeed.
		refused.RetryAfter = max(out.Remaining, expiry.ProposalRetry)
		if out.Result.Lease.State() == lease.Shared {
			refused.RetryAfter = time.Second // There is no single deadline to wait for.
		}
	}
	l.node.machine.View(func(t *lease.Table) { refused.Last = t.LastEnded(out.Result.Name) })
	return refused
}

// Release ends a grant at the request of its holder.
func (n *Node) Release(ctx context.Context, c lease.Release) (Outcome, error) {
	ctx, cancel := withResponseTimeout(ctx)
	defer cancel()
	l, err := n.requireLeader(ctx)
	if err != nil {
		return Outcome{}, err
	}
	return l.write(ctx, &proposal{command: c})
}

// Renew restarts the TTL of a grant. If c.UnrenewedSince is set and the grant was renewed after
// that index, the error is a *RenewedError.
func (n *Node) Renew(ctx context.Context, c lease.Renew) (Outcome, error) {
	if err := n.cfg.checkRenew(c); err != nil {
		return Outcome{}, err
	}
	ctx, cancel := withResponseTimeout(ctx)
	defer cancel()
	l, err := n.requireLeader(ctx)
	if err != nil {
		return Outcome{}, err
	}
	done := l.renewing(c.Holder, lease.Renewal{Name: c.Name, Token: c.Token})
	return l.write(ctx, &proposal{command: c, onEnd: done})
}

// RenewMany renews many grants of one holder with a single log entry. Each renewal has its own
// Answer, whose Err is a *Refusal if that renewal was refused. If RenewMany itself returns an error
// other than *Unknown, nothing was renewed.
func (n *Node) RenewMany(ctx context.Context, c lease.RenewMany) (lease.Entry, []Answer, error) {
	ctx, cancel := withResponseTimeout(ctx)
	defer cancel()
	l, err := n.requireLeader(ctx)
	if err != nil {
		return lease.Entry{}, nil, err
	}
	done := l.renewing(c.Holder, c.Renewals...)
	out, err := l.write(ctx, &proposal{command: c, onEnd: done})
	if err != nil {
		return lease.Entry{}, nil, err
	}
	each := make([]Answer, len(out.Result.Each))
	remaining := l.keeper.RemainingEach(out.Result.Each)
	for i, r := range out.Result.Each {
		each[i].Outcome = Outcome{Result: r, ClusterID: out.ClusterID, Remaining: remaining[i]}
		if r.Err != nil {
			each[i].Err = l.refusal(each[i].Outcome)
		}
	}
	return out.Result.Entry, each, nil
}

// renewing holds back the expiry of grants until done is called, so that a grant does not expire
// while its renewal is in flight. It ignores renewals that do not come from the holder. Otherwise
// anyone could keep a lease alive by sending renewals that are refused.
func (l *leadership) renewing(holder string, renewals ...lease.Renewal) (done func(applied bool)) {
	own := make([]lease.Renewal, 0, len(renewals))
	l.node.machine.View(func(t *lease.Table) {
		for _, r := range renewals {
			if g := t.Get(r.Name).Live(r.Token); g != nil && g.Holder == holder {
				own = append(own, r)
			}
		}
	})
	ended := l.keeper.Renewing(own...)
	return func(bool) { ended() }
}

// Revoke ends a grant at the request of an operator.
func (n *Node) Revoke(ctx context.Context, c lease.Revoke) (Outcome, error) {
	if err := c.Check(); err != nil {
		return Outcome{}, err
	}
	ctx, cancel := withResponseTimeout(ctx)
	defer cancel()
	l, err := n.requireLeader(ctx)
	if err != nil {
		return Outcome{}, err
	}
	return l.write(ctx, &proposal{command: c})
}

// Outcome is the result of a write.
type Outcome struct {
	Result lease.Result
	// Remaining is the time until the grant or lock delay in Result.Lease ends, on the leader's
	// lease clock. It is 0 if a later entry has ended that grant or lock delay.
	Remaining time.Duration
	ClusterID string
	// Waited is the time that the request spent in the lease's queue, or 0 if it did not wait.
	Waited time.Duration
}
