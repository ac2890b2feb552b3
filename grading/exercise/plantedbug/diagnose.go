package plantedbug

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"time"

	"leasehold/grading/exercise"
	"leasehold/lease"
	"leasehold/torture/check"
	"leasehold/torture/history"
)

// run is a recorded simulation together with the reference replay of its log.
type run struct {
	recording
	steps       []step
	report      check.Report
	verbose     bool
	hashChanged bool // whether the student has edited lease/hash.go
}

// step is a log entry with its correct result.
type step struct {
	history.Entry
	time   time.Duration // at which the leader appended the entry, since the start of the run
	result lease.Result
	hash   history.Hash // of the state after the entry
}

// epoch is the time at which the clock of a testing/synctest bubble starts, and the run with it.
var epoch = time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)

// finding is a failure, and the log index at which it first showed.
type finding struct {
	index uint64
	exercise.Failure
}

func newRun(rec recording, verbose bool) *run {
	r := &run{recording: rec, verbose: verbose}
	// The scenarios are too short to contain everything that a long simulation requires.
	r.Params.Need, r.Params.Require = check.Need{}, nil
	// The search for a linearization is slow on a wrong history, and P14 checks the same with the log.
	r.Params.LeaveOut = []string{"P5", "P5b"}
	r.report = check.Check(r.History, r.Params)
	table, now := new(lease.Table), time.Duration(0)
	for i, e := range r.History.Merge().Entries {
		if e.Index != uint64(i+1) {
			break // a node failed before its log was read
		}
		// A fault can shift a wall clock by an hour. Such an entry gets the time of the entry before it.
		if at := time.UnixMilli(e.At).Sub(epoch); at > now && at < time.Hour/2 {
			now = at
		}
		if e.Command != nil {
			result := table.Apply(lease.Entry{Index: e.Index, Term: e.Term, At: e.At}, e.Command)
			r.steps = append(r.steps, step{e, now, result, history.Hash(table.Hash())})
		}
	}
	return r
}

// diagnose returns the earliest mistake in the run, or nil. Later violations are usually its
// consequences, and would mislead the student.
func (r *run) diagnose(exactTimes bool) *exercise.Failure {
	first := r.checkTable()
	if exactTimes {
		if f := r.checkTimers(); f != nil && (first == nil || f.index < first.index) {
			first = f
		}
	}
	if first != nil {
		return &first.Failure
	}
	if f := r.checkProperties(); f != nil {
		return f
	}
	if len(r.Failures) > 0 {
		return &exercise.Failure{
			Story: r.Failures[:min(len(r.Failures), 3)], Rule: ruleUnchanged,
			Explanation: "The simulated cluster did not run to its end.",
			Hint:        "Look for a change that blocks a goroutine or keeps a node from starting.",
		}
	}
	return nil
}

// checkProperties explains a violation that torture/check found, although the table applied every
// entry correctly.
func (r *run) checkProperties() *exercise.Failure {
	for _, id := range []string{"P8", "P9", ""} { // these two name a cause, and the others an effect
		for _, res := range r.report.Results {
			if res.Status != check.Violated || id != "" && res.ID != id {
				continue
			}
			v := res.Violations[0]
			f := &exercise.Failure{
				Rule:        cmp.Or(map[string]int{"P8": ruleNeverEarly, "P9": ruleNeverLate}[id], ruleUnchanged),
				Explanation: fmt.Sprintf("The simulation found a violation of property %s: %s", res.ID, res.Sentence),
				Hint:        "Your table applied every log entry correctly, so look at what your changes make the leader propose or respond.",
			}
			for _, o := range v.Operations {
				f.Story = append(f.Story, check.Describe(o))
			}
			for _, e := range v.Entries {
				f.Story = append(f.Story, fmt.Sprintf("entry %d: %s", e.Index, describeCommand(e.Command)))
			}
			f.Story = append(f.Story, v.What)
			return f
		}
	}
	return nil
}

// event is a line of a story.
type event struct {
	at   time.Duration
	text string
}

// tell orders the events by time, and formats them.
func tell(events []event) (lines []string) {
	slices.SortStableFunc(events, func(a, b event) int { return cmp.Compare(a.at, b.at) })
	for _, e := range events {
		lines = append(lines, fmt.Sprintf("%7.3fs  %s", e.at.Seconds(), e.text))
	}
	return lines
}

// event describes the entry and its correct effects on one lease or register.
func (s step) event(name string) event {
	text := fmt.Sprintf("entry %d: %s", s.Index, describeCommand(s.Command))
	if _, lead := s.Command.(lease.Lead); !lead {
		text += " → " + describeEffects(only(name, effectsOf(s.result)))
	}
	return event{s.time, text}
}

// background returns the entries at the given indexes. For --verbose, it returns all entries about
// the lease or register that precede the index end.
func (r *run) background(name string, end uint64, indexes ...uint64) (events []event) {
	for _, s := range r.steps {
		if s.Index < end && (slices.Contains(indexes, s.Index) || r.verbose && len(only(name, effectsOf(s.result))) > 0) {
			events = append(events, s.event(name))
		}
	}
	return events
}

// logText is the file log.txt: every entry with its effects in the student's table, and the faults.
func (r *run) logText() []byte {
	var events []event
	for _, s := range r.steps {
		text := fmt.Sprintf("entry %d: %s → %s (term %d)", s.Index, describeCommand(s.Command), describeEffects(r.Effects[s.Index]), s.Term)
		events = append(events, event{s.time, text})
	}
	for _, f := range r.History.Faults {
		if f.Client == "" {
			events = append(events, event{f.From, fmt.Sprintf("FAULT: %s %v until %.3fs", f.Kind, f.Nodes, f.To.Seconds())})
		}
	}
	var text []byte
	for _, line := range tell(events) {
		text = fmt.Appendln(text, line)
	}
	return text
}

// reportText is the file report.txt.
func (r *run) reportText() []byte {
	text := bytes.NewBufferString("This is the report of torture/check; docs/develop/testing.md describes its properties. It replays the log\n" +
		"with the correct lease table, and it tolerates some errors in timing that the exercise does not.\n\n")
	for _, failure := range r.Failures {
		fmt.Fprintln(text, "simulation:", failure)
	}
	_ = r.report.Write(text) // writing to a buffer cannot fail
	return text.Bytes()
}
