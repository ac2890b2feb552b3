package mutants

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"leasehold/internal/replay"
)

// Hunt looks for the bug of a mutant with the simulation, the search or the exhaustive search. Its
// runs are seeded (see package replay), so the same sources always give the same verdict.
//
// The simulation and the search run without slots and without manual mode, so that those features do
// not take seeds away from the bugs that the mutants contain.
type Hunt struct {
	Root  string // the root directory of the module
	Dir   string // the directory for the files that the hunt builds
	Seeds int    // the maximum number of simulations
}

// Kill is the result of a hunt.
type Kill struct {
	Mutant Mutant
	// Seed is the seed that violated the expected property, or 0 if no seed did.
	Seed int
	// Violated lists the properties that were violated in the seeds up to Seed.
	Violated []string
	Took     time.Duration // the time that the runs took, without compilation
	// Output is the output of the last simulation, or of the search.
	Output string

	entries   int   // the length of the log with which the exhaustive search has failed, or 0
	notSeeded error // why the runs cannot be repeated exactly, or nil
}

// Killed reports whether the mutant was caught by the property that it should break.
func (k Kill) Killed() bool { return k.Seed != 0 || 0 < k.entries && k.entries <= k.Mutant.Entries }

var violated = regexp.MustCompile(`(?m)^\s*(P[0-9]+b?|cluster)\s+violated`)

// Look builds the simulation or the search with the mutant, and runs one seed after another until the
// expected property is violated. It returns an error only if it cannot build or start the binary, or
// if ctx ends.
func (h Hunt) Look(ctx context.Context, m Mutant) (Kill, error) {
	hunter, run := "./torture/sim", h.simulate
	if m.SearchSeeds > 0 {
		hunter, run = "./torture/internal/swarm", h.search
	} else if m.Entries > 0 {
		hunter, run = "./lease", h.exhaust
	}
	overlay, err := m.Overlay(h.Root, h.Dir)
	if err != nil {
		return Kill{Mutant: m}, err
	}
	var notSeeded error
	if m.Entries == 0 { // The exhaustive search makes no random choices.
		notSeeded = replay.AddToOverlay(ctx, h.Root, overlay)
	}
	build := exec.CommandContext(ctx, "go", "test", "-c", "-trimpath", "-vet=off", "-ldflags=-w", "-overlay", overlay, "-o", h.binary(), hunter)
	build.Dir = h.Root
	if out, err := build.CombinedOutput(); err != nil {
		return Kill{Mutant: m}, fmt.Errorf("%s does not compile: %w\n%s", m.ID, err, out)
	}
	k, err := run(ctx, m)
	k.notSeeded = notSeeded
	return k, err
}

func (h Hunt) binary() string { return filepath.Join(h.Dir, "hunter.test") }

// run runs the test binary and returns its output. A test that fails is not an error.
func (h Hunt) run(ctx context.Context, args ...string) (string, error) {
	run := exec.CommandContext(ctx, h.binary(), append([]string{"-test.v", "-test.timeout=0"}, args...)...)
	run.Dir, run.Env = h.Dir, append(os.Environ(), "GOGC=800") // fewer collections save time
	// SIGQUIT makes a run that hangs print its stacks.
	run.Cancel, run.WaitDelay = func() error { return run.Process.Signal(syscall.SIGQUIT) }, 10*time.Second
	out, err := run.CombinedOutput()
	if _, failed := errors.AsType[*exec.ExitError](err); failed {
		err = nil
	}
	return string(out), err
}

// hangsAfter is the real time after which a simulation counts as hanging. The search has its own limit.
const hangsAfter = 5 * time.Minute

// simulate runs one simulation after another until the property of the mutant is violated.
func (h Hunt) simulate(ctx context.Context, m Mutant) (k Kill, err error) {
	k.Mutant = m
	begun := time.Now()
	for seed := 1; seed <= h.Seeds && ctx.Err() == nil; seed++ {
		limited, cancel := context.WithTimeout(ctx, hangsAfter)
		k.Output, err = h.run(limited, "-test.run=^TestSim$", "-shrink=0", "-slots=false", "-seed", strconv.Itoa(seed), "-seeds=1",
			"-minutes", strconv.Itoa(m.Minutes), "-out", h.Dir)
		cancel()
		if k.Took = time.Since(begun); err != nil {
			return k, err
		}
		for _, found := range violated.FindAllStringSubmatch(k.Output, -1) {
			if !slices.Contains(k.Violated, found[1]) {
				k.Violated = append(k.Violated, found[1])
			}
		}
		if slices.Contains(k.Violated, m.Breaks) {
			k.Seed = seed
			return k, nil
		}
	}
	return k, ctx.Err()
}

var reported = regexp.MustCompile(`seed ([0-9]+) violates ([a-z-]+) `)

// search runs the search until the oracle of the mutant reports a violation.
func (h Hunt) search(ctx context.Context, m Mutant) (k Kill, err error) {
	k.Mutant = m
	begun := time.Now()
	k.Output, err = h.run(ctx, "-test.run=^TestSearch$", "-workers=2", "-manual=0", "-slots=0", "-seeds", strconv.Itoa(m.SearchSeeds), "-oracle", m.Breaks)
	k.Took = time.Since(begun)
	if found := reported.FindStringSubmatch(k.Output); err == nil && found != nil && found[2] == m.Breaks {
		k.Violated = []string{found[2]}
		k.Seed, err = strconv.Atoi(found[1])
	}
	return k, cmp.Or(err, ctx.Err())
}

// logEntry matches a line that shortestLog.Fatalf prints in lease/search_test.go.
var logEntry = regexp.MustCompile(`(?m)^\s+search_test\.go:[0-9]+: entry [0-9]+: `)

// exhaust runs the exhaustive search of the lease table, and counts the entries of the log that it prints.
func (h Hunt) exhaust(ctx context.Context, m Mutant) (k Kill, err error) {
	k.Mutant = m
	begun := time.Now()
	k.Output, err = h.run(ctx, "-test.run=^TestTable_ExhaustiveSearch$")
	k.Took, k.entries = time.Since(begun), len(logEntry.FindAllString(k.Output, -1))
	return k, cmp.Or(err, ctx.Err())
}

// Row formats the result as a row of a Markdown table.
func (k Kill) Row() string {
	found, others := "not caught", slices.DeleteFunc(slices.Clone(k.Violated), func(id string) bool { return id == k.Mutant.Breaks })
	if k.entries > 0 {
		found = fmt.Sprintf("%d entries, %.1f s", k.entries, k.Took.Seconds())
	} else if k.Killed() {
		found = fmt.Sprintf("seed %d, %.1f s", k.Seed, k.Took.Seconds())
	}
	return fmt.Sprintf("| %s | %s | %s | %s | %s |", k.Mutant.ID, k.Mutant.Name, k.Mutant.Breaks, found, strings.Join(others, " "))
}
