package plantedbug

import (
	"bytes"
	"cmp"
	"errors"
	"go/format"
	"go/parser"
	"go/token"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"leasehold/grading/exercise"
)

const root = "../../.."

func newJob(t *testing.T, seed uint64) *exercise.Job {
	return &exercise.Job{Root: root, Dir: filepath.Join(t.TempDir(), "go"), IsDefault: true, Seed: seed, SeedGiven: seed != 0, Notef: t.Logf}
}

// A change of lease or cluster/expiry can outdate the edits in bugs.go, or add an import that the
// working copy lacks.
func TestFreshCopy_EveryBugStillApplies(t *testing.T) {
	const bugsFile = "grading/exercise/plantedbug/bugs.go"
	packages := slices.Concat(editable, imported)
	for seed := range uint64(len(bugs)) {
		files, err := freshCopy(root, seed)
		if err != nil {
			t.Errorf("update bug %d (counted from 0) in %s to match the changed code; a student would get this error: %v", seed, bugsFile, err)
			continue
		}
		for _, e := range bugOf(seed) {
			if !bytes.Contains(files[e.file], []byte(e.after)) {
				t.Errorf("update bug %d (counted from 0) in %s: %s no longer has the comment\n%s", seed, bugsFile, e.file, e.before)
			}
			if formatted, err := format.Source(files[e.file]); err != nil || !bytes.Equal(formatted, files[e.file]) {
				t.Errorf("bug %d leaves %s unformatted, which gives it away (%v)", seed, e.file, err)
			}
		}
		for name, text := range files {
			if !exercise.IsGoFile(name) {
				continue
			}
			file, err := parser.ParseFile(token.NewFileSet(), name, text, parser.ImportsOnly)
			if err != nil {
				t.Fatal(err)
			}
			for _, spec := range file.Imports {
				if pkg, own := strings.CutPrefix(strings.Trim(spec.Path.Value, `"`), "leasehold/"); own && !slices.Contains(packages, pkg) {
					t.Fatalf("%s imports %s, which is not in the working copy", name, pkg)
				}
			}
		}
	}
}

// changedRepository returns a repository in which change was applied to every file of a working copy.
func changedRepository(t *testing.T, change func(text []byte) []byte) string {
	t.Helper()
	names, _, err := sourcesOf(root, slices.Concat(editable, imported))
	if err != nil {
		t.Fatal(err)
	}
	files := map[string][]byte{"go.mod": nil, "go.sum": nil}
	for _, name := range names {
		text, err := os.ReadFile(filepath.Join(root, name))
		if err != nil {
			t.Fatal(err)
		}
		files[name] = change(text)
	}
	dir := t.TempDir()
	if err := writeFiles(dir, files); err != nil {
		t.Fatal(err)
	}
	return dir
}

func TestFreshCopy_PlantsTheSameCodeWhateverTheCommentsSay(t *testing.T) {
	comment := regexp.MustCompile(`//.*`)
	codeOf := func(text []byte) []string { return strings.Fields(string(comment.ReplaceAll(text, nil))) }
	for name, change := range map[string]func([]byte) []byte{
		"reworded": func(text []byte) []byte { return comment.ReplaceAll(text, []byte("// reworded")) },
		"removed":  func(text []byte) []byte { return regexp.MustCompile(` *//.*`).ReplaceAll(text, nil) },
		"added":    func(text []byte) []byte { return bytes.ReplaceAll(text, []byte("\n"), []byte(" // one\n\t// two\n")) },
	} {
		changed := changedRepository(t, change)
		for seed := range uint64(len(bugs)) {
			want, wantErr := freshCopy(root, seed)
			got, err := freshCopy(changed, seed)
			if err := cmp.Or(wantErr, err); err != nil {
				t.Fatalf("bug %d with comments %s: %v", seed, name, err)
			}
			for _, e := range bugOf(seed) {
				if !slices.Equal(codeOf(got[e.file]), codeOf(want[e.file])) {
					t.Errorf("bug %d with comments %s: the code of %s differs", seed, name, e.file)
				}
			}
		}
	}
}

func TestFreshCopy_AdvisesToKeepChangedCode(t *testing.T) {
	changed := changedRepository(t, bytes.ToUpper)
	if _, err := freshCopy(changed, 0); err == nil || !strings.Contains(err.Error(), "git stash pop") {
		t.Errorf("with changed code, got %v, want the advice to stash the changes", err)
	}
}

func TestOpenCopy_NeverOverwritesWork(t *testing.T) {
	job := newJob(t, 17)
	if err := openCopy(job); err != nil {
		t.Fatal(err)
	}
	if used, ignored := changes(job); len(used)+len(ignored) > 0 {
		t.Errorf("a fresh copy has changes: %v, %v", used, ignored)
	}
	work := []byte("package lease\n")
	if err := writeFiles(job.Dir, map[string][]byte{"lease/apply.go": work, "lease/my_test.go": work}); err != nil {
		t.Fatal(err)
	}
	if err := openCopy(job); err != nil {
		t.Errorf("reopening the copy with the same seed failed: %v", err)
	}
	job.Seed, job.SeedGiven = 1, false
	if err := openCopy(job); err != nil {
		t.Errorf("reopening the copy without a seed failed: %v", err)
	}
	job.Seed, job.SeedGiven = 18, true
	if err := openCopy(job); err == nil || !strings.Contains(err.Error(), "to start over") {
		t.Errorf("reopening the copy with another seed returned %v, want advice on how to start over", err)
	}
	if used, ignored := changes(job); !slices.Equal(used, []string{"lease/apply.go"}) || !slices.Equal(ignored, []string{"lease/my_test.go"}) {
		t.Errorf("the used changes are %v and the ignored changes %v, want apply.go and my_test.go", used, ignored)
	}
}

