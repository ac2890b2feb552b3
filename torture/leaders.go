package torture

import (
	"cmp"
	"slices"
	"time"

	"leasehold/torture/history"
)

// leadership is a period in which a node reported that it was the leader.
type leadership struct {
	node     string
	term     uint64
	from, to time.Duration
}

// leaderships derives the leaderships of all nodes from the samples. They may overlap, because an
// isolated leader considers itself the leader until it notices its isolation.
func leaderships(h *history.History) []leadership {
	samples := slices.Clone(h.Samples)
	slices.SortStableFunc(samples, func(a, b history.Sample) int { return cmp.Compare(a.At, b.At) })
	latest := make(map[string]int) // index in all of each node's latest leadership
	var all []leadership
	for _, s := range samples {
		i, known := latest[s.Node]
		switch {
		case s.Role != "leader":
			delete(latest, s.Node)
		case known && all[i].term == s.Term: // the node also led between the two samples
			all[i].to = s.At
		default:
			latest[s.Node] = len(all)
			all = append(all, leadership{s.Node, s.Term, s.At, s.At})
		}
	}
	return all
}

// currentLeaders removes the overlaps: a leadership ends when a leadership of a higher term begins.
func currentLeaders(all []leadership) (current []leadership) {
	byTerm := slices.Clone(all)
	slices.SortStableFunc(byTerm, func(a, b leadership) int { return cmp.Or(cmp.Compare(a.term, b.term), cmp.Compare(a.from, b.from)) })
	for _, r := range byTerm {
		for len(current) > 0 && current[len(current)-1].from >= r.from {
			current = current[:len(current)-1]
		}
		if len(current) > 0 {
			current[len(current)-1].to = min(current[len(current)-1].to, r.from)
		}
		current = append(current, r)
	}
	return current
}
