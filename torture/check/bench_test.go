package check_test

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"leasehold/torture/check"
	"leasehold/torture/history"
)

// long is a run of a minute: 20 clients and 24 names, and so many calls that
// there are about 50,000 operations in the end.
func long(tb testing.TB) *history.History {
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

// A history of the size that torture records is checked to its end. BenchmarkCheck measures how
// long that takes.
func TestCheck_LongHistory_Holds(t *testing.T) {
	if testing.Short() || raceEnabled {
		t.Skip("checks 50,000 operations")
	}
	params := check.DefaultParams()
	params.LinearizeTimeout = 10 * time.Minute // the verdict must not depend on the speed of the machine
	if report := check.Check(long(t), params); report.Verdict != check.Holds {
		t.Fatal(text(report))
	}
}

func BenchmarkCheck(b *testing.B) {
	h := long(b)
	b.ReportMetric(float64(len(h.Operations)), "operations")
	b.ReportAllocs()
	for b.Loop() {
		if report := check.Check(h, check.DefaultParams()); report.Verdict != check.Holds {
			b.Fatal(text(report))
		}
	}
}
