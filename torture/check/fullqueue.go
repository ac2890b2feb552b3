package check

import (
	"fmt"

	"leasehold/lease"
	"leasehold/torture/history"
)

// checkFullQueue checks a part of P14: a full queue must not cause the refusal of a holder that
// reclaims its lease, because a reclaim does not enter the queue. Such a refusal has no log entry,
// but the response contains the index that the node had applied.
func (r *run) checkFullQueue(f *finding) {
	for i := range r.h.Operations {
		o := &r.h.Operations[i]
		if o.Kind != history.Acquire || !o.Reclaim || o.Code != "too_many_waiters" || r.replay.at(o.Answer.Index) == nil {
			continue
		}
		f.checked++
		for _, l := range r.replay.withSlots(o.Name, o.Answer.Index) {
			if _, slot := lease.SplitSlot(l.Name); !accepts(o.Slots, slot) || o.ReclaimToken != 0 && l.Live(o.ReclaimToken) == nil {
				continue // the request may not reclaim this grant
			}
			if l.State() == lease.Held && l.Grant.Holder == o.Holder && r.hadApplied(o.Answer.Node, l.Grant.Token, o) {
				f.violated(newViolation(fmt.Sprintf("%s holds %s under token %d but its reclaim was refused because the queue was full", o.Client, l.Name, l.Grant.Token), o).withEntries(r.entryAt(l.Grant.Token)...))
			}
		}
	}
}

// hadApplied reports whether a node had certainly applied the entry at index before the operation
// when was called.
func (r *run) hadApplied(node string, index uint64, when *history.Operation) bool {
	for i := range r.h.Operations {
		if o := &r.h.Operations[i]; o.Answer.Node == node && o.Answer.Index >= index && o.Return <= when.Call {
			return true
		}
	}
	return false
}
