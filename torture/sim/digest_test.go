package sim

import (
	"cmp"
	"crypto/sha256"
	"flag"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"leasehold/internal/replay/seeded"
)

var digests = flag.String("digests", "", "print a digest of the history of each seed, in `ORDER` (ascending or descending)")

// TestDigests prints a digest for each seed. With -out, it also saves the histories, so that diff can
// show where two runs begin to differ.
func TestDigests(t *testing.T) {
	duration := cmp.Or(time.Duration(*minutes)*time.Minute, 25*time.Second)
	for _, s := range seeded.Order(t, *digests, max(*seed, 1), *seeds) {
		o, choices := runSeeded(t, configOf(t, s, duration))
		if o.History == nil {
			t.Fatalf("seed %d: %v", s, o.Failures)
		}
		digest := sha256.New()
		fmt.Fprintln(digest, choices, o.Failures)
		if err := writeHistory(digest, o.History); err != nil {
			t.Fatal(err)
		}
		if *out != "" {
			write(t, filepath.Join(*out, fmt.Sprintf("seed-%d-history.jsonl", s)), func(w io.Writer) error { return writeHistory(w, o.History) })
		}
		fmt.Printf("seed %d: run %.8x\n", s, digest.Sum(nil))
	}
}

func TestSeededRuns_RepeatInAnyOrder(t *testing.T) {
	if testing.Short() {
		t.Skip("compiles the standard library with the seeded runtime")
	}
	const sample = 2 // three nodes and five nodes
	binary := seeded.Build(t)
	want := seeded.Digests(t, binary, sample, "-digests=ascending")
	if got := seeded.Digests(t, binary, sample, "-digests=descending"); !slices.Equal(got, want) {
		t.Errorf("the runs differ between two processes:\n%s\n\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}
