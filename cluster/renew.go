package cluster

import (
	"context"

	"leasehold/lease"
)

// Renew keeps a grant alive. If c.UnrenewedSince does not hold, the error is a *RenewedError.
func (n *Node) Renew(ctx context.Context, c lease.Renew) (Outcome, error) {
	if err := n.checkRenew(c); err != nil {
		return Outcome{}, err
	}
	ctx, cancel := withAnswerTimeout(ctx)
	defer cancel()
	l, err := n.serve(ctx)
	if err != nil {
		return Outcome{}, err
	}
	done := l.renewing(c.Holder, lease.Renewal{Name: c.Name, Token: c.Token})
	return l.write(ctx, c, done)
}

func (n *Node) checkRenew(c lease.Renew) error {
	if c.TTL != 0 {
		if err := n.checkTTL(c.TTL); err != nil {
			return err
		}
	}
	if c.Value != nil {
		return lease.CheckValue(*c.Value)
	}
	return nil
}

// RenewMany keeps many grants of one holder alive, by one entry. Each may be refused by
// itself, by a *Refusal; an error means that none was renewed, or that nobody knows.
func (n *Node) RenewMany(ctx context.Context, c lease.RenewMany) (lease.Entry, []Answer, error) {
	ctx, cancel := withAnswerTimeout(ctx)
	defer cancel()
	l, err := n.serve(ctx)
	if err != nil {
		return lease.Entry{}, nil, err
	}
	done := l.renewing(c.Holder, c.Renewals...)
	out, err := l.write(ctx, c, done)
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

// renewing delays the expiry of grants while their renewals are in flight, until done is
// called. Only the renewals of the holder count, or others could keep a lease alive by
// requests that are refused.
func (l *leadership) renewing(holder string, renewals ...lease.Renewal) (done func()) {
	own := make([]lease.Renewal, 0, len(renewals))
	l.node.machine.View(func(t *lease.Table) {
		for _, r := range renewals {
			if g := t.Get(r.Name).Live(r.Token); g != nil && g.Holder == holder {
				own = append(own, r)
			}
		}
	})
	return l.keeper.Renewing(own...)
}
