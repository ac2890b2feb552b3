package check

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"leasehold/lease"
	"leasehold/torture/history"
)

// checkProbes checks P15, using the operations that are marked as probes.
//
//	fault ├────────────┤ healed
//	                   ├─ failover ─┤ from here on each probe succeeds
//	      without a quorum, each probe fails within FailFast
func checkProbes(r *run, f *finding) {
	f.unit = "probes"
	soon := (r.p.Failover + r.p.Slack).Round(time.Millisecond)
	for i := range r.h.Operations {
		o := &r.h.Operations[i]
		if !o.Probe {
			continue
		}
		took := o.Return - o.Call
		healed := r.h.LastFault(o.Return)
		switch {
		case !r.h.Disturbed(o.Call, o.Return) && o.Call >= healed+soon:
			f.checked++
			if o.Outcome != history.OK || took > soon {
				f.tooLate(newViolation(fmt.Sprintf("the cluster was healed at %s, and a probe called at %s, more than %v later, was not served within %v", seconds(healed), seconds(o.Call), soon, soon), o))
			}
		case r.withoutQuorum(o.Call, o.Return):
			f.checked++
			if o.Outcome == history.OK {
				f.violated(newViolation(fmt.Sprintf("a probe called at %s was served while there was no quorum", seconds(o.Call)), o))
			}
			if took > r.p.FailFast+r.p.Slack {
				f.tooLate(newViolation(fmt.Sprintf("a probe called at %s without a quorum took %v to fail", seconds(o.Call), took.Round(time.Millisecond)), o))
			}
		}
	}
}

// withoutQuorum reports whether a single fault prevented a quorum for the whole period.
func (r *run) withoutQuorum(from, to time.Duration) bool {
	return slices.ContainsFunc(r.h.Faults, func(f history.Fault) bool { return f.NoQuorum && f.From <= from && f.To >= to })
}

// checkStaleReads checks P16: a stale read is marked as stale, matches the log at its index, and
// never goes backward on one connection.
func checkStaleReads(r *run, f *finding) {
	f.unit = "stale reads"
	sessions := make(map[string][]*history.Operation)
	for i := range r.h.Operations {
		o := &r.h.Operations[i]
		if o.Kind != history.StaleGet || o.Outcome != history.OK {
			continue
		}
		f.checked++
		if !o.Answer.Stale {
			f.violated(newViolation(fmt.Sprintf("%s requested a stale read, but the response is not marked as stale", o.Client), o))
		}
		if o.Session != "" {
			sessions[o.Session] = append(sessions[o.Session], o)
		}
		if r.replay != nil && o.Answer.Index >= r.replay.first && o.Answer.Index <= r.replay.last {
			if wrong := wrongLease(o, r.replay.lease(o.Name, o.Answer.Index)); wrong != "" {
				f.violated(newViolation(wrong, o).withEntries(r.replay.at(o.Answer.Index).entry))
			}
		}
	}
	for session, reads := range sessions {
		slices.SortFunc(reads, func(a, b *history.Operation) int { return cmp.Compare(a.Call, b.Call) })
		highest := reads[0]
		for _, o := range reads[1:] {
			if o.Call >= highest.Return && o.Answer.Index < highest.Answer.Index {
				f.violated(newViolation(fmt.Sprintf("on connection %s a read from index %d followed one from index %d", session, o.Answer.Index, highest.Answer.Index), highest, o))
			}
			if o.Answer.Index > highest.Answer.Index {
				highest = o
			}
		}
	}
}

// checkArrivals checks P17: a renewal that arrives before the deadline prevents the expiry. Only
// the leader knows when a renewal arrived, so this check needs an instrumented leader.
func checkArrivals(r *run, f *finding) {
	f.unit = "renewals seen by the leader"
	expiries := make(map[uint64]step) // by token
	for _, s := range r.replay.steps {
		if c, ok := s.entry.Command.(lease.Expire); ok && s.result.Err == nil {
			expiries[c.Token] = s
		}
	}
	for _, a := range r.h.Arrivals {
		if a.Left <= 0 {
			continue
		}
		f.checked++
		if s, expired := expiries[a.Token]; expired && s.entry.Term == a.Term && a.Index > s.entry.Index {
			f.violated(Violation{What: fmt.Sprintf("a renewal of token %d of %s reached %s %v before the deadline, but entry %d expired it before the renewal's entry %d", a.Token, a.Name, a.Node, a.Left, s.entry.Index, a.Index)}.withEntries(s.entry))
		}
	}
}
