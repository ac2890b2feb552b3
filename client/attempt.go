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
// Errors: [ErrNotAcquired] if the lease is not to be had, which is [ErrHeld] or
// [ErrCooling] now, [ErrWaitTimeout] within the wait, or the end of ctx; [ErrLost] or [ErrRequestEnded] if the
// answer came so late that the grant was over, [ErrUnavailable], [ErrUnknown],
// [ErrClosed], and others of the server as *[Error]. If ctx ends the error has its
// cause.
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
	for round := 0; ; round++ {
		l, err := c.attempt(ctx, name, o, o.nextWait(ctx, begun))
		if c.releasedLeftover(ctx, err) {
			continue
		}
		if err == nil || !o.keepsWaiting(ctx, begun, err) {
			return l, c.nameHolder(ctx, name, o, err)
		}
		if !sleep(ctx, backoff(round)) {
			return nil, c.nameHolder(ctx, name, o, cancelled(ctx))
		}
	}
}

// attempt is one acquire, by one request id.
type attempt struct {
	client  *Client
	request wire.AcquireRequest
}

// attempt acquires under a new request ID. After an error it releases what that ID was granted.
func (c *Client) attempt(ctx context.Context, name string, o AcquireOptions, wait time.Duration) (*Lease, error) {
	a := &attempt{c, wire.AcquireRequest{
		Name: name, Holder: c.holder, TTLMillis: o.ttl().Milliseconds(), RequestID: rand.Text(), Value: o.Value,
		WaitMillis: wait.Milliseconds(), LockDelayMillis: o.LockDelay.Milliseconds(), Reclaim: o.Reclaim,
	}}
	if ctx.Err() != nil {
		return nil, cancelled(ctx)
	}
	begun := time.Now()
	g, err := c.api.acquire(ctx, a.request)
	if err != nil {
		if mayHaveLeftovers(err) {
			c.abandon(a.request)
		}
		if ctx.Err() != nil {
			err = cancelled(ctx)
		}
		return nil, err
	}
	l := newLease(c, ctx, g, o.ttl(), begun)
	// The grant is no older than the request, so counting from begun is always safe.
	// It is of use only if little time has passed.
	if time.Since(begun) > o.ttl()/10 {
		err = a.confirm(ctx, l)
	}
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
			_ = c.releaseGrant(background, wire.ReleaseRequest{Name: name, Holder: c.holder, Token: g.Token}, releaseTimeout)
		})
		return nil, err
	}
	return l, nil
}

// confirm renews a grant whose deadline is not known, until it is confirmed or
// lost.
func (a *attempt) confirm(ctx context.Context, l *Lease) error {
	ctx, cancel := context.WithTimeout(ctx, a.client.api.timeout)
	defer cancel()
	for round := 0; ; round++ {
		sent := time.Now()
		g, err := a.renewOnce(ctx, l)
		if refusal, ok := isLoss(err); ok {
			return lostByServer(l.name, l.token, refusal)
		}
		l.renewed(renewal{sent, g.TTLMillis, g.Index, err})
		if err == nil && time.Now().Before(l.Deadline()) {
			return nil // nobody else has the lease yet
		}
		if !sleep(ctx, backoff(round)) {
			if err == nil {
				err = lostByTimeout(l.name, l.token, time.Since(sent), nil)
			}
			return err
		}
	}
}

func (a *attempt) renewOnce(ctx context.Context, l *Lease) (wire.Grant, error) {
	ctx, cancel := context.WithTimeout(ctx, l.TTL()) // later an answer proves nothing
	defer cancel()
	return a.client.api.renew(ctx, wire.RenewRequest{Name: l.name, Holder: a.request.Holder, Token: l.token}, false)
}

// cancelled is the error of a call whose context has ended.
func cancelled(ctx context.Context) *Error {
	cause := context.Cause(ctx)
	return &Error{Problem: wire.Problem{Code: codeCancelled, Detail: cause.Error()}, Cause: errors.Join(ctx.Err(), cause)}
}
