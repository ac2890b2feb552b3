package check_test

import (
	"slices"
	"strings"
	"testing"

	"leasehold/torture/check"
)

// fabrication describes a pair of histories. One violates a property, and the other is almost the same
// but satisfies all properties. Violations that only a faulty lease table can produce are tested in
// rules_test.go, because these histories are replayed by the real table.
type fabrication struct {
	property string // ID of the violated property
	name     string
	says     string   // part of the expected description of the violation
	also     []string // other properties that the broken history violates
	story    func(s *story, broken bool)
}

// Each broken history violates exactly the listed properties, and the report describes the violation.
// Its correct counterpart satisfies all properties.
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
				t.Fatalf("the violated properties are %v, want %v\n%s", got, want, text(report))
			}
			if said := report.Of(f.property).Violations[0].What; !strings.Contains(said, f.says) {
				t.Errorf("the violation is described as %q, want it to contain %q", said, f.says)
			}

			good := new(story)
			f.story(good, false)
			report = check.Check(&good.h, check.DefaultParams())
			if report.Verdict != check.Holds || report.Of(f.property).Status != check.OK {
				t.Errorf("the correct history has the verdict %s and %s is %s, want holds and ok\n%s", report.Verdict, f.property, report.Of(f.property).Status, text(report))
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
