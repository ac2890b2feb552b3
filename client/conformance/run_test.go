package conformance

import (
	"errors"
	"testing"
)

// A trial is inconclusive if it failed while the machine stalled, or if it passed but missed the
// moment that it was meant to test. A proven safety violation counts in any case.
func TestSettle_GivesNoVerdictThatTheTrialCouldNotMeasure(t *testing.T) {
	hangs, twoHolders := Result{Failure: "hangs", Violation: Hangs}, Result{Failure: "two holders", Violation: TwoHolders}
	for name, tt := range map[string]struct {
		result                               Result
		stall, missed, failure, inconclusive string
	}{
		"a pass":                          {Result{}, "", "", "", ""},
		"a pass despite a stall":          {Result{}, "stall", "", "", ""},
		"a missed moment":                 {Result{}, "", "missed", "", "missed"},
		"a hang on a responsive machine":  {hangs, "", "missed", "hangs", ""},
		"a hang in a stall":               {hangs, "stall", "", "", "stall"},
		"another failure in a stall":      {Result{Failure: "left the queue"}, "stall", "", "", "stall"},
		"a proof in a stall":              {twoHolders, "stall", "missed", "two holders", ""},
		"a cluster that fails in a stall": {Result{err: errors.New("no leader")}, "stall", "", "", "stall"},
	} {
		if r := tt.result.settle(tt.stall, tt.missed); r.Failure != tt.failure || r.Inconclusive != tt.inconclusive || r.err != nil {
			t.Errorf("%s: got %+v, want failure %q, inconclusive %q and no error", name, r, tt.failure, tt.inconclusive)
		}
	}
}

func TestUntilConclusive_RepeatsALimitedNumberOfTimes(t *testing.T) {
	for misses, want := range map[int]int{0: 1, 1: 2, 100: maxAttempts} {
		runs := 0
		r := untilConclusive(t.Context(), func(attempt int) Result {
			if runs++; attempt < misses {
				return Result{Inconclusive: "missed"}
			}
			return Result{}
		})
		if runs != want || (r.Inconclusive != "") != (misses >= maxAttempts) {
			t.Errorf("with %d misses: got %+v after %d trials, want %d trials", misses, r, runs, want)
		}
	}
}
