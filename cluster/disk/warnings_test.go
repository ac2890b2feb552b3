package disk_test

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"leasehold/cluster/disk"
)

// warningsOf opens a data directory, appends an entry, and returns the warnings that were logged.
func warningsOf(t *testing.T, f disk.Folder) string {
	t.Helper()
	var logged strings.Builder
	f.Logger = hclog.New(&hclog.LoggerOptions{Output: &logged, Level: hclog.Warn})
	s, err := f.Open()
	if err != nil {
		t.Fatal(err)
	}
	last, err := s.Log.LastIndex()
	err = errors.Join(err, s.Save(disk.Identity{ID: "n1", Address: "n1:1", Incarnation: "1"}),
		s.Stable.SetUint64([]byte("CurrentTerm"), 1), s.Log.StoreLog(&raft.Log{Index: last + 1, Term: 1}), s.Close())
	if err != nil {
		t.Fatal(err)
	}
	return logged.String()
}

// A disk that loses writes looks the same as a power cut, so Open warns the operator when it discards
// an incomplete write.
func TestFolder_IncompleteWrite_Warns(t *testing.T) {
	f := disk.Folder{Path: t.TempDir()}
	warningsOf(t, f)
	files, _ := filepath.Glob(filepath.Join(f.Path, "log", "*.wal"))
	data, err := os.ReadFile(files[0])
	if err != nil {
		t.Fatal(err)
	}
	copy(data[4096:], bytes.Repeat([]byte("x"), 512)) // one sector of a long write
	if err := os.WriteFile(files[0], data, 0o600); err != nil {
		t.Fatal(err)
	}
	if logged := warningsOf(t, f); !strings.Contains(logged, "incomplete write") || !strings.Contains(logged, filepath.Base(files[0])) {
		t.Errorf("Open logged %q, want a warning about an incomplete write that names the segment", logged)
	}
	if logged := warningsOf(t, f); logged != "" {
		t.Errorf("the next Open logged %q, want no warning", logged)
	}
}

// An operator may request the raft.db format in order to downgrade. If the directory already uses
// segments, the request has no effect, and Open warns about that.
func TestFolder_StaysInSegments_Warns(t *testing.T) {
	for _, database := range []bool{false, true} {
		path := t.TempDir()
		warningsOf(t, disk.Folder{Path: path, Database: database})
		if logged := warningsOf(t, disk.Folder{Path: path, Database: true}); strings.Contains(logged, "stays in segments") == database {
			t.Errorf("created with Database=%v: Open logged %q, want a warning only for a directory with segments", database, logged)
		}
	}
}
