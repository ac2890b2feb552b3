// Package solutions_test proves that the checks of the exercises work: each skeleton fails, each
// reference solution passes, and each wrong solution fails with the right explanation.
package solutions_test

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"leasehold/torture/mutants"
)

var runs = flag.Int("runs", 1, "check each solution this many times")

// root is the root of the repository.
const root = "../../.."

// result is what "leasehold exercise --json" prints.
type result struct {
	Verdict     string `json:"verdict"`
	Passed      int    `json:"stages_passed"`
	Stages      int    `json:"stages"`
	FailedStage string `json:"failed_stage"`
	Failure     *struct {
		Story       []string
		Rule        int
		Explanation string
		Hint        string
	}

	text string // what the student sees
}

// check runs "leasehold exercise" with these arguments. It uses the binary of `make build`.
func check(t *testing.T, args ...string) result {
	t.Helper()
	return checkIn(t, "", args...)
}

// checkIn is like check, but runs the command in dir, which may be another copy of the repository.
//
// The checks run in real time, so an inconclusive check is repeated, unless the flag -runs is used to
// measure how reliable the checks are.
func checkIn(t *testing.T, dir string, args ...string) result {
	t.Helper()
	for attempt := 1; ; attempt++ {
		r := checkOnce(t, dir, args)
		if r.Verdict != "inconclusive" {
			return r
		}
		if attempt == 3 || *runs > 1 {
			t.Fatal("the check was inconclusive; run the test on a machine that is less busy")
		}
	}
}

func checkOnce(t *testing.T, dir string, args []string) result {
	t.Helper()
	program, err := filepath.Abs(filepath.Join(root, "bin", "leasehold"))
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 15*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, program, append([]string{"exercise", "--json"}, args...)...)
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	var text bytes.Buffer
	cmd.Dir, cmd.Stderr = dir, &text
	out, err := cmd.Output()
	r := result{text: text.String()}
	if json.Unmarshal(out, &r) != nil || cmd.ProcessState.ExitCode() != map[string]int{"passed": 0, "failed": 1, "inconclusive": 3}[r.Verdict] {
		t.Fatalf("the check could not run (%v); `make build` builds the program\n%s%s", err, r.text, out)
	}
	t.Log(r.text)
	return r
}

