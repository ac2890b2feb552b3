package cluster

import (
	"context"

	"leasehold/lease"
)

// Acquire requests a lease for a client. If the lease is not free, the client waits in the
// lease's queue for up to c.Wait. The caller must cancel ctx if a waiting client disconnects.
// errors.go describes the possible errors.
func (n *Node) Acquire(ctx context.Context, c lease.Acquire) (Outcome, error) {
	if err := n.cfg.checkAcquire(c); err != nil {
		return Outcome{}, err
	}
	// The context named bounded limits the time until the commit. A wait in the queue may last longer.
	bounded, cancel := withResponseTimeout(ctx)
	defer cancel()
	l, err := n.requireLeader(bounded)
	if err != nil {
		return Outcome{}, err
	}
	if c.Wait > 0 {
		return l.acquireWaiting(ctx, bounded, c)
	}
	// The keeper tracks the deadlines of grants. If the current grant is past its deadline, its expiry
	// must enter the log first. Otherwise this request would be refused only because the expiry is late.
	l.keeper.ProposeIfDue(c.Name)
	out, err := l.write(bounded, &proposal{command: c})
	if err != nil {
		return Outcome{}, err
	}
	if out.Result.Waiter != nil { // In rare cases, an earlier attempt of this request is still queued.
		return l.leaveQueue(ctx, bounded, c)
	}
	return out, nil
}
