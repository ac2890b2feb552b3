package check

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/anishathalye/porcupine"

	"leasehold/lease"
	"leasehold/torture/history"
)

// trace is the input for Porcupine: the acts of each lease and its slots, each with a time interval.
type trace struct {
	byName  map[string][]porcupine.Operation
	clients map[string]int // numbers the clients by name for the visualization; 0 is the cluster
}

func newTrace(h *history.History) *trace {
	t := &trace{byName: make(map[string][]porcupine.Operation), clients: make(map[string]int)}
	for i := range h.Operations {
		t.clients[h.Operations[i].Client] = 0
	}
	for i, client := range slices.Sorted(maps.Keys(t.clients)) {
		t.clients[client] = i + 1
	}
	return t
}

func (t *trace) add(name string, a act, from, to time.Duration, by *history.Operation) {
	name, a.slot = lease.SplitSlot(name)
	op := porcupine.Operation{Input: a, Call: int64(from), Return: int64(to), Metadata: by}
	if by != nil {
		op.ClientId = t.clients[by.Client]
	}
	t.byName[name] = append(t.byName[name], op)
}

// traceOfLog builds a trace that takes all changes from the log and all observations from the
// responses. The interval of a change is the duration of the call that reported it. If no call
// reported the change, the interval comes from the placement of its entry.
func (r *run) traceOfLog() *trace {
	t := newTrace(r.h)
	firsts := make(map[uint64]*grantSeen)
	for _, g := range r.seen.grants {
		firsts[g.token] = g
	}
	ending := make(map[string]*history.Operation) // successful releases and revokes, by lease name and index
	at := func(name string, index uint64) string { return fmt.Sprintf("%s %d", name, index) }
	for i := range r.h.Operations {
		o := &r.h.Operations[i]
		if o.Outcome == history.OK && (o.Kind == history.Release || o.Kind == history.Revoke) && !o.Answer.Already {
			ending[at(o.Name, o.Answer.Index)] = o
		}
	}
	r.begin(t)
	for _, s := range r.replay.steps {
		for _, ev := range s.result.Events {
			a, ok := effectOf(ev, s.result)
			if !ok {
				continue
			}
			from, to, by := r.places.notBefore(ev.Index), r.places.notAfter(ev.Index), ending[at(ev.Name, ev.Index)]
			if g := firsts[ev.Token]; a.kind == grants && g != nil {
				from, to, by = g.asked, g.known, g.first
			} else if by != nil && a.kind == ends {
				from, to = by.Call, by.Return
			} else {
				by = nil
			}
			t.add(ev.Name, a, from, max(from, to), by)
		}
	}
	for i := range r.h.Operations {
		o := &r.h.Operations[i]
		// Skip the operations whose changes the loop above has already added from the log.
		if o.Kind == history.Acquire && o.Outcome == history.OK && firsts[o.Answer.Token].first == o || ending[at(o.Name, o.Answer.Index)] == o {
			continue
		}
		if a, name, ok := seenBy(o); ok && r.inLog(o) {
			l := r.replay.lease(name, o.Answer.Index)
			a.othersWait = o.Answer.Index == 0 || l != nil && l.Waiters > 0 // Without an index, the queue is unknown.
			t.add(name, a, o.Call, o.Return, o)
		}
	}
	return t
}

// inLog reports whether the replay includes all entries on which o's response depends.
func (r *run) inLog(o *history.Operation) bool {
	if o.Answer.Index == 0 {
		return r.complete() && r.replay.start == nil
	}
	return r.replay.at(o.Answer.Index) != nil
}

// complete reports whether the log was read up to its end.
func (r *run) complete() bool { return r.h.End != nil && r.h.End.LogComplete }

// begin adds the acts that put the leases into the state from which the log starts. Their times are
// negative, so they precede all other acts.
func (r *run) begin(t *trace) {
	if r.replay.start == nil {
		return
	}
	for l := range r.replay.start.Ascend("") {
		token, holder := uint64(0), ""
		switch l.State() {
		case lease.Held:
			token, holder = l.Grant.Token, l.Grant.Holder
		case lease.Cooling:
			token = l.Cooldown.Token
		case lease.Shared:
			continue // the acts of its slots make it shared
		}
		t.add(l.Name, act{kind: grants, token: token, holder: holder}, -2, -2, nil)
		if l.Cooldown != nil {
			t.add(l.Name, act{kind: ends, token: token, cools: true}, -1, -1, nil)
		}
	}
}

