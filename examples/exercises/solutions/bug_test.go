package solutions_test

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"leasehold/torture/mutants"
)

// workingCopy is where exercise 4 creates its working copy in a repository.
const workingCopy = "examples/exercises/4-find-the-bug/go"

// newRepository copies the main module, so that a test neither sees nor changes a working copy that
// the developer has created.
func newRepository(t *testing.T) string {
	t.Helper()
	repository := t.TempDir()
	entries, err := os.ReadDir(root)
	if err != nil {
		t.Fatal(err)
	}
	for _, entry := range entries {
		name := entry.Name()
		if name[0] != '.' && !slices.Contains([]string{"bin", "data", "dist", "docs", "examples"}, name) {
			copySources(t, filepath.Join(root, name), filepath.Join(repository, name))
		}
	}
	writeFile(t, filepath.Join(repository, workingCopy, "..", "README.md"), "")
	return repository
}

// copySources copies a file or directory, but not the packages that npm has installed in it.
func copySources(t *testing.T, from, to string) {
	t.Helper()
	entries, err := os.ReadDir(from)
	if err != nil { // it is a file
		writeFile(t, to, readFile(t, from))
	}
	for _, entry := range entries {
		if entry.Name() != "node_modules" {
			copySources(t, filepath.Join(from, entry.Name()), filepath.Join(to, entry.Name()))
		}
	}
}

func readFile(t *testing.T, file string) string {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// plantedBugs returns the rows of the instructor's table: the whole match, the seed, the file and the rule.
func plantedBugs(t *testing.T) [][]string {
	t.Helper()
	row := regexp.MustCompile("(?m)^\\| (\\d+) \\| `(\\S+)` \\| (\\d+) \\|")
	return row.FindAllStringSubmatch(readFile(t, "4-find-the-bug/README.md"), -1)
}

// Each bug in the instructor's table is in the file that the table names, and breaks the rule that
// it names. Each wrong fix of the bug fails with its own explanation.
func TestPlantedBugs(t *testing.T) {
	rows := plantedBugs(t)
	wrongFixes, _ := filepath.Glob("4-find-the-bug/wrong/*.txt")
	if len(rows) < 6 || len(wrongFixes) < 3 {
		t.Fatalf("found %d bugs and %d wrong fixes", len(rows), len(wrongFixes))
	}
	for _, bug := range rows {
		seed, file, rule := bug[1], bug[2], bug[3]
		t.Run("seed="+seed, func(t *testing.T) {
			for _, wrong := range wrongFixes {
				if strings.HasPrefix(filepath.Base(wrong), seed+"-") {
					checkEditsOutside(t, file, wrong)
				}
			}
			skipIfShort(t)
			t.Parallel()
			repository := newRepository(t)
			for range *runs {
				r := checkIn(t, repository, "--seed", seed, "4")
				if r.FailedStage != "crashes" || strconv.Itoa(r.Failure.Rule) != rule || len(r.Failure.Story) > 10 {
					t.Errorf("the first stage must fail with rule %s, and a story of at most ten lines", rule)
				}
			}
			fresh := filepath.Join(repository, workingCopy)
			if readFile(t, filepath.Join(fresh, file)) == readFile(t, filepath.Join(root, file)) {
				t.Errorf("%s has no bug", file)
			}
			if log := readFile(t, filepath.Join(repository, "bin/exercise-4/crashes/log.txt")); !strings.Contains(log, "FAULT: kill") {
				t.Errorf("log.txt shows no crash")
			}
			for _, wrong := range wrongFixes {
				if name, ok := strings.CutPrefix(filepath.Base(wrong), seed+"-"); ok {
					t.Run(name, func(t *testing.T) { checkWrongFix(t, fresh, wrong) })
				}
			}
		})
	}
}

// checkEditsOutside requires that a wrong fix still applies to the files that have no bug. It needs no
// working copy, so it also runs in short mode.
func checkEditsOutside(t *testing.T, buggy, wrong string) {
	t.Helper()
	for _, edit := range readWrongSolution(t, wrong).edits {
		if edit.File = strings.TrimPrefix(edit.File, "go/"); edit.File == buggy {
			continue
		}
		if _, err := (mutants.Mutant{ID: wrong, Edits: []mutants.Edit{edit}}).Apply(root); err != nil {
			t.Error(err)
		}
	}
}

func checkWrongFix(t *testing.T, fresh, file string) {
	w := readWrongSolution(t, file)
	work := filepath.Join(t.TempDir(), "go")
	copyOver(t, fresh, work)
	applyEdits(t, filepath.Dir(work), w.edits)
	for range *runs {
		r := check(t, "--hint", "--stage", w.stage, "4", work)
		if w.expect(t, r); strings.Contains(r.text, "0x") {
			t.Errorf("the failure shows a memory address")
		}
	}
}

// repairedCopy returns a working copy without a bug. The repair of every bug leads to the same sources.
func repairedCopy(t *testing.T) string {
	t.Helper()
	work := t.TempDir()
	for _, pkg := range []string{"lease", "cluster/expiry"} {
		copyOver(t, filepath.Join(root, pkg), filepath.Join(work, pkg))
	}
	writeFile(t, filepath.Join(work, "seed"), "17\n")
	return work
}

// The student's own test fails, and must not count.
func TestRepairedCopy(t *testing.T) {
	t.Parallel()
	work := repairedCopy(t)
	writeFile(t, filepath.Join(work, "lease/story_test.go"), "package lease\n\nfunc init() { panic(0) }\n")
	for range *runs {
		if r := check(t, "4", work); r.Failure != nil || r.Passed != r.Stages {
			t.Errorf("the repaired copy failed")
		}
	}
}
