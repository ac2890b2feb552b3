package main

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"
)

// fault describes a kill or a pause of the active copy, and its consequences. The field bit reports
// whether the fault had an effect.
type fault struct {
	victim, successor string
	pause             bool // true for a pause, false for a kill
	bit               bool
	gap               time.Duration // how long no request succeeded
}

// gap returns the time between the last success under the given token and the first success under a
// later token.
func gap(successes []success, token uint64) time.Duration {
	var last, first time.Time
	for _, s := range successes {
		switch {
		case s.Token <= token && !s.Repeated && s.at.After(last):
			last = s.at
		case s.Token > token && (first.IsZero() || s.at.Before(first)):
			first = s.at
		}
	}
	return first.Sub(last)
}

// report holds the results of a demonstration.
type report struct {
	faults        []fault
	kills, pauses int // numbers of faults that had an effect
	refusals      int
	entries       []Entry // contents of the journal
	successes     []success
	addresses     map[string]string // address of each copy, by name
	pids          []int             // IDs of all processes that were started
	wanted        demoSettings
}

// summary holds the totals of a demonstration.
type summary struct {
	passedOn int            // requests that were forwarded to another copy
	repeated int            // requests that an earlier attempt had already applied
	failed   map[string]int // number of failed attempts, by outcome

	lost   int // acknowledged requests that are missing from the journal
	twice  int // requests that are in the journal more than once
	extra  int // requests that are in the journal but were never acknowledged
	wrong  int // entries whose total or token contradicts the previous entry
	differ int // entries that differ from the response to their request
}

func (r *report) sum() summary {
	sum := summary{failed: map[string]int{}}
	written := map[string][]Entry{}
	for i, e := range r.entries {
		written[e.Key] = append(written[e.Key], e)
		var before Entry
		if i > 0 {
			before = r.entries[i-1]
		}
		if e.Total != before.Total+e.Amount || e.Token < before.Token {
			sum.wrong++
		}
	}
	for _, s := range r.successes {
		entries := written[s.key]
		delete(written, s.key)
		switch {
		case len(entries) == 0:
			sum.lost++
		case len(entries) > 1:
			sum.twice++
		case entries[0] != s.Entry:
			sum.differ++
		}
		if s.Repeated {
			sum.repeated++
		}
		if s.asked != r.addresses[s.Leader] {
			sum.passedOn++
		}
		for what, n := range s.failed {
			sum.failed[what] += n
		}
	}
	sum.extra = len(written)
	return sum
}

func (r *report) print(out io.Writer) {
	sum := r.sum()
	var failed []string
	for _, what := range slices.Sorted(maps.Keys(sum.failed)) {
		failed = append(failed, fmt.Sprintf("%s: %d", what, sum.failed[what]))
	}
	fmt.Fprintf(out, "\nfaults: %d kills, %d pauses; late writes refused: %d\n", r.kills, r.pauses, r.refusals)
	for _, f := range r.faults {
		what := "killed"
		if f.pause {
			what = "paused"
		}
		if !f.bit {
			what += " (with no write in flight)"
		}
		fmt.Fprintf(out, "  copy %s was %s, copy %s took over, no request succeeded for %d ms\n", f.victim, what, f.successor, f.gap.Milliseconds())
	}
	fmt.Fprintf(out, "successful requests: %d; forwarded by another copy: %d, applied by an earlier attempt: %d\n",
		len(r.successes), sum.passedOn, sum.repeated)
	fmt.Fprintf(out, "attempts that were retried: %s\n", strings.Join(failed, ", "))
	fmt.Fprintf(out, "journal: %d entries; acknowledged but lost: %d, duplicated: %d, never acknowledged: %d, out of order: %d\n",
		len(r.entries), sum.lost, sum.twice, sum.extra, sum.wrong)
}

// verdict returns an error if the journal does not match the responses.
func (r *report) verdict() error {
	sum := r.sum()
	if sum.lost+sum.twice+sum.extra+sum.wrong+sum.differ > 0 {
		return errors.New("guarantee violated: the journal does not match the responses")
	}
	return nil
}
