package client

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net/http"
	"time"

	"leasehold/lease"
)

// DefaultTTL of a grant.
const DefaultTTL = 10 * time.Second

// Forever is a wait that ends only with its context. It continues while no server responds and
// while the queue is full; Config.OnError and [WithTrouble] report both.
const Forever time.Duration = -1

// AcquireOptions of a [Client.Acquire]. The zero value asks for a grant of
// [DefaultTTL], immediately or not at all. Durations are rounded up to whole milliseconds,
// and must not be negative.
type AcquireOptions struct {
	// TTL is how long the grant lasts when this process falls silent. By default, servers
	// accept 100 ms to 24 h. 0 means [DefaultTTL].
	TTL time.Duration
	// Wait is the longest time to wait in the queue, or [Forever]. 0 means no wait. The
	// request keeps its position however long it waits.
	Wait time.Duration
	// Value to publish with the lease, at most 4 KiB.
	Value string
	// LockDelay keeps the lease closed for that long after the grant has expired or
	// was revoked, at most 60 s.
	LockDelay time.Duration
	// Reclaim takes over from an older grant of the same holder.
	Reclaim bool
}

func (o AcquireOptions) ttl() time.Duration {
	if o.TTL == 0 {
		return DefaultTTL
	}
	return roundUp(o.TTL)
}

// roundUp rounds a duration that is not negative up to whole milliseconds, the unit of the API.
// The client counts by the rounded TTL that it sends, so it never assumes more than was granted.
func roundUp(d time.Duration) time.Duration {
	return (min(d, math.MaxInt64-time.Millisecond) + time.Millisecond - 1).Truncate(time.Millisecond)
}

// keepsWaiting reports whether the caller still wants to wait after an attempt that ended
// with err.
func (o AcquireOptions) keepsWaiting(ctx context.Context, begun time.Time, err error) bool {
	switch {
	case errors.Is(err, ErrWaitTimeout):
		// The server's wait has ended. The caller's may continue: the server's was cut short by
		// the deadline of ctx, or was not extended in time.
		end, ok := ctx.Deadline()
		return o.Wait < 0 || ok && end.Before(begun.Add(o.Wait)) || time.Since(begun) < o.Wait-time.Second
	case isOverLimit(err):
		return o.Wait == Forever
	case errors.Is(err, ErrLost), errors.Is(err, ErrRequestEnded), // the grant ended before it was returned
		errors.Is(err, ErrUnavailable), errors.Is(err, ErrUnknown):
		return o.nextWait(ctx, begun) > 0
	}
	return false
}

// isOverLimit reports whether a server refused a request because of a limit, such as a full queue.
func isOverLimit(err error) bool {
	e, ok := errors.AsType[*Error](err)
	return ok && e.Status == http.StatusTooManyRequests
}

// validate refuses negative durations. In particular, the time until a moment that has passed
// must not be taken for [Forever].
func (o AcquireOptions) validate() error {
	refuse := func(field string, given time.Duration, wanted string) error {
		return &lease.FieldError{Field: field, Detail: fmt.Sprintf("is %v, it must be positive, %s", given, wanted)}
	}
	switch {
	case o.TTL < 0:
		return refuse("TTL", o.TTL, "or 0 for the default")
	case o.LockDelay < 0:
		return refuse("LockDelay", o.LockDelay, "or 0 for none")
	case o.Wait < 0 && o.Wait != Forever:
		return refuse("Wait", o.Wait, "0 for none, or Forever")
	}
	return nil
}

// longestAttempt bounds the wait under one request ID, so that sums of times cannot overflow.
const longestAttempt = 10 * 365 * 24 * time.Hour

// nextWait is how long the next attempt waits, in whole milliseconds.
func (o AcquireOptions) nextWait(ctx context.Context, begun time.Time) time.Duration {
	left := longestAttempt
	if o.Wait >= 0 {
		left = min(left, o.Wait-time.Since(begun))
	}
	if end, ok := ctx.Deadline(); ok {
		left = min(left, time.Until(end))
	}
	return roundUp(max(left, 0))
}
