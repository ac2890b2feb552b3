package disk

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"
)

// folderWith creates a data directory in the format of released versions, with the log in raft.db.
// Each pair in entries is an inclusive range of log indexes. If snapshot is not 0, the directory also
// has a snapshot at that index.
func folderWith(t *testing.T, snapshot uint64, entries ...[2]uint64) *Folder {
	t.Helper()
	f := &Folder{Path: t.TempDir(), Logger: hclog.NewNullLogger(), Database: true}
	s, err := f.Open()
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	check(s.Save(Identity{ID: "n1", Address: "h:1", Incarnation: "i", Formed: true}))
	check(s.Stable.SetUint64([]byte(termKey), 1))
	for _, r := range entries {
		for i := r[0]; i <= r[1]; i++ {
			check(s.Log.StoreLog(&raft.Log{Index: i, Term: 1, Type: raft.LogNoop}))
		}
	}
	if snapshot > 0 {
		check(takeSnapshot(s, snapshot))
	}
	return f
}

func takeSnapshot(s *Stores, index uint64) error {
	_, transport := raft.NewInmemTransport("h:1")
	sink, err := s.Snapshots.Create(1, index, 1, raft.Configuration{}, 1, transport)
	if err != nil {
		return err
	}
	_, err = fmt.Fprint(sink, "state")
	return errors.Join(err, sink.Close())
}

// A node that is killed while it deletes an old snapshot can restart, and then deletes the rest of
// that snapshot. The two newest snapshots are never deleted, so a file that is missing from one of
// them is reported as damage.
func TestFolder_PartlyDeletedSnapshot(t *testing.T) {
	for _, lacks := range [][]string{{"meta.json"}, {"state.bin"}, {"meta.json", "state.bin"}} {
		for newer := range uint64(4) {
			f := folderWith(t, 9, [2]uint64{1, 40}) // 9 sorts before 10 as a number, but not as a string
			old, err := filepath.Glob(filepath.Join(f.Path, snapshotsDir, "*"))
			if err != nil || len(old) != 1 {
				t.Fatalf("Glob returned %v, %v, want one snapshot", old, err)
			}
			aside := filepath.Join(t.TempDir(), "old")
			s, err := f.Open()
			if err != nil {
				t.Fatal(err)
			}
			err = os.Rename(old[0], aside)
			for i := range newer {
				err = errors.Join(err, takeSnapshot(s, 10+i))
			}
			err = errors.Join(err, s.Close(), os.Rename(aside, old[0]))
			for _, file := range lacks {
				err = errors.Join(err, os.Remove(filepath.Join(old[0], file)))
			}
			if err != nil {
				t.Fatal(err)
			}
			s, err = f.Open()
			if newer < snapshotsKept {
				if err == nil || !strings.Contains(err.Error(), "is damaged") {
					t.Errorf("snapshot without %v, %d newer snapshots: Open returned %v, want a report of damage", lacks, newer, err)
				}
				continue
			}
			if err != nil {
				t.Errorf("snapshot without %v, %d newer snapshots: Open failed: %v", lacks, newer, err)
				continue
			}
			if _, err := os.Stat(old[0]); err == nil {
				t.Errorf("snapshot without %v: Open did not delete its remaining files", lacks)
			}
			if err := s.Close(); err != nil {
				t.Error(err)
			}
		}
	}
}

// While ReadSnapshots reads the newest snapshot, the running node takes another snapshot and deletes
// the oldest. ReadSnapshots must not report the deleted snapshot as damaged.
func TestFolder_ReadSnapshots_OfRunningNode(t *testing.T) {
	f := folderWith(t, 9, [2]uint64{1, 40})
	s, err := f.Open()
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	if err := takeSnapshot(s, 10); err != nil {
		t.Fatal(err)
	}
	next := uint64(10)
	files, err := f.ReadSnapshots(func(SnapshotFile, io.Reader) error {
		next++
		return takeSnapshot(s, next)
	})
	if err != nil || len(files) != 1 || files[0].Index != 10 || files[0].Err != nil {
		t.Errorf("ReadSnapshots returned %+v, %v, want only the intact snapshot at index 10", files, err)
	}
}

// A node that has installed a snapshot from the leader may still have much older entries, so its log
// has a gap. Open accepts a gap only if the snapshot covers it.
func TestFolder_GapInTheLog(t *testing.T) {
	for _, tt := range []struct {
		name     string
		snapshot uint64
		entries  [][2]uint64
		want     string // part of the expected error, or empty if Open must succeed
	}{
		{"none", 0, [][2]uint64{{1, 9}}, ""},
		{"covered", 20, [][2]uint64{{1, 4}, {21, 25}}, ""},
		{"covered and more", 22, [][2]uint64{{1, 4}, {21, 25}}, ""},
		{"beyond the snapshot", 20, [][2]uint64{{1, 4}, {22, 25}}, "no entries from 5 to 21"},
		{"no snapshot", 0, [][2]uint64{{1, 4}, {21, 25}}, "no entries from 5 to 20"},
		{"beginning lost", 0, [][2]uint64{{5, 9}}, "no entries from 1 to 4"},
		{"beginning covered", 4, [][2]uint64{{5, 9}}, ""},
		{"all covered", 4, nil, ""},
	} {
		t.Run(tt.name, func(t *testing.T) {
			f := folderWith(t, tt.snapshot, tt.entries...)
			s, err := f.Open()
			if err == nil {
				s.Close()
			}
			if got := fmt.Sprint(err); tt.want == "" && err != nil || !strings.Contains(got, tt.want) {
				t.Errorf("Open returned %v, want an error containing %q (no error if empty)", err, tt.want)
			}
		})
	}
}

