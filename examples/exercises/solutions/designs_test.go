package solutions_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"leasehold/torture/mutants"
)

// A check must accept correct designs that differ from the reference solution. They
// are stored in the directory right, as edits of the reference.
func TestOtherDesigns(t *testing.T) {
	each(t, *runs, func(t *testing.T, number, file string) {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		_, edits, err := mutants.ParseEdits(string(text))
		if err != nil {
			t.Fatal(err)
		}
		language, name, _ := strings.Cut(edits[0].File, "/")
		work := solution(t, filepath.Join(filepath.Dir(filepath.Dir(file)), language))
		applyEdits(t, filepath.Dir(work), edits)
		skipIfShort(t)
		args := []string{number, work}
		if number == "5" { // the file N-STAGE.txt has one short stage
			args = append([]string{"--stage", strings.TrimSuffix(name[2:], ".txt")}, args...)
		}
		if r := check(t, args...); r.Failure != nil {
			t.Errorf("a correct solution failed")
		}
	}, "right/*.txt")
}
