package check

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"leasehold/lease"
	"leasehold/torture/history"
)

// Evidence counts the events that show that a run really stressed the cluster.
type Evidence struct {
	Operations     int           `json:"operations"`
	Length         time.Duration `json:"length_ns"`
	Faults         int           `json:"faults"`
	Dropped        uint64        `json:"dropped"` // messages that link faults held back
	Terms          int           `json:"terms"`   // number of terms after the first term
	Expiries       int           `json:"expiries"`
	ExpiriesPerMin float64       `json:"expiries_per_minute"`
	Stale          int           `json:"stale_refused"` // operations refused because their token was stale or had ended
	Unknown        int           `json:"unknown"`       // operations with an unknown outcome, excluding reads
	Repeated       int           `json:"repeated"`      // acquires that were retried with the same request ID
	Redirects      int           `json:"redirects"`
	Snapshots      int           `json:"snapshots"` // snapshots that nodes took
	Installed      int           `json:"installed"` // snapshots that nodes received from a leader
	LostUpdates    int           `json:"lost_updates"`
	// BeliefOverlap is the total time during which two clients both believed that they held the
	// same lease. leasehold does not guarantee that this never happens, and in a run that pauses
	// clients it must happen.
	BeliefOverlap time.Duration `json:"belief_overlap_ns"`
}

// Need is the minimum [Evidence] that a run must produce. A zero field requires nothing.
type Need struct {
	Operations, Dropped, Terms, Expiries, Stale, Unknown, Repeated, Redirects, Snapshots, Installed int
	// LostUpdates counts the updates that were lost by writers without a token.
	LostUpdates    int
	ExpiriesPerMin float64
	BeliefOverlap  time.Duration
}

// Measure compares one kind of evidence with its required minimum.
type Measure struct {
	What       string
	Got, Least float64
}

// Enough reports whether the evidence reaches the minimum.
func (m Measure) Enough() bool { return m.Got >= m.Least }

// Measures pairs each kind of evidence in e with the minimum that n requires.
func (n Need) Measures(e Evidence) []Measure {
	return []Measure{
		{"operations", float64(e.Operations), float64(n.Operations)},
		{"messages held back by link faults", float64(e.Dropped), float64(n.Dropped)},
		{"new terms", float64(e.Terms), float64(n.Terms)},
		{"expiries", float64(e.Expiries), float64(n.Expiries)},
		{"expiries a minute", e.ExpiriesPerMin, n.ExpiriesPerMin},
		{"stale tokens refused", float64(e.Stale), float64(n.Stale)},
		{"unknown outcomes", float64(e.Unknown), float64(n.Unknown)},
		{"repeated requests", float64(e.Repeated), float64(n.Repeated)},
		{"redirects", float64(e.Redirects), float64(n.Redirects)},
		{"snapshots taken", float64(e.Snapshots), float64(n.Snapshots)},
		{"snapshots installed", float64(e.Installed), float64(n.Installed)},
		{"updates lost without a token", float64(e.LostUpdates), float64(n.LostUpdates)},
		{"milliseconds of overlapping belief", float64(e.BeliefOverlap.Milliseconds()), float64(n.BeliefOverlap.Milliseconds())},
	}
}

func (n Need) missing(e Evidence) (missing []string) {
	for _, m := range n.Measures(e) {
		if !m.Enough() {
			missing = append(missing, fmt.Sprintf("%s: %.4g, at least %.4g required", m.What, m.Got, m.Least))
		}
	}
	return missing
}

// String formats the evidence for the last line of a report.
func (e Evidence) String() string {
	return fmt.Sprintf("%d operations in %v, %d faults, %d messages held back, %d new terms, %d expiries (%.0f a minute), %d stale tokens refused, %d unknown outcomes, %d repeated requests, %d redirects, %d snapshots taken and %d installed, %d updates lost without a token, belief_overlap_ms %d",
		e.Operations, e.Length.Round(time.Millisecond), e.Faults, e.Dropped, e.Terms, e.Expiries, e.ExpiriesPerMin, e.Stale, e.Unknown, e.Repeated, e.Redirects, e.Snapshots, e.Installed, e.LostUpdates, e.BeliefOverlap.Milliseconds())
}

func gather(r *run) Evidence {
	e := Evidence{Operations: len(r.h.Operations), Faults: len(r.h.Faults), BeliefOverlap: overlap(r.h.Beliefs)}
	requests := make(map[history.Attempt]bool)
	for i := range r.h.Operations {
		o := &r.h.Operations[i]
		e.Length = max(e.Length, o.Return)
		e.Redirects += o.Redirects
		if o.Outcome == history.Unknown && !o.Kind.Reads() {
			e.Unknown++
		}
		if o.Code == "lease_lost" || o.Code == "stale_token" {
			e.Stale++
		}
		if o.Kind == history.Acquire {
			if requests[o.Attempt()] || o.Attempts > 1 {
				e.Repeated++
			}
			requests[o.Attempt()] = true
		}
	}
	for _, lost := range lostUpdates(r.h) {
		if lost.first.Token == 0 || lost.second.Token == 0 {
			e.LostUpdates++
		}
	}
	e.ofNodes(r)
	e.ofLog(r)
	if e.Length > 0 {
		e.ExpiriesPerMin = float64(e.Expiries) / e.Length.Minutes()
	}
	return e
}

// ofNodes adds the evidence from the nodes' samples. A node's counters are reset when it restarts,
// so ofNodes sums the increases between samples.
func (e *Evidence) ofNodes(r *run) {
	before := make(map[string]history.Sample)
	samples := slices.Clone(r.h.Samples)
	slices.SortStableFunc(samples, func(a, b history.Sample) int { return cmp.Compare(a.At, b.At) })
	rise := func(now, then uint64) uint64 {
		if now < then {
			return now
		}
		return now - then
	}
	for _, s := range samples {
		was := before[s.Node]
		e.Dropped += rise(s.Dropped, was.Dropped)
		e.Installed += int(rise(s.Installed, was.Installed))
		if s.Snapshot > was.Snapshot {
			e.Snapshots++
		}
		before[s.Node] = s
	}
}

func (e *Evidence) ofLog(r *run) {
	terms := make(map[uint64]bool)
	for _, s := range r.log.Entries {
		terms[s.Term] = true
	}
	for _, l := range r.h.Leaderships {
		terms[l.Term] = true
	}
	e.Terms = max(0, len(terms)-1)
	if r.replay == nil {
		return
	}
	for _, s := range r.replay.steps {
		if _, ok := s.entry.Command.(lease.Expire); ok && s.result.Err == nil {
			e.Expiries++
		}
	}
}

// overlap returns how long two or more clients believed that they held the same lease, summed over
// all leases.
func overlap(beliefs []history.Belief) time.Duration {
	type edge struct {
		at   time.Duration
		open int
	}
	edges := make(map[string][]edge)
	for _, b := range beliefs {
		if b.Said { // the same client also recorded its own belief, which includes its pauses
			continue
		}
		edges[b.Name] = append(edges[b.Name], edge{b.From, 1}, edge{b.To, -1})
	}
	total := time.Duration(0)
	for _, of := range edges {
		slices.SortFunc(of, func(a, b edge) int { return cmp.Or(cmp.Compare(a.at, b.at), cmp.Compare(a.open, b.open)) })
		open, since := 0, time.Duration(0)
		for _, e := range of {
			if open > 1 {
				total += e.at - since
			}
			open, since = open+e.open, e.at
		}
	}
	return total
}
