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

// warningsOf opens a folder, appends an entry, and returns what was logged.
func warningsOf(t *testing.T, f disk.Folder) string {
	t.Helper()
	var said strings.Builder
	f.Logger = hclog.New(&hclog.LoggerOptions{Output: &said, Level: hclog.Warn})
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
	return said.String()
}

// A disk that loses writes looks like a power cut, so the operator hears of what is discarded.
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
	if said := warningsOf(t, f); !strings.Contains(said, "incomplete write") || !strings.Contains(said, filepath.Base(files[0])) {
		t.Errorf("it said %q", said)
	}
	if said := warningsOf(t, f); said != "" {
		t.Errorf("the next time it said %q", said)
	}
}

// Who asks for the log in a database, to go back to an older version, hears if that has no effect.
func TestFolder_StaysInSegments_Warns(t *testing.T) {
	for _, database := range []bool{false, true} {
		path := t.TempDir()
		warningsOf(t, disk.Folder{Path: path, Database: database})
		if said := warningsOf(t, disk.Folder{Path: path, Database: true}); strings.Contains(said, "stays in segments") == database {
			t.Errorf("made with a database: %v; it said %q", database, said)
		}
	}
}
