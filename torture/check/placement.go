package check

import (
	"cmp"
	"math"
	"slices"
	"sort"
	"time"

	"leasehold/lease"
	"leasehold/torture/history"
)

// placement places the indexes of the log in time, by what clients saw:
//
//	 time ──────────────────────────────────────────────────▶
//	 op A      call ├──── index 7 ────┤ return
//	 op B                     call ├──── index 9 ────┤ return
//
//	entry 8 was appended after entry 7, so after A was called;
//	entry 8 was applied before entry 9 was answered, so before B returned.
//
// Between two leaders no call is answered. Then the samples help, which nodes give of themselves:
// a leader's first entry is from after it was last seen in an earlier term.
//
// No clock of a node is trusted, and none is needed.
type placement struct {
	calls   []moment // by index: the latest call of an operation at or before that index
	returns []moment // by index: the earliest return of an operation at or after it
	answers []moment // by time of return: the highest index answered by then
}

type moment struct {
	index uint64
	at    time.Duration
}

const never = time.Duration(math.MaxInt64)

// hasOwnEntry reports whether the index in a response is certainly that of an entry which was
// appended after the call. A read reports an older entry, and the leader may refuse a write by a read.
func hasOwnEntry(o *history.Operation) bool {
	return !o.Kind.Reads() && (o.Kind != history.Write || o.Outcome != history.Refused)
}

func newPlacement(h *history.History, log history.Log) placement {
	var p placement
	for i := range h.Operations {
		o := &h.Operations[i]
		if !o.Answered() || o.Answer.Index == 0 {
			continue
		}
		seen := moment{o.Answer.Index, o.Return}
		p.returns = append(p.returns, seen) // stale or not: what was read had been applied
		if o.Kind == history.StaleGet {
			continue
		}
		p.answers = append(p.answers, seen)
		if hasOwnEntry(o) {
			p.calls = append(p.calls, moment{o.Answer.Index, o.Call})
		}
	}
	for _, s := range h.Samples {
		p.returns = append(p.returns, moment{s.Applied, s.At})
	}
	p.calls = append(p.calls, takeovers(h, log)...)
	p.sort()
	return p
}

// takeovers returns a time before the first entry of each leader. A sample has the time of its
// answer, so the last one from an earlier term says nothing about that time: the node may have got
// into the next term while the answer was on its way. But it was asked after the sample before had
// come, so at that time the node was still in an earlier term.
func takeovers(h *history.History, log history.Log) (all []moment) {
	byNode := make(map[string][]history.Sample) // in the order of their times, and so of their terms
	for _, s := range h.Samples {
		if s.Term > 0 { // without one it has an empty folder, or has not read it
			byNode[s.Node] = append(byNode[s.Node], s)
		}
	}
	for _, e := range log.Entries {
		lead, ok := e.Command.(lease.Lead)
		if !ok {
			continue
		}
		samples := byNode[lead.Node]
		if i := sort.Search(len(samples), func(i int) bool { return samples[i].Term >= e.Term }); i >= 2 {
			all = append(all, moment{e.Index, samples[i-2].At})
		}
	}
	return all
}

func (p *placement) sort() {
	byIndex := func(a, b moment) int { return cmp.Compare(a.index, b.index) }
	slices.SortFunc(p.calls, byIndex)
	for i := 1; i < len(p.calls); i++ {
		p.calls[i].at = max(p.calls[i].at, p.calls[i-1].at)
	}
	slices.SortFunc(p.returns, byIndex)
	for i := len(p.returns) - 2; i >= 0; i-- {
		p.returns[i].at = min(p.returns[i].at, p.returns[i+1].at)
	}
	slices.SortFunc(p.answers, func(a, b moment) int { return cmp.Compare(a.at, b.at) })
	for i := 1; i < len(p.answers); i++ {
		p.answers[i].index = max(p.answers[i].index, p.answers[i-1].index)
	}
}

// notBefore returns a time before which the entry of that index was not appended.
func (p *placement) notBefore(index uint64) time.Duration {
	i := sort.Search(len(p.calls), func(i int) bool { return p.calls[i].index > index })
	if i == 0 {
		return 0
	}
	return p.calls[i-1].at
}

// notAfter returns a time at which the entry of that index had been applied, or never
// if nothing is known.
func (p *placement) notAfter(index uint64) time.Duration {
	i := sort.Search(len(p.returns), func(i int) bool { return p.returns[i].index >= index })
	if i == len(p.returns) {
		return never
	}
	return p.returns[i].at
}

// answeredBefore returns the highest index that had been answered before a time.
func (p *placement) answeredBefore(t time.Duration) uint64 {
	i := sort.Search(len(p.answers), func(i int) bool { return p.answers[i].at >= t })
	if i == 0 {
		return 0
	}
	return p.answers[i-1].index
}
