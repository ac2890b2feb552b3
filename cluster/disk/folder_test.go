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

// folderWith makes the folder of a node as released versions did. Its log holds the entries from..to for
// each pair, with a snapshot up to an index unless that is 0.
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

// A node that is killed while it deletes an old snapshot starts again, and deletes what
// is left of it. The newest two are never deleted, so there a missing file is damage.
func TestFolder_PartlyDeletedSnapshot(t *testing.T) {
	for _, lacks := range [][]string{{"meta.json"}, {"state.bin"}, {"meta.json", "state.bin"}} {
		for newer := range uint64(4) {
			f := folderWith(t, 9, [2]uint64{1, 40}) // 9 is less than 10, but not as a word
			old, err := filepath.Glob(filepath.Join(f.Path, snapshotsDir, "*"))
			if err != nil || len(old) != 1 {
				t.Fatal(old, err)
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
					t.Errorf("without %v and with %d newer ones: got %v, want it damaged", lacks, newer, err)
				}
				continue
			}
			if err != nil {
				t.Errorf("without %v and with %d newer ones: %v", lacks, newer, err)
				continue
			}
			if _, err := os.Stat(old[0]); err == nil {
				t.Errorf("without %v: what is left of the snapshot stays", lacks)
			}
			if err := s.Close(); err != nil {
				t.Error(err)
			}
		}
	}
}

// While somebody reads the newest snapshot, the node takes another and deletes the oldest. That is
// no damage.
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
		t.Errorf("got %+v, %v, want the newest alone", files, err)
	}
}

// A node that was sent a snapshot keeps the few entries it had long before it.
// Such a gap in its log is in order; one that the snapshot does not cover is not.
func TestFolder_GapInTheLog(t *testing.T) {
	for _, tt := range []struct {
		name     string
		snapshot uint64
		entries  [][2]uint64
		want     string // empty: it opens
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
				t.Errorf("got %v, want %q", err, tt.want)
			}
		})
	}
}

// A term that is older than what was written or snapshot in it has been lost, and the
// vote with it.
func TestFolder_TermThatDoesNotFit_Refuses(t *testing.T) {
	for name, spoil := range map[string]func(s *Stores) error{
		"older than the entry": func(s *Stores) error { return s.Stable.SetUint64([]byte(termKey), 0) },
		"beyond all elections": func(s *Stores) error { return s.Stable.SetUint64([]byte(termKey), 1<<63+3) },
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
				t.Error("it opens")
			}
		})
	}
}

// The log is missing once it is no longer the file that was opened, whether it
// was deleted, moved with its folder, or replaced.
func TestFolder_Missing(t *testing.T) {
	for name, remove := range map[string]func(f *Folder) error{
		"deleted":        func(f *Folder) error { return os.RemoveAll(f.Path) },
		"moved":          func(f *Folder) error { return os.Rename(f.Path, f.Path+"-2") },
		"log deleted":    func(f *Folder) error { return os.Remove(f.path(databaseFile)) },
		"log replaced":   func(f *Folder) error { return ReplaceFile(f.path(databaseFile), (*os.File).Sync) },
		"folder emptied": func(f *Folder) error { return errors.Join(os.RemoveAll(f.Path), os.Mkdir(f.Path, 0o755)) },
	} {
		t.Run(name, func(t *testing.T) { isMissed(t, remove, "raft.db was deleted, moved or replaced") })
	}
	t.Run("segments deleted", func(t *testing.T) {
		isMissed(t, func(f *Folder) error { return os.RemoveAll(f.path(segmentsDir)) }, ".wal was deleted, moved or replaced")
	})
}

func isMissed(t *testing.T, remove func(f *Folder) error, want string) {
	t.Helper()
	f := &Folder{Path: filepath.Join(t.TempDir(), "data"), Logger: hclog.NewNullLogger()}
	s, err := f.Open()
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	if err := errors.Join(s.Save(Identity{ID: "n1", Incarnation: "i"}), s.Missing()); err != nil {
		t.Fatalf("before: %v", err)
	}
	if err := remove(f); err != nil {
		t.Fatal(err)
	}
	if err := s.Missing(); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want %q", err, want)
	}
}

// Other users of the machine can read nothing in the folder: they may have no key.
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
		t.Fatal(inside, err)
	}
	for _, e := range inside {
		if info, err := e.Info(); err != nil || info.Mode().Perm()&0o077 != 0 {
			t.Errorf("%v, %v", info, err)
		}
	}
}

// A folder from a machine whose pages are of another size opens: those of a database are
// as large as on the machine where it was made.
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
			if err := errors.Join(err, cutSpareRoom(f.path(databaseFile))); err != nil {
				t.Fatal(err)
			}
			for range 2 {
				s, err := f.Open()
				if err != nil {
					t.Fatal(err)
				}
				if last, err := s.Log.LastIndex(); last != 1 {
					t.Errorf("its last entry is %d, %v", last, err)
				}
				s.Close()
			}
		})
	}
}

// cutSpareRoom removes the pages at the end of a database that are not in use yet. With small
// pages it then has less than four pages of this machine.
func cutSpareRoom(path string) error {
	db, err := bbolt.Open(path, 0o600, &bbolt.Options{ReadOnly: true})
	if err != nil {
		return err
	}
	defer db.Close()
	return db.View(func(tx *bbolt.Tx) error { return os.Truncate(path, tx.Size()) })
}
