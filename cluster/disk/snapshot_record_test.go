package disk

import (
	"errors"
	"io"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"path"
	"strings"
	"testing"
	"testing/fstest"
	"testing/synctest"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"leasehold/internal/dirsync"
	"leasehold/internal/oserr"
)

func succeed(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// withEachLogStore runs a test on an open data directory that has the entries 1 to 9.
func withEachLogStore(t *testing.T, test func(*testing.T, *Folder, *Stores)) {
	for _, store := range []string{"wal", "bolt"} {
		t.Run(store, func(t *testing.T) {
			f := &Folder{Path: t.TempDir(), Logger: hclog.NewNullLogger(), Database: store == "bolt"}
			s, err := f.Open()
			succeed(t, err)
			defer s.Close()
			succeed(t, s.Stable.SetUint64([]byte(termKey), 1), s.Save(Identity{ID: "n1", Incarnation: "i"}))
			for _, entry := range noopEntries(1, 9, 1) {
				succeed(t, s.Log.StoreLog(&entry))
			}
			test(t, f, s)
		})
	}
}

func removeNewestSnapshot(t *testing.T, f *Folder) {
	t.Helper()
	newest, err := f.newestSnapshot()
	succeed(t, err)
	succeed(t, f.removeSnapshot(newest.ID))
}

func reopen(f *Folder) error {
	s, err := f.Open()
	if err != nil {
		return err
	}
	return s.Close()
}

func wantDamage(t *testing.T, call string, err error, text string) {
	t.Helper()
	if !oserr.IsDamage(err) || !strings.Contains(err.Error(), text) {
		t.Errorf("%s returned %v, want a report of damage with %q", call, err, text)
	}
}

func TestRecord_MissingSnapshotBesideAnEmptyLog_IsDamage(t *testing.T) {
	withEachLogStore(t, func(t *testing.T, f *Folder, s *Stores) {
		// The node's own snapshot is finished after the leader's snapshot has been installed.
		succeed(t, takeSnapshot(s, 20), takeSnapshot(s, 5), s.Log.DeleteRange(1, 9), s.Close())
		removeNewestSnapshot(t, f)
		const want = "snapshots/ lacks the snapshot up to entry 20"
		wantDamage(t, "Open", reopen(f), want)
		wantDamage(t, "Replay", f.Replay(func(io.Reader) error { return nil }, nil), want)
		contents, err := f.Read(func(raft.LogStore) error { return nil })
		succeed(t, err)
		wantDamage(t, "Read", contents.Damage, want)
	})
}

func TestRecord_MissingSnapshotThatTheLogCovers_IsHarmless(t *testing.T) {
	withEachLogStore(t, func(t *testing.T, f *Folder, s *Stores) {
		succeed(t, takeSnapshot(s, 9), s.Close())
		removeNewestSnapshot(t, f)
		succeed(t, reopen(f))
	})
}

func TestRecord_ProtectsTheSnapshotOfAnOlderVersionFromTheFirstStart(t *testing.T) {
	withEachLogStore(t, func(t *testing.T, f *Folder, s *Stores) {
		s.record.stable = raft.NewInmemStore() // raft.db gets no record
		succeed(t, takeSnapshot(s, 20), s.Close(), reopen(f))
		removeNewestSnapshot(t, f)
		wantDamage(t, "Open", reopen(f), "lacks the snapshot up to entry 20")
	})
}

func TestRecord_IgnoresACanceledSnapshot(t *testing.T) {
	withEachLogStore(t, func(t *testing.T, f *Folder, s *Stores) {
		sink, err := s.Snapshots.Create(1, 20, 1, raft.Configuration{}, 1, nil)
		succeed(t, err)
		succeed(t, sink.Cancel(), sink.Close(), s.Close(), reopen(f))
	})
}

func TestRecord_FailedWrite_StopsTheNode(t *testing.T) {
	withEachLogStore(t, func(t *testing.T, _ *Folder, s *Stores) {
		s.record.stable = &crashingStable{StableStore: s.Stable}
		var failure error
		guarded, err := Guard(s, Node{Fail: func(err error) { failure = err }})
		succeed(t, err)
		synctest.Test(t, func(t *testing.T) {
			go func() {
				err := takeSnapshot(guarded.Stores, 5)
				t.Errorf("the snapshot returned %v, want the goroutine to end", err)
			}()
			synctest.Wait()
		})
		if !errors.Is(failure, errDied) {
			t.Errorf("the node stopped with %v, want the error of the write", failure)
		}
	})
}

// A node that joins acknowledges data up to a second before its identity says that it has any.
func TestFolder_DataWithoutADatabase_IsDamage(t *testing.T) {
	withEachLogStore(t, func(t *testing.T, f *Folder, s *Stores) {
		if f.Database {
			succeed(t, takeSnapshot(s, 5))
		}
		succeed(t, s.Close(), os.Remove(f.path(databaseFile)))
		wantDamage(t, "Open", reopen(f), "raft.db is missing")
	})
}

// The segments begin at the entries 1 and 4, and one bit of such an index changes in the list.
func TestFolder_WrongFirstIndex_IsDamageIfItHidesAnEntry(t *testing.T) {
	reopenWith := func(index, changed string) error {
		f := &Folder{Path: t.TempDir(), Logger: hclog.NewNullLogger()}
		s, err := f.Open()
		succeed(t, err)
		entries := []*raft.Log{{Index: 1}, {Index: 2}, {Index: 3}, {Index: 4}, {Index: 5}}
		succeed(t, s.Log.StoreLogs(entries), s.Log.DeleteRange(4, 5), s.Log.StoreLogs(entries[3:]))
		succeed(t, s.Save(Identity{ID: "n1", Incarnation: "i", Formed: true}), s.Close())
		before := string(contentOf(t, f))
		after := strings.ReplaceAll(before, `"MinIndex":`+index, `"MinIndex":`+changed)
		if after == before {
			t.Fatalf("no segment begins at entry %s", index)
		}
		succeed(t, os.WriteFile(f.path(databaseFile), []byte(after), 0o600))
		return reopen(f)
	}
	succeed(t, reopenWith("1", "0"))
	wantDamage(t, "Open", reopenWith("4", "5"), "log/ or its list in raft.db is damaged: entry 4")
}

// A restored cluster has huge indexes. If its first index reads as zero, a list of all indexes would exhaust the memory.
func TestFolder_MissingFirstIndexAfterARestore_Opens(t *testing.T) {
	const restored = 1 << 50
	f := &Folder{Path: t.TempDir(), Logger: hclog.NewNullLogger()}
	s, err := f.Open()
	succeed(t, err)
	succeed(t, s.Stable.SetUint64([]byte(termKey), 1), takeSnapshot(s, restored))
	succeed(t, s.Log.StoreLog(&raft.Log{Index: restored + 1, Term: 1}))
	succeed(t, s.Save(Identity{ID: "n1", Incarnation: "i", Formed: true}), s.Close())
	before := string(contentOf(t, f))
	after := strings.ReplaceAll(before, `"MinIndex"`, `"MinIndey"`)
	if after == before {
		t.Fatal("raft.db does not contain the name MinIndex")
	}
	succeed(t, os.WriteFile(f.path(databaseFile), []byte(after), 0o600))
	succeed(t, reopen(f))
}

// A reader steps through the log from its first index, so that index must not be far below the first entry.
func TestFolder_FirstIndexBelowTheSegment_IsCorrectedButHidesNoLoss(t *testing.T) {
	const first = 1901
	for name, tc := range map[string]struct {
		snapshot        uint64
		intact, damaged string
		refused         bool
	}{
		"low index":                   {first - 1, `"MinIndex":19`, `"MinIndex":10`, false},
		"missing index":               {first - 1, `"MinIndex"`, `"MinIndey"`, false},
		"low index and a lost entry":  {first - 2, `"MinIndex":19`, `"MinIndex":10`, true},
		"high index":                  {first - 1, `"MinIndex":1901`, `"MinIndex":1902`, true},
		"high base within a snapshot": {first, `"BaseIndex":1901`, `"BaseIndex":1902`, true},
	} {
		t.Run(name, func(t *testing.T) {
			f := &Folder{Path: t.TempDir(), Logger: hclog.NewNullLogger()}
			s, err := f.Open()
			succeed(t, err)
			succeed(t, s.Stable.SetUint64([]byte(termKey), 1), takeSnapshot(s, tc.snapshot))
			succeed(t, s.Log.StoreLogs([]*raft.Log{{Index: first, Term: 1}, {Index: first + 1, Term: 1}}))
			succeed(t, s.Save(Identity{ID: "n1", Incarnation: "i", Formed: true}), s.Close())
			before := string(contentOf(t, f))
			after := strings.ReplaceAll(before, tc.intact, tc.damaged)
			if after == before {
				t.Fatalf("raft.db does not contain %s", tc.intact)
			}
			succeed(t, os.WriteFile(f.path(databaseFile), []byte(after), 0o600))
			if tc.refused {
				wantDamage(t, "Open", reopen(f), segmentsDir)
				return
			}
			succeed(t, reopen(f))
			contents, err := f.Read(func(log raft.LogStore) error {
				got, err := log.FirstIndex()
				if got != first {
					t.Errorf("FirstIndex returned %d, want %d", got, first)
				}
				return errors.Join(err, log.GetLog(first, new(raft.Log)), log.GetLog(first+1, new(raft.Log)))
			})
			succeed(t, err, contents.Damage)
		})
	}
}

// The power fails before and after each fsync of a directory, and during and after each write of the
// record. Package segments tests the steps inside a change of the log.
func TestRecord_PowerCutAtAnyStep_NeverRefuses(t *testing.T) {
	withEachLogStore(t, func(t *testing.T, f *Folder, s *Stores) {
		cuts := &powerCuts{StableStore: s.Stable, t: t, folder: f, acknowledged: 9, random: rand.New(rand.NewPCG(1, 2))}
		s.record.stable = cuts
		original := dirsync.Flush
		defer func() { dirsync.Flush = original }()
		dirsync.Flush = cuts.syncDir
		step := func(err error, acknowledged uint64) {
			succeed(t, err)
			cuts.acknowledged = acknowledged
			cuts.cut(cuts.files())
		}
		step(takeSnapshot(s, 5), 9)
		step(s.Log.DeleteRange(1, 5), 9)
		step(takeSnapshot(s, 20), 20) // from a leader
		step(s.Log.DeleteRange(6, 9), 20)
		step(takeSnapshot(s, 30), 30) // from a leader, beside an empty log; the first snapshot is deleted
		step(s.Log.StoreLog(&raft.Log{Index: 31, Term: 1}), 31)
		step(takeSnapshot(s, 31), 31)
		step(s.Log.DeleteRange(31, 31), 31)
		if cuts.records != 4 {
			t.Errorf("the power failed during %d writes of the record, want 4", cuts.records)
		}
	})
}

// powerCuts opens copies of a data directory, as a power failure may leave it.
type powerCuts struct {
	raft.StableStore
	t            *testing.T
	folder       *Folder
	random       *rand.Rand
	acknowledged uint64       // the index up to which every copy must have data
	durable      fstest.MapFS // the files in snapshots/ at the last fsync of that directory
	records      int          // number of writes of the record
}

func (p *powerCuts) syncDir(dir string) error {
	if !strings.HasPrefix(dir, p.folder.Path) {
		return nil // the directory belongs to a copy
	}
	p.cut(p.files())
	if dir == p.folder.path(snapshotsDir) {
		p.durable = p.files()
		maps.DeleteFunc(p.durable, func(name string, file *fstest.MapFile) bool { return !inSnapshots(name, file) })
	}
	return nil
}

func (p *powerCuts) SetUint64(key []byte, value uint64) error {
	p.records++
	before := contentOf(p.t, p.folder)
	err := p.StableStore.SetUint64(key, value)
	files := p.files()
	p.cut(files)
	files[databaseFile].Data = torn(p.random, before, files[databaseFile].Data)
	p.cut(files)
	return err
}

func inSnapshots(name string, _ *fstest.MapFile) bool {
	return strings.HasPrefix(name, snapshotsDir+"/")
}

func (p *powerCuts) files() fstest.MapFS {
	files := fstest.MapFS{}
	succeed(p.t, fs.WalkDir(os.DirFS(p.folder.Path), ".", func(name string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() {
			files[name] = new(fstest.MapFile)
			files[name].Data, err = os.ReadFile(p.folder.path(name))
		}
		return err
	}))
	return files
}

// cut tries the outcomes for the changes of snapshots/ since its last fsync: all of them are kept, none
// is kept, or one file of a deleted snapshot returns.
func (p *powerCuts) cut(files fstest.MapFS) {
	p.restart(files, "all changes")
	undone := maps.Clone(files)
	maps.DeleteFunc(undone, inSnapshots)
	maps.Copy(undone, p.durable)
	p.restart(undone, "no change")
	for name, file := range p.durable {
		if files[name] == nil {
			partly := maps.Clone(files)
			partly[name] = file
			p.restart(partly, "a deleted "+path.Base(name))
		}
	}
}

func (p *powerCuts) restart(files fstest.MapFS, kept string) {
	f := &Folder{Path: p.t.TempDir(), Logger: hclog.NewNullLogger()}
	defer os.RemoveAll(f.Path)
	succeed(p.t, os.CopyFS(f.Path, files))
	s, err := f.Open()
	if err != nil {
		p.t.Fatalf("Open failed after a power cut that followed entry %d and kept %s: %v", p.acknowledged, kept, err)
	}
	succeed(p.t, Recover(s))
	last, err := s.Log.LastIndex()
	newest, snapshotErr := f.checkSnapshots()
	succeed(p.t, err, snapshotErr, s.Close())
	if end := max(last, newest.Index); end < p.acknowledged {
		p.t.Fatalf("the data ends at entry %d after a power cut that kept %s, want at least %d", end, kept, p.acknowledged)
	}
	_, err = f.check() // The next start must also accept what the recovery has left.
	succeed(p.t, err)
}
