package check_test

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"leasehold/torture/check"
	"leasehold/torture/history"
)

// longHistory simulates one minute with 20 clients and 24 lease names, which produces about 50,000
// operations.
func longHistory(tb testing.TB) *history.History {
	names := simNames
	defer func() { simNames = names }()
	simNames = nil
	for i := range 24 {
		simNames = append(simNames, fmt.Sprintf("name/%d", i))
	}
	w := &simulation{rng: rand.New(rand.NewPCG(1, 7)), rec: history.NewRecorder(nil), term: 1, length: time.Minute, busy: true}
	h := w.run(20, 6)
	if n := len(h.Operations); n < 30_000 {
		tb.Fatalf("%d operations, want 30,000 at least", n)
	}
	return h
}

// Check reaches a verdict on a history as large as those of the torture test. BenchmarkCheck measures
// how long that takes.
func TestCheck_LongHistory_Holds(t *testing.T) {
	if testing.Short() || raceEnabled {
		t.Skip("checks 50,000 operations")
	}
	params := check.DefaultParams()
	params.LinearizeTimeout = 10 * time.Minute // the verdict must not depend on the speed of the machine
	if report := check.Check(longHistory(t), params); report.Verdict != check.Holds {
		t.Fatal(text(report))
	}
}

func BenchmarkCheck(b *testing.B) {
	h := longHistory(b)
	b.ReportMetric(float64(len(h.Operations)), "operations")
	b.ReportAllocs()
	for b.Loop() {
		if report := check.Check(h, check.DefaultParams()); report.Verdict != check.Holds {
			b.Fatal(text(report))
		}
	}
}
