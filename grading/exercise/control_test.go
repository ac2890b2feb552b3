package exercise

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestCheck_BlamesTheSolutionOnlyIfTheControlPasses(t *testing.T) {
	crash := &Failure{Explanation: "Your program crashed."}
	full := &Failure{Explanation: "Your code does not compile.", Output: []string{"link: no space left"}}
	for name, tt := range map[string]struct {
		stage, control error
		verdict        Verdict
		reason         string
		controls       int
	}{
		"a pass":                        {nil, full, Passed, "", 0},
		"a proven mistake":              {&Failure{Proven: true}, full, Failed, "", 0},
		"a crash on a healthy machine":  {crash, nil, Failed, "", 1},
		"a crash on a full disk":        {crash, full, NoVerdict, "this machine: link: no space left", 1},
		"a stall on a healthy machine":  {Inconclusive("a stall"), nil, NoVerdict, "a stall", 1},
		"a stall on a full disk":        {Inconclusive("a stall"), full, NoVerdict, "no space left", 1},
		"an error that names its cause": {errors.New("no port"), full, NoVerdict, "no port", 0},
	} {
		controls := 0
		job := Job{Dir: "solution", IsDefault: true, Control: func(_ context.Context, own *Job, s Stage) error {
			if controls++; own.IsDefault || own.Dir == "solution" || s.Name != "a" {
				t.Errorf("%s: the control got the job %+v and the stage %q, want its own directory and the stage a", name, own, s.Name)
			}
			return tt.control
		}}
		e := Exercise{Prepare: returns(nil), Stages: []Stage{{Name: "a", Check: returns(tt.stage)}}}
		var reported Verdict
		r, _ := e.Check(t.Context(), job, func(_ Stage, v Verdict, _ time.Duration) { reported = v })
		if r.Verdict != tt.verdict || reported != tt.verdict || !strings.Contains(r.Reason, tt.reason) || controls != tt.controls {
			t.Errorf("%s: got %+v, reported as %s, after %d controls; want %s with the reason %q after %d",
				name, r, reported, controls, tt.verdict, tt.reason, tt.controls)
		}
	}
}

func TestCheck_BlamesAFullDiskOnTheSolutionOnlyIfAFileIsOversized(t *testing.T) {
	for size, want := range map[int64]Verdict{64 << 20: NoVerdict, 300 << 20: Failed} {
		job := &Job{Scratch: t.TempDir()}
		journal := filepath.Join(job.Scratch, "store", "journal")
		if err := errors.Join(os.Mkdir(filepath.Dir(journal), 0o700), os.WriteFile(journal, nil, 0o600), os.Truncate(journal, size)); err != nil {
			t.Fatal(err)
		}
		job.Control = func(context.Context, *Job, Stage) error {
			if _, err := os.Stat(journal); err == nil {
				return errors.New("no space left")
			}
			return nil
		}
		if err := confirm(t.Context(), job, Stage{}, &Failure{}); verdictOf(err) != want {
			t.Errorf("with a file of %d bytes, got %#v, want the verdict %s", size, err, want)
		}
	}
}

func TestPythonControl_DoesNotImportTheFilesOfTheSolution(t *testing.T) {
	if _, err := exec.LookPath("python3"); err != nil {
		t.Skip("SKIPPED: the Python control is not tested, because python3 is not installed")
	}
	job := &Job{Dir: t.TempDir(), Scratch: t.TempDir()}
	writeFile(t, filepath.Join(job.Dir, "main.py"), "")
	writeFile(t, filepath.Join(job.Dir, "secrets.py"), "raise ImportError('this file belongs to the solution')")
	if err := Build(t.Context(), job); err != nil {
		t.Fatal(err)
	}
	for _, path := range []string{":libraries", ".", job.Dir} {
		t.Setenv("PYTHONPATH", path)
		if err := confirm(t.Context(), job, Stage{}, &Failure{}); verdictOf(err) != Failed {
			t.Errorf("with PYTHONPATH=%s, got %v, want the failure of the solution", path, err)
		}
	}
}

func TestCheck_GivesNoVerdictIfTheControlHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		job := &Job{Scratch: t.TempDir(), Control: func(ctx context.Context, _ *Job, _ Stage) error { <-ctx.Done(); return nil }}
		if err := confirm(t.Context(), job, Stage{}, &Failure{}); verdictOf(err) != NoVerdict {
			t.Errorf("got %#v, want no verdict", err)
		}
	})
}
