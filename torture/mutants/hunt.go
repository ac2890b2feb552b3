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
	"time"
)

// Hunt looks for a mutant with the simulation, or with the search.
type Hunt struct {
	Root  string // of the module
	Dir   string // for what is built
	Seeds int    // of the simulation, at most
}

// Kill is what a hunt has come to.
type Kill struct {
	Mutant Mutant
	// Seed in which the expected property was violated, 0 if there was none.
	Seed int
	// Violated are the properties that were, in the seeds up to that one.
	Violated []string
	Took     time.Duration // of all simulations up to that seed, without the building
	// Output of the last simulation, or of the search.
	Output string
}

// Killed reports whether the mutant was caught by the property that it should break.
func (k Kill) Killed() bool { return k.Seed != 0 }

var violated = regexp.MustCompile(`(?m)^\s*(P[0-9]+b?|cluster)\s+violated`)

// Look builds the simulation or the search with the mutant, and runs one seed after the other
// until what the mutant should break is violated. The error is that of building or starting it.
func (h Hunt) Look(ctx context.Context, m Mutant) (Kill, error) {
	hunter, run := "./torture/sim", h.simulate
	if m.SearchSeeds > 0 {
		hunter, run = "./torture/internal/swarm", h.search
	}
	overlay, err := m.Overlay(h.Root, h.Dir)
	if err != nil {
		return Kill{Mutant: m}, err
	}
	build := exec.CommandContext(ctx, "go", "test", "-c", "-vet=off", "-ldflags=-w", "-overlay", overlay, "-o", h.binary(), hunter)
	build.Dir = h.Root
	if out, err := build.CombinedOutput(); err != nil {
		return Kill{Mutant: m}, fmt.Errorf("%s does not compile: %w\n%s", m.ID, err, out)
	}
	return run(ctx, m)
}

func (h Hunt) binary() string { return filepath.Join(h.Dir, "hunter.test") }

// run runs the test binary and returns its output. A test that fails is not an error.
func (h Hunt) run(ctx context.Context, args ...string) (string, error) {
	run := exec.CommandContext(ctx, h.binary(), append([]string{"-test.v"}, args...)...)
	run.Dir, run.Env = h.Dir, append(os.Environ(), "GOGC=800") // faster
	out, err := run.CombinedOutput()
	if _, failed := errors.AsType[*exec.ExitError](err); failed {
		err = nil
	}
	return string(out), err
}

func (h Hunt) simulate(ctx context.Context, m Mutant) (k Kill, err error) {
	k.Mutant = m
	begun := time.Now()
	for seed := 1; seed <= h.Seeds && ctx.Err() == nil; seed++ {
		k.Output, err = h.run(ctx, "-test.run=^TestSim$", "-test.timeout=5m", "-shrink=0", "-seed", strconv.Itoa(seed), "-seeds=1",
			"-minutes", strconv.Itoa(m.Minutes), "-out", h.Dir)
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
	k.Output, err = h.run(ctx, "-test.run=^TestSearch$", "-test.timeout=0", "-workers=2", "-seeds", strconv.Itoa(m.SearchSeeds), "-oracle", m.Breaks)
	k.Took = time.Since(begun)
	if found := reported.FindStringSubmatch(k.Output); err == nil && found != nil && found[2] == m.Breaks {
		k.Violated = []string{m.Breaks}
		k.Seed, err = strconv.Atoi(found[1])
	}
	return k, cmp.Or(err, ctx.Err())
}

// Row of a table of kills.
func (k Kill) Row() string {
	found, others := "not caught", slices.DeleteFunc(slices.Clone(k.Violated), func(id string) bool { return id == k.Mutant.Breaks })
	if k.Killed() {
		found = fmt.Sprintf("seed %d, %.1f s", k.Seed, k.Took.Seconds())
	}
	return fmt.Sprintf("| %s | %s | %s | %s | %s |", k.Mutant.ID, k.Mutant.Name, k.Mutant.Breaks, found, strings.Join(others, " "))
}
