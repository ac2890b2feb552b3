package cluster

import (
	"cmp"
	"context"
	"time"

	"leasehold/cluster/expiry"
	"leasehold/lease"
)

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
	out, err := l.write(bounded, &proposal{command: c, onEnd: func(bool) { conn.AcquireDone() }})
	switch {
	case err != nil || out.Result.Waiter == nil: // The request has failed, or was granted immediately.
	case c.Wait == 0 && !conn.IsOnly():
		out, err = Outcome{}, l.queuedElsewhere(out)
	default:
		out, err = l.awaitTurn(ctx, conn)
	}
	if ctx.Err() != nil {
		conn.Close(expiry.HungUp)
	} else {
		conn.Close(expiry.MayReturn)
	}
	return out, err
}

// leaveQueue handles an acquire that does not wait, but has found an earlier attempt with its request ID
// in the queue. A plain refusal would leave that waiter in the queue, where it could still be granted.
// So the acquire becomes a waiting acquire that times out immediately, which removes the waiter. If the
// earlier attempt still has an open connection, the waiter stays and this attempt is refused.
func (l *leadership) leaveQueue(ctx, bounded context.Context, c lease.Acquire) (Outcome, error) {
	return l.acquireWaiting(ctx, bounded, c)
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
