package check

import (
	"fmt"
	"math"
	"time"

	"leasehold/lease"
	"leasehold/torture/history"
)

// checkEarly checks P8. If there is a log, it compares each expiry with the renewal that started
// the TTL:
//
//	not before                                 not after
//	    ├── renewal ──┤        ├──── expiry ────┤
//	    └────────────── at least the TTL ───────┘
//
// The check takes the earliest possible time of the renewal and the latest possible time of the
// expiry, so every violation that it reports is real. A change of leader restarts the TTL. The same
// check is also made using only the responses, for grants that only an expiry can have ended.
//
// An Abandon must never end a grant, whether or not a client is known to have received it.
func checkEarly(r *run, f *finding) {
	f.unit = "expiries"
	if r.replay != nil {
		r.checkEarlyInLog(f)
		f.unit = "expiries, abandoned waits and successions"
	}
	if !r.p.Others {
		r.checkEarlyByAnswers(f)
	}
	if r.rules != nil {
		for _, v := range r.rules["P8"].violations {
			f.violated(v)
		}
	}
}

func (r *run) checkEarlyInLog(f *finding) {
	answered := make(map[uint64]*history.Operation) // the first successful acquire, by token
	for _, g := range r.seen.grants {
		answered[g.token] = g.first
	}
	for _, s := range r.replay.steps {
		switch c := s.entry.Command.(type) {
		case lease.Expire:
			if s.result.Err == nil {
				g := r.replay.lease(c.Name, s.entry.Index-1).Grant
				r.tooShort(f, s, g.Renewal, g.TTL, fmt.Sprintf("token %d of %s expired", c.Token, c.Name))
			}
		case lease.Reopen:
			if s.result.Err == nil {
				cool := r.replay.lease(c.Name, s.entry.Index-1).Cooldown
				r.tooShort(f, s, cool.Since, cool.Delay, fmt.Sprintf("the lock delay of %s after token %d ended", c.Name, c.Token))
			}
		case lease.Abandon:
			f.checked++
			if ended := s.result.Ended; s.result.Err == nil && ended != nil {
				what := fmt.Sprintf("entry %d canceled token %d of %s, held by %s, because %s", s.entry.Index, ended.Token, c.Name, c.Holder, c.Reason)
				f.violated(newViolation(what, answered[ended.Token]).withEntries(s.entry))
			}
		}
	}
}

// tooShort reports a violation if step s came less than span after the entry at index began. If a
// new leader took over in between, the span counts from that leader's first entry.
func (r *run) tooShort(f *finding, s step, began uint64, span time.Duration, what string) {
	f.checked++
	if lead := r.replay.lead(s.entry.Index); lead > began {
		began = lead
	}
	from, to := r.places.notBefore(began), r.places.notAfter(s.entry.Index)
	if to == never || to-from >= r.p.shortest(span) {
		return
	}
	v := Violation{What: fmt.Sprintf("%s at index %d, no more than %v after index %d, although %v had to pass", what, s.entry.Index, to-from, began, span)}.withEntries(s.entry)
	if b := r.replay.at(began); b != nil {
		v = v.withEntries(b.entry)
	}
	v.Operations = r.around(began, s.entry.Index)
	f.violated(v)
}

// around returns the operations that bound two indexes in time: the latest call whose index is at
// most from, and the earliest response whose index is at least to.
func (r *run) around(from, to uint64) []history.Operation {
	var latest, first *history.Operation
	for i := range r.h.Operations {
		o := &r.h.Operations[i]
		if !o.Answered() || o.Answer.Index == 0 || o.Kind == history.StaleGet {
			continue
		}
		if o.Answer.Index <= from && hasOwnEntry(o) && (latest == nil || o.Call > latest.Call) {
			latest = o
		}
		if o.Answer.Index >= to && (first == nil || o.Return < first.Return) {
			first = o
		}
	}
	return newViolation("", latest, first).Operations
}

// tenure holds what the responses reveal about one grant.
type tenure struct {
	grant *grantSeen
	// kept is the most recently called operation that started or restarted the grant's TTL.
	kept *history.Operation
	// ttl is the shortest TTL that the grant can have had.
	ttl time.Duration
	// ended is true if a release or a revoke may have ended the grant.
	ended bool
	// delay is the grant's lock delay.
	delay time.Duration
}

