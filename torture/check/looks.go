package check

import (
	"fmt"
	"slices"
	"time"

	"leasehold/torture/history"
)

// checkLooks checks P18. A client resolves the unknown outcome of an acquire by looking up its
// request ID, and the unknown outcome of a write by reading the register. If the request is not in
// the log by then, it must never be applied:
//
//	request  ├── unknown outcome ──┤
//	lookup                            ├── reads index 20 ──┤
//	log                                                       entry 21 applies the request: violation
//
// The property does not apply if the client gave up by itself. Its request may then still be in a
// network buffer, and reach the server after the lookup.
func checkLooks(r *run, f *finding) {
	f.unit = "lookups after unknown outcomes"
	looks := make(map[string][]*history.Operation) // lookups and register reads, by subject
	for i := range r.h.Operations {                // in the order of their responses
		if o := &r.h.Operations[i]; (o.Kind == history.Lookup || o.Kind == history.ReadValue) && o.Outcome == history.OK {
			looks[subject(o)] = append(looks[subject(o)], o)
		}
	}
	for c, calls := range r.join.asked {
		unsure, done := unknownOutcome(calls)
		if unsure == nil {
			continue
		}
		for _, look := range looks[subject(unsure)] {
			if look.Call < done {
				continue
			}
			f.checked++
			if at := r.join.latest[c]; at > look.Answer.Index {
				f.violated(newViolation(fmt.Sprintf("%s did not know the outcome of its %s, and a lookup at index %d did not find it, but entry %d applies it",
					unsure.Client, unsure.Kind, look.Answer.Index, at), unsure, look).withEntries(r.entryAt(at)...))
			}
			break // the first lookup must already be final
		}
	}
}

// subject returns the register or the request that o concerns. An operation has the same subject as
// the lookup that resolves its outcome.
func subject(o *history.Operation) string {
	if o.Register != "" {
		return "register " + o.Register
	}
	return fmt.Sprintf("request %q %q %q", o.Name, o.Holder, o.RequestID)
}

// unknownOutcome takes calls with the same content. It returns a call whose outcome is unknown, and
// the time by which the servers had finished handling all the calls. It returns nil if there is no
// such call, or if a request may still be in flight.
func unknownOutcome(calls []*history.Operation) (unsure *history.Operation, done time.Duration) {
	if k := calls[0].Kind; k != history.Acquire && k != history.Write {
		return nil, 0
	}
	for _, o := range calls {
		done = max(done, o.Return)
		if o.Outcome != history.Unknown {
			continue
		}
		if !slices.Contains([]string{history.OutcomeUnknown, history.ConnectionEnded}, o.Code) {
			return nil, 0
		}
		unsure = o
	}
	return unsure, done
}
