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

// placement bounds the time of each log entry, using the times of the clients' calls:
//
//	 time ──────────────────────────────────────────────────▶
//	 op A      call ├──── index 7 ────┤ return
//	 op B                     call ├──── index 9 ────┤ return
//
//	entry 8 was appended after entry 7, so after A was called;
//	entry 8 was applied before entry 9, so before B returned.
//
// During a failover no call succeeds, so the nodes' samples provide the bounds instead: a leader
// appended its first entry after it was last seen in an earlier term.
//
// The method does not need or trust the clock of any node.
type placement struct {
	calls   []moment // by index: the latest call of an operation at or before that index
	returns []moment // by index: the earliest return of an operation at or after that index
	answers []moment // by time of return: the highest index in any response until then
}

type moment struct {
	index uint64
	at    time.Duration
}

const never = time.Duration(math.MaxInt64)

// hasOwnEntry reports whether the index in o's response certainly belongs to an entry that was
// appended after o was called. A read reports an older entry, and the leader may refuse a write
// after a read, without an entry.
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
		p.returns = append(p.returns, seen) // even a stale read proves that the index had been applied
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

// takeovers returns, for the first entry of each leader, a time before that entry was appended.
//
// A sample carries the time at which its response arrived. The time of the node's last sample from
// an earlier term is therefore not a safe bound: the node may have entered the new term while the
// response was in flight. But that sample was requested after the previous sample had arrived, so
// at the time of the previous sample the node was certainly still in an earlier term.
func takeovers(h *history.History, log history.Log) (all []moment) {
	byNode := make(map[string][]history.Sample) // ordered by time, and therefore by term
	for _, s := range h.Samples {
		if s.Term > 0 { // term 0 means that the node's data directory is empty or has not been read yet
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

// notBefore returns the earliest time at which the entry at index can have been appended.
func (p *placement) notBefore(index uint64) time.Duration {
	i := sort.Search(len(p.calls), func(i int) bool { return p.calls[i].index > index })
	if i == 0 {
		return 0
	}
	return p.calls[i-1].at
}

// notAfter returns a time by which the entry at index had been applied, or never if no such time is
// known.
func (p *placement) notAfter(index uint64) time.Duration {
	i := sort.Search(len(p.returns), func(i int) bool { return p.returns[i].index >= index })
	if i == len(p.returns) {
		return never
	}
	return p.returns[i].at
}

// answeredBefore returns the highest index in any response that arrived before t.
func (p *placement) answeredBefore(t time.Duration) uint64 {
	i := sort.Search(len(p.answers), func(i int) bool { return p.answers[i].at >= t })
	if i == 0 {
		return 0
	}
	return p.answers[i-1].index
}
