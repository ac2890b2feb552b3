package client

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net"
	"reflect"
	"slices"
)

// The error of a call wraps the cause of the caller's context, so that a program can match that cause.
// The cause can be any error, such as the loss of another lease, or the failed dial of a database driver.
// It says nothing about this call, so the client must not decide by it.
//
// The cause is therefore always below [Error.Cause] or below a [callerError], and the client tests its
// errors with [is], which looks into neither. errors.AsType[*Error] is safe too, because it finds the
// outermost Error. "make lint" forbids errors.Is in most other files of this package.

// is reports whether an error of the client or of the network matches target, regardless of the cause
// of the caller's context. For an [Error], it tests only the code.
func is(err, target error) bool {
	switch e := err.(type) {
	case *Error:
		return slices.Contains(e.sentinels(), target)
	case callerError:
		return false
	case interface{ Unwrap() []error }:
		return slices.ContainsFunc(e.Unwrap(), func(inner error) bool { return is(inner, target) })
	case interface{ Is(error) bool }:
		if e.Is(target) {
			return true
		}
	}
	return err != nil && (err == target || is(errors.Unwrap(err), target))
}

// isDialError is like [is], for an error of the network that says that no connection could be opened.
func isDialError(err error) bool {
	if _, interrupted := err.(callerError); interrupted {
		return false
	}
	op, ok := errors.AsType[*net.OpError](err)
	return ok && op.Op == "dial"
}

// isClosed reports whether a call has failed because this client was closed. [Client.Close] ends calls
// with the cause ErrClosed, but the caller's context may have the same cause from another client.
func (c *Client) isClosed(err error) bool {
	return is(err, ErrClosed) || c.tasks.ctx.Err() != nil && errors.Is(err, ErrClosed)
}

// callerError is the error of an HTTP request that its caller has interrupted. net/http returns the
// cause of the context in that case, where it looks like an error of the network.
type callerError struct{ error }

func (e callerError) Unwrap() error { return e.error }

// requestError returns the error of an HTTP request that was made with ctx and has returned err.
func requestError(ctx context.Context, res response, err error) error {
	cause := context.Cause(ctx)
	switch {
	case cause == io.EOF && err == nil && res.stream == nil && !json.Valid(res.body):
		return callerError{cause} // the cause may have passed for the end of the body
	case cause == nil, err == nil, cause == context.Canceled, cause == context.DeadlineExceeded:
		return err
	case cause == errUnhealthy:
		return cause
	case cause == errAttemptTimeout:
		if errors.Is(err, context.Canceled) {
			return cause
		}
		return err
	case !reflect.ValueOf(cause).Comparable(), errors.Is(err, cause): // errors.Is finds only comparable errors
		return callerError{err}
	}
	return err
}
