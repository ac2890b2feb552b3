package scripts_test

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// cloneWith returns a shell in a copy of the scripts and the labs' pages, with additional files.
func cloneWith(t *testing.T, files map[string]string) shell {
	t.Helper()
	s := shell{dir: t.TempDir(), env: []string{"LEASEHOLD=" + program, "LEASEHOLD_LAB_RESULTS="}}
	for _, name := range []string{"scripts", "docs/labs"} {
		if err := os.CopyFS(filepath.Join(s.dir, name), os.DirFS(filepath.Join("..", name))); err != nil {
			t.Fatal(err)
		}
	}
	for name, text := range files {
		file := filepath.Join(s.dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(file), 0o755), os.WriteFile(file, []byte(text), 0o755)); err != nil {
			t.Fatal(err)
		}
	}
	return s
}

func TestLab_IgnoresCopiesOfItsScriptAndPage(t *testing.T) {
	c := newCluster(t)
	const stale = "#!/bin/sh\n# Lab 0: a stale copy\nexit 1\n"
	s := cloneWith(t, map[string]string{
		"scripts/labs/00-hello-quorum 2.sh": stale, "scripts/labs/00-hello-quorum-laptop.sh": stale, "docs/labs/00-hello-quorum (1).md": "",
	})
	s.env = append(s.env, c.env...)
	if list := s.run(t, "scripts/lab.sh", "list"); strings.Contains(list.text, "a stale copy") {
		t.Errorf("the list of labs contains a copy:\n%s", list.text)
	}
	s.run(t, "scripts/lab.sh", "0", "--yes").expect(t, 0, "The page for this lab is docs/labs/00-hello-quorum.md.")
}

func TestLabAll_NeitherRunsNorDeletesCopies(t *testing.T) {
	const kept = "data/labs/all/00-hello-quorum 2.failed"
	s := cloneWith(t, map[string]string{
		"scripts/labs/00-hello-quorum.sh": "#!/bin/sh\n", "scripts/labs/00-hello-quorum 2.sh": "#!/bin/sh\nexit 1\n",
		"scripts/labs/01-failover.sh": "#!/bin/sh\nexit 1\n", kept: "",
	})
	s.run(t, "scripts/lab.sh", "all", "1").expect(t, 1, "some labs failed")
	s.run(t, "scripts/lab.sh", "all", "0").expect(t, 0, "passed")
	s.run(t, "ls", kept).expect(t, 0)
}

// The copy of a running lab's file names that lab's directory, but no process.
func TestLab_CleansUpOnlyAfterFilesThatALabHasWritten(t *testing.T) {
	killed, running := filepath.Join(t.TempDir(), "leasehold.killed"), filepath.Join(t.TempDir(), "leasehold.living")
	s := cloneWith(t, map[string]string{
		"data/labs/running/99999999":    killed + "\nbash lab.sh\n",
		"data/labs/running/1234 2":      running + "\nbash lab.sh\n",
		"data/labs/running/desktop.ini": "[.ShellClassInfo]\n",
		"data/labs/running/@eaDir/x":    "",
	})
	s.run(t, "mkdir", killed, running).expect(t, 0)
	s.run(t, "scripts/lab.sh", "reset").expect(t, 0)
	s.run(t, "ls", running, "data/labs/running/1234 2", "data/labs/running/desktop.ini").expect(t, 0)
	if _, err := os.Stat(killed); err == nil {
		t.Error("the directory of the killed lab still exists")
	}
}

func TestSubmission_LitterIsNoChangeOfTheCode(t *testing.T) {
	const solution, result = "examples/exercises/1-fenced-store/go/", "data/exercises/1-fenced-store.go.json"
	for name, warns := range map[string]bool{".DS_Store": false, "Thumbs.db": false, "@eaDir/x": false, "store.go": true} {
		s := cloneWith(t, map[string]string{solution + name: "", result: "{}"})
		if err := os.Chtimes(filepath.Join(s.dir, result), time.Time{}, time.Now().Add(-time.Hour)); err != nil {
			t.Fatal(err)
		}
		r := s.run(t, "scripts/submission.sh", "alice")
		if r.expect(t, 0); strings.Contains(r.text, "has changed") != warns {
			t.Errorf("with a newer %s, want a warning: %v, got:\n%s", name, warns, r.text)
		}
	}
}
