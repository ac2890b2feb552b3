package cluster

import (
	"cmp"
	"context"
	"time"

	"leasehold/cluster/expiry"
	"leasehold/lease"
)

// Acquire requests a lease for a client. If the lease is not free, the client waits in the
// lease's queue for up to c.Wait. The caller must cancel ctx if a waiting client disconnects.
// errors.go describes the possible errors.
func (n *Node) Acquire(ctx context.Context, c lease.Acquire) (Outcome, error) {
	if err := cmp.Or(c.Check(), n.cfg.checkTTL(c.TTL)); err != nil {
		return Outcome{}, err
	}
	bounded, cancel := withResponseTimeout(ctx)
	defer cancel()
	l, err := n.requireLeader(bounded)
	if err != nil {
		return Outcome{}, err
	}
	if err := n.checkSupport(bounded, lease.LevelOf(c)); err != nil {
		return Outcome{}, cmp.Or(l.confirm(bounded), err) // See limits.go.
	}
	if c.Wait > 0 {
		return l.acquireWaiting(ctx, bounded, c)
	}
	// If the current grant is past its deadline, propose its expiry first. Otherwise this request
	// would be refused only because the keeper has not acted yet.
	l.keeper.ProposeIfDue(c.Name)
	out, err := l.write(bounded, c, nil)
	if err == nil && out.Result.Waiter != nil {
		// An earlier attempt with this request ID is still in the queue, but this attempt does not
		// want to wait. A plain refusal would leave the waiter in the queue, where it could still
		// be granted. So handle this attempt as a waiting acquire that times out immediately, which
		// removes the waiter. If the earlier attempt still has an open connection, the waiter stays
		// and this attempt is refused.
		return l.acquireWaiting(ctx, bounded, c)
	}
	return out, err
}

// acquireWaiting proposes an acquire that joins the lease's queue if the lease is not free. It
// returns when the lease is granted or the wait ends. expiry/wait.go shows the states of a waiter.
//
// The response timeout (the context named bounded) limits only the steps up to the commit of the
// acquire. The wait in the queue may take much longer, so it uses ctx.
func (l *leadership) acquireWaiting(ctx, bounded context.Context, c lease.Acquire) (Outcome, error) {
	// Register with the keeper first, so that conn cannot miss the entry that grants the lease.
	conn, err := l.keeper.Connect(bounded, c)
	if err != nil {
		return Outcome{}, cmp.Or(ctx.Err(), l.node.notServingError())
	}
	l.keeper.ProposeIfDue(c.Name)
	out, err := l.write(bounded, c, func(bool) { conn.AcquireDone() })
	switch {
	case err != nil || out.Result.Waiter == nil: // The request has failed, or was granted immediately.
	case c.Wait == 0 && !conn.IsOnly():
		out, err = Outcome{}, l.queuedElsewhere(out)
	default:
		out, err = l.awaitTurn(ctx, conn)
	}
	if err == nil {
		// The field Answered is deprecated, but older callers still call it, so it must not be nil.
		out.Answered = func(bool) {}
	}
	if ctx.Err() != nil {
		conn.Close(expiry.HungUp)
	} else {
		conn.Close(expiry.MayReturn)
	}
	return out, err
}

// awaitTurn waits until a waiter is granted the lease. It fails if the wait times out, the client
// disconnects, or this node stops being the leader.
func (l *leadership) awaitTurn(ctx context.Context, conn *expiry.Conn) (Outcome, error) {
	var err error
	queued := time.Now()
	select {
	case <-conn.Done():
	case <-ctx.Done():
		err = ctx.Err()
	case <-l.ctx.Done():
		err = &Queued{l.node.nextLeader(ctx)}
	case <-l.node.leaving.Done():
		err = &Queued{l.node.nextLeader(ctx)}
	}
	select {
	case <-conn.Done(): // A committed result takes precedence over the other cases.
	default:
		return Outcome{}, err
	}
	out := l.outcome(conn.Result())
	out.Waited = time.Since(queued)
	if out.Result.Waiter != nil { // The entry was an Abandon, not a grant.
		out.Result.Err = ErrWaitTimeout
		return Outcome{}, l.refusal(out)
	}
	return out, nil
}

// queuedElsewhere refuses an acquire with a wait time of 0, because the same request is waiting in
// the queue on another connection.
func (l *leadership) queuedElsewhere(out Outcome) *Refusal {
	out.Result.Err = lease.ErrHeld
	if out.Result.Lease.State() == lease.Cooling {
		out.Result.Err = lease.ErrCooling
	}
	refused := l.refusal(out)
	refused.Note = "the same request is waiting in the queue on another connection, and may be granted there"
	return refused
}
