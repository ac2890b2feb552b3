package grade

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"leasehold/cli/internal/exercise"
)

func TestGrade_KeepsTheStagesBeforeACheckThatCouldNotFinish(t *testing.T) {
	dir := t.TempDir()
	if err := os.MkdirAll(filepath.Join(dir, "exercises/1-store/go"), 0o700); err != nil {
		t.Fatal(err)
	}
	g := Grader{
		Exercises: []exercise.Exercise{{Name: "1-store", Stages: make([]exercise.Stage, 5)}},
		Check: func(_ string, e exercise.Exercise, _ string) (exercise.Result, error) {
			return exercise.Result{Exercise: e.Name, Passed: 4, Stages: 5}, errors.New("the machine is overloaded")
		},
	}
	if s := g.Grade(dir); s.Total != 20 || len(s.Problems) != 1 || !strings.Contains(s.Problems[0], "overloaded") {
		t.Errorf("got %+v, want 20 points and a problem", s)
	}
}
