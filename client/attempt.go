package client

import (
	"context"
	"crypto/rand"
	"errors"
	"time"

	"leasehold/httpapi/wire"
)

// Acquire gets a lease, which is then renewed until it is released or lost. It
// waits as long as the options say, and no longer than ctx.
//
// Errors: [ErrNotAcquired] if the lease is taken, which is [ErrHeld] or [ErrCooling] without a
// wait, and [ErrWaitTimeout] or the end of ctx with a wait; [ErrLost] or [ErrRequestEnded] if the
// grant ended before its response arrived; [ErrUnavailable], [ErrUnknown], [ErrClosed], and other
// refusals as *[Error]. If ctx ends, the error wraps its cause. If no server was serving the
// request at that time, the error also wraps the reason and is not [ErrNotAcquired].
//
// Without an error the lease is held. After an error no further attempt is sent. If one that
// was sent may have been granted, the client looks the request up in the background for a few
// seconds and releases its grant; [Client.Close] waits for the first lookups. A grant that
// they miss lasts for its TTL.
//
// A lease that was waited for is confirmed by a renewal before it is returned: its
// TTL runs from the grant, and nobody here knows when that was.
func (c *Client) Acquire(ctx context.Context, name string, o AcquireOptions) (*Lease, error) {
	ctx, done, err := c.begin(ctx)
	if err != nil {
		return nil, err
	}
	defer done()
	if err := o.validate(); err != nil {
		return nil, err
	}
	if err := c.waitsForItself(ctx, name, o); err != nil {
		return nil, err
	}
	begun := time.Now()
	var reported time.Time // when a limit was last reported
	for round := 0; ; round++ {
		q := &queueing{wait: o.nextWait(ctx, begun)}
		l, err := c.attempt(ctx, name, o, q)
		switch {
		case err == nil:
			return l, nil
		case ctx.Err() != nil:
			return nil, c.interrupted(ctx, name, o, q, err)
		case c.releasedLeftover(ctx, err):
		case !o.keepsWaiting(ctx, begun, err):
			return nil, err
		default:
			if isOverLimit(err) && time.Since(reported) >= troubleAfter {
				reported = time.Now()
				c.reportWait(ctx, name, err)
			}
			if !sleep(ctx, backoff(round)) {
				return nil, c.interrupted(ctx, name, o, q, err)
			}
		}
	}
}

// attempt acquires under a new request ID. After an error it releases what that ID was granted.
func (c *Client) attempt(ctx context.Context, name string, o AcquireOptions, q *queueing) (*Lease, error) {
	request := wire.AcquireRequest{
		Name: name, Holder: c.holder, TTLMillis: o.ttl().Milliseconds(), RequestID: rand.Text(), Value: o.Value,
		WaitMillis: waitMillis(q.wait), LockDelayMillis: roundUp(o.LockDelay).Milliseconds(), Reclaim: o.Reclaim,
	}
	if ctx.Err() != nil {
		return nil, cancelled(ctx)
	}
	begun, asking := time.Now(), ctx
	if q.wait > 0 {
		asking = WithTrouble(ctx, func(err error) { c.reportWait(ctx, name, err) })
	}
	g, err := c.api.acquire(asking, request, q)
	if err != nil {
		if mayHaveLeftovers(err) {
			c.abandon(request)
		}
		return nil, err
	}
	l := newLease(c, ctx, g, o.ttl(), begun)
	err = l.confirmIfOld(ctx)
	switch {
	case err != nil:
	case ctx.Err() != nil:
		err = cancelled(ctx)
	default:
		err = c.renewer.add(l)
	}
	if err != nil {
		l.end(err)
		c.cleanUp(func(background context.Context) {
			c.reportLeftover(name, c.releaseGrant(background, g.ClusterID, wire.ReleaseRequest{Name: name, Holder: c.holder, Token: g.Token}, releaseTimeout))
		})
		return nil, err
	}
	return l, nil
}

// confirmIfOld prepares a new Lease for its caller. The lease counts from before its request was
// first sent, which is always safe but leaves little time if the call took long. In that case it is
// renewed until a renewal is confirmed in time, or the lease is lost.
func (l *Lease) confirmIfOld(ctx context.Context) error {
	if from, ttl := l.basis(); time.Since(from) <= ttl/10 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, l.client.api.timeout)
	defer cancel()
	for round := 0; ; round++ {
		sent := time.Now()
		g, err := l.renewOnce(ctx)
		if refusal, ok := isLoss(err); ok {
			return lostByServer(l.name, l.token, refusal)
		}
		l.renewed(renewal{sent, g.TTLMillis, g.Index, err})
		if err == nil && time.Now().Before(l.Deadline()) {
			return l.Err() // nil, unless the client has left the cluster of the grant
		}
		if !sleep(ctx, backoff(round)) {
			if err == nil {
				err = lostByTimeout(l.name, l.token, time.Since(sent), nil)
			}
			return err
		}
	}
}

func (l *Lease) renewOnce(ctx context.Context) (wire.Grant, error) {
	ctx, cancel := context.WithTimeout(ctx, l.TTL()) // later an answer proves nothing
	defer cancel()
	return l.client.api.renew(ctx, wire.RenewRequest{Name: l.name, Holder: l.Holder(), Token: l.token}, untilAnswered)
}

// cancelled is the error of a call whose context has ended.
func cancelled(ctx context.Context) *Error {
	cause := context.Cause(ctx)
	return &Error{Problem: wire.Problem{Code: codeCancelled, Detail: cause.Error()}, Cause: errors.Join(ctx.Err(), cause)}
}
