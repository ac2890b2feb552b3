package sim

import (
	"fmt"
	"io"
	"slices"
	"time"

	"leasehold/cluster"
	"leasehold/faults"
	"leasehold/torture/check"
	"leasehold/torture/history"
)

// Verdict is the result of checking one simulation.
type Verdict struct {
	check.Report
	// Failures is a copy of [Outcome.Failures]. Any failure counts as a violation.
	Failures []string
}

// Judge checks the outcome of a simulation.
func Judge(o Outcome) Verdict {
	v := Verdict{Report: check.Check(o.History, params(o.Config)), Failures: o.Failures}
	if len(v.Failures) > 0 {
		v.Report.Verdict = check.IsViolated
	}
	return v
}

// params returns the time limits that a simulation must meet and the evidence that it must produce.
// Evidence that a single schedule may not produce, such as an installed snapshot, is required only
// of all seeds together, by TestSim.
func params(c Config) check.Params {
	p := check.DefaultParams()
	if c.hasSlowNode() {
		p.Failover = cluster.Config{HeartbeatTimeout: slowHeartbeat}.FailoverBound()
	}
	links := 0
	for _, step := range c.Schedule {
		switch step.Kind {
		case faults.ClockRate:
			p.ClockMargin = 0.12 // the injected 10% plus the default margin of 2%
		case faults.Cut, faults.Jam, faults.Delay, faults.Loss, faults.Pause:
			links++
		}
	}
	p.Require = required
	minutes := max(int(c.Duration/time.Minute), 1)
	p.Need = check.Need{
		Operations: 1000 * minutes, Terms: 2 + minutes, ExpiriesPerMin: 60, Stale: 5 * minutes, Unknown: 1, Repeated: 1, Redirects: 1,
		Snapshots: 5, LostUpdates: 1, BeliefOverlap: time.Millisecond, Dropped: links,
	}
	return p
}

// required are the properties that every simulation must have checked.
var required = []string{
	"P1", "P2", "P3", "P4", "P5", "P5b", "P6", "P7", "P8", "P9", "P10", "P11", "P12", "P13", "P14", "P15", "P16", "P17", "P19", "P20", "P21", "P22",
}

// Violated returns the IDs of the violated properties, followed by "cluster" if there are Failures.
func (v Verdict) Violated() (ids []string) {
	for _, r := range v.Results {
		if r.Status == check.Violated {
			ids = append(ids, r.ID)
		}
	}
	if len(v.Failures) > 0 {
		ids = append(ids, "cluster")
	}
	return ids
}

// Shares reports whether any of ids is among the results of [Verdict.Violated].
func (v Verdict) Shares(ids []string) bool {
	return slices.ContainsFunc(v.Violated(), func(id string) bool { return slices.Contains(ids, id) })
}

// Write writes the verdict as text.
func (v Verdict) Write(w io.Writer) error {
	for _, why := range v.Failures {
		if _, err := fmt.Fprintf(w, "cluster      %s\n", why); err != nil {
			return err
		}
	}
	return v.Report.Write(w)
}

// writeHistory writes a complete history in the format of [history.Recorder].
func writeHistory(w io.Writer, h *history.History) error {
	r := history.NewRecorder(w)
	r.Add(h.Run)
	addAll(r, h.Operations)
	addAll(r, h.Beliefs)
	addAll(r, h.Entries)
	addAll(r, h.Samples)
	addAll(r, h.Leaderships)
	addAll(r, h.Arrivals)
	addAll(r, h.Streams)
	addAll(r, h.Faults)
	if h.End != nil {
		r.Add(*h.End)
	}
	return r.Err()
}

func addAll[R history.Record](r *history.Recorder, records []R) {
	for _, rec := range records {
		r.Add(rec)
	}
}