// effectOf returns the act for an event, or false if the event does not change the lease's state or
// holder.
func effectOf(ev lease.Event, res lease.Result) (act, bool) {
	a := act{token: ev.Token, holder: ev.Holder}
	switch ev.Kind {
	case lease.KindGranted:
		a.kind = grants
		a.reclaims = res.Ended != nil && res.Ended.How == lease.Reclaimed
	case lease.KindReleased, lease.KindExpired, lease.KindRevoked:
		a.kind = ends
		a.cools = res.Lease.State() == lease.Cooling
	case lease.KindReopened:
		a.kind = reopens
	default: // includes a reclaim, which is part of the act of the new grant
		return a, false
	}
	return a, true
}

// seenBy returns the act that the response of o implies, and the name of the lease. ok is false if
// the response reveals nothing about a lease.
func seenBy(o *history.Operation) (a act, name string, ok bool) {
	a = act{token: o.Token, holder: o.Holder, limit: o.Slots}
	switch {
	case !o.Answered():
		return a, "", false
	case o.Outcome == history.Refused:
		a.kind = map[string]actKind{
			"held": held, "cooling": cooling, "wait_timeout": notFree, "lease_lost": over, "not_holder": notHolder,
		}[o.Code]
		return a, o.Name, a.kind != "" && o.Name != ""
	}
	switch o.Kind {
	case history.Acquire:
		a.kind, a.token = uses, o.Answer.Token
	case history.Renew, history.RenewMany:
		a.kind = uses
	case history.Release, history.Revoke:
		a.kind = ends
		if o.Answer.Already {
			a.kind = over
		}
	case history.Get:
		a = act{kind: sees, token: o.Answer.Token, holder: o.Answer.Holder, state: lease.State(o.Answer.State)}
	case history.Write:
		a.kind = uses
		return a, o.Guard, o.Guard != ""
	default:
		return a, "", false
	}
	return a, leaseOf(o), true
}

// traceOfAnswers builds a trace from the responses alone. The interval of a grant runs from the
// first attempt of its request to the first response with the token, because any attempt may have
// made the grant.
//
// A renewal, release or revoke with an unknown outcome is left out. It could only change when the
// grant ends, and in this model a grant may end at any time.
func (r *run) traceOfAnswers() *trace {
	t := newTrace(r.h)
	grantsOf := make(map[uint64]*grantSeen)
	for _, g := range r.seen.grants {
		grantsOf[g.token] = g
		a := act{kind: grants, token: g.token, holder: g.attempt.Holder, limit: g.first.Slots, generation: g.first.Answer.Generation}
		t.add(g.name, a, g.asked, g.known, g.first)
	}
	unknownAcquires := make(map[string][]time.Duration) // times of calls with an unknown outcome, by lease
	for i := range r.h.Operations {
		o := &r.h.Operations[i]
		if o.Kind == history.Acquire && o.Outcome == history.Unknown {
			unknownAcquires[o.Name] = append(unknownAcquires[o.Name], o.Call)
		}
	}
	for _, calls := range unknownAcquires {
		slices.Sort(calls)
	}
	for i := range r.h.Operations {
		o := &r.h.Operations[i]
		a, name, ok := seenBy(o)
		if !ok || a.kind == notFree {
			continue
		}
		if g := grantsOf[o.Answer.Token]; o.Kind == history.Acquire && o.Outcome == history.OK && g.first == o {
			continue
		}
		calls := unknownAcquires[baseOf(name)]
		possible := len(calls) > 0 && calls[0] <= o.Return
		a.unknown = possible && (a.kind == held || a.state == lease.Shared || a.token != 0 && grantsOf[a.token] == nil)
		t.add(name, a, o.Call, o.Return, o)
	}
	return t
}
