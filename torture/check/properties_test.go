package check_test

import (
	"slices"
	"strings"
	"testing"

	"leasehold/torture/check"
)

// fabrication is a pair of histories: one breaks a property, the other is as close
// to it as can be and keeps all. What the rules of package check find in a log
// is not here, since no log that the real table replays breaks them.
type fabrication struct {
	property string
	name     string
	says     string   // part of the sentence
	also     []string // what else must break with it
	story    func(s *story, broken bool)
}

// Each property is violated by a history made for it and by no other check than
// those named, with a sentence that says what happened; and a history next to it
// holds.
func TestCheck_FabricatedHistories_ViolateOneProperty(t *testing.T) {
	for _, f := range slices.Concat(fabricatedOrder, fabricatedTimes, fabricatedAnswers, fabricatedSlots) {
		t.Run(f.property+" "+f.name, func(t *testing.T) {
			bad := new(story)
			f.story(bad, true)
			report := check.Check(&bad.h, check.DefaultParams())
			got, want := violatedIn(report), append([]string{f.property}, f.also...)
			slices.Sort(got)
			slices.Sort(want)
			if !slices.Equal(got, want) || report.Verdict != check.IsViolated {
				t.Fatalf("violated are %v, want %v\n%s", got, want, text(report))
			}
			if said := report.Of(f.property).Violations[0].What; !strings.Contains(said, f.says) {
				t.Errorf("it says %q, want %q in it", said, f.says)
			}

			good := new(story)
			f.story(good, false)
			report = check.Check(&good.h, check.DefaultParams())
			if report.Verdict != check.Holds || report.Of(f.property).Status != check.OK {
				t.Errorf("the history next to it is found %s, and %s is %s\n%s", report.Verdict, f.property, report.Of(f.property).Status, text(report))
			}
		})
	}
}

func violatedIn(r check.Report) []string {
	var ids []string
	for _, res := range r.Results {
		if res.Status == check.Violated {
			ids = append(ids, res.ID)
		}
	}
	return ids
}