// If the stored term is older than the term of a log entry, or is not a plausible number, then the
// real term and the vote have been lost. Open refuses such a directory.
func TestFolder_InvalidTerm_IsRefused(t *testing.T) {
	for name, spoil := range map[string]func(s *Stores) error{
		"older than the entry": func(s *Stores) error { return s.Stable.SetUint64([]byte(termKey), 0) },
		"implausibly large":    func(s *Stores) error { return s.Stable.SetUint64([]byte(termKey), 1<<63+3) },
		"not a number":         func(s *Stores) error { return s.Stable.Set([]byte(termKey), []byte("7")) },
	} {
		t.Run(name, func(t *testing.T) {
			f := folderWith(t, 0, [2]uint64{1, 3})
			s, err := f.Open()
			if err == nil {
				err = spoil(s)
				s.Close()
			}
			if err != nil {
				t.Fatal(err)
			}
			if s, err := f.Open(); err == nil {
				s.Close()
				t.Error("Open succeeded, want an error")
			}
		})
	}
}

// Missing reports an error as soon as the path of the log no longer refers to the file that was
// opened, because the file was deleted, moved with its directory, or replaced.
func TestFolder_Missing(t *testing.T) {
	for name, remove := range map[string]func(f *Folder) error{
		"deleted":           func(f *Folder) error { return os.RemoveAll(f.Path) },
		"moved":             func(f *Folder) error { return os.Rename(f.Path, f.Path+"-2") },
		"log deleted":       func(f *Folder) error { return os.Remove(f.path(databaseFile)) },
		"log replaced":      func(f *Folder) error { return ReplaceFile(f.path(databaseFile), (*os.File).Sync) },
		"directory emptied": func(f *Folder) error { return errors.Join(os.RemoveAll(f.Path), os.Mkdir(f.Path, 0o755)) },
	} {
		t.Run(name, func(t *testing.T) { checkMissingAfter(t, remove, "raft.db was deleted, moved or replaced") })
	}
	t.Run("segments deleted", func(t *testing.T) {
		checkMissingAfter(t, func(f *Folder) error { return os.RemoveAll(f.path(segmentsDir)) }, ".wal was deleted, moved or replaced")
	})
}

func checkMissingAfter(t *testing.T, remove func(f *Folder) error, want string) {
	t.Helper()
	f := &Folder{Path: filepath.Join(t.TempDir(), "data"), Logger: hclog.NewNullLogger()}
	s, err := f.Open()
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	if err := errors.Join(s.Save(Identity{ID: "n1", Incarnation: "i"}), s.Missing()); err != nil {
		t.Fatalf("Save or Missing failed before anything was removed: %v", err)
	}
	if err := remove(f); err != nil {
		t.Fatal(err)
	}
	if err := s.Missing(); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("Missing returned %v, want an error containing %q", err, want)
	}
}

// Other users of the machine cannot read anything in the data directory, because they may not have an
// API key.
func TestFolder_IsPrivate(t *testing.T) {
	f := &Folder{Path: t.TempDir(), Logger: hclog.NewNullLogger()}
	s, err := f.Open()
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	if err := s.Save(Identity{ID: "n1", Incarnation: "i"}); err != nil {
		t.Fatal(err)
	}
	inside, err := os.ReadDir(f.Path)
	if err != nil || len(inside) != 4 {
		t.Fatalf("ReadDir returned %v, %v, want 4 entries", inside, err)
	}
	for _, e := range inside {
		if info, err := e.Info(); err != nil || info.Mode().Perm()&0o077 != 0 {
			t.Errorf("Info of %s returned %v, %v, want no permissions for group and others", e.Name(), info, err)
		}
	}
}

// A Bolt database keeps the page size of the machine that created it. A data directory that was copied
// from a machine with a different page size must still open.
func TestFolder_PagesOfAnotherMachine(t *testing.T) {
	for _, size := range []int{1 << 10, 4 << 10, 16 << 10, 64 << 10} {
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			f := folderWith(t, 0)
			if err := os.Remove(f.path(databaseFile)); err != nil {
				t.Fatal(err)
			}
			log, err := raftboltdb.New(raftboltdb.Options{Path: f.path(databaseFile), BoltOptions: &bbolt.Options{PageSize: size}})
			if err != nil {
				t.Fatal(err)
			}
			entry := &raft.Log{Index: 1, Term: 1, Type: raft.LogNoop}
			err = errors.Join(checksumLog{log}.StoreLog(entry), log.SetUint64([]byte(termKey), 1), log.Close())
			if err := errors.Join(err, truncateUnusedPages(f.path(databaseFile))); err != nil {
				t.Fatal(err)
			}
			for range 2 {
				s, err := f.Open()
				if err != nil {
					t.Fatal(err)
				}
				if last, err := s.Log.LastIndex(); last != 1 {
					t.Errorf("LastIndex = %d, %v, want 1", last, err)
				}
				s.Close()
			}
		})
	}
}

// truncateUnusedPages removes the unused pages at the end of a database. If the database has small pages, the
// file is then shorter than four pages of this machine.
func truncateUnusedPages(path string) error {
	db, err := bbolt.Open(path, 0o600, &bbolt.Options{ReadOnly: true})
	if err != nil {
		return err
	}
	defer db.Close()
	return db.View(func(tx *bbolt.Tx) error { return os.Truncate(path, tx.Size()) })
}
