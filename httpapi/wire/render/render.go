// Package render converts the types of package lease into the JSON types of package wire. It does not
// depend on Raft, so that package clienttest can respond as package httpapi does.
//
// The lease table has no clock. A parameter named left therefore gives the time until the grant or
// lock delay of the lease ends.
package render

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"leasehold/httpapi/wire"
	"leasehold/lease"
)

// Grant returns the response to an acquire or a renewal that has succeeded.
func Grant(r lease.Result, left time.Duration, clusterID string) wire.Grant {
	g := r.Lease.Grant
	_, slot := lease.SplitSlot(r.Name)
	return wire.Grant{
		Name: r.Name, Holder: g.Holder, Token: g.Token,
		TTLMillis: g.TTL.Milliseconds(), RemainingMillis: remaining(left, g.TTL),
		Value: g.Value, RequestID: g.RequestID, Replayed: r.Replayed,
		ClusterID: clusterID, Term: r.Entry.Term, Index: r.Entry.Index,
		Slot: slot, Generation: cmp.Or(g.Generation, g.Token),
	}
}

// Renewal returns the result of a renewal in a [lease.RenewMany] that has succeeded.
func Renewal(renewal lease.Renewal, r lease.Result, left time.Duration) wire.RenewResult {
	ttl := r.Lease.Grant.TTL
	return wire.RenewResult{
		Name: renewal.Name, Token: renewal.Token, Renewed: true, TTLMillis: ttl.Milliseconds(), RemainingMillis: remaining(left, ttl),
	}
}

// RefusedRenewal returns the result of a renewal in a [lease.RenewMany] that has failed with p.
func RefusedRenewal(renewal lease.Renewal, p wire.Problem) wire.RenewResult {
	return wire.RenewResult{Name: renewal.Name, Token: renewal.Token, Code: p.Code, Detail: p.Detail, How: p.How, By: p.By, Index: p.Index}
}

// Release returns the response to a release. It reports the index of the entry that ended the
// grant, which for a repeated release is earlier than the request's own entry.
func Release(cmd lease.Release, r lease.Result) wire.Release {
	return wire.Release{Name: cmd.Name, Token: cmd.Token, Index: endedAt(r), Already: r.Already}
}

// Revoke is like [Release], for a revoke.
func Revoke(cmd lease.Revoke, r lease.Result) wire.Revoke {
	return wire.Revoke{Name: cmd.Name, Token: cmd.Token, Index: endedAt(r), Already: r.Already}
}

func endedAt(r lease.Result) uint64 {
	if r.Ended != nil {
		return r.Ended.Index
	}
	return r.Entry.Index
}

// Write returns the response to a write that its register has accepted.
func Write(cmd lease.Write, r lease.Result, clusterID string) wire.Write {
	reg := r.Register
	return wire.Write{
		Name: reg.Name, Value: reg.Value, Index: r.Entry.Index, Token: cmd.Token, Lease: cmd.Lease,
		Fenced: cmd.Token != 0, Verdict: string(lease.Accepted), HighestToken: reg.HighestToken,
		Accepted: reg.Accepted, Refused: reg.Refused, ClusterID: clusterID, Term: r.Entry.Term,
	}
}

// AddRefusal adds the details of a refused command to a problem: the state of the lease or register,
// when to retry, and how the grant ended. retryAfter is 0 if no retry will succeed.
func AddRefusal(p *wire.Problem, r lease.Result, last *lease.Ended, left, retryAfter time.Duration, clusterID string) {
	if r.Register != nil {
		p.HighestToken = r.Register.HighestToken
	} else {
		p.Lease = new(Lease(r.Name, r.Lease, last, left))
		p.Lease.ClusterID, p.Lease.Term, p.Lease.Index = clusterID, r.Entry.Term, r.Entry.Index
	}
	if retryAfter > 0 {
		p.RetryAfterMillis = new(CeilMillis(retryAfter))
	}
	switch ended := r.Ended; {
	case ended != nil:
		p.How, p.Index, p.Token = string(ended.How), ended.Index, ended.Token
		_, p.By = lease.ReadReason(ended.Reason)
		p.Detail += " (" + ended.Why() + ")"
	case HasDetail(r):
	case errors.Is(r.Err, lease.ErrLost), errors.Is(r.Err, lease.ErrNotLive):
		p.Detail += " (no such grant)"
	}
}

// HasDetail reports whether a refusal has its own explanation in [lease.Event.Detail].
func HasDetail(r lease.Result) bool {
	return slices.ContainsFunc(r.Events, func(ev lease.Event) bool { return ev.Detail != "" })
}

