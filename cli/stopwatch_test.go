package cli

import (
	"bytes"
	"strings"
	"testing"

	"leasehold/cli/internal/stopwatch"
)

// The histogram shows the measured and the expected outages side by side, on the same scale.
func TestStopwatch_Text(t *testing.T) {
	var out bytes.Buffer
	err := (&program{stdout: &out}).printSummary(stopwatch.Summary{
		Outages: 3, Median: 800, Min: 700, Max: 2600.4, Bound: 2500, Beyond: 1,
		ExpectedMedian: 1040, ExpectedLow: 680, ExpectedHigh: 1370,
		Bars: []stopwatch.Bar{{From: 700, To: 800, Measured: 2, Expected: 0.5}, {From: 800, To: 900, Expected: 1}},
	})
	const want = `outages   3
median    800 ms
range     700 to 2600 ms
expected  median 1040 ms, 90% of outages from 680 to 1370 ms
bound     2500 ms, 1 took longer

ms               measured                             expected
 700 to  800  2  ██████████████████████████████  0.5  ████████
 800 to  900  0                                  1.0  ███████████████
`
	if err != nil || out.String() != want {
		t.Errorf("printSummary returned %v and printed\n%s\nwant\n%s", err, out.String(), want)
	}
}

// The model describes Raft's timers, so it is shown only if the timers ended an outage.
func TestStopwatch_Text_FastFailovers(t *testing.T) {
	s := stopwatch.Summary{Outages: 3, Median: 14, Min: 10, Max: 30, Fast: 3, FastMedian: 14, Bound: 2500, ExpectedMedian: 1032}
	text := func() string {
		var out bytes.Buffer
		if err := (&program{stdout: &out}).printSummary(s); err != nil {
			t.Fatal(err)
		}
		return out.String()
	}
	const want = `outages  3
median   14 ms
range    10 to 30 ms
fast     3 ended by fast failover, median 14 ms
bound    2500 ms, no outage took longer
`
	if got := text(); got != want {
		t.Errorf("printed\n%s\nwant\n%s", got, want)
	}
	s.Outages, s.TimersMedian = 5, 1000
	if got := text(); !strings.Contains(got, "2 ended by Raft's timers, median 1000 ms\nexpected  median 1032") {
		t.Errorf("the model is not compared with the timers' outages:\n%s", got)
	}
}
