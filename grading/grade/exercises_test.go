package grade

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"leasehold/grading/exercise"
)

func TestGrade_GivesNoScoreForAnInconclusiveCheck(t *testing.T) {
	results := map[string]exercise.Result{
		"inconclusive": {Verdict: exercise.NoVerdict, Reason: "the machine stalled", Passed: exercise.NoScore, Stages: 5},
		"failed":       {Verdict: exercise.Failed, Passed: 4, Stages: 5, FailedStage: "last"},
		"empty":        {Verdict: exercise.Failed, Stages: 5, FailedStage: "first"},
		"skeleton":     {Verdict: exercise.Failed, Stages: 5, FailedStage: "first"},
		"passed":       {Verdict: exercise.Passed, Passed: 5, Stages: 5},
	}
	for _, tt := range []struct {
		languages       []string
		points          exercise.Score
		total, problems int
	}{
		{[]string{"inconclusive"}, exercise.NoScore, 0, 1},
		{[]string{"empty", "inconclusive", "skeleton"}, exercise.NoScore, 0, 1},
		{[]string{"inconclusive", "failed"}, 20, 20, 1},
		{[]string{"inconclusive", "passed"}, 25, 25, 0},
	} {
		dir := t.TempDir()
		for _, language := range tt.languages {
			if err := os.MkdirAll(filepath.Join(dir, "exercises/1-store", language), 0o700); err != nil {
				t.Fatal(err)
			}
		}
		s := Grader{
			Exercises: []exercise.Exercise{{Name: "1-store", Stages: make([]exercise.Stage, 5)}},
			Check:     func(_ string, _ exercise.Exercise, dir string) exercise.Result { return results[filepath.Base(dir)] },
		}.Grade(dir)
		if s.Exercises[0].Points != tt.points || s.Total != tt.total || strings.Count(strings.Join(s.Problems, ""), "the machine stalled") != tt.problems {
			t.Errorf("%v: got %+v, want %v points, a total of %d and %d problems", tt.languages, s, tt.points, tt.total, tt.problems)
		}
	}
}

func TestGrade_ChecksEveryLanguageButNoCopyOrLitter(t *testing.T) {
	dir := t.TempDir()
	for _, name := range []string{"@eaDir", "go", "go 2", "go copy", "go-v2", "go.bak", "lost+found", "python"} {
		if err := os.MkdirAll(filepath.Join(dir, "exercises/1-store", name), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	var checked []string
	s := Grader{
		Exercises: []exercise.Exercise{{Name: "1-store", Stages: make([]exercise.Stage, 5)}},
		Check: func(_ string, _ exercise.Exercise, dir string) exercise.Result {
			checked = append(checked, filepath.Base(dir))
			return exercise.Result{Verdict: exercise.Failed, Stages: 5, FailedStage: "first", Copies: []string{"store 2.go"}}
		},
	}.Grade(dir)
	if want := []string{"go", "go-v2", "python"}; !slices.Equal(checked, want) || len(s.Problems) != 0 || len(s.Copies) != 6 {
		t.Errorf("checked %q with the problems %q and the copies %q, want %q, no problem, and copies of three directories and three files", checked, s.Problems, s.Copies, want)
	}
}
