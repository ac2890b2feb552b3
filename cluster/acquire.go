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
	if err := cmp.Or(c.Check(), n.checkTTL(c.TTL)); err != nil {
		return Outcome{}, err
	}
	bounded, cancel := withAnswerTimeout(ctx)
	defer cancel()
	l, err := n.serve(bounded)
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
	bounded, cancel := withAnswerTimeout(ctx)
	defer cancel()
	conn, err := l.keeper.Connect(bounded, c)
	if err != nil {
		return Outcome{}, cmp.Or(ctx.Err(), l.node.notServingError())
	}
	out, err := l.acquireOrQueue(bounded, c, conn)
	if err == nil && out.Result.Waiter != nil {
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

// acquireOrQueue proposes an acquire that waits. The outcome has a waiter unless it was granted at
// once.
func (l *leadership) acquireOrQueue(ctx context.Context, c lease.Acquire, conn *expiry.Conn) (Outcome, error) {
	l.keeper.ProposeIfDue(c.Name)
	out, err := l.write(ctx, c, conn.AcquireDone)
	if err == nil && out.Result.Waiter != nil && c.Wait == 0 && !conn.IsOnly() {
		refused := l.refusal(heldOutcome(out))
		refused.Note = "the same request waits in the queue on another connection, and may be granted there"
		return Outcome{}, refused
	}
	return out, err
}

// heldOutcome is that of an acquire which does not wait for a lease that is not free.
func heldOutcome(out Outcome) Outcome {
	out.Result.Err = lease.ErrHeld
	if out.Result.Lease.State() == lease.Cooling {
		out.Result.Err = lease.ErrCooling
	}
	return out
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
