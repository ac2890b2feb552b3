package leaseclient

import (
	"context"
	"errors"
	"slices"
	"testing"

	"leasehold/client/conformance"
	"leasehold/grading/exercise"
)

func TestStages_ContainEachTableAndEachScenarioOfLevels1And2Once(t *testing.T) {
	var got, want []string
	for _, s := range stages {
		got = append(got, s.scenarios...)
	}
	for _, s := range slices.Concat(conformance.Scenarios(), conformance.Tables()) {
		if s.Level <= 2 {
			want = append(want, s.Name)
		}
	}
	slices.Sort(got)
	slices.Sort(want)
	if !slices.Equal(got, want) {
		t.Errorf("the stages have the scenarios\n%q, but the tables and levels have\n%q", got, want)
	}
}

func TestFirstFailure_RepeatsOnlyWhatAStallCanCause(t *testing.T) {
	const pass, aborts, missed conformance.Violation = "", "the suite cannot run", "missed"
	type outcomes = map[string][]conformance.Violation // the outcomes of each scenario's runs, all of which must happen
	errAborted := errors.New("aborted")
	for name, test := range map[string]struct {
		outcomes outcomes
		failed   string
		err      error
	}{
		"all pass":                       {outcomes: outcomes{"a": {pass}, "b": {pass}}},
		"two holders count immediately":  {outcomes: outcomes{"a": {conformance.TwoHolders}}, failed: "a"},
		"a single loss is forgiven":      {outcomes: outcomes{"a": {conformance.GaveUp, pass}, "b": {pass}}},
		"a repeated loss counts":         {outcomes: outcomes{"a": {conformance.GaveUp, conformance.GaveUp}}, failed: "a"},
		"a later failure is still found": {outcomes: outcomes{"a": {conformance.GaveUp, pass}, "b": {conformance.Revived}}, failed: "b"},
		"a missed moment is not a pass":  {outcomes: outcomes{"a": {missed}, "b": {pass}}, err: exercise.Inconclusive(missed)},
		"an inconclusive repetition":     {outcomes: outcomes{"a": {conformance.Hangs, missed}, "b": {pass}}, err: exercise.Inconclusive(missed)},
		"a failure after a miss counts":  {outcomes: outcomes{"a": {missed}, "b": {conformance.Revived}}, failed: "b"},
		"an aborted repetition":          {outcomes: outcomes{"a": {conformance.GaveUp, aborts}}, err: errAborted},
	} {
		t.Run(name, func(t *testing.T) {
			run := func(ctx context.Context, scenarios []conformance.Scenario, report func(conformance.Result)) error {
				for _, s := range scenarios {
					if ctx.Err() != nil {
						break
					}
					left := test.outcomes[s.Name]
					if len(left) == 0 {
						t.Fatalf("scenario %s ran too often", s.Name)
					}
					if test.outcomes[s.Name] = left[1:]; left[0] == aborts {
						return errAborted
					}
					if left[0] == missed {
						report(conformance.Result{Scenario: s, Inconclusive: string(missed)})
					} else {
						report(conformance.Result{Scenario: s, Violation: left[0], Failure: string(left[0])})
					}
				}
				return context.Cause(ctx)
			}
			r, err := firstFailure(t.Context(), run, []conformance.Scenario{{Name: "a"}, {Name: "b"}})
			var failed string
			if r != nil {
				failed = r.Scenario.Name
			}
			if failed != test.failed || !errors.Is(err, test.err) {
				t.Errorf("got the failure %q and the error %v, want %q and %v", failed, err, test.failed, test.err)
			}
			for scenario, left := range test.outcomes {
				if len(left) > 0 {
					t.Errorf("scenario %s did not run often enough", scenario)
				}
			}
		})
	}
}
