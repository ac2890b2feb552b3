package cluster_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"

	"leasehold/cluster"
)

// A first start without --cluster or --join is refused, and creates no files.
func TestOpen_NoClusterList_WritesNothing(t *testing.T) {
	parent := t.TempDir()
	for name, prepare := range map[string]func(path string) error{
		"no folder":       func(string) error { return nil },
		"an empty folder": func(path string) error { return os.Mkdir(path, 0o700) },
		"a file system":   func(path string) error { return os.MkdirAll(filepath.Join(path, "lost+found"), 0o700) },
	} {
		t.Run(name, func(t *testing.T) {
			path := filepath.Join(parent, name)
			if err := prepare(path); err != nil {
				t.Fatal(err)
			}
			before, _ := filepath.Glob(path + "/*")
			cfg := cluster.DefaultConfig()
			cfg.ID, cfg.Address, cfg.Disk = "n1", "127.0.0.1:1", &cluster.Folder{Path: path, Logger: hclog.NewNullLogger()}
			if n, err := cluster.Open(cfg); err == nil || !strings.Contains(err.Error(), "--cluster") {
				t.Errorf("Open returned %v, %v; want an error that mentions --cluster", n, err)
			}
			if after, _ := filepath.Glob(path + "/*"); !slices.Equal(before, after) {
				t.Errorf("after the refused start the directory contains %v, want %v", after, before)
			}
			if _, err := os.Stat(path); name == "no folder" && err == nil {
				t.Error("the refused start has created the data directory")
			}
		})
	}
}
