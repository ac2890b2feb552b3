package sets_test

import (
	"reflect"
	"testing"
	"time"

	"leasehold/faults"
	"leasehold/torture/sets"
)

var five = []string{"n1", "n2", "n3", "n4", "n5"}

// The schedule of each fault set depends only on the seed, and differs between seeds. Every step is
// valid and ends before the end of the run.
func TestSet_Schedule_IsDeterministicAndValid(t *testing.T) {
	const end = 45 * time.Second
	if n := len(sets.All()); n != 13 {
		t.Errorf("there are %d sets, want 13", n)
	}
	for _, set := range sets.All() {
		for _, nodes := range [][]string{five[:3], five} {
			for seed := range uint64(50) {
				s := set.Schedule(seed, nodes, end)
				if !reflect.DeepEqual(s, set.Schedule(seed, nodes, end)) {
					t.Fatalf("%s: seed %d produced two different schedules", set.Name, seed)
				}
				if seed > 0 && reflect.DeepEqual(s, set.Schedule(seed-1, nodes, end)) {
					t.Errorf("%s: seeds %d and %d produced the same schedule", set.Name, seed-1, seed)
				}
				if len(s) < 5 {
					t.Errorf("%s: seed %d produced only %d steps, want at least 5", set.Name, seed, len(s))
				}
				checkSteps(t, set.Name, s, nodes, end)
			}
		}
	}
}

func checkSteps(t *testing.T, name string, s faults.Schedule, nodes []string, end time.Duration) {
	t.Helper()
	for _, step := range s {
		if err := step.Validate(); err != nil {
			t.Errorf("%s: %+v: %v", name, step, err)
		}
		if _, err := faults.Resolve(step.Node, nodes[0], nodes); err != nil {
			t.Errorf("%s: %+v: %v", name, step, err)
		}
		if step.At()+step.Duration() > end {
			t.Errorf("%s: %+v ends after the end of the run at %v", name, step, end)
		}
	}
}

// Named rejects an unknown name, and the set "none" has no faults.
func TestNamed(t *testing.T) {
	if _, err := sets.Named("nonsense"); err == nil {
		t.Error("Named accepted the unknown name \"nonsense\"")
	}
	none, err := sets.Named("none")
	if err != nil || len(none.Schedule(1, five, time.Minute)) != 0 {
		t.Errorf("Named(\"none\") returned the error %v or a set with faults, want an empty set", err)
	}
}
