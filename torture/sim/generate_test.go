package sim

import (
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
	"time"

	"leasehold/faults"
)

// The same seed produces the same schedule, and different seeds produce different schedules.
func TestGenerate_DependsOnlyOnTheSeed(t *testing.T) {
	nodes := NodeIDs(5)
	one := Generate(7, nodes, 5*time.Minute)
	if again := Generate(7, nodes, 5*time.Minute); !reflect.DeepEqual(one, again) {
		t.Error("the same seed produced two different schedules")
	}
	if other := Generate(8, nodes, 5*time.Minute); reflect.DeepEqual(one, other) {
		t.Error("two different seeds produced the same schedule")
	}
}

// A generated schedule has many valid steps, sorted by time, and all of them end early enough for the
// cluster to recover. Across 50 seeds, every kind of fault occurs.
func TestGenerate_Valid(t *testing.T) {
	const duration = 5 * time.Minute
	seen := make(map[faults.Kind]int)
	for seed := range uint64(50) {
		nodes := NodeIDs(3 + 2*int(seed%2))
		s := Generate(seed, nodes, duration)
		if most := int((duration - recoveryTime) / faultInterval); len(s) < most/2 {
			t.Errorf("seed %d: the schedule has %d steps, want at least %d", seed, len(s), most/2)
		}
		for i, step := range s {
			if err := step.Validate(); err != nil {
				t.Errorf("seed %d: %v: %v", seed, step, err)
			}
			if i > 0 && step.At() < s[i-1].At() {
				t.Errorf("seed %d: step %d is out of order", seed, i)
			}
			if end := step.At() + step.Duration(); end > duration-recoveryTime+time.Millisecond || step.DurationMillis == 0 {
				t.Errorf("seed %d: %v lasts until %v, want it to have a duration and to end before the recovery time", seed, step, end)
			}
			if _, err := faults.Resolve(step.Node, nodes[0], nodes); err != nil {
				t.Errorf("seed %d: %v: %v", seed, step, err)
			}
			seen[step.Kind]++
		}
	}
	for _, kind := range faults.Kinds() {
		if seen[kind] == 0 && kind != faults.EntryLimit { // The search covers manual mode.
			t.Errorf("no schedule contains the fault %s", kind)
		}
	}
}

// Shrink reduces a long schedule to the one to three steps that are together needed for a failure, and
// needs at most three attempts per step.
func TestShrink_FindsTheNecessarySteps(t *testing.T) {
	always := func() bool { return true }
	for seed := range uint64(50) {
		r := rand.New(rand.NewPCG(seed, 0))
		s := make(faults.Schedule, 40+r.IntN(40))
		for i := range s {
			s[i].AtMillis = int64(i)
		}
		var needed []int64
		for range 1 + r.IntN(3) {
			if at := r.Int64N(int64(len(s))); !slices.Contains(needed, at) {
				needed = append(needed, at)
			}
		}
		slices.Sort(needed)
		attempts := 0
		small := Shrink(s, always, func(candidate faults.Schedule) bool {
			attempts++
			return !slices.ContainsFunc(needed, func(at int64) bool {
				return !slices.ContainsFunc(candidate, func(step faults.Step) bool { return step.AtMillis == at })
			})
		})
		var got []int64
		for _, step := range small {
			got = append(got, step.AtMillis)
		}
		if !slices.Equal(got, needed) {
			t.Errorf("seed %d: of %d steps %v are left, want %v", seed, len(s), got, needed)
		}
		if attempts > 3*len(s) {
			t.Errorf("seed %d: Shrink made %d attempts for %d steps, want at most 3 per step", seed, attempts, len(s))
		}
	}
}

// Shrink returns the schedule unchanged if it has no time, or if no step can be removed.
func TestShrink_KeepsTheScheduleIfItCannotShrink(t *testing.T) {
	s := Generate(1, NodeIDs(3), time.Minute)
	if got := Shrink(s, func() bool { return false }, func(faults.Schedule) bool { return true }); !reflect.DeepEqual(got, s) {
		t.Errorf("without time, Shrink kept %d of %d steps, want all", len(got), len(s))
	}
	if got := Shrink(s, func() bool { return true }, func(faults.Schedule) bool { return false }); !reflect.DeepEqual(got, s) {
		t.Errorf("although every step is needed, Shrink kept %d of %d steps", len(got), len(s))
	}
}

// A simulation without faults proves nothing, so its verdict is inconclusive.
func TestSim_WithoutFaults_Inconclusive(t *testing.T) {
	c := Config{Seed: 1, Nodes: 3, Duration: 10 * time.Second}
	v := Judge(Run(t, c))
	if got := v.Report.Verdict.String(); got != "inconclusive" || len(v.Missing) == 0 {
		t.Errorf("the verdict is %s, with the missing evidence %q and the violations %q; want inconclusive", got, v.Missing, v.Violated())
	}
	t.Logf("missing: %q", v.Missing)
}
