package cluster

import (
	"cmp"
	"context"
	"time"

	"leasehold/cluster/expiry"
	"leasehold/lease"
)

// Acquire asks for a lease on behalf of a client, who waits in the queue of the lease for
// up to c.Wait. With a wait ctx must end when the client is gone. Errors: see errors.go.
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
	if c.Wait > 0 {
		return l.acquireWaiting(ctx, c)
	}
	// A dead holder must not win against a live client only because its expiry
	// has not been proposed yet.
	l.keeper.ProposeIfDue(c.Name)
	out, err := l.write(bounded, c, nil)
	if err == nil && out.Result.Waiter != nil {
		// The same request is in the queue, from when it was made with a wait. Now that is
		// over at once, unless another connection still waits for it.
		return l.acquireWaiting(ctx, c)
	}
	return out, err
}

// acquireWaiting puts an acquire into the queue if it cannot be granted at once, and
// answers when it was granted or the wait has ended. What becomes of the request meanwhile
// is drawn in expiry/wait.go.
func (l *leadership) acquireWaiting(ctx context.Context, c lease.Acquire) (Outcome, error) {
	bounded, cancel := withResponseTimeout(ctx)
	defer cancel()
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
		out.Answered = func(bool) {} // callers written for earlier versions call it after a wait
	}
	if ctx.Err() != nil {
		conn.Close(expiry.HungUp)
	} else {
		conn.Close(expiry.MayReturn)
	}
	return out, err
}

// awaitTurn waits until a queued request is granted. It fails when the wait time is over,
// the client is gone or this node no longer leads.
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
	case <-conn.Done(): // its outcome counts, whatever else has happened
	default:
		return Outcome{}, err
	}
	out := l.outcome(conn.Result())
	out.Waited = time.Since(queued)
	if out.Result.Waiter != nil { // it was abandoned
		out.Result.Err = ErrWaitTimeout
		return Outcome{}, l.refusal(out)
	}
	return out, nil
}

// queuedElsewhere refuses an acquire without a wait, whose request ID is in the queue and has
// another connection waiting for it.
func (l *leadership) queuedElsewhere(out Outcome) *Refusal {
	out.Result.Err = lease.ErrHeld
	if out.Result.Lease.State() == lease.Cooling {
		out.Result.Err = lease.ErrCooling
	}
	refused := l.refusal(out)
	refused.Note = "the same request waits in the queue on another connection, and may be granted there"
	return refused
}
