package check

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"leasehold/lease"
	"leasehold/torture/history"
)

// checkLate checks P9. The time limit is the TTL plus one failover. It counts from the latest of
// three events: the last renewal, the last change of leader, and the end of the last fault. The
// property is violated if a call that begins after the limit still finds the old grant, or if a
// waiter receives the lease only after the limit. A call on a shared lease observes all its slots.
func checkLate(r *run, f *finding) {
	f.unit = "calls that observed a grant, and expiries"
	if r.replay == nil {
		r.checkLateByAnswers(f)
		return
	}
	for i := range r.h.Operations {
		o := &r.h.Operations[i]
		if !o.Answered() || o.Name == "" || o.Kind == history.StaleGet || r.replay.at(o.Answer.Index) == nil {
			continue
		}
		r.lateHandOver(f, o)
		for _, l := range r.replay.withSlots(o.Name, o.Answer.Index) {
			began, span := clockOf(l)
			if span == 0 || began == o.Answer.Index && hasOwnEntry(o) { // the lease is shared, or o itself started the span
				continue
			}
			f.checked++
			if due := r.due(began, o.Answer.Index, span, o.Call); o.Call > due {
				f.tooLate(newViolation(fmt.Sprintf("%s called at %s and found %s still %s, which should have ended by %s", o.Client, seconds(o.Call), l.Name, phrase(l), seconds(due)), o).
					withEntries(r.entryAt(began)...))
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(r.replay.slots)) {
		r.lateAdmissions(f, name)
	}
}

// lateAdmissions checks that the first waiter of a lease does not wait long once a slot is free for
// it. The limit is that of a TTL of zero. rules.go checks that [lease.Sharing.Ready] is right.
func (r *run) lateAdmissions(f *finding, name string) {
	versions := r.replay.leases[name]
	for i, v := range versions {
		if readyOf(v.state) == 0 || readyOf(v.state) != v.index {
			continue
		}
		f.checked++
		end := r.replay.last
		if n := slices.IndexFunc(versions[i:], func(next version[*lease.Lease]) bool { return readyOf(next.state) != v.index }); n >= 0 {
			end = versions[i+n].index
		}
		at := r.places.notBefore(end)
		if due := r.due(v.index, end, 0, at); at > due {
			f.tooLate(Violation{What: fmt.Sprintf("a slot of %s was free for the first waiter from index %d, but it still waited at %s, although it should have been admitted by %s",
				name, v.index, seconds(at), seconds(due))}.withEntries(r.entryAt(v.index)...))
		}
	}
}

func (r *run) entryAt(index uint64) []history.Entry {
	if s := r.replay.at(index); s != nil {
		return []history.Entry{s.entry}
	}
	return nil
}

// clockOf returns the index at which a lease's TTL or lock delay began, and the length of that
// span. It returns zeros for a free or shared lease.
func clockOf(l *lease.Lease) (began uint64, span time.Duration) {
	switch l.State() {
	case lease.Held:
		return l.Grant.Renewal, l.Grant.TTL
	case lease.Cooling:
		return l.Cooldown.Since, l.Cooldown.Delay
	}
	return 0, 0
}

func phrase(l *lease.Lease) string {
	if l.State() == lease.Held {
		return fmt.Sprintf("held under token %d", l.Grant.Token)
	}
	return fmt.Sprintf("cooling after token %d", l.Cooldown.Token)
}

// due returns the time by which a span that started at index began must have ended, from the
// viewpoint of a call whose response has index seen. It returns never if that time is unknown.
func (r *run) due(began, seen uint64, span, call time.Duration) time.Duration {
	if lead := r.replay.lead(seen); lead > began {
		began = lead
	}
	from := r.places.notAfter(began)
	if from == never {
		return never
	}
	return max(from, r.h.LastFault(call)) + r.p.longest(span) + r.p.Failover + r.p.Slack
}

// lateHandOver checks that a waiter that was granted the lease by an expiry received it in time.
func (r *run) lateHandOver(f *finding, o *history.Operation) {
	l := r.replay.lease(leaseOf(o), o.Answer.Index)
	if o.Kind != history.Acquire || o.Outcome != history.OK || l.State() != lease.Held || l.Grant.Token != o.Answer.Index || o.Wait == 0 {
		return
	}
	expire, expired := r.replay.at(o.Answer.Index).entry.Command.(lease.Expire)
	if !expired {
		return
	}
	f.checked++
	before := r.replay.lease(expire.Name, o.Answer.Index-1)
	began, span := clockOf(before)
	if due := max(r.due(began, o.Answer.Index, span, o.Return), o.Call+r.p.Failover+r.p.Slack); o.Return > due && !r.paused(o) {
		f.tooLate(newViolation(fmt.Sprintf("%s waited for %s and was granted at %s, although it was %s and should have ended by %s", o.Client, o.Name, seconds(o.Return), phrase(before), seconds(due)), o).
			withEntries(r.entryAt(began)...))
	}
}

// paused reports whether the client of o was paused during the call.
func (r *run) paused(o *history.Operation) bool {
	for _, fault := range r.h.Faults {
		if fault.Client == o.Client && fault.From <= o.Return && fault.To >= o.Call {
			return true
		}
	}
	return false
}

// checkLateByAnswers checks P9 without a log. It looks for a read that returns a grant too long
// after the grant's last possible renewal. Changes of leader are invisible without a log, so the
// time limit allows for one such change.
func (r *run) checkLateByAnswers(f *finding) {
	f.unit = "reads of a grant"
	type term struct {
		until time.Duration // when the last call that may have renewed the grant returned
		ttl   time.Duration
		op    *history.Operation
	}
	terms := make(map[uint64]*term)
	for i := range r.h.Operations {
		o := &r.h.Operations[i]
		token := o.Token
		switch o.Kind {
		case history.Acquire:
			token = o.Answer.Token
		case history.Renew, history.RenewMany:
		default:
			continue
		}
		if token == 0 || o.Outcome == history.Nothing || o.Outcome == history.Refused {
			continue
		}
		t := terms[token]
		if t == nil {
			t = new(term)
			terms[token] = t
		}
		t.ttl = max(t.ttl, o.TTL)
		if o.Return > t.until {
			t.until, t.op = o.Return, o
		}
	}
	for i := range r.h.Operations {
		o := &r.h.Operations[i]
		t := terms[o.Answer.Token]
		if o.Kind != history.Get || o.Answer.State != string(lease.Held) || t == nil || t.ttl == 0 || o.Call < t.until {
			continue
		}
		f.checked++
		due := max(t.until, r.h.LastFault(o.Call)) + 2*r.p.longest(t.ttl) + r.p.Failover + r.p.Slack
		if o.Call > due {
			f.tooLate(newViolation(fmt.Sprintf("%s called at %s and found %s still held under token %d, which should have ended by %s", o.Client, seconds(o.Call), o.Name, o.Answer.Token, seconds(due)), t.op, o))
		}
	}
}