func (r *run) checkEarlyByAnswers(f *finding) {
	byName := make(map[string][]*tenure)
	byToken := make(map[uint64]*tenure)
	var all []*tenure // in the order of their tokens
	for _, g := range r.seen.grants {
		t := &tenure{grant: g, ttl: math.MaxInt64}
		for _, o := range g.answers {
			t.ttl, t.delay = min(t.ttl, o.TTL), o.LockDelay
			if !o.Answer.Replayed && (t.kept == nil || o.Call > t.kept.Call) {
				t.kept = o
			}
		}
		byName[g.name] = append(byName[g.name], t)
		byToken[g.token] = t
		all = append(all, t)
	}
	// A client sends one request both with and without reclaim, and any copy may have made the grant.
	reclaims := make(map[history.Attempt]bool)
	for i := range r.h.Operations {
		o := &r.h.Operations[i]
		byToken[o.Token].add(o)
		if o.Reclaim {
			reclaims[o.Attempt()] = true
		}
	}
	current := make(map[string][]*tenure) // by lease: the grants that no later grant has succeeded
	for _, next := range all {
		g := next.grant
		others := []*tenure{next}
		for _, before := range current[g.attempt.Name] {
			switch same := before.grant.name == g.name; {
			case !same && before.grant.first.Slots != 0 && g.first.Slots != 0: // two slots
				others = append(others, before)
			case !same || !reclaims[g.attempt]:
				f.checked++
				r.succession(f, before, next)
			}
		}
		current[g.attempt.Name] = others
	}
	r.looksAtTenures(f, byName)
}

// add records the effect that an operation with the grant's token had, or may have had.
func (t *tenure) add(o *history.Operation) {
	if t == nil || o.Outcome == history.Nothing {
		return
	}
	switch o.Kind {
	case history.Renew, history.RenewMany:
		if o.TTL != 0 {
			t.ttl = min(t.ttl, o.TTL)
		}
		if o.Outcome == history.OK && (t.kept == nil || o.Call > t.kept.Call) {
			t.kept = o
		}
	case history.Release, history.Revoke:
		t.ended = t.ended || o.Outcome != history.Refused
	}
}

// succession checks that the next grant was not acknowledged before the previous grant could have
// expired and its lock delay could have passed.
func (r *run) succession(f *finding, before, next *tenure) {
	if before.ended || before.kept == nil {
		return
	}
	due := before.kept.Call + r.p.shortest(before.ttl) + r.p.shortest(before.delay)
	if got := next.grant.known; got < due {
		f.violated(newViolation(fmt.Sprintf("token %d of %s was acknowledged at %s, although token %d could not expire before %s", next.grant.token,
			next.grant.name, seconds(got), before.grant.token, seconds(due)), before.kept, next.grant.first))
	}
}

// looksAtTenures checks that a read sees a grant that cannot have expired yet. It skips holders
// that reclaim, because a reclaim may have ended the grant even if its response was lost.
func (r *run) looksAtTenures(f *finding, byName map[string][]*tenure) {
	type holding struct{ name, holder string }
	reclaimed := make(map[holding]bool)
	for i := range r.h.Operations {
		if o := &r.h.Operations[i]; o.Reclaim {
			reclaimed[holding{o.Name, o.Holder}] = true
		}
	}
	for i := range r.h.Operations {
		o := &r.h.Operations[i]
		if o.Kind != history.Get || o.Outcome != history.OK {
			continue
		}
		var last *tenure // the latest grant that was acknowledged before the read was called
		for _, t := range byName[o.Name] {
			if t.grant.known < o.Call {
				last = t
			}
		}
		if last == nil || last.ended || last.kept == nil || o.Answer.Token >= last.grant.token || reclaimed[holding{baseOf(o.Name), last.grant.attempt.Holder}] {
			continue
		}
		f.checked++
		if due := last.kept.Call + r.p.shortest(last.ttl); o.Return < due {
			f.violated(newViolation(fmt.Sprintf("%s was told at %s that %s is %s, although token %d could not expire before %s",
				o.Client, seconds(o.Return), o.Name, o.Answer.State, last.grant.token, seconds(due)), last.kept, o))
		}
	}
}
