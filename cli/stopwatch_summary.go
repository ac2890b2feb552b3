package cli

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"leasehold/cluster"
)

// summary is what a stopwatch has found, beside what was to be expected.
type summary struct {
	Event   string  `json:"event"` // "summary"
	Outages int     `json:"outages"`
	Stalls  int     `json:"stalls"`
	Median  float64 `json:"median_ms,omitempty"`
	Min     float64 `json:"min_ms,omitempty"`
	Max     float64 `json:"max_ms,omitempty"`
	// Fast is how many of the outages fast failover ended. If there are any, FastMedian is their
	// median, and TimersMedian is the median of the other outages.
	Fast         int     `json:"fast_failovers,omitempty"`
	FastMedian   float64 `json:"fast_median_ms,omitempty"`
	TimersMedian float64 `json:"timers_median_ms,omitempty"`
	// Bound is the promise of docs/GUARANTEES.md, Beyond how many outages took longer.
	Bound  int64 `json:"bound_ms"`
	Beyond int   `json:"beyond_bound"`
	// Unended is how long nobody had been served when the measurement ended, if that
	// was no ordinary gap.
	Unended float64 `json:"unended_ms,omitempty"`
	// Expected are the median of the computed curve and the range that 90 of 100
	// outages fall into. The curve describes Raft's timers, and so no fast failover.
	ExpectedMedian float64 `json:"expected_median_ms"`
	ExpectedLow    float64 `json:"expected_p5_ms"`
	ExpectedHigh   float64 `json:"expected_p95_ms"`
	Bars           []bar   `json:"histogram"`
}

// bar is a part of the histogram: how many outages took from From to To.
type bar struct {
	From     int64   `json:"from_ms"`
	To       int64   `json:"to_ms"`
	Measured int     `json:"measured"`
	Expected float64 `json:"expected"`
}

func (w *stopwatch) summary(now time.Time) summary {
	heartbeat := w.flags.heartbeatTimeout.duration()
	s := summary{Event: "summary", Outages: len(w.outages) + len(w.fast), Fast: len(w.fast), Stalls: w.stalls}
	bound := cluster.Config{HeartbeatTimeout: heartbeat}.FailoverBound()
	s.Bound = bound.Milliseconds()
	if silent := now.Sub(w.last.at); silent >= heartbeat/2 {
		s.Unended = inMillis(silent)
	}
	s.ExpectedMedian = inMillis(w.expected(0.5))
	s.ExpectedLow, s.ExpectedHigh = inMillis(w.expected(0.05)), inMillis(w.expected(0.95))
	if s.Outages == 0 {
		return s
	}
	sorted := slices.Sorted(slices.Values(slices.Concat(w.outages, w.fast)))
	s.Min, s.Max = inMillis(sorted[0]), inMillis(sorted[len(sorted)-1])
	s.Median = medianMillis(sorted)
	if s.Fast > 0 {
		s.FastMedian, s.TimersMedian = medianMillis(w.fast), medianMillis(w.outages)
	}
	for _, took := range sorted {
		if took > bound {
			s.Beyond++
		}
	}
	s.Bars = w.histogram(sorted)
	return s
}

// medianMillis returns the median in milliseconds, or 0 if there are no outages.
func medianMillis(outages []time.Duration) float64 {
	if len(outages) == 0 {
		return 0
	}
	sorted := slices.Sorted(slices.Values(outages))
	return inMillis((sorted[(len(sorted)-1)/2] + sorted[len(sorted)/2]) / 2)
}

// commitsOfElection is how many commits it takes, in time, until a new leader serves
// once the election has begun. Candidate and voter write the term and the vote to disk,
// one after the other, which is as much as two or three commits; then come the first
// entry of the new leader's term, its Lead, and the request that is answered.
const commitsOfElection = 5

// shareWithin returns the share of outages that should take no longer than d: the timers run
// out, then a leader is elected.
func (w *stopwatch) shareWithin(d time.Duration) float64 {
	return failoverWithin(d-w.election(), w.flags.heartbeatTimeout.duration(), w.voters())
}

func (w *stopwatch) election() time.Duration {
	return commitsOfElection * w.latencySum / time.Duration(max(w.answers, 1))
}

