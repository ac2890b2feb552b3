package scripts_test

import (
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"
)

// The manual's command archives the last commit, so this test does not see uncommitted changes.
func TestHandout_HasNoSolutionsAndNeedsNoneOfThem(t *testing.T) {
	if testing.Short() {
		t.Skip("it compiles all tests; make check runs it")
	}
	page, err := os.ReadFile("../docs/labs/instructors.md")
	if err != nil {
		t.Fatal(err)
	}
	command := regexp.MustCompile(`(?m)^git archive .*`).Find(page)
	if command == nil {
		t.Fatal("the page for instructors has no command that begins with git archive")
	}
	if _, err := os.Stat("../.git"); err != nil && os.Getenv("CI") == "" {
		t.Skip("NOT TESTED: the handout, because this directory is not a git repository")
	}

	// These commands have only the deadline of the test, because an empty build cache makes them slow.
	dir := t.TempDir()
	run := func(in string, args ...string) {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), args[0], args[1:]...)
		cmd.Dir, cmd.Env = in, shell{}.environment()
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%q in %s: %v\n%s", args, in, err, out)
		}
	}
	run("..", "git", "clone", "-q", ".", dir+"/clone")
	run(dir+"/clone", "sh", "-c", string(command))
	run(dir, "tar", "-xf", "clone/leasehold.tar.gz")
	handout := filepath.Join(dir, "leasehold")

	for _, secret := range []string{".git", "examples/exercises/solutions", "web/browser", "web/test", "cluster/manual_test.go"} {
		if _, err := os.Stat(filepath.Join(dir, "clone", secret)); err != nil {
			t.Errorf("update this test and the manual's command, because %s has moved: %v", secret, err)
		}
		if _, err := os.Stat(filepath.Join(handout, secret)); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("the handout contains %s, which gives solutions away", secret)
		}
	}
	run(handout, "go", "vet", "-trimpath", "./...") // it also compiles the tests
	run(handout, "go", "test", "-trimpath", "-count=1", "-short", "./docs")
}