// Lease converts a lease, without its queue and the log position of the read. l is nil for a free
// lease. If they are unknown, the end of the previous grant (last) is nil and left is negative.
func Lease(name string, l *lease.Lease, last *lease.Ended, left time.Duration) wire.Lease {
	w := wire.Lease{Name: name, State: string(l.State()), Last: lastOf(last)}
	if l == nil {
		return w
	}
	w.Waiters = l.Waiters
	switch l.State() {
	case lease.Held:
		addGrant(&w, l.Grant, left)
	case lease.Cooling:
		addCooldown(&w, l.Cooldown, left)
	case lease.Shared:
		w.Generation, w.SlotsHeld = l.Sharing.Generation, l.Sharing.Held
	}
	return w
}

func addGrant(l *wire.Lease, g *lease.Grant, left time.Duration) {
	l.Holder, l.Token, l.RequestID, l.Value = g.Holder, g.Token, g.RequestID, g.Value
	l.TTLMillis, l.LockDelayMillis, l.Renewals = g.TTL.Milliseconds(), g.LockDelay.Milliseconds(), g.Renewals
	l.GrantedAt, l.RenewedAt, l.Generation = WallTime(g.GrantedAt), WallTime(g.RenewedAt), g.Generation
	if left >= 0 {
		l.RemainingMillis = new(remaining(left, g.TTL))
	}
}

func addCooldown(l *wire.Lease, c *lease.Cooldown, left time.Duration) {
	l.LockDelayMillis, l.CoolingSince = c.Delay.Milliseconds(), c.Since
	if left >= 0 {
		l.RemainingMillis = new(min(CeilMillis(left), c.Delay.Milliseconds())) // rounded up, so that a client does not retry too early
	}
	if l.Last == nil { // the record of the grant has been dropped to make room for newer records
		l.Last = &wire.Last{
			Token: c.Token, Index: c.Since, At: WallTime(c.At),
			Why: fmt.Sprintf("the grant expired or was revoked at index %d; the details are no longer kept", c.Since),
		}
	}
}

func lastOf(e *lease.Ended) *wire.Last {
	if e == nil {
		return nil
	}
	reason, by := lease.ReadReason(e.Reason)
	return &wire.Last{
		Token: e.Token, Holder: e.Holder, How: string(e.How), Reason: reason, By: by,
		Index: e.Index, At: WallTime(e.At), Why: e.Why(),
	}
}

// Register converts a register, without the log position of the read. reg is nil for a register
// that has never been written.
func Register(name string, reg *lease.Register) wire.Register {
	w := wire.Register{Name: name, Writes: []wire.RegisterWrite{}}
	if reg == nil {
		return w
	}
	w.Value, w.HighestToken, w.Accepted, w.Refused = reg.Value, reg.HighestToken, reg.Accepted, reg.Refused
	for _, write := range reg.Writes {
		w.Writes = append(w.Writes, wire.RegisterWrite{
			Index: write.Index, Token: write.Token, Lease: write.Lease, Verdict: string(write.Verdict), At: WallTime(write.At),
		})
	}
	return w
}

// Event converts an event. cause is the code of ev.Cause, or empty if the event is not a refusal.
func Event(ev lease.Event, cause string) wire.Event {
	w := wire.Event{
		Index: ev.Index, Term: ev.Term, At: WallTime(ev.At), Kind: string(ev.Kind),
		Holder: ev.Holder, RequestID: ev.RequestID, Token: ev.Token, Place: ev.Place,
		LockDelayMillis: ev.Delay.Milliseconds(), Cause: cause, Why: ev.Why(),
	}
	w.Reason, w.By = lease.ReadReason(ev.Reason)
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

// remaining returns the remaining time of a grant in milliseconds. It rounds down, because a client
// must never overestimate how long it holds a lease.
func remaining(d, ttl time.Duration) int64 {
	return min(max(d, 0), ttl).Milliseconds()
}

// CeilMillis converts d to milliseconds and rounds up. It is used for times that clients must wait.
func CeilMillis(d time.Duration) int64 {
	ms := d.Milliseconds()
	if time.Duration(ms)*time.Millisecond < d {
		ms++
	}
	return ms
}

// WallTime formats a Unix time in milliseconds. It returns "" for 0, because Raft's own entries may
// have no timestamp.
func WallTime(ms int64) string {
	if ms == 0 {
		return ""
	}
	// Package time formats RFC3339 much faster than any other layout, but that layout has no fraction.
	t := time.UnixMilli(ms).UTC()
	text := t.AppendFormat(make([]byte, 0, 32), time.RFC3339)
	text = text[:len(text)-len("Z")]
	fraction := t.Nanosecond() / 1e6
	return string(append(text, '.', digit(fraction/100), digit(fraction/10), digit(fraction), 'Z'))
}

// digit returns the last decimal digit of n.
func digit(n int) byte {
	return '0' + byte(n%10)
}