// expected returns the time that a share q of the outages should not exceed, 0 if there
// is none, because a cluster of less than 3 cannot replace its leader.
func (w *stopwatch) expected(q float64) time.Duration {
	latest := 3*w.flags.heartbeatTimeout.duration() + w.election()
	for d := time.Duration(0); d <= latest; d += time.Millisecond {
		if w.shareWithin(d) >= q {
			return d
		}
	}
	return 0
}

func (w *stopwatch) voters() (n int) {
	for _, m := range w.members {
		if m.Suffrage == "voter" {
			n++
		}
	}
	return n
}

// histogram counts outages, and those that were to be expected, in bars that are a
// fifth of the heartbeat timeout wide. It leaves out empty ends. The model predicts only the
// outages that the timers ended, so there is no histogram without such outages.
func (w *stopwatch) histogram(sorted []time.Duration) []bar {
	if len(w.outages) == 0 {
		return nil
	}
	width := max(w.flags.heartbeatTimeout.duration()/5, time.Millisecond).Truncate(time.Millisecond)
	latest := max(sorted[len(sorted)-1], w.expected(0.999))
	var bars []bar
	for from := min(sorted[0], w.expected(0.001)).Truncate(width); from <= latest; from += width {
		to := from + width
		b := bar{From: from.Milliseconds(), To: to.Milliseconds()}
		expected := float64(len(w.outages)) * (w.shareWithin(to) - w.shareWithin(from))
		b.Expected = math.Round(100*expected) / 100
		for _, took := range sorted {
			if took >= from && took < to {
				b.Measured++
			}
		}
		bars = append(bars, b)
	}
	return bars
}

func (p *program) printSummary(s summary) error {
	t := newTable(p.stdout)
	t.row("outages", number(s.Outages))
	if s.Stalls > 0 {
		t.row("stalls", number(s.Stalls))
	}
	if s.Unended > 0 {
		t.row("unended", fmt.Sprintf("nobody has been served for %.0f ms", s.Unended))
	}
	if s.Outages > 0 {
		t.row("median", fmt.Sprintf("%.0f ms", s.Median))
		t.row("range", fmt.Sprintf("%.0f to %.0f ms", s.Min, s.Max))
	}
	if s.Fast > 0 {
		t.row("fast", fmt.Sprintf("%d ended by fast failover, median %.0f ms", s.Fast, s.FastMedian))
	}
	if s.TimersMedian > 0 {
		t.row("timers", fmt.Sprintf("%d ended by Raft's timers, median %.0f ms", s.Outages-s.Fast, s.TimersMedian))
	}
	if allFast := s.Fast > 0 && s.Fast == s.Outages; s.ExpectedMedian > 0 && !allFast {
		t.row("expected", fmt.Sprintf("median %.0f ms, 90 of 100 from %.0f to %.0f ms", s.ExpectedMedian, s.ExpectedLow, s.ExpectedHigh))
	}
	within := "all within"
	if s.Beyond > 0 {
		within = fmt.Sprintf("%d took longer", s.Beyond)
	}
	t.row("bound", fmt.Sprintf("%d ms, %s", s.Bound, within))
	if err := t.flush(); err != nil || len(s.Bars) == 0 {
		return err
	}
	return p.printBars(s.Bars)
}

// printBars draws what was measured beside what was to be expected, to one scale.
func (p *program) printBars(bars []bar) error {
	const longest = 30 // characters
	most := 0.0
	for _, b := range bars {
		most = max(most, float64(b.Measured), b.Expected)
	}
	draw := func(n float64) string { return strings.Repeat("█", int(n/most*longest+0.5)) }
	t := newTable(p.stdout)
	t.row("")
	t.row("ms", "", "measured", "", "expected")
	for _, b := range bars {
		t.row(fmt.Sprintf("%4d to %4d", b.From, b.To),
			number(b.Measured), draw(float64(b.Measured)),
			fmt.Sprintf("%.1f", b.Expected), draw(b.Expected))
	}
	return t.flush()
}

// inMillis writes a time as the API does, to a tenth.
func inMillis(d time.Duration) float64 {
	return float64(d.Round(100*time.Microsecond).Microseconds()) / 1000
}
