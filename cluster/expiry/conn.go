package expiry

import (
	"cmp"
	"context"
	"slices"
	"time"

	"leasehold/lease"
)

// Conn is one connection of a client that waits for a lease:
//
//	Connect ──▶ the Acquire is proposed ──▶ AcquireDone ──▶ Done ──▶ Close
type Conn struct {
	keeper *Keeper
	wait   *wait
	until  time.Duration // it waits until that lease time
}

// Connect adds a connection that is about to propose c and to wait. The caller calls
// AcquireDone when the outcome of the entry is known, and Close when the connection has
// ended. The error is the cause of ctx.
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
		w.acquires++
		w.waitForConns()
		k.scheduleLocked(w)
		k.mu.Unlock()
		return conn, nil
	}
}

// waitForConns makes the request wait until the latest time of its connections.
func (w *wait) waitForConns() {
	last := slices.MaxFunc(w.conns, func(a, b *Conn) int { return cmp.Compare(a.until, b.until) })
	w.deadline.at = last.until
}

// AcquireDone records that the Acquire entry of this connection is no longer in flight.
func (c *Conn) AcquireDone() {
	c.keeper.mu.Lock()
	defer c.keeper.mu.Unlock()
	c.wait.acquires--
	c.keeper.scheduleLocked(c.wait)
}

// Done is closed when the request was granted or abandoned.
func (c *Conn) Done() <-chan struct{} { return c.wait.done }

// Result returns that of the entry which granted or abandoned the request, once Done is
// closed.
func (c *Conn) Result() lease.Result { return c.wait.result }

// IsOnly reports whether no other connection waits for the same request.
func (c *Conn) IsOnly() bool {
	c.keeper.mu.Lock()
	defer c.keeper.mu.Unlock()
	return len(c.wait.conns) == 1
}

// End is how a connection has ended.
type End string

const (
	HungUp    End = "hung up"    // the client has disconnected
	MayReturn End = "may return" // the client has received a response, and may retry
)

// Close takes the connection off its request. If the request is still queued and has no other
// connection, how decides when it is abandoned. Call Close once.
func (c *Conn) Close(how End) {
	k, w := c.keeper, c.wait
	now := k.clock.Now()
	k.mu.Lock()
	defer k.mu.Unlock()
	i := slices.Index(w.conns, c)
	w.conns = slices.Delete(w.conns, i, i+1)
	switch {
	case len(w.conns) > 0:
		w.waitForConns()
	case how == HungUp:
		w.deadline.at = now
	default:
		w.deadline.at = now + WaitGrace
	}
	k.scheduleLocked(w)
}
