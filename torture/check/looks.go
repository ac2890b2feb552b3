package check

import (
	"fmt"
	"slices"
	"time"

	"leasehold/torture/history"
)

// checkLooks is P18. Who does not know what came of an acquire asks for its request id,
// and who does not know it of a write reads the register. By then the request is in the
// log, or never will be:
//
//	call ├───── unknown ─┤   ├── look: from index 20 ──┤      entry 21 carries it out
//	                     the server is done with it            ▲ must not be
//
// It need not be so if the client gave up by itself: its request may still lie in some
// buffer, and reach the server after the look.
func checkLooks(r *run, f *finding) {
	f.unit = "lookups after unknown outcomes"
	looks := make(map[string][]*history.Operation) // by what was looked at
	for i := range r.h.Operations {                // in the order of their answers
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
			break // the first look is the one to believe
		}
	}
}

// subject is what is looked at to learn what came of an operation, and by a look.
func subject(o *history.Operation) string {
	if o.Register != "" {
		return "register " + o.Register
	}
	return fmt.Sprintf("request %q %q %q", o.Name, o.Holder, o.RequestID)
}

// unknownOutcome is one of the calls with the same content whose outcome is unknown, and when
// the servers were done with all of them; nil if there is none, or if that cannot be said.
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
