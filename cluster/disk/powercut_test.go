package disk

import (
	"bytes"
	"cmp"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"leasehold/internal/dirsync"
)

// If the power fails during a write, only some of its sectors reach the disk. Whichever sectors those
// are, the node restarts with either the whole write or none of it. Losing the write is safe, because
// it had not been acknowledged yet.
func TestFolder_PowerCut_LosesNothingAnswered(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	f := folderWith(t, 0, [2]uint64{1, 20})
	s, err := f.Open()
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	undone, done := 0, 0
	for range 40 {
		was, before := logOf(t, s), contentOf(t, f)
		write(t, s, r)
		is, after := logOf(t, s), contentOf(t, f)
		switch got := logAfterRestart(t, torn(r, before, after)); got {
		case was:
			undone++
		case is:
			done++
		default:
			t.Fatalf("the recovered log matches neither the log before the write nor the log after it:\n%s\nbefore:\n%s\nafter:\n%s", got, was, is)
		}
	}
	if undone < 10 || done < 3 {
		t.Errorf("%d writes were lost and %d survived, want at least 10 and 3 to cover both outcomes", undone, done)
	}
}

// A power cut keeps a new name only if its directory was fsynced afterwards.
func TestFolder_NewNames_AreFsynced(t *testing.T) {
	root, err := filepath.EvalSymlinks(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	durable, original := make(map[string]bool), dirsync.Flush
	defer func() { dirsync.Flush = original }()
	dirsync.Flush = func(dir string) error {
		entries, err := os.ReadDir(dir)
		for _, e := range entries {
			durable[filepath.Join(strings.TrimSuffix(dir, ".tmp"), e.Name())] = true // a snapshot is renamed later
		}
		return cmp.Or(err, original(dir))
	}
	f := &Folder{Path: filepath.Join(root, "new", "data"), Logger: hclog.NewNullLogger()}
	err = f.Create(Identity{ID: "n1", Incarnation: "a"}, raft.SnapshotMeta{Index: 5, Term: 1}, func(io.Writer) error { return nil })
	if err != nil {
		t.Fatal(err)
	}
	err = filepath.WalkDir(root, func(path string, _ fs.DirEntry, err error) error {
		// The libraries fsync these two directories.
		if dir := filepath.Base(filepath.Dir(path)); !durable[path] && dir != segmentsDir && dir != snapshotsDir {
			t.Errorf("a power cut can remove %s", path)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

// write makes one random change to the log. It appends a few entries, deletes a prefix as compaction
// does, or deletes a suffix as a follower does after a conflict with a new leader.
func write(t *testing.T, s *Stores, r *rand.Rand) {
	t.Helper()
	first, err := s.Log.FirstIndex()
	if err != nil {
		t.Fatal(err)
	}
	last, err := s.Log.LastIndex()
	if err != nil {
		t.Fatal(err)
	}
	switch r.IntN(6) {
	case 0:
		err = s.Log.DeleteRange(first, first+5)
	case 1:
		err = s.Log.DeleteRange(last-1, last)
	default:
		var entries []*raft.Log
		for i := range 1 + r.Uint64N(8) {
			entries = append(entries, &raft.Log{Index: last + 1 + i, Term: 1, Type: raft.LogCommand, Data: bytes.Repeat([]byte{byte(r.Int())}, r.IntN(3000))})
		}
		err = s.Log.StoreLogs(entries)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// torn returns the contents that raft.db may have if the power fails between the states before and
// after. Bolt first writes the data pages, in any order. When all of them are on disk, it writes one
// of the two meta pages, whose contents fit into a single sector.
func torn(r *rand.Rand, before, after []byte) []byte {
	const sector = 512
	metas := 2 * os.Getpagesize()
	file := slices.Clone(after)
	copy(file, before[:metas])
	if r.IntN(3) == 0 { // all pages are written
		if r.IntN(2) == 0 {
			copy(file, after[:metas])
		}
		return file
	}
	for at := metas; at < len(before); at += sector {
		if r.IntN(2) == 0 {
			copy(file[at:at+sector], before[at:])
		}
	}
	return file
}

func contentOf(t *testing.T, f *Folder) []byte {
	t.Helper()
	data, err := os.ReadFile(f.path(databaseFile))
	if err != nil {
		t.Fatal(err)
	}
	return data
}

// logAfterRestart opens a data directory whose raft.db has the given contents, and describes its log.
func logAfterRestart(t *testing.T, file []byte) string {
	t.Helper()
	f := folderWith(t, 500, [2]uint64{1, 1}) // the snapshot covers what was deleted
	if err := os.WriteFile(f.path(databaseFile), file, 0o600); err != nil {
		t.Fatal(err)
	}
	s, err := (&Folder{Path: f.Path, Logger: hclog.NewNullLogger()}).Open()
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	return logOf(t, s)
}

// logOf lists the index and checksum of every log entry.
func logOf(t *testing.T, s *Stores) string {
	t.Helper()
	first, err := s.Log.FirstIndex()
	if err != nil {
		t.Fatal(err)
	}
	last, err := s.Log.LastIndex()
	if err != nil {
		t.Fatal(err)
	}
	var b strings.Builder
	for i := first; i <= last; i++ {
		var entry raft.Log
		if err := s.Log.GetLog(i, &entry); err != nil {
			t.Fatal(err)
		}
		fmt.Fprintf(&b, "%d:%08x ", i, crc32.ChecksumIEEE(entry.Data))
	}
	return b.String()
}
