package check

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"leasehold/lease"
	"leasehold/torture/history"
)

// checkClient checks P21. The deadline of a lease in the Go client must pass before the server can
// expire the grant, no matter which messages were lost:
//
//	client   ├──── says that it is held ────┤ deadline
//	server     ├─────────────── TTL ────────────┤ expiry
func checkClient(r *run, f *finding) {
	f.unit = "leases and changes of the Go client"
	expired := r.replay.expiries()
	for _, b := range r.h.Beliefs {
		if !b.Said {
			continue
		}
		f.checked++
		if b.Against != "" {
			f.violated(Violation{What: fmt.Sprintf("at %s %s, with token %d of %s: %s", seconds(b.To), b.Client, b.Token, b.Name, b.Against)})
		}
		s := expired[b.Token]
		if s == nil || s.entry.Command.(lease.Expire).Name != b.Name { // P3 reports a token that two leases share
			continue
		}
		g := r.replay.lease(b.Name, s.entry.Index-1).Grant
		if at := r.places.notAfter(s.entry.Index); at != never && b.To > at+r.ahead(g.TTL) {
			v := Violation{What: fmt.Sprintf("%s reported until %s that it held %s, but token %d had expired by %s", b.Client, seconds(b.To), b.Name, b.Token, seconds(at))}
			v.Operations = r.around(g.Renewal, s.entry.Index)
			f.violated(v.withEntries(r.entryAt(g.Renewal)...).withEntries(s.entry))
		}
	}
	r.checkChanges(f)
}

// ahead returns how long before the client's deadline a leader with a fast clock may expire a
// grant. The client's deadline already allows a twentieth of the TTL for clock drift.
func (r *run) ahead(ttl time.Duration) time.Duration {
	return max(0, ttl-ttl/20-r.p.shortest(ttl))
}

// checkChanges checks that a delayed attempt of an old renewal never restores an old value. If one
// call returned before another call began, the log must not set the first call's value after the
// second call's value.
func (r *run) checkChanges(f *finding) {
	latest := make(map[uint64]*history.Operation) // by token: the most recent call whose value is in the log so far
	for i := range r.replay.steps {
		s := &r.replay.steps[i]
		c, ok := s.entry.Command.(lease.Renew)
		if !ok || c.Value == nil || s.result.Err != nil {
			continue
		}
		calls := r.join.asked[renewContent(c)]
		if len(calls) == 0 {
			continue
		}
		f.checked++
		first := slices.MinFunc(calls, func(a, b *history.Operation) int { return cmp.Compare(a.Call, b.Call) })
		last := slices.MaxFunc(calls, func(a, b *history.Operation) int { return cmp.Compare(a.Return, b.Return) })
		if before := latest[c.Token]; before != nil && last.Return < before.Call {
			f.violated(newViolation(fmt.Sprintf("%s had set the value of %s to %q, but entry %d restores the older value %q", before.Client, c.Name, *before.Value, s.entry.Index, *c.Value), last, before).withEntries(s.entry))
			continue
		}
		if before := latest[c.Token]; before == nil || first.Call > before.Call {
			latest[c.Token] = first
		}
	}
}
