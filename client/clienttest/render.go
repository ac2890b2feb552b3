package clienttest

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"time"

	"leasehold/httpapi/wire"
	"leasehold/lease"
)

// This file converts the types of package lease into the JSON types of package wire. Package httpapi
// does the same, but cannot be imported without Raft. A test in client/internal/integration compares
// the responses of the two packages.

// minRetryAfter is the shortest time that a real server tells a client to wait for a lease.
const minRetryAfter = 50 * time.Millisecond

// refusals maps each refusal that can occur here to its status and code.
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

// problemOf returns the response for the error of a handler.
func problemOf(err error) wire.Problem {
	if p, ok := errors.AsType[*problem](err); ok {
		return p.Problem
	}
	if bad, ok := errors.AsType[*lease.FieldError](err); ok {
		p := newProblem(http.StatusBadRequest, "invalid_argument", "%s %s", bad.Field, bad.Detail)
		p.Field = bad.Field
		return p.Problem
	}
	return newProblem(http.StatusInternalServerError, wire.CodeInternal, "%v", err).Problem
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
	if r.Register != nil {
		p.HighestToken = r.Register.HighestToken
	} else {
		p.Lease = new(n.leaseOf(r.Name))
		p.Lease.ClusterID, p.Lease.Term, p.Lease.Index = clusterID, term, r.Entry.Index
	}
	switch r.Err {
	case lease.ErrHeld, lease.ErrCooling, errWaitTimeout:
		p.RetryAfterMillis = new(ceilMillis(max(n.remaining(r.Name), minRetryAfter)))
		if r.Lease.State() == lease.Shared {
			p.RetryAfterMillis = new(time.Second.Milliseconds())
		}
	}
	if e := r.Ended; e != nil {
		p.How, p.Index, p.Token = string(e.How), e.Index, e.Token
		p.Detail += " (" + e.Why() + ")"
	}
	return p
}

// grantOrRefusal returns the response to the acquire or renewal in the latest entry.
func (n *node) grantOrRefusal(r lease.Result) (any, error) {
	if r.Err != nil {
		return nil, n.refusal(r)
	}
	g := r.Lease.Grant
	_, slot := lease.SplitSlot(r.Name)
	return wire.Grant{
		Name: r.Name, Holder: g.Holder, Token: g.Token,
		TTLMillis: g.TTL.Milliseconds(), RemainingMillis: n.remaining(r.Name).Milliseconds(),
		Value: g.Value, RequestID: g.RequestID, Replayed: r.Replayed,
		ClusterID: clusterID, Term: term, Index: r.Entry.Index, Slot: slot, Generation: cmp.Or(g.Generation, g.Token),
	}, nil
}

// leaseOf returns the current state of a lease, without its queue and the log position.
func (n *node) leaseOf(name string) wire.Lease {
	l := n.table.Get(name)
	w := wire.Lease{Name: name, State: string(l.State())}
	if e := n.table.LastEnded(name); e != nil {
		w.Last = &wire.Last{
			Token: e.Token, Holder: e.Holder, How: string(e.How), Reason: e.Reason, Index: e.Index, At: wallTime(e.At), Why: e.Why(),
		}
	}
	switch l.State() {
	case lease.Held:
		g := l.Grant
		w.Holder, w.Token, w.RequestID, w.Value = g.Holder, g.Token, g.RequestID, g.Value
		w.TTLMillis, w.LockDelayMillis, w.Renewals = g.TTL.Milliseconds(), g.LockDelay.Milliseconds(), g.Renewals
		w.GrantedAt, w.RenewedAt, w.Generation = wallTime(g.GrantedAt), wallTime(g.RenewedAt), g.Generation
		w.Waiters, w.RemainingMillis = l.Waiters, new(n.remaining(name).Milliseconds())
	case lease.Shared:
		w.Waiters, w.Generation, w.SlotsHeld = l.Waiters, l.Sharing.Generation, l.Sharing.Held
	case lease.Cooling:
		w.LockDelayMillis, w.CoolingSince = l.Cooldown.Delay.Milliseconds(), l.Cooldown.Since
		w.Waiters, w.RemainingMillis = l.Waiters, new(ceilMillis(n.remaining(name)))
	}
	return w
}

func eventOf(ev lease.Event) wire.Event {
	w := wire.Event{
		Index: ev.Index, Term: ev.Term, At: wallTime(ev.At), Kind: string(ev.Kind),
		Holder: ev.Holder, RequestID: ev.RequestID, Token: ev.Token, Place: ev.Place, Reason: ev.Reason,
		LockDelayMillis: ev.Delay.Milliseconds(), Cause: refusals[ev.Cause].code, Why: ev.Why(),
	}
	switch {
	case ev.Kind == lease.KindLeader:
		w.Node = ev.Name
	case ev.Register:
		w.Register = ev.Name
	default:
		w.Name = ev.Name
	}
	return w
}

func ceilMillis(d time.Duration) int64 { return (d + time.Millisecond - 1).Milliseconds() }

func wallTime(unixMillis int64) string {
	return time.UnixMilli(unixMillis).UTC().Format("2006-01-02T15:04:05.000Z07:00")
}
