package scripts_test

import (
	"os"
	"path/filepath"
	"testing"
)

func TestLabReset_DeletesNothingIfItHasAnArgument(t *testing.T) {
	const saved = "data/labs/01-failover.json"
	s := cloneWith(t, map[string]string{saved: "{}"})
	s.run(t, "scripts/lab.sh", "reset", "--help").expect(t, 0, "usage: ")
	for _, argument := range []string{"3", "", "--yes"} {
		s.run(t, "scripts/lab.sh", "reset", argument).expect(t, 3, "nothing was deleted")
	}
	s.run(t, "test", "-e", saved).expect(t, 0)
	s.run(t, "scripts/lab.sh", "reset").expect(t, 0, "deleted the lab results")
	s.run(t, "test", "-e", saved).expect(t, 1)
}

func TestMakeWipe_DeletesNothingIfItHasAnUnknownWord(t *testing.T) {
	c := newCluster(t)
	c.do(t, "start", "--manual").expect(t, 0)
	for _, word := range []string{"n2", "2", "help", "N=2", "NODES=n2", "ARGS=--help"} {
		c.make(t, "wipe", word).expect(t, 2, "nothing was deleted", `"`+word+`"`)
	}
	c.run(t, "test", "-e", filepath.Join(c.folder, "n1")).expect(t, 0)
	c.make(t, "stop", "wipe", "NODES=3").expect(t, 0, "deleted the cluster")
}

func TestMakeWipe_IgnoresTheVariablesOfACallingMakefile(t *testing.T) {
	c := newCluster(t)
	c.do(t, "start", "--manual").expect(t, 0)
	course := filepath.Join(t.TempDir(), "Makefile")
	if err := os.WriteFile(course, []byte("all:\n\t$(MAKE) wipe\none:\n\t$(MAKE) wipe N=2\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	c.make(t, "-f", course, "one", "N=3").expect(t, 2, "nothing was deleted", `"N=2"`)
	c.make(t, "-f", course, "all", "NODE=n2").expect(t, 2, "nothing was deleted", "NODE=n2")
	c.make(t, "-f", course, "all", "N=3", "ARGS=--yes --json").expect(t, 0, "deleted the cluster")
}
