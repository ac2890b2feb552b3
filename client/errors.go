package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"strings"
	"time"

	"leasehold/httpapi/wire"
	"leasehold/lease"
)

// These errors are refusals by the cluster. They are the errors of package lease, repeated here so
// that a program needs to import only this package.
var (
	// ErrHeld means that another grant of the lease is live, that is, has not ended. The [Error]
	// says who holds the lease and when to retry.
	ErrHeld = lease.ErrHeld
	// ErrCooling means that the lock delay of the previous grant has not passed yet.
	ErrCooling = lease.ErrCooling
	// ErrLost means that the grant has ended or can no longer be relied on. See [LostError].
	ErrLost = lease.ErrLost
	// ErrNotHolder means that the token belongs to another holder.
	ErrNotHolder = lease.ErrNotHolder
	// ErrRequestEnded means that the grant that was made for this request ID has ended.
	ErrRequestEnded = lease.ErrRequestEnded
	// ErrStaleToken means that the register has seen a higher token, or the token is not live.
	ErrStaleToken = lease.ErrStaleToken
	// ErrTokenRequired means that the register has accepted a token, and that the write sets neither
	// Token nor Unfenced.
	ErrTokenRequired = lease.ErrTokenRequired
)

var (
	// ErrNotAcquired means that the lease was taken, and was not granted within the wait. It
	// matches [ErrHeld], [ErrCooling] and [ErrWaitTimeout] refusals, and a wait in the queue whose
	// context ended. [Error.Holder] returns the current holder. The Err method of a nil [Lease]
	// also returns ErrNotAcquired.
	ErrNotAcquired = errors.New("the lease was not acquired")
	// ErrUnavailable means that no server was reachable and able to serve the request. No attempt
	// of the client took effect, with two exceptions. A proxy may have sent the request again by
	// itself. And an acquire that waits may have joined the queue just before the outage, and may
	// still be granted.
	ErrUnavailable = errors.New("no server can serve the request")
	// ErrUnknown means that the request may or may not have taken effect. To learn the outcome of
	// an acquire, retry it with the request ID in the [Error].
	ErrUnknown = errors.New("the outcome is unknown")
	// ErrCompacted means that no reachable server still has the events that a watch needs next. The
	// [Error] contains the index after which events are available. List the leases, and resume the
	// watch from the index of the list.
	ErrCompacted = errors.New("the events are no longer kept")
	// ErrWaitTimeout means that the request has waited for the whole requested time and has left
	// the queue.
	ErrWaitTimeout = errors.New("the wait timed out")

	// ErrReleased means that this process has released the lease; see [Lease.Release].
	ErrReleased = errors.New("the lease was released")
	// ErrClosed means that the client was closed.
	ErrClosed = errors.New("the client is closed")
)

// FieldError identifies an invalid option or request field. It is in the error chain whether the
// client or a server found the problem.
type FieldError = lease.FieldError

// The client itself produces these error codes. All other codes come from servers.
const (
	codeUnknown     = "outcome_unknown" // servers also use this code
	codeUnreachable = "unreachable"     // no server responded
	codeUnexpected  = "unexpected"      // a response that no leasehold server would send
	codeOvertaken   = "overtaken"       // each attempt of a conditional renewal came after another renewal
	codeCancelled   = "cancelled"       // the caller's context ended before the request had any effect
)

// sentinels maps the error codes of the API to Go errors. It is the inverse of the server's table
// of errors. Callers distinguish the remaining codes by [Error.Code].
var sentinels = map[string]error{
	"held":           lease.ErrHeld,
	"cooling":        lease.ErrCooling,
	"wait_timeout":   ErrWaitTimeout,
	"not_holder":     lease.ErrNotHolder,
	"lease_lost":     lease.ErrLost,
	"request_ended":  lease.ErrRequestEnded,
	"stale_token":    lease.ErrStaleToken,
	"token_required": lease.ErrTokenRequired,

	"compacted": ErrCompacted,

	"not_leader":    ErrUnavailable,
	"other_cluster": ErrUnavailable,
	"no_leader":     ErrUnavailable,
	"no_quorum":     ErrUnavailable,
	"transferring":  ErrUnavailable,
	"removed":       ErrUnavailable,
	codeUnreachable: ErrUnavailable,
	codeOvertaken:   ErrUnavailable,

	codeUnknown: ErrUnknown,
}

// Error describes an error response from the cluster, or the failure to get a response.
type Error struct {
	// Problem is the server's description of the error. If no server sent a description, the client
	// fills in Code and Detail, and Status is 0. RequestID is always set for an acquire.
	wire.Problem
	// Server is the URL of the server that was contacted last.
	Server string
	// Cause is the error of the connection or the context, if any.
	Cause error

	source string // the server that was unreachable, with its IP address

	unsent           bool // no server has received the request
	otherAttemptOpen bool // another attempt may still take effect
	mayBeForwarded   bool // the response is not leasehold's, but a proxy may have passed the request on
	waited           bool // the call was waiting for a taken lease when its context ended
}

