package cli

import (
	"flag"
	"os"
	"path/filepath"
	"testing"

	urfave "github.com/urfave/cli/v2"

	"leasehold/torture"
)

func TestTorture_CreatesADirectoryWithoutOut(t *testing.T) {
	parent := t.TempDir()
	t.Setenv("TMPDIR", parent)
	c := urfave.NewContext(urfave.NewApp(), flag.NewFlagSet("torture", flag.ContinueOnError), nil)
	defaults := torture.DefaultConfig()
	flags := &tortureFlags{nodes: 4, duration: defaults.Duration, faults: defaults.Faults}

	if _, err := new(program).tortureConfig(c, flags); err == nil {
		t.Error("4 nodes were accepted")
	}
	if left, err := os.ReadDir(parent); len(left) > 0 || err != nil {
		t.Errorf("an invalid command line left %v behind (%v)", left, err)
	}

	flags.nodes = 3
	cfg, err := new(program).tortureConfig(c, flags)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(cfg.Out); err != nil || filepath.Dir(cfg.Out) != parent {
		t.Errorf("the output directory is %q (%v), want a new directory in %s", cfg.Out, err, parent)
	}
}
