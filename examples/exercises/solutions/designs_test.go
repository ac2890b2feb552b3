package solutions_test

import (
	"os"
	"path/filepath"
	"testing"

	"leasehold/internal/sample"
	"leasehold/torture/mutants"
)

// A check must accept correct designs that differ from the reference solution. They
// are stored in the directory right, as edits of the reference.
func TestOtherDesigns(t *testing.T) {
	each(t, *runs, func(t *testing.T, index int, number, file string) {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		_, edits, err := mutants.ParseEdits(string(text))
		if err != nil {
			t.Fatal(err)
		}
		work := solution(t, filepath.Join(filepath.Dir(filepath.Dir(file)), "go"))
		applyEdits(t, filepath.Dir(work), edits)
		sample.OneIn(t, "exercise-"+number, 3, index)
		if r := check(t, number, work); r.Failure != nil {
			t.Errorf("a correct solution failed")
		}
	}, "right/*.txt")
}