func (e *Error) Error() string {
	if e.Detail == "" {
		return e.Code
	}
	return e.Code + ": " + e.Detail
}

// Unwrap returns the sentinel errors for the code, a [FieldError] if a field was invalid, and the
// cause.
func (e *Error) Unwrap() []error {
	errs := e.sentinels()
	if e.Field != "" {
		errs = append(errs, &FieldError{Field: e.Field, Detail: strings.TrimPrefix(e.Detail, e.Field+" ")})
	}
	if e.Cause != nil {
		errs = append(errs, e.Cause)
	}
	return errs
}

// sentinels returns the sentinel errors that e matches without its cause.
func (e *Error) sentinels() (errs []error) {
	s := e.sentinel()
	if s != nil {
		errs = append(errs, s)
	}
	if e.waited || s == lease.ErrHeld || s == lease.ErrCooling || s == ErrWaitTimeout {
		errs = append(errs, ErrNotAcquired)
	}
	return errs
}

func (e *Error) sentinel() error {
	if s, ok := sentinels[e.Code]; ok {
		return s
	}
	if e.mayBeForwarded {
		return ErrUnknown
	}
	switch e.Status {
	case http.StatusServiceUnavailable, http.StatusTemporaryRedirect:
		// The response has no code, or a code that is newer than this client.
		return ErrUnavailable
	}
	return nil
}

// isOverloaded reports whether the right server has refused a request because it has too much work.
func (e *Error) isOverloaded() bool { return e.Code == "overloaded" }

// becomeUnknown turns the failure of one attempt into the error of a call whose earlier attempt
// may have been applied.
func (e *Error) becomeUnknown() {
	if e.Code != codeUnknown {
		e.Status, e.Code, e.Detail = 0, codeUnknown, e.Error()+"; an earlier attempt may have been applied"
	}
}

// Holder returns the current holder of the lease, or "" if it is unknown. Errors that match
// [ErrNotAcquired], [ErrNotHolder] or [ErrLost] can contain the holder.
func (e *Error) Holder() string {
	if e.Lease == nil {
		return ""
	}
	return e.Lease.Holder
}

// RetryAfter returns how long after the response a retry may succeed, or 0 if that is unknown. With
// [ErrHeld], this time is sufficient if the holder sends no more renewals.
func (e *Error) RetryAfter() time.Duration {
	if e.RetryAfterMillis == nil {
		return 0
	}
	return time.Duration(min(*e.RetryAfterMillis, maxMillis)) * time.Millisecond
}

// maxMillis is the longest time in milliseconds that a Duration can hold.
const maxMillis = math.MaxInt64 / int64(time.Millisecond)

// unreachable returns the error of an attempt that had no effect and got no response.
func unreachable(server string, cause error) *Error {
	return &Error{
		Code: codeUnreachable, Detail: host(server) + ": " + describeCause(cause),
		Server: withoutIP(server), Cause: cause, source: server,
	}
}

// outcomeUnknown returns the error of an attempt that may have had an effect.
func outcomeUnknown(server string, cause error) *Error {
	return &Error{
		Code: codeUnknown,
		Detail: fmt.Sprintf("%s: %s; the request may or may not have taken effect",
			host(server), describeCause(cause)),
		Server: withoutIP(server), Cause: cause,
	}
}

// unexpectedResponse returns the error for a response that no leasehold server would send.
func unexpectedResponse(server string, status int, what string) *Error {
	return &Error{
		Status: status, Code: codeUnexpected,
		Detail: fmt.Sprintf("%s: responded with %d %s: %s", host(server), status, http.StatusText(status), what),
		Server: withoutIP(server),
	}
}

// describeCause describes a connection error without the URL and method that net/http adds.
func describeCause(cause error) string {
	switch {
	case is(cause, io.EOF), is(cause, io.ErrUnexpectedEOF):
		return "the connection closed before the response was complete"
	case is(cause, context.DeadlineExceeded):
		return "no response in time"
	case is(cause, http.ErrSchemeMismatch):
		return "the server has no TLS; write http:// before each address, use no CA (LEASEHOLD_CA), " +
			"and use no key (LEASEHOLD_KEY) unless you want to send it unencrypted"
	}
	innermost := cause
	for e := cause; e != nil; e = errors.Unwrap(e) {
		innermost = e
	}
	return innermost.Error()
}

// cancelled returns the error of a call whose context has ended.
func cancelled(ctx context.Context) *Error {
	cause := context.Cause(ctx)
	return &Error{Code: codeCancelled, Detail: cause.Error(), Cause: errors.Join(ctx.Err(), cause)}
}
