package cli

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"leasehold/grading/exercise"
)

// The tests in examples/exercises/solutions check right and wrong solutions.

func TestExercise_ReadmeStatesItsRulesAndStages(t *testing.T) {
	plain := strings.NewReplacer("`", "", "**", "")
	for _, e := range exercises() {
		text, err := os.ReadFile(filepath.Join("..", exercise.WorkDir, e.Name, "README.md"))
		if err != nil {
			t.Fatal(err)
		}
		readme := plain.Replace(string(text))
		for i, rule := range e.Rules {
			if want := "\n" + strconv.Itoa(i+1) + ". " + plain.Replace(rule); !strings.Contains(readme, want) {
				t.Errorf("the README of %s lacks the rule %s", e.Name, want)
			}
		}
		for _, s := range e.Stages {
			if !strings.Contains(string(text), "`"+s.Name+"`") {
				t.Errorf("the README of %s does not mention the stage %s", e.Name, s.Name)
			}
		}
	}
}

func TestExercise_RejectsInvalidCommandLines(t *testing.T) {
	for says, args := range map[string][]string{
		`there is no exercise "9"`:  {"9"},
		"its stages are late-write": {"--stage", "nothing", "1"},
		"1-fenced-store/cobol does": {"--in", "cobol", "1"},
		`invalid language "../x"`:   {"--in", "../x", "1"},
		"cannot be combined":        {"--in", "python", "1", "."},
		`unexpected argument "b"`:   {"1", "a", "b"},
	} {
		run(t, "", append([]string{"exercise"}, args...)...).expect(t, 2, "", says)
	}
}

func TestExercise_ExplainsAProgramThatDoesNotStart(t *testing.T) {
	for _, tt := range []struct {
		file, text string
		mode       os.FileMode
		says       string
	}{
		{"notes.txt", "", 0o600, "There is no program"},
		{"run", "#!/bin/sh\n", 0o600, "chmod +x run"},
		{"run", "#!/bin/sh\r\n", 0o700, "Unix line endings (LF)"},
		{"run", "\ufeff#!/bin/sh\n", 0o700, "without a byte-order mark"},
		{"run", "#!/bin/sh\nprintf 'oops\\033[2J\\n'; exit 7\n", 0o700, "oops [2J"},
		{"main.go", `package main; import "leasehold/fence"`, 0o600, "imports leasehold/fence"},
		{"main.go", "package main\nfunc main() { x }", 0o600, "undefined: x"},
	} {
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, tt.file), []byte(tt.text), tt.mode); err != nil {
			t.Fatal(err)
		}
		r := run(t, "", "exercise", "1", dir)
		if text := strings.Join(strings.Fields(r.stdout), " "); r.code != 1 || !strings.Contains(text, tt.says) || !strings.Contains(text, "0 of 6 stages") {
			t.Errorf("%s: got %+v, want a failure that contains %q", tt.file, r, tt.says)
		}
	}
}

func TestExercise_OffersNoHintIfThereIsNone(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "run"), []byte("#!/bin/sh\nexit 7\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	if r := run(t, "", "exercise", "1", dir); !strings.Contains(r.stdout, "To repeat") || strings.Contains(r.stdout, "--hint") {
		t.Errorf("got %+v, want a command that repeats the failure, and none with --hint", r)
	}
}

func TestExercise_FailsCodeThatCrashesAtItsStart(t *testing.T) {
	const crash = `package main; import _ "github.com/hashicorp/raft-boltdb/v2"; func main() { panic("oops") }`
	run(t, "", "exercise", "3", results(t, "go", map[string]string{"main.go": crash})).expect(t, 1, "panic: oops", "")
}

func TestExercise_RelativeTemporaryDirectory_FailsCodeThatDoesNotCompile(t *testing.T) {
	dir := results(t, "go", map[string]string{"main.go": "not Go"})
	t.Chdir(results(t, "repository", map[string]string{"go.mod": "module m\n", exercise.WorkDir + "/README.md": ""}))
	t.Setenv("TMPDIR", "examples")
	run(t, "", "exercise", "1", dir).expect(t, 1, "does not compile", "")
}

// breakGoAndPython makes both languages fail for any program.
func breakGoAndPython(t *testing.T) {
	t.Helper()
	bin := t.TempDir()
	if err := os.WriteFile(filepath.Join(bin, "python3"), []byte("#!/bin/sh\necho no standard library; exit 1\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", bin+string(filepath.ListSeparator)+os.Getenv("PATH"))
	t.Setenv("GOCACHE", "off")
}

func TestExercise_MachineFails_NamesTheErrorAndKeepsTheSavedResult(t *testing.T) {
	for language, cause := range map[string]string{"go": "GOCACHE=off", "python": "no standard library"} {
		saved := exercise.ResultsDir + "/1-fenced-store." + language + ".json"
		t.Chdir(results(t, "repository", map[string]string{
			"go.mod": "module m\n", saved: storeResult(6),
			exercise.WorkDir + "/1-fenced-store/go/main.go":     "package main\nfunc main() {}\n",
			exercise.WorkDir + "/1-fenced-store/python/main.py": "",
		}))
		breakGoAndPython(t)
		run(t, "", "exercise", "--in", language, "1").expect(t, 3, "INCONCLUSIVE", cause)
		run(t, "", "exercise", "--in", language, "--json", "1").expect(t, 3, `"stages_passed":null`, cause)
		if text, err := os.ReadFile(saved); string(text) != storeResult(6) {
			t.Errorf("the saved result is now %q (%v), want it unchanged", text, err)
		}
	}
}

func TestSaveResult_AnInconclusiveResultReplacesNoOther(t *testing.T) {
	root := t.TempDir()
	for _, tt := range []struct{ save, want exercise.Verdict }{
		{exercise.NoVerdict, exercise.NoVerdict},
		{exercise.Passed, exercise.Passed},
		{exercise.NoVerdict, exercise.Passed},
		{exercise.Failed, exercise.Failed},
	} {
		if err := saveResult(root, "go", exercise.Result{Exercise: "e", Verdict: tt.save}); err != nil {
			t.Fatal(err)
		}
		if text, err := os.ReadFile(filepath.Join(root, exercise.ResultsDir, "e.go.json")); !strings.Contains(string(text), `"`+string(tt.want)+`"`) {
			t.Errorf("after saving the verdict %s, the file is %s (%v), want the verdict %s", tt.save, text, err, tt.want)
		}
	}
}
