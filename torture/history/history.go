package history

import (
	"cmp"
	"slices"
	"time"
)

// History holds all records of one run.
type History struct {
	Run         Run
	Operations  []Operation
	Beliefs     []Belief
	Entries     []Entry // entries of all nodes, in the order in which they were read; see Merge
	Start       *Start
	Samples     []Sample
	Leaderships []Leadership
	Arrivals    []Arrival
	Streams     []Stream
	Faults      []Fault
	End         *End // nil if the run was cut short

	// Torn is true if the last line of the file was incomplete, which happens when a run is killed.
	Torn bool
}

// Log is the single log that results from merging the entries of all nodes.
type Log struct {
	// Entries holds one entry per index, in index order.
	Entries []Entry
	// Conflicts holds the pairs of different entries that two nodes have at the same index.
	// Committed entries never conflict in a correct cluster.
	Conflicts [][2]Entry
	// Gaps holds the first index after each range of missing entries.
	Gaps []uint64
}

// Merge combines the entries of all nodes into one log.
func (h *History) Merge() Log {
	all := slices.Clone(h.Entries)
	slices.SortStableFunc(all, func(a, b Entry) int { return cmp.Compare(a.Index, b.Index) })
	var log Log
	for _, e := range all {
		if len(log.Entries) == 0 {
			log.Entries = append(log.Entries, e)
			continue
		}
		last := log.Entries[len(log.Entries)-1]
		switch {
		case e.Index > last.Index:
			if e.Index != last.Index+1 {
				log.Gaps = append(log.Gaps, e.Index)
			}
			log.Entries = append(log.Entries, e)
		case !same(last, e):
			log.Conflicts = append(log.Conflicts, [2]Entry{last, e})
		}
	}
	return log
}

// same reports whether two nodes have the same entry.
func same(a, b Entry) bool {
	x, y := a.toJSON(), b.toJSON()
	return x.Term == y.Term && x.At == y.At && x.Kind == y.Kind && slices.Equal(x.Command, y.Command)
}

// LastFault returns the latest end of any fault that began at or before t, or 0 if there is no such
// fault. It ignores pauses of clients, because they do not affect the cluster.
func (h *History) LastFault(t time.Duration) time.Duration {
	last := time.Duration(0)
	for _, f := range h.Faults {
		if f.Client == "" && f.From <= t {
			last = max(last, f.To)
		}
	}
	return last
}

// Disturbed reports whether a fault of the cluster was active at any time in the given period.
func (h *History) Disturbed(from, to time.Duration) bool {
	return slices.ContainsFunc(h.Faults, func(f Fault) bool {
		return f.Client == "" && f.From <= to && f.To >= from
	})
}
