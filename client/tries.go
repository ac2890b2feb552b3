package client

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
)

// tries keeps the errors of the failed tries of one call.
type tries struct {
	// unknown is the last try whose outcome is unknown. It is never forgotten: that
	// a later try had no effect does not tell what came of this one.
	unknown *Error
	// abandoned: a try was given up before its outcome was known.
	abandoned bool
	// redirected is set if a server redirected a request. A former leader does that to a waiter, which
	// keeps its position in the queue.
	redirected bool
	// refused is the last answer of a server that cannot serve. It says more than
	// a server that is not there.
	refused *Error
	// unanswered has the last error of each server that gave no answer.
	unanswered map[string]*Error
}

// add records a try, unless it was answered.
func (t *tries) add(o outcome) {
	t.redirected = t.redirected || o.redirected
	switch {
	case o.verdict == answered:
	case o.verdict == unknown:
		t.unknown = o.err
	case o.err.Status != 0:
		t.refused = o.err
	case t.unanswered[o.err.source] == nil || !errors.Is(o.err, context.DeadlineExceeded):
		// That time ran out says less than what had been wrong before.
		if t.unanswered == nil {
			t.unanswered = make(map[string]*Error)
		}
		t.unanswered[o.err.source] = o.err
	}
}

// err is the error of a call that has no answer of the cluster. It is one of its own, for the
// caller may have been told an earlier one while the call goes on, see [WithTrouble].
func (t *tries) err(ctx context.Context, r request) error {
	e := &Error{unsent: t.unknown == nil && t.refused == nil && (!t.redirected || r.waitBody == nil)}
	switch {
	case t.unknown != nil:
		*e = *t.unknown
	case errors.Is(ctx.Err(), context.Canceled):
		// The caller stopped waiting while nothing had happened yet.
		e.Code, e.Detail = codeCancelled, context.Cause(ctx).Error()
	case t.refused != nil:
		*e = *t.refused
	default:
		e.Code, e.Detail = codeUnreachable, t.reasons()
	}
	e.RequestID = r.requestID // which an error from a hedged try does not have
	e.Cause = errors.Join(e.Cause, context.Cause(ctx))
	return e
}

// reasons says for every server why it gave no answer.
func (t *tries) reasons() string {
	if len(t.unanswered) == 0 {
		return "time was up before a server was asked"
	}
	var why []string
	for _, server := range slices.Sorted(maps.Keys(t.unanswered)) {
		why = append(why, t.unanswered[server].Detail)
	}
	return strings.Join(why, "; ")
}
