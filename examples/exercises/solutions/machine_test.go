package solutions_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// These tests need the controls to pass on this machine.

func TestBrokenPythonFails(t *testing.T) {
	t.Parallel()
	for _, number := range []string{"1", "2"} {
		dir := t.TempDir()
		writeFile(t, filepath.Join(dir, "main.py"), "import no_such_module\n")
		if r := check(t, number, dir); r.Verdict != "failed" || !strings.Contains(r.text, "no_such_module") {
			t.Errorf("exercise %s must fail, and show the exception", number)
		}
	}
}

func TestBrokenWorkingCopyFails(t *testing.T) {
	t.Parallel()
	for says, code := range map[string]string{"does not compile": "not Go", "Your code crashed": `func init() { panic("oops") }`} {
		work := repairedCopy(t)
		writeFile(t, filepath.Join(work, "lease/added.go"), "package lease\n"+code)
		if r := check(t, "4", work); r.Verdict != "failed" || !strings.Contains(r.text, says) {
			t.Errorf("the check must fail with %q", says)
		}
	}
}

// The check starts the simulation with sh, which here behaves as it does in a directory that is mounted noexec.
func TestSimulationThatCannotStartIsInconclusive(t *testing.T) {
	bin := t.TempDir()
	if err := os.WriteFile(filepath.Join(bin, "sh"), []byte("#!/bin/sh\necho Permission denied; exit 126\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", bin+string(filepath.ListSeparator)+os.Getenv("PATH"))
	if r := checkOnce(t, "", []string{"4", repairedCopy(t)}); r.Verdict != "inconclusive" || !strings.Contains(r.text, "Permission denied") {
		t.Errorf("the check must be inconclusive, and name the error")
	}
}
