package sim

import (
	"slices"

	"leasehold/faults"
)

// Shrink looks for a smaller schedule that still fails. It calls fails with one candidate after
// another, for as long as more returns true.
//
// It first leaves out halves of the schedule, then quarters, and so on down to single steps. Long
// runs of irrelevant steps therefore disappear early.
func Shrink(s faults.Schedule, more func() bool, fails func(faults.Schedule) bool) faults.Schedule {
	for part := (len(s) + 1) / 2; part > 0; part /= 2 {
		for again := true; again; {
			again = false
			for from := 0; from < len(s); {
				if !more() {
					return s
				}
				to := min(from+part, len(s))
				if without := slices.Delete(slices.Clone(s), from, to); fails(without) {
					s, again = without, true // the next steps have moved to from
				} else {
					from = to
				}
			}
			again = again && part == 1 // a step that was needed before may be unnecessary now
		}
	}
	return s
}
