package disk

import (
	"errors"
	"io"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// Replay reads the same snapshot and entries that the node would use after a restart, whichever write
// the node was interrupted in.
func TestFolder_Replay_ReadsWhatARestartWouldUse(t *testing.T) {
	for _, tt := range interrupted {
		t.Run(tt.name, func(t *testing.T) {
			path := t.TempDir()
			if err := openWithState(t, path, tt.snapshot, tt.log).Close(); err != nil {
				t.Fatal(err)
			}
			f, snapshots := &Folder{Path: path, Logger: hclog.NewNullLogger()}, 0
			var got, want []uint64
			err := f.Replay(
				func(io.Reader) error { snapshots++; return nil },
				func(l *raft.Log) error { got = append(got, l.Index); return nil })
			if err != nil || snapshots > 1 || (snapshots == 1) != (tt.snapshot.Index > 0) {
				t.Errorf("Replay restored %d snapshots and returned %v, want no error and one snapshot if the directory has any", snapshots, err)
			}
			if tt.want != nil {
				for i := max(tt.want[0], tt.snapshot.Index+1); i <= tt.want[1]; i++ {
					want = append(want, i)
				}
			}
			if !slices.Equal(got, want) {
				t.Errorf("got the entries %v, want %v", got, want)
			}
		})
	}
}

// The snapshot ends at index 3 and the log begins at index 5, so entry 4 is missing.
func TestFolder_Replay_ReportsAMissingEntry(t *testing.T) {
	f := folderWith(t, 3, [2]uint64{5, 9})
	err := f.Replay(func(io.Reader) error { return nil }, func(*raft.Log) error { return nil })
	if err == nil || !strings.Contains(err.Error(), "entry 4") {
		t.Errorf("Replay returned %v, want an error that names entry 4", err)
	}
}

// If Create is interrupted, the directory must not be mistaken for an empty one: both Open and a
// second Create refuse it. After the directory is removed, Create succeeds exactly once.
func TestFolder_Create_Interrupted_LeavesAnUnusableDirectory(t *testing.T) {
	f := &Folder{Path: t.TempDir(), Logger: hclog.NewNullLogger()}
	id, begin := Identity{ID: "n1", Incarnation: "i", Formed: true}, raft.SnapshotMeta{Index: 1 << 50, Term: 7}
	errPowerCut := errors.New("the power fails")
	if err := f.Create(id, begin, func(io.Writer) error { return errPowerCut }); !errors.Is(err, errPowerCut) {
		t.Fatal(err)
	}
	write := func(out io.Writer) error { _, err := io.WriteString(out, "state"); return err }
	if err := f.Create(id, begin, write); err == nil || f.IsFresh() {
		t.Errorf("a second Create returned %v and IsFresh = %v, want an error and false", err, f.IsFresh())
	}
	if s, err := f.Open(); err == nil {
		t.Errorf("Open accepted the incomplete directory, with the identity %+v", s.Identity)
	}

	if err := os.RemoveAll(f.Path); err != nil {
		t.Fatal(err)
	}
	if err := f.Create(id, begin, write); err != nil {
		t.Fatal(err)
	}
	if err := f.Create(id, begin, write); err == nil || !strings.Contains(err.Error(), "already belongs to node n1") {
		t.Errorf("Create on a complete directory returned %v, want an error that names its node", err)
	}
	s, err := f.Open()
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	if kept, err := s.Snapshots.List(); err != nil || len(kept) != 1 || kept[0].Index != begin.Index || kept[0].Term != begin.Term {
		t.Errorf("List returned %+v, %v, want one snapshot with the index and term that were passed to Create", kept, err)
	}
}

func TestFolder_Replay_DoesNotNeedTheIdentity(t *testing.T) {
	withEachLogStore(t, func(t *testing.T, f *Folder, s *Stores) {
		succeed(t, s.Close(), os.Truncate(f.path(identityFile), 0))
		for _, identity := range []string{"empty", "missing"} {
			entries := 0
			err := f.Replay(nil, func(*raft.Log) error { entries++; return nil })
			if err != nil || entries != 9 {
				t.Errorf("node.json is %s: Replay read %d entries and returned %v, want 9 entries", identity, entries, err)
			}
			succeed(t, os.RemoveAll(f.path(identityFile)))
		}
	})
}

func TestFolder_IdentityWithTheOtherFormat_HidesNoEntries(t *testing.T) {
	withEachLogStore(t, func(t *testing.T, f *Folder, s *Stores) {
		wrong := Identity{ID: "n1", Incarnation: "i", Version: versionDatabase}
		if f.Database {
			wrong.Version = versionSegments
		}
		succeed(t, s.Close(), f.saveIdentity(wrong))
		wantDamage(t, "Open", reopen(f), "has entries, but node.json says")
		entries := 0
		if err := f.Replay(nil, func(*raft.Log) error { entries++; return nil }); err != nil || entries != 9 {
			t.Errorf("Replay read %d entries and returned %v, want 9 entries", entries, err)
		}
	})
}

func TestFolder_Replay_RefusesASnapshotThatDoesNotMatchItsMetadata(t *testing.T) {
	f := folderWith(t, 3, [2]uint64{1, 9})
	newest, err := f.newestSnapshot()
	succeed(t, err)
	succeed(t, os.WriteFile(f.path(snapshotsDir+"/"+newest.ID+"/"+stateFile), []byte("other"), 0o600))
	err = f.Replay(func(io.Reader) error { return nil }, func(*raft.Log) error { return nil })
	if err == nil || !strings.Contains(err.Error(), "does not match the checksum") {
		t.Errorf("Replay returned %v, want an error about the checksum", err)
	}
}
