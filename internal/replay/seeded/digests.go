package seeded

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"testing"
	"time"

	"leasehold/internal/replay"
)

// The search and the simulation each have a test named TestDigests, which prints one line for each
// seed. The functions in this file let another test compare those lines between processes.

// Order returns count seeds from first, in the order that the flag -digests names. It skips the test
// if the flag is not set.
func Order(t *testing.T, order string, first uint64, count int) (seeds []uint64) {
	t.Helper()
	switch {
	case order == "":
		t.Skip("needs -digests")
	case order != "ascending" && order != "descending":
		t.Fatalf("invalid -digests %q: must be ascending or descending", order)
	case !available:
		t.Fatalf("digests need the seeded runtime; replace \"go test\" with %q", GoTest)
	}
	for i := range uint64(max(count, 1)) {
		seeds = append(seeds, first+i)
	}
	if order == "descending" {
		slices.Reverse(seeds)
	}
	return seeds
}

// Build compiles the tests of the current directory with the seeded runtime, and returns the path of
// the binary. It skips the test if the installed Go does not fit.
func Build(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	overlay, binary := filepath.Join(dir, "overlay.json"), filepath.Join(dir, "seeded.test")
	if err := replay.AddToOverlay(t.Context(), ".", overlay); err != nil && os.Getenv("CI") != "" {
		t.Fatal(err)
	} else if err != nil {
		t.Skip(err)
	}
	build := exec.CommandContext(t.Context(), "go", "test", "-c", "-trimpath", "-vet=off", "-ldflags=-w", "-overlay", overlay, "-o", binary)
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("build with the seeded runtime: %v\n%s", err, out)
	}
	return binary
}

var digestLine = regexp.MustCompile(`(?m)^seed \d+: .*`)

// Digests runs TestDigests of a binary from [Build] for count seeds, and returns its sorted lines.
func Digests(t *testing.T, binary string, count int, flags ...string) []string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	out, err := exec.CommandContext(ctx, binary, append(flags, "-test.run=^TestDigests$", fmt.Sprint("-seeds=", count))...).CombinedOutput()
	lines := digestLine.FindAllString(string(out), -1)
	if err != nil || len(lines) != count {
		t.Fatalf("got %d of %d digests (%v):\n%s", len(lines), count, err, out)
	}
	slices.Sort(lines)
	return lines
}
