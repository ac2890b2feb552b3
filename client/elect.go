package client

import (
	"context"
	"errors"
	"net/http"
	"time"
)

// ElectOptions of a [Client.Elect].
type ElectOptions struct {
	AcquireOptions // where a Wait of 0 means Forever

	// OnError, if set, is told why a campaign did not succeed and is made again, why no
	// server serves one for some seconds, and why a term ended early.
	OnError func(error)

	// StepDown, if set, makes the leader step down, once for each value: the context of
	// lead ends, the lease is released after lead has returned, and there is another
	// campaign, behind those who wait already. Only a leader receives from it, so a send
	// that would block says that this is none.
	StepDown <-chan struct{}
}

var errSteppedDown = errors.New("it was asked to step down")

// minTerm is the shortest usual term. After shorter ones there is a pause that grows, so
// that a lead function that returns at once does not overload the cluster.
const minTerm = time.Second

// Elect campaigns for a lease again and again, and calls lead each time that it has
// it. The context of lead ends when the lease is lost or ctx ends, with the reason
// as its cause; lead must then come to its end. The lease goes on being renewed
// while it does, and is released only after lead has returned. The Err method of that context
// reads the clock, like the one of [Lease.Context].
//
// What follows depends on how lead returns: after a loss of the lease, with nil, or with
// the error of its context, there is another campaign; any other error ends Elect, as does
// ctx, with its cause, and so does a request that the server will never take. If lead returns
// an error of its own after ctx has ended, the result wraps both that error and the cause.
//
// A Wait in the options bounds each campaign: the error is then [ErrWaitTimeout].
func (c *Client) Elect(ctx context.Context, name string, o ElectOptions, lead func(context.Context, *Lease) error) error {
	if lead == nil {
		return errors.New("there is nothing to lead with: lead is nil")
	}
	if o.Wait == 0 {
		o.Wait = Forever
	}
	if o.OnError != nil {
		ctx = WithTrouble(ctx, o.OnError)
	}
	for failures := 0; ; {
		begun := time.Now()
		again, err := c.term(ctx, name, o, lead)
		switch {
		case !again:
			return err
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case err != nil && o.OnError != nil:
			o.OnError(err)
		}
		if failures++; time.Since(begun) >= minTerm {
			failures = 0
		}
		if !sleep(ctx, backoff(failures)) {
			return context.Cause(ctx)
		}
	}
}

// term is one campaign and the leadership that follows. It reports whether to campaign again.
func (c *Client) term(ctx context.Context, name string, o ElectOptions, lead func(context.Context, *Lease) error) (again bool, err error) {
	l, err := c.Acquire(ctx, name, o.AcquireOptions)
	if err != nil {
		if ctx.Err() != nil {
			return false, context.Cause(ctx)
		}
		return isRetryable(err), err
	}
	defer func() { _ = l.Release() }() // also if lead panics
	err, ended := leadWith(ctx, l, o.StepDown, lead)
	if ctx.Err() != nil {
		return false, joinLeadError(context.Cause(ctx), err)
	}
	if lost := l.Err(); errors.Is(lost, ErrLost) {
		return true, joinLeadError(lost, err)
	}
	if ended != nil && (err == nil || errors.Is(err, context.Canceled) || errors.Is(err, ended)) {
		return true, ended
	}
	return err == nil, err
}

// joinOwn returns the reason why the context of lead has ended, together with the error of lead
// unless that only repeats the reason.
func joinLeadError(reason, err error) error {
	switch {
	case err == nil, err == context.Canceled, errors.Is(reason, err):
		return reason
	case errors.Is(err, reason):
		return err
	}
	return errors.Join(reason, err)
}

// leadWith calls lead with a context that ends with the campaign's or with the lease, or
// when it is to step down. It gives the error of lead, and why its context has ended, if
// it had.
func leadWith(ctx context.Context, l *Lease, stepDown <-chan struct{}, lead func(context.Context, *Lease) error) (err, ended error) {
	leadCtx, cancel := context.WithCancelCause(l.Context())
	defer cancel(nil)
	defer context.AfterFunc(ctx, func() { cancel(context.Cause(ctx)) })()
	go func() {
		select {
		case <-stepDown:
			cancel(errSteppedDown)
		case <-leadCtx.Done():
		}
	}()
	err = lead(leasesContext{leadCtx, Leases{l}, cancel}, l)
	return err, context.Cause(leadCtx)
}

// mayRepeat reports whether an acquire that failed with err may succeed later.
func isRetryable(err error) bool {
	var e *Error
	if errors.Is(err, ErrWaitTimeout) || errors.Is(err, ErrClosed) || !errors.As(err, &e) && !errors.Is(err, ErrLost) {
		return false
	}
	if e == nil {
		return true
	}
	switch e.Status {
	case http.StatusBadRequest, http.StatusUnauthorized, http.StatusForbidden, http.StatusNotFound,
		http.StatusMethodNotAllowed, http.StatusRequestEntityTooLarge:
		return false
	}
	return true
}
