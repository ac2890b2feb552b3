package stopwatch

import (
	"math"
	"slices"
	"time"

	"leasehold/cluster"
)

// Summary is what a stopwatch has found, beside what was to be expected.
type Summary struct {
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
	Bars           []Bar   `json:"histogram"`
}

// Bar is a part of the histogram: how many outages took from From to To.
type Bar struct {
	From     int64   `json:"from_ms"`
	To       int64   `json:"to_ms"`
	Measured int     `json:"measured"`
	Expected float64 `json:"expected"`
}

func (w *Stopwatch) Summary(now time.Time) Summary {
	heartbeat := w.config.HeartbeatTimeout
	s := Summary{Event: "summary", Outages: len(w.outages) + len(w.fast), Fast: len(w.fast), Stalls: w.stalls}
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
func (w *Stopwatch) shareWithin(d time.Duration) float64 {
	return failoverWithin(d-w.election(), w.config.HeartbeatTimeout, w.voters())
}

func (w *Stopwatch) election() time.Duration {
	return commitsOfElection * w.latencySum / time.Duration(max(w.answers, 1))
}

// expected returns the time that a share q of the outages should not exceed, 0 if there
// is none, because a cluster of less than 3 cannot replace its leader.
func (w *Stopwatch) expected(q float64) time.Duration {
	latest := 3*w.config.HeartbeatTimeout + w.election()
	for d := time.Duration(0); d <= latest; d += time.Millisecond {
		if w.shareWithin(d) >= q {
			return d
		}
	}
	return 0
}

func (w *Stopwatch) voters() (n int) {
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
func (w *Stopwatch) histogram(sorted []time.Duration) []Bar {
	if len(w.outages) == 0 {
		return nil
	}
	width := max(w.config.HeartbeatTimeout/5, time.Millisecond).Truncate(time.Millisecond)
	latest := max(sorted[len(sorted)-1], w.expected(0.999))
	var bars []Bar
	for from := min(sorted[0], w.expected(0.001)).Truncate(width); from <= latest; from += width {
		to := from + width
		b := Bar{From: from.Milliseconds(), To: to.Milliseconds()}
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

// inMillis writes a time as the API does, to a tenth.
func inMillis(d time.Duration) float64 {
	return float64(d.Round(100*time.Microsecond).Microseconds()) / 1000
}
