package check

import (
	"fmt"
	"time"

	"leasehold/lease"
	"leasehold/torture/history"
)

// checkRemaining checks a part of P14: a grant does not expire within the remaining_ms of any
// response, counted from the time at which the request was sent.
//
//	client   call ├────── remaining_ms ──────┤
//	server     ├──────────── TTL ──────────────┤ expiry
//
// Stale reads are skipped because they give no such guarantee. A response is also skipped if a
// later entry renewed the grant, because a renewal may shorten the TTL.
func (r *run) checkRemaining(f *finding) {
	expiries := r.replay.expiries()
	for i := range r.h.Operations {
		o := &r.h.Operations[i]
		left, s := o.Answer.RemainingMillis, expiries[o.Answer.Token]
		if !o.Answered() || o.Kind == history.StaleGet || left == nil || *left <= 0 || s == nil {
			continue
		}
		if s.entry.Command.(lease.Expire).Renewal > o.Answer.Index {
			continue
		}
		f.checked++
		expired := r.places.notAfter(s.entry.Index)
		if expired != never && expired-o.Call < r.p.shortest(time.Duration(*left)*time.Millisecond) {
			f.violated(newViolation(fmt.Sprintf("%s sent a request at %s and received remaining_ms %d for token %d of %s, which had expired by %s",
				o.Client, seconds(o.Call), *left, o.Answer.Token, o.Name, seconds(expired)), o).withEntries(s.entry))
		}
	}
}
