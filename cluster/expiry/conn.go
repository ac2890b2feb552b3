package expiry

import (
	"cmp"
	"context"
	"slices"
	"time"

	"leasehold/lease"
)

// Conn represents one connection on which a client waits for a lease. Its methods are used in this
// order:
//
//	Connect ──▶ the Acquire is proposed ──▶ AcquireDone ──▶ Done ──▶ Close
type Conn struct {
	keeper *Keeper
	wait   *wait
	until  time.Duration // lease time at which this connection's wait time ends
}

// Connect registers a client's connection with the keeper. Call it before proposing c. The caller
// must then call [Conn.AcquireDone] when the proposal has finished. It must call [Conn.Close] when
// it has a response for the client, or when the client has disconnected.
//
// If an Abandon of the same request is in flight, Connect first waits for its outcome. Connect
// fails only if ctx ends during that wait, and then returns the cause of ctx.
func (k *Keeper) Connect(ctx context.Context, c lease.Acquire) (*Conn, error) {
	request := requestKey{c.Name, c.Holder, c.RequestID}
	for {
		now := k.clock.Now()
		k.mu.Lock()
		w := k.waits[request]
		if w != nil && w.deadline.attempt != nil {
			a := w.deadline.attempt
			k.mu.Unlock()
			select {
			case <-a.done:
				continue
			case <-ctx.Done():
				return nil, context.Cause(ctx)
			}
		}
		if w == nil {
			w = k.newWaitLocked(request)
		}
		conn := &Conn{keeper: k, wait: w, until: addTime(now, c.Wait)}
		w.conns = append(w.conns, conn)
		w.acquiresInFlight++
		w.updateDeadline()
		k.scheduleLocked(w)
		k.mu.Unlock()
		return conn, nil
	}
}

// updateDeadline sets the deadline of the request to the latest end of its connections' wait times.
func (w *wait) updateDeadline() {
	last := slices.MaxFunc(w.conns, func(a, b *Conn) int { return cmp.Compare(a.until, b.until) })
	w.deadline.at = last.until
}

// AcquireDone records that the Acquire entry of this connection is no longer in flight.
func (c *Conn) AcquireDone() {
	c.keeper.mu.Lock()
	defer c.keeper.mu.Unlock()
	c.wait.acquiresInFlight--
	c.keeper.scheduleLocked(c.wait)
}

// Done returns a channel that is closed when the request has been granted or abandoned.
func (c *Conn) Done() <-chan struct{} { return c.wait.done }

// Result returns the result of the entry that granted or abandoned the request. Call it only after
// the channel of [Conn.Done] is closed.
func (c *Conn) Result() lease.Result { return c.wait.result }

// IsOnly reports whether no other connection waits for the same request.
func (c *Conn) IsOnly() bool {
	c.keeper.mu.Lock()
	defer c.keeper.mu.Unlock()
	return len(c.wait.conns) == 1
}

// End describes how a connection ended.
type End string

const (
	HungUp    End = "hung up"    // the client has disconnected
	MayReturn End = "may return" // the client is about to get a response, and may retry
)

// Close removes the connection from its request. If the request is still queued and has no other
// connection, it is abandoned: immediately for [HungUp], or after [WaitGrace] for [MayReturn]. Call
// Close exactly once.
func (c *Conn) Close(how End) {
	k, w := c.keeper, c.wait
	now := k.clock.Now()
	k.mu.Lock()
	defer k.mu.Unlock()
	i := slices.Index(w.conns, c)
	w.conns = slices.Delete(w.conns, i, i+1)
	switch {
	case len(w.conns) > 0:
		w.updateDeadline()
	case how == HungUp:
		w.deadline.at = now
	default:
		w.deadline.at = now + WaitGrace
	}
	k.scheduleLocked(w)
}
