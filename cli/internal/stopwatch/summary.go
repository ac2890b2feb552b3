package stopwatch

import (
	"math"
	"slices"
	"time"

	"leasehold/cluster"
)

// Summary holds the measured outages and the values that the model predicts.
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
	// Bound is [cluster.Config.FailoverBound], which a failover may exceed if the election timeout is
	// above 500 ms. Beyond is the number of outages that took longer.
	Bound  int64 `json:"bound_ms"`
	Beyond int   `json:"beyond_bound"`
	// Unended is the length of the gap that was still open when the measurement ended. It is 0 if
	// that gap was shorter than half the heartbeat timeout.
	Unended float64 `json:"unended_ms,omitempty"`
	// The Expected fields are the model's median, 5th and 95th percentile. The model describes
	// Raft's timers, and does not include fast failover.
	ExpectedMedian float64 `json:"expected_median_ms"`
	ExpectedLow    float64 `json:"expected_p5_ms"`
	ExpectedHigh   float64 `json:"expected_p95_ms"`
	Bars           []Bar   `json:"histogram"`
}

// Bar is one bucket of the histogram: the number of outages that took between From and To.
type Bar struct {
	From     int64   `json:"from_ms"`
	To       int64   `json:"to_ms"`
	Measured int     `json:"measured"`
	Expected float64 `json:"expected"`
}

// Summary summarizes a measurement that ended at now.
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

// commitsOfElection is the time from the start of an election until the new leader serves, as a
// multiple of the time for one commit. The candidate and then the voter write the term and the vote
// to disk, which takes as long as two or three commits. Three entries follow: the first entry of
// the new term, the leader's Lead command, and the probe's request.
const commitsOfElection = 5

// shareWithin returns the expected fraction of outages that take at most d. An outage lasts until
// the timers have expired and a leader has been elected.
func (w *Stopwatch) shareWithin(d time.Duration) float64 {
	return failoverWithin(d-w.election(), w.config.HeartbeatTimeout, w.voters())
}

func (w *Stopwatch) election() time.Duration {
	return commitsOfElection * w.latencySum / time.Duration(max(w.responses, 1))
}

// expected returns the q-quantile of the outages that the model predicts. It returns 0 for fewer
// than 3 voters, because such a cluster cannot replace its leader.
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

// histogram counts the measured and the expected outages in buckets of one fifth of the heartbeat
// timeout, and omits empty buckets at both ends. The model predicts only the outages that the
// timers ended, so there is no histogram without such outages.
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

// inMillis converts a duration to milliseconds, rounded to one decimal place.
func inMillis(d time.Duration) float64 {
	return float64(d.Round(100*time.Microsecond).Microseconds()) / 1000
}
