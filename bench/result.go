package bench

import (
	"context"
	"strings"
	"time"
)

// Result holds the measurements of a benchmark. Rates and latencies cover only the operations that
// succeeded.
type Result struct {
	Work           string  `json:"work"`
	Clients        int     `json:"clients"`
	DurationMillis int64   `json:"duration_ms"`
	TTLMillis      int64   `json:"ttl_ms"`
	Leader         string  `json:"leader"` // address of the last known leader
	Operations     uint64  `json:"operations"`
	PerSecond      float64 `json:"ops_per_second"`
	P50            float64 `json:"p50_ms"`
	P99            float64 `json:"p99_ms"`
	P999           float64 `json:"p99_9_ms"`
	Max            float64 `json:"max_ms"`
	// Errors counts the failed attempts in the measured period. The key is the API's error code, or
	// "connection" or "timeout".
	Errors map[string]uint64 `json:"errors"`
	// Unfinished counts the operations that had not succeeded when the benchmark ended. The latency
	// figures do not include them.
	Unfinished uint64 `json:"unfinished"`
	// Handovers describes the handovers of the shared lease. It is nil if each client had its own
	// lease.
	Handovers *Handovers `json:"handovers,omitempty"`
	// Programs is the number of API clients that sent the requests, or 0 for raw connections.
	Programs int `json:"programs,omitempty"`
}

// result combines the measurements of all workers, which must have stopped.
func (b *run) result() *Result {
	measured := b.config.Duration
	if now := time.Now(); now.Before(b.end) { // the benchmark ended early
		measured = max(now.Sub(b.begin), time.Millisecond)
	}
	_, leader, _ := strings.Cut(b.target(), "://")
	r := &Result{
		Work: b.config.Work, Clients: b.config.Clients, Leader: leader,
		DurationMillis: measured.Milliseconds(), TTLMillis: b.config.TTL.Milliseconds(),
		Errors: make(map[string]uint64), Programs: len(b.config.Programs),
	}
	var all latencies
	for _, w := range b.workers {
		r.Operations += w.completed
		r.Unfinished += w.unfinished
		all.merge(&w.latencies)
		for code, n := range w.errors {
			r.Errors[code] += n
		}
	}
	r.PerSecond = float64(r.Operations) / measured.Seconds()
	r.P50, r.P99 = millis(all.quantile(0.5)), millis(all.quantile(0.99))
	r.P999, r.Max = millis(all.quantile(0.999)), millis(all.max)
	if b.config.shared() {
		r.Handovers = b.handovers()
	}
	return r
}

func millis(d time.Duration) float64 { return float64(d.Microseconds()) / 1000 }

// ctxErr returns the cause for which ctx ended, or nil if ctx is still active.
func ctxErr(ctx context.Context) error {
	if ctx.Err() == nil {
		return nil
	}
	return context.Cause(ctx)
}
