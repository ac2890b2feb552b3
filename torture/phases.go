package torture

import (
	"slices"
	"time"

	"leasehold/torture/history"
)

// phase is a part of a run, with statistics about the operations that returned during it.
type phase struct {
	Name      string
	Length    time.Duration
	Answered  int // operations that the cluster decided
	Unknown   int // operations whose outcome the client does not know
	Rejected  int // operations that certainly had no effect
	latencies []time.Duration
}

// Rate returns the number of decided operations per second.
func (p *phase) Rate() float64 {
	if p.Length <= 0 {
		return 0
	}
	return float64(p.Answered) / p.Length.Seconds()
}

// Latency returns a percentile of the latency of the decided operations that did not wait for a
// lease.
func (p *phase) Latency(percent int) time.Duration {
	if len(p.latencies) == 0 {
		return 0
	}
	slices.Sort(p.latencies)
	return p.latencies[(len(p.latencies)-1)*percent/100].Round(10 * time.Microsecond)
}

// phases divides a run into four phases: before the first fault of the cluster, during faults,
// between faults, and after the last fault.
func phases(h *history.History) []*phase {
	end, first, last := time.Duration(0), time.Duration(0), time.Duration(0)
	for i := range h.Operations {
		end = max(end, h.Operations[i].Return)
	}
	spans := disturbances(h)
	if len(spans) > 0 {
		first, last = spans[0].from, spans[len(spans)-1].to
	}
	before, during := &phase{Name: "before the first fault", Length: first}, &phase{Name: "during faults"}
	between, after := &phase{Name: "between faults"}, &phase{Name: "after the last fault", Length: end - last}
	for _, s := range spans {
		during.Length += s.to - s.from
	}
	between.Length = last - first - during.Length
	for i := range h.Operations {
		o := &h.Operations[i]
		switch {
		case o.Return < first:
			before.count(o)
		case o.Return >= last:
			after.count(o)
		case slices.ContainsFunc(spans, func(s span) bool { return s.from <= o.Return && o.Return < s.to }):
			during.count(o)
		default:
			between.count(o)
		}
	}
	return []*phase{before, during, between, after}
}

func (p *phase) count(o *history.Operation) {
	switch {
	case o.Answered():
		p.Answered++
		if o.Wait == 0 {
			p.latencies = append(p.latencies, o.Return-o.Call)
		}
	case o.Outcome == history.Unknown:
		p.Unknown++
	default:
		p.Rejected++
	}
}

// span is a period in which at least one fault of the cluster was active.
type span struct{ from, to time.Duration }

// disturbances merges the faults of the cluster into disjoint spans, in chronological order.
func disturbances(h *history.History) (all []span) {
	var each []span
	for _, f := range h.Faults {
		if f.Client == "" {
			each = append(each, span{f.From, f.To})
		}
	}
	slices.SortFunc(each, func(a, b span) int { return int(a.from - b.from) })
	for _, s := range each {
		if last := len(all) - 1; last >= 0 && s.from <= all[last].to {
			all[last].to = max(all[last].to, s.to)
		} else {
			all = append(all, s)
		}
	}
	return all
}
