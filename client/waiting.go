package client

import (
	"context"
	"errors"
	"fmt"
	"time"

	"leasehold/httpapi/wire"
)

// leaseKey is the key of a lease in its own context.
type leaseKey string

// waitsForItself refuses a wait that cannot end: that of work which runs under the lease
// that it waits for. Its context would end with that lease, before the wait is over. Other
// work of the same client may wait, until the lease is released.
func (c *Client) waitsForItself(ctx context.Context, name string, o AcquireOptions) error {
	l, _ := ctx.Value(leaseKey(name)).(*Lease)
	if o.Wait == 0 || o.Reclaim || l == nil || l.client != c || l.Err() != nil {
		return nil
	}
	return &Error{Problem: wire.Problem{
		Code:   "held",
		Detail: fmt.Sprintf("the caller holds %s itself, with token %d: it runs under the context of that lease, and would wait for ever", name, l.token),
		Lease:  &wire.Lease{Name: name, State: wire.StateHeld, Holder: c.holder, Token: l.token, ClusterID: l.clusterID},
	}}
}

// holderTimeout bounds the read of who has the lease.
const holderTimeout = 100 * time.Millisecond

// interrupted returns the error of an Acquire whose context has ended. last is the error of its
// last attempt, and q the state of that attempt.
//
// The error is [ErrNotAcquired] only with evidence that the request was waiting for a lease that is
// taken. A server does not acknowledge that it has queued a request, so the evidence is a connection
// that stayed open at a healthy server, or a read of the lease. Without it the error wraps last.
func (c *Client) interrupted(ctx context.Context, name string, o AcquireOptions, q *queueing, last error) error {
	e := cancelled(ctx)
	if c.ctx.Err() != nil {
		return e
	}
	if o.Wait != 0 {
		e.waited = q.served.Load() || errors.Is(last, ErrNotAcquired)
		inFlight, timeout := errors.Is(last, ErrUnknown), holderTimeout
		if inFlight && !e.waited {
			timeout = searchTimeout // the read decides, so a distant server gets time to respond
		}
		reading, cancel := context.WithTimeout(c.ctx, timeout)
		defer cancel()
		if l, err := c.api.Lease(reading, name, Linearizable); err == nil {
			e.waited = e.waited || inFlight || l.State != wire.StateFree
			if l.Token != 0 {
				e.Lease = &l
				e.Detail += fmt.Sprintf("; %s is held by %s, with token %d", name, l.Holder, l.Token)
			}
		}
	}
	if isOverLimit(last) || !e.waited && (errors.Is(last, ErrUnavailable) || errors.Is(last, ErrUnknown)) {
		e.Detail += "; " + last.Error()
		e.Cause = errors.Join(e.Cause, last)
	}
	return e
}
