package clienttest

import (
	"errors"
	"fmt"
	"net/http"
	"time"

	"leasehold/httpapi/wire"
	"leasehold/httpapi/wire/decode"
	"leasehold/httpapi/wire/render"
	"leasehold/lease"
)

// minRetryAfter is the shortest time that a real server tells a client to wait for a lease.
const minRetryAfter = 50 * time.Millisecond

// refusals maps each refusal that can occur here to its status and code. A test in
// client/internal/integration checks that a real node uses the same.
var refusals = map[error]struct {
	status int
	code   string
}{
	lease.ErrHeld:         {http.StatusConflict, "held"},
	lease.ErrCooling:      {http.StatusConflict, "cooling"},
	errWaitTimeout:        {http.StatusConflict, "wait_timeout"},
	lease.ErrNotHolder:    {http.StatusConflict, "not_holder"},
	lease.ErrLost:         {http.StatusGone, "lease_lost"},
	lease.ErrRequestEnded: {http.StatusGone, "request_ended"},
	lease.ErrOtherSlots:   {http.StatusBadRequest, "invalid_argument"},
	lease.ErrStaleToken:   {http.StatusPreconditionFailed, "stale_token"},
	lease.ErrNotLive:      {http.StatusPreconditionFailed, "stale_token"},
}

// problem is an error response.
type problem struct{ wire.Problem }

func (p *problem) Error() string { return p.Code + ": " + p.Detail }

func newProblem(status int, code, format string, args ...any) *problem {
	return &problem{wire.Problem{
		Type: "about:blank", Title: http.StatusText(status), Status: status, Code: code, Detail: fmt.Sprintf(format, args...),
	}}
}

func invalid(field, format string, args ...any) error {
	return &lease.FieldError{Field: field, Detail: fmt.Sprintf(format, args...)}
}

// problemOf returns the response for the error of a handler, which is either a problem or reports
// an invalid field.
func problemOf(err error) wire.Problem {
	if p, ok := errors.AsType[*problem](err); ok {
		return p.Problem
	}
	field, detail := decode.FieldOf(err)
	p := newProblem(http.StatusBadRequest, "invalid_argument", "%s %s", field, detail)
	p.Field = field
	return p.Problem
}

// refusal returns the response to a command that the latest entry has refused.
func (n *node) refusal(r lease.Result) *problem {
	if r.Err == lease.ErrOtherSlots {
		return &problem{problemOf(r.Err)}
	}
	p := newProblem(refusals[r.Err].status, refusals[r.Err].code, "%v", r.Err)
	for _, ev := range r.Events {
		if ev.Kind == lease.KindRefused || ev.Kind == lease.KindAbandoned {
			p.Detail += ": " + ev.Why()
		}
	}
	var retryAfter time.Duration
	switch r.Err {
	case lease.ErrHeld, lease.ErrCooling, errWaitTimeout:
		retryAfter = max(n.remaining(r.Name), minRetryAfter)
		if r.Lease.State() == lease.Shared {
			retryAfter = time.Second
		}
	}
	render.AddRefusal(&p.Problem, r, n.table.LastEnded(r.Name), n.remaining(r.Name), retryAfter, clusterID)
	return p
}

// grantOrRefusal returns the response to the acquire or renewal in the latest entry.
func (n *node) grantOrRefusal(r lease.Result) (any, error) {
	if r.Err != nil {
		return nil, n.refusal(r)
	}
	return render.Grant(r, n.remaining(r.Name), clusterID), nil
}

// leaseOf returns the current state of a lease, without its queue and the log position.
func (n *node) leaseOf(name string) wire.Lease {
	l := render.Lease(name, n.table.Get(name), n.table.LastEnded(name), n.remaining(name))
	if base, _ := lease.SplitSlot(name); l.State != wire.StateFree {
		l.Waiters = n.table.Get(base).Waiters
	}
	return l
}