func TestOpenCopy_PicksASeedAtRandom(t *testing.T) {
	seeds := make(map[uint64]bool)
	for range 4 {
		job := newJob(t, 0)
		if err := openCopy(job); err != nil {
			t.Fatal(err)
		}
		seed, err := readSeed(job.Dir)
		if err != nil {
			t.Fatal(err)
		}
		seeds[seed] = true
	}
	if len(seeds) == 1 {
		t.Errorf("four copies have the same seed: %v", seeds)
	}
}

func TestOpenCopy_OnlyReadsASubmission(t *testing.T) {
	job := newJob(t, 17)
	job.Dir, job.IsDefault = t.TempDir(), false
	if f, ok := errors.AsType[*exercise.Failure](openCopy(job)); !ok || !strings.Contains(f.Explanation, "is not a working copy") {
		t.Errorf("an empty submission gives %v, want a failure that says it is not a working copy", f)
	}
	if entries, err := os.ReadDir(job.Dir); err != nil || len(entries) > 0 {
		t.Errorf("the submission contains %v (error %v), want it to stay empty", entries, err)
	}
}

func TestCopy_RunsTheTestOfTheREADME(t *testing.T) {
	if testing.Short() {
		t.Skip("compiles the working copy")
	}
	readme, err := os.ReadFile(filepath.Join(root, exercise.WorkDir, Exercise.Name, "README.md"))
	if err != nil {
		t.Fatal(err)
	}
	job := newJob(t, 17)
	example := regexp.MustCompile("(?m)^package lease\n[^`]*").Find(readme)
	if err := cmp.Or(openCopy(job), writeFiles(job.Dir, map[string][]byte{"lease/story_test.go": example})); err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), "go", "test", "-trimpath", "-v", "./...")
	cmd.Dir = job.Dir
	if out, err := cmd.CombinedOutput(); err != nil || !bytes.Contains(out, []byte("entry 4: refused")) {
		t.Errorf("the README's test ended with the error %v, want success and a refused entry 4:\n%s", err, out)
	}
}

func TestOpenCopy_DoesNotReplaceARegularFile(t *testing.T) {
	job := newJob(t, 17)
	if err := os.WriteFile(job.Dir, []byte("notes"), 0o600); err != nil {
		t.Fatal(err)
	}
	err := openCopy(job)
	if text, _ := os.ReadFile(job.Dir); err == nil || string(text) != "notes" {
		t.Errorf("got %v, and the file contains %q; want an error and an unchanged file", err, text)
	}
}

func TestOpenCopy_AcceptsFilesSavedOnWindows(t *testing.T) {
	job := newJob(t, 17)
	files, err := freshCopy(root, job.Seed)
	if err != nil {
		t.Fatal(err)
	}
	for name, text := range files {
		files[name] = append([]byte("\ufeff"), bytes.ReplaceAll(text, []byte("\n"), []byte("\r\n"))...)
	}
	if err := errors.Join(writeFiles(job.Dir, files), openCopy(job)); err != nil {
		t.Error(err)
	}
	if used, ignored := changes(job); len(used)+len(ignored) > 0 {
		t.Errorf("the line endings count as changes of %d files", len(used)+len(ignored))
	}
}

// A student who starts over by deleting all files in the Finder leaves .DS_Store behind.
func TestOpenCopy_FillsADirectoryThatContainsOnlyLitter(t *testing.T) {
	job := newJob(t, 17)
	if err := cmp.Or(writeFiles(job.Dir, map[string][]byte{".DS_Store": nil, "desktop.ini": nil}), openCopy(job)); err != nil {
		t.Fatalf("opening a directory with only litter returned %v, want a new working copy", err)
	}
	for _, name := range []string{".DS_Store", "desktop.ini", seedFile, "lease/apply.go"} {
		if _, err := os.Stat(filepath.Join(job.Dir, name)); err != nil {
			t.Errorf("the new working copy lacks %s: %v", name, err)
		}
	}
}

func TestWriteOverlay_LeavesOutCopiesOfSources(t *testing.T) {
	job := newJob(t, 17)
	job.Scratch = t.TempDir()
	if err := cmp.Or(openCopy(job), os.Link(filepath.Join(job.Dir, "lease/hash.go"), filepath.Join(job.Dir, "lease/hash 2.go")), writeOverlay(job)); err != nil {
		t.Fatal(err)
	}
	overlay, err := os.ReadFile(overlayFile(job))
	if used, _ := changes(job); err != nil || len(used) > 0 || bytes.Contains(overlay, []byte("hash 2.go")) {
		t.Errorf("got the used changes %q and the overlay %s (error %v), want neither to contain the copy", used, overlay, err)
	}
}