// copyOver copies the files of a directory into another, replacing files that exist.
func copyOver(t *testing.T, from, to string) {
	t.Helper()
	err := fs.WalkDir(os.DirFS(from), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		text, err := os.ReadFile(filepath.Join(from, name))
		if err == nil {
			writeFile(t, filepath.Join(to, name), string(text))
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

func writeFile(t *testing.T, file, text string) {
	t.Helper()
	if err := cmp.Or(os.MkdirAll(filepath.Dir(file), 0o700), os.WriteFile(file, []byte(text), 0o600)); err != nil {
		t.Fatal(err)
	}
}

// solution returns a directory that contains the skeleton of dir, such as "1-fenced-store/go", with
// the files of the reference solution on top.
func solution(t *testing.T, dir string) string {
	t.Helper()
	work := filepath.Join(t.TempDir(), filepath.Base(dir))
	copyOver(t, filepath.Join("..", dir), work)
	copyOver(t, dir, work)
	return work
}

// each runs a test for the paths that match the patterns, in parallel. The name of a path begins with
// the number of its exercise. Exercise 4 has no skeleton, and has tests of its own.
func each(t *testing.T, times int, test func(t *testing.T, number, path string), patterns ...string) {
	t.Helper()
	t.Parallel()
	var paths []string
	for _, pattern := range patterns {
		found, err := filepath.Glob("[1235]-*/" + pattern)
		if err != nil || len(found) == 0 {
			t.Fatalf("nothing matches %s (%v)", pattern, err)
		}
		paths = append(paths, found...)
	}
	for _, path := range paths {
		for range times {
			t.Run(strings.ReplaceAll(path, "/", ","), func(t *testing.T) {
				t.Parallel()
				test(t, path[:1], path)
			})
		}
	}
}

func TestSkeletons(t *testing.T) {
	each(t, 1, func(t *testing.T, number, dir string) {
		if r := check(t, number, filepath.Join("..", dir)); r.Passed != 0 || r.FailedStage == "" {
			t.Errorf("the skeleton must start, and fail the first stage")
		} else if r.Failure.Hint != "" || strings.Contains(r.text, "Hint:") {
			t.Errorf("the check gave a hint without --hint")
		} else if number == "1" && !strings.Contains(r.text, "gives away") {
			t.Errorf("the check did not warn that its hint contains the remedy")
		}
	}, "go", "python", "commands")
}

func TestReferences(t *testing.T) {
	each(t, *runs, func(t *testing.T, number, dir string) {
		if r := check(t, number, solution(t, dir)); r.Failure != nil || r.Passed != r.Stages {
			t.Errorf("the reference solution failed")
		}
	}, "go", "python", "commands")
}

func TestGradeReplaysThePuzzles(t *testing.T) {
	dir := solution(t, "5-raft-puzzles/commands")
	first := filepath.Join(dir, "1-two-leaders.txt")
	writeFile(t, first, readFile(t, first)+"Only n2 has a majority.")
	writeFile(t, filepath.Join(dir, "3-three-terms.txt"), "isolate n1\nisolate n2")
	out, _ := exec.CommandContext(t.Context(), root+"/bin/leasehold", "grade", "--exercise", "5", "--json", dir).Output()
	if bytes.Contains(out, []byte("inconclusive")) {
		t.Skip("the check was inconclusive")
	}
	for _, want := range []string{`"total":20`, `"passed","answer":"Only n2 has a majority."`, "unknown: the answer is missing", "cuts have ended: n1-n3"} {
		if !bytes.Contains(out, []byte(want)) {
			t.Errorf("the grades lack %s:\n%s", want, out)
		}
	}
}

// wrongSolution is a file in a directory named wrong. README.md describes its format.
type wrongSolution struct {
	title  string
	stage  string // the stage that must fail
	rule   int    // the rule that the failure must name
	phrase string // what the story, the explanation or the hint must contain
	edits  []mutants.Edit
}

func readWrongSolution(t *testing.T, file string) wrongSolution {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	header, edits, err := mutants.ParseEdits(string(text))
	if err != nil {
		t.Fatalf("%s: %v", file, err)
	}
	title, rest, _ := strings.Cut(header, "\n")
	parts := regexp.MustCompile(`^fails (\S+), rule (\d+): (.+)`).FindStringSubmatch(rest)
	if parts == nil {
		t.Fatalf(`%s: the second line must be "fails STAGE, rule N: PHRASE"`, file)
	}
	if parts[1] == "chaos" {
		t.Fatalf("%s: chaos finds a mistake only by luck, so an earlier stage must force it", file)
	}
	rule, _ := strconv.Atoi(parts[2]) // the pattern allows only digits
	return wrongSolution{title, parts[1], rule, parts[3], edits}
}

// applyEdits changes the files below dir.
func applyEdits(t *testing.T, dir string, edits []mutants.Edit) {
	t.Helper()
	changed, err := mutants.Mutant{ID: t.Name(), Edits: edits}.Apply(dir)
	if err != nil {
		t.Fatal(err)
	}
	for file, text := range changed {
		writeFile(t, filepath.Join(dir, file), text)
	}
}

// skipIfShort ends a test that has applied its edits. Short mode therefore notices edits that no
// longer apply, without spending minutes on their checks.
func skipIfShort(t *testing.T) {
	t.Helper()
	if testing.Short() {
		t.Skip("the edits apply; make solutions also runs the check")
	}
}

// expect requires that a check with --hint has explained the mistake of the wrong solution.
func (w wrongSolution) expect(t *testing.T, r result) {
	t.Helper()
	if f := r.Failure; f == nil || r.FailedStage != w.stage || f.Rule != w.rule || !strings.Contains(fmt.Sprint(f.Story, f.Explanation+" "+f.Hint), w.phrase) {
		t.Errorf("%s: stage %q must fail with rule %d and the phrase %q", w.title, w.stage, w.rule, w.phrase)
	}
}

// If no wrong solution breaks a rule, nothing shows that the check tests that rule.
func TestEveryRuleIsBrokenByAWrongSolution(t *testing.T) {
	readmes, _ := filepath.Glob("../[1-4]-*/README.md") // exercise 5 has goals instead of rules
	if len(readmes) < 4 {
		t.Fatalf("found only the exercises %q", readmes)
	}
	for _, readme := range readmes {
		name, broken := filepath.Base(filepath.Dir(readme)), make(map[string]bool)
		files, _ := filepath.Glob(name + "/wrong/*.txt")
		for _, file := range files {
			broken[strconv.Itoa(readWrongSolution(t, file).rule)] = true
		}
		if name == "4-find-the-bug" {
			for _, bug := range plantedBugs(t) {
				broken[bug[3]] = true
			}
		}
		rules := regexp.MustCompile(`(?m)^(\d+)\. .*`).FindAllStringSubmatch(readFile(t, readme), -1)
		if len(rules) == 0 {
			t.Errorf("%s has no numbered rules", readme)
		}
		for _, rule := range rules {
			if !broken[rule[1]] {
				t.Errorf("%s: no wrong solution breaks the rule %s", name, rule[0])
			}
		}
	}
}

// Only the stage that must fail runs. The earlier stages would add minutes, and would mostly test the
// code that a wrong solution shares with its reference.
func TestWrongSolutions(t *testing.T) {
	each(t, *runs, func(t *testing.T, number, file string) {
		w := readWrongSolution(t, file)
		name, _, _ := strings.Cut(file, "/")
		language, _, _ := strings.Cut(w.edits[0].File, "/")
		work := solution(t, filepath.Join(name, language))
		applyEdits(t, filepath.Dir(work), w.edits)
		skipIfShort(t)
		w.expect(t, check(t, "--hint", "--stage", w.stage, number, work))
	}, "wrong/*.txt")
}
