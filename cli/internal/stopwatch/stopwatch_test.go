package stopwatch

import (
	"slices"
	"testing"
	"time"

	"leasehold/httpapi/wire"
)

// newStopwatch returns a Stopwatch for a cluster of three voters, and the list to which it reports
// gaps.
func newStopwatch() (*Stopwatch, *[]Gap) {
	var reported []Gap
	w := &Stopwatch{
		config:  Config{HeartbeatTimeout: 500 * time.Millisecond, Report: func(g Gap) error { reported = append(reported, g); return nil }},
		crashed: func(string, time.Time) bool { return false },
	}
	for range 3 {
		w.members = append(w.members, wire.Member{Suffrage: "voter"})
	}
	return w, &reported
}

// A gap between two responses is a stall, an outage or a handover, depending on its length and on
// whether the term has changed. Late responses from a replaced leader are ignored.
func TestStopwatch_ClassifiesGaps(t *testing.T) {
	w, reported := newStopwatch()
	begin := time.Now()
	for _, s := range []struct {
		at   int // ms
		node string
		term uint64
	}{
		{0, "n1", 4},
		{249, "n1", 4},
		{499, "n1", 4},  // 250 ms
		{1400, "n2", 5}, // 901 ms
		{1405, "n1", 4}, // a late response from the old leader
		{1410, "n2", 5},
		{1450, "n3", 6}, // 40 ms
	} {
		at := begin.Add(time.Duration(s.at) * time.Millisecond)
		if err := w.observe(response{at: at, took: time.Millisecond, node: s.node, term: s.term}); err != nil {
			t.Fatal(err)
		}
	}
	want := []Gap{
		{"ready", 0, "", 0, "n1", 4, false},
		{"stall", 250, "n1", 4, "n1", 4, false},
		{"outage", 901, "n1", 4, "n2", 5, false},
		{"handover", 40, "n2", 5, "n3", 6, false},
	}
	if len(*reported) != len(want) {
		t.Fatalf("reported %+v, want %+v", *reported, want)
	}
	for i := range want {
		if (*reported)[i] != want[i] {
			t.Errorf("reported %+v, want %+v", (*reported)[i], want[i])
		}
	}
	s := w.Summary(begin.Add(1460 * time.Millisecond))
	if s.Outages != 1 || s.Stalls != 1 || s.Median != 901 || s.Unended != 0 {
		t.Errorf("the summary is %+v, want one outage of 901 ms and one stall", s)
	}
	if s := w.Summary(begin.Add(2450 * time.Millisecond)); s.Unended != 1000 {
		t.Errorf("after a second without a response the summary is %+v, want an unended gap of 1000 ms", s)
	}
}

// A gap after a crash is an outage, however short it is. It counts as a fast failover if it is
// shorter than the heartbeat timeout, because no Raft timer can have expired by then.
func TestStopwatch_ShortGapAfterCrashIsFastFailover(t *testing.T) {
	w, reported := newStopwatch()
	w.crashed = func(node string, _ time.Time) bool { return node != "n3" }
	at := time.Now()
	for i, ms := range []time.Duration{0, 12, 499, 12, 500} {
		at = at.Add(ms * time.Millisecond)
		if err := w.observe(response{at: at, node: []string{"n1", "n2", "n3"}[i%3], term: uint64(i + 1)}); err != nil {
			t.Fatal(err)
		}
	}
	want := []Gap{
		{"ready", 0, "", 0, "n1", 1, false},
		{"outage", 12, "n1", 1, "n2", 2, true},
		{"outage", 499, "n2", 2, "n3", 3, true},
		{"handover", 12, "n3", 3, "n1", 4, false},
		{"outage", 500, "n1", 4, "n2", 5, false},
	}
	if !slices.Equal(*reported, want) {
		t.Errorf("reported %+v, want %+v", *reported, want)
	}
}

func TestStopwatch_ModelOfTimersExcludesFastFailovers(t *testing.T) {
	w, _ := newStopwatch()
	w.last.at = time.Now()
	w.fast = []time.Duration{30 * time.Millisecond, 10 * time.Millisecond, 14 * time.Millisecond}
	s := w.Summary(w.last.at)
	if s.Outages != 3 || s.Fast != 3 || s.Median != 14 || s.FastMedian != 14 || s.Min != 10 || s.Max != 30 || s.TimersMedian != 0 || s.Beyond != 0 || len(s.Bars) != 0 {
		t.Errorf("with only fast failovers, the summary is %+v, want three fast outages and no model", s)
	}

	w.outages = []time.Duration{900 * time.Millisecond, 1100 * time.Millisecond}
	s = w.Summary(w.last.at)
	if s.Fast != 3 || s.TimersMedian != 1000 || s.ExpectedMedian < 1030 || s.ExpectedMedian >= 1040 {
		t.Errorf("the model is not compared with the timers' outages: %+v", s)
	}
	measured, expected := 0, 0.0
	for _, b := range s.Bars {
		measured, expected = measured+b.Measured, expected+b.Expected
	}
	if s.Outages != 5 || measured != 5 || expected < 1.9 || expected > 2.1 {
		t.Errorf("%d outages, %d in the bars, %v expected; want 5, 5 and 2", s.Outages, measured, expected)
	}
}

func TestStopwatch_ModelOfTimersCountsOnlyVoters(t *testing.T) {
	w, _ := newStopwatch()
	want := w.expected(0.5)
	w.members = append(w.members, wire.Member{Suffrage: "nonvoter"})
	if got := w.expected(0.5); got != want {
		t.Errorf("with a nonvoter, the expected median is %v, want %v as without it", got, want)
	}
}

// Each outage is counted in exactly one bar of the histogram, and the expected counts add up to the
// number of outages.
func TestStopwatch_Summary_CountsEachOutageOnce(t *testing.T) {
	w, _ := newStopwatch()
	for _, ms := range []int{700, 1100, 999, 1000, 2501, 1350, 510, 3200} {
		w.outages = append(w.outages, time.Duration(ms)*time.Millisecond)
	}
	w.responses, w.latencySum = 2, 8*time.Millisecond
	s := w.Summary(time.Now())
	if s.Median != 1050 || s.Min != 510 || s.Max != 3200 || s.Bound != 2500 || s.Beyond != 2 {
		t.Errorf("the summary is %+v, want the median 1050, the range 510 to 3200, and 2 outages above the bound 2500", s)
	}
	// 1.032 s is the median of the later of two timers of 0.5 s; an election is 5 × 4 ms.
	if s.ExpectedMedian < 1050 || s.ExpectedMedian > 1054 {
		t.Errorf("the expected median is %v, want about 1052", s.ExpectedMedian)
	}
	measured, expected := 0, 0.0
	for i, b := range s.Bars {
		measured, expected = measured+b.Measured, expected+b.Expected
		if b.To-b.From != 100 || i > 0 && b.From != s.Bars[i-1].To {
			t.Errorf("bar %+v follows %+v, want adjacent bars of 100 ms", b, s.Bars[max(i-1, 0)])
		}
	}
	if measured != 8 || expected < 7.9 || expected > 8.1 {
		t.Errorf("%d outages are in the bars, and %v expected ones; want 8 of each", measured, expected)
	}
}
