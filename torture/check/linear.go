package check

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"github.com/anishathalye/porcupine"

	"leasehold/lease"
	"leasehold/torture/history"
)

// checkLinearLog checks P5 using the log. The log contains every grant and the end of every grant,
// even if no client was told. The trace attributes such acts to the cluster itself.
func checkLinearLog(r *run, f *finding) {
	f.unit = "lease operations"
	r.search(r.traceOfLog(), model(family.exact), f)
}

// checkLinearAnswers checks P5b, which is P5 without the log. P5b is needed because P5 trusts a log
// that comes from the system under test.
func checkLinearAnswers(r *run, f *finding) {
	f.unit = "responses about leases"
	tokenless := func(o history.Operation) bool {
		return o.Kind == history.Acquire && o.Outcome == history.OK && o.Answer.Token == 0
	}
	switch {
	case r.p.Others:
		f.note = "the history does not include all clients"
		return
	case slices.ContainsFunc(r.h.Operations, tokenless):
		f.note = "there are grants without a token"
		return
	}
	r.search(r.traceOfAnswers(), model(family.blackBox), f)
}

// linkGrants sets the fields after and kept of every grant in ops, which are the acts of one lease
// and its slots.
func linkGrants(ops []porcupine.Operation) {
	var all []int
	ended := make(map[uint64]bool)
	for i, op := range ops {
		switch a := op.Input.(act); a.kind {
		case grants:
			all = append(all, i)
		case ends:
			ended[a.token] = true
		}
	}
	token := func(i int) uint64 { return ops[i].Input.(act).token }
	slices.SortStableFunc(all, func(i, j int) int { return cmp.Compare(token(i), token(j)) })
	for n, i := range all {
		a := ops[i].Input.(act)
		if n > 0 {
			a.after = token(all[n-1])
		}
		a.kept = ended[a.token]
		ops[i].Input = a
	}
}

// search looks for a linearization of the acts of each lease, together with those of its slots.
func (r *run) search(t *trace, m porcupine.Model, f *finding) {
	until := time.Now().Add(r.p.LinearizeTimeout)
	for _, name := range slices.Sorted(maps.Keys(t.byName)) {
		ops := t.byName[name]
		linkGrants(ops)
		f.checked += len(ops)
		left := time.Until(until)
		if left <= 0 {
			f.undecided, f.note = true, fmt.Sprintf("not decided within %v", r.p.LinearizeTimeout)
			return
		}
		switch porcupine.CheckOperationsTimeout(m, ops, left) {
		case porcupine.Illegal:
			f.violated(r.explainIllegal(name, ops, m))
		case porcupine.Unknown:
			f.undecided, f.note = true, fmt.Sprintf("not decided within %v", r.p.LinearizeTimeout)
		}
	}
}

// explainIllegal describes where the search failed. It takes the longest partial linearization, and
// reports the act that had to come next. That act need not be the wrong one, because the partial
// linearization is only one of the orders that were tried.
func (r *run) explainIllegal(name string, ops []porcupine.Operation, m porcupine.Model) Violation {
	const long = 5 * time.Second
	_, info := porcupine.CheckOperationsVerbose(m, ops, long)
	var longest []porcupine.Operation
	for _, order := range info.PartialLinearizationsOperations()[0] {
		if len(order) > len(longest) {
			longest = order
		}
	}
	type place struct {
		call, ret int64
		act       any
	}
	done := make(map[place]int)
	for _, op := range longest {
		done[place{op.Call, op.Return, op.Input}]++
	}
	var next *porcupine.Operation // the remaining act that returned first
	for i, op := range ops {
		if p := (place{op.Call, op.Return, op.Input}); done[p] > 0 {
			done[p]--
		} else if next == nil || op.Return < next.Return {
			next = &ops[i]
		}
	}
	v := Violation{What: fmt.Sprintf("no order of the calls for %s explains their responses", name)}
	if next != nil {
		if slot := next.Input.(act).slot; slot != 0 {
			name = lease.SlotName(name, slot)
		}
		at := seconds(time.Duration(next.Call))
		told := fmt.Sprintf("at %s the log says of %s", at, name)
		if by, _ := next.Metadata.(*history.Operation); by != nil {
			told = fmt.Sprintf("in response to its %s of %s at %s, %s was told", by.Kind, name, at, by.Client)
		}
		v.What = fmt.Sprintf("%s that %s; no order of the calls explains both that and the other responses, and either may be wrong", told, next.Input.(act).claim())
		longest = append(longest[max(0, len(longest)-3):], *next)
	}
	for _, op := range longest {
		if by, _ := op.Metadata.(*history.Operation); by != nil {
			v.Operations = append(v.Operations, *by)
		}
	}
	return v
}

// Visualize writes an HTML page that shows the history of one lease. It uses the log if there is
// one.
func Visualize(h *history.History, p Params, name string, w io.Writer) error {
	r := newRun(h, p)
	t, m := r.traceOfAnswers(), model(family.blackBox)
	if r.replay != nil {
		t, m = r.traceOfLog(), model(family.exact)
	}
	_, info := porcupine.CheckOperationsVerbose(m, t.byName[baseOf(name)], p.LinearizeTimeout)
	return porcupine.Visualize(m, info, w)
}
