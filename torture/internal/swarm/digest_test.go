package swarm

import (
	"crypto/sha256"
	"encoding/json"
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"

	"leasehold/internal/replay/seeded"
)

var digests = flag.String("digests", "", "print a digest of the run of each seed, in `ORDER` (ascending or descending)")

// TestDigests prints two digests for each seed. Only the second depends on -trace.
func TestDigests(t *testing.T) {
	var w worker
	defer w.close(t)
	for _, seed := range seeded.Order(t, *digests, *firstSeed, *seeds) {
		r := w.run(job{Seed: seed, Plan: planOf(seed), Verbose: *verbose, KeepTrace: true})
		trace := strings.Join(r.Trace, "\n")
		r.Trace = nil
		run, err := json.Marshal(r)
		if err != nil || r.Violates(Crash) {
			t.Fatalf("seed %d: %v %v\n%s", seed, err, r.Violations, trace)
		}
		fmt.Printf("seed %d: run %.8x, trace %.8x\n", seed, sha256.Sum256(run), sha256.Sum256([]byte(trace)))
	}
}

func TestSeededRuns_RepeatInAnyOrderWithOrWithoutTrace(t *testing.T) {
	if testing.Short() {
		t.Skip("compiles the standard library with the seeded runtime")
	}
	const sample = 10
	binary := seeded.Build(t)
	want := seeded.Digests(t, binary, sample, "-digests=ascending", "-trace")
	if got := seeded.Digests(t, binary, sample, "-digests=descending", "-trace"); !slices.Equal(got, want) {
		t.Errorf("the runs differ between two processes:\n%s\n\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
	for i, got := range seeded.Digests(t, binary, sample, "-digests=ascending") {
		if run, _, _ := strings.Cut(got, ","); !strings.HasPrefix(want[i], run) {
			t.Errorf("-trace changes a run:\nwithout: %s\nwith:    %s", got, want[i])
		}
	}
}
