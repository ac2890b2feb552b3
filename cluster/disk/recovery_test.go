package disk

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// interrupted lists the combinations of log and snapshot that a crash can leave on disk.
var interrupted = []struct {
	name     string
	snapshot raft.SnapshotMeta
	log      []raft.Log // the entries on disk
	want     []uint64   // first and last index that remain after recovery, or nil if none remain
}{
	{"no snapshot", raft.SnapshotMeta{}, noopEntries(1, 9, 1), []uint64{1, 9}},
	{"snapshot in the middle of the log", raft.SnapshotMeta{Index: 5, Term: 1}, noopEntries(2, 9, 1), []uint64{2, 9}},
	{"snapshot at the end of the log", raft.SnapshotMeta{Index: 9, Term: 1}, noopEntries(2, 9, 1), []uint64{2, 9}},
	{"log begins right after the snapshot", raft.SnapshotMeta{Index: 5, Term: 1}, noopEntries(6, 9, 1), []uint64{6, 9}},
	{"snapshot newer than the log", raft.SnapshotMeta{Index: 20, Term: 2}, noopEntries(1, 9, 1), nil},
	{"snapshot conflicts with the log", raft.SnapshotMeta{Index: 5, Term: 2}, noopEntries(1, 9, 1), nil},
	{"snapshot covers a gap", raft.SnapshotMeta{Index: 20, Term: 2}, append(noopEntries(1, 9, 1), noopEntries(21, 25, 2)...), []uint64{21, 25}},
	{"snapshot covers a gap and later entries", raft.SnapshotMeta{Index: 23, Term: 2}, append(noopEntries(1, 9, 1), noopEntries(21, 25, 2)...), []uint64{21, 25}},
}

// Recover keeps only the entries that are contiguous with the newest snapshot. The other entries were
// replaced by a snapshot from a leader, and some of them may never have been committed.
func TestRecover_DropsWhatASnapshotHasReplaced(t *testing.T) {
	for _, tt := range interrupted {
		t.Run(tt.name, func(t *testing.T) {
			s := openWithState(t, t.TempDir(), tt.snapshot, tt.log)
			defer s.Close()
			if err := Recover(s); err != nil {
				t.Fatal(err)
			}
			var got []uint64
			for i := range uint64(40) {
				if s.Log.GetLog(i, new(raft.Log)) == nil {
					got = append(got, i)
				}
			}
			if len(got) > 0 {
				got = []uint64{got[0], got[len(got)-1]}
			}
			if !slices.Equal(got, tt.want) {
				t.Errorf("the first and last remaining indexes are %v, want %v", got, tt.want)
			}
		})
	}
}

func openWithState(t *testing.T, path string, snapshot raft.SnapshotMeta, log []raft.Log) *Stores {
	t.Helper()
	s, err := (&Folder{Path: path, Logger: hclog.NewNullLogger(), Database: true}).Open()
	if err != nil {
		t.Fatal(err)
	}
	for _, l := range log {
		err = errors.Join(err, s.Log.StoreLog(&l))
	}
	if snapshot.Index > 0 {
		_, transport := raft.NewInmemTransport("h:1")
		sink, createErr := s.Snapshots.Create(1, snapshot.Index, snapshot.Term, raft.Configuration{}, 1, transport)
		err = errors.Join(err, createErr, sink.Close())
	}
	if err := errors.Join(err, s.Save(Identity{ID: "n1", Incarnation: "i"})); err != nil {
		t.Fatal(err)
	}
	return s
}

func noopEntries(first, last, term uint64) (all []raft.Log) {
	for i := first; i <= last; i++ {
		all = append(all, raft.Log{Index: i, Term: term, Type: raft.LogNoop})
	}
	return all
}

// If the stored vote has a newer term than the stored current term, Recover advances the current term.
// Otherwise the node could vote twice in the newer term.
func TestRecover_AdoptsTheTermOfTheVote(t *testing.T) {
	f := folderWith(t, 0, [2]uint64{1, 3})
	for range 2 {
		s, err := f.Open()
		if err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(s.Stable.SetUint64([]byte(voteTermKey), 7), Recover(s)); err != nil {
			t.Fatal(err)
		}
		if term, err := s.Stable.GetUint64([]byte(termKey)); term != 7 {
			t.Errorf("the term after Recover is %d, %v, want 7", term, err)
		}
		s.Close()
	}
}

// crashingStable simulates a crash: it fails every write after a given number of writes.
type crashingStable struct {
	raft.StableStore
	left int // number of writes that still succeed
}

var errDied = errors.New("the process has ended")

func (s *crashingStable) dies() error {
	if s.left--; s.left < 0 {
		return errDied
	}
	return nil
}

func (s *crashingStable) Set(key, value []byte) error {
	if err := s.dies(); err != nil {
		return err
	}
	return s.StableStore.Set(key, value)
}

func (s *crashingStable) SetUint64(key []byte, value uint64) error {
	if err := s.dies(); err != nil {
		return err
	}
	return s.StableStore.SetUint64(key, value)
}

// A vote is saved atomically, whichever write the process crashes at. If the new term were saved with
// the old candidate, the node would confirm a vote that it never cast.
func TestStableStore_Vote_AllOrNothing(t *testing.T) {
	for writes := range 4 {
		t.Run(fmt.Sprint(writes, " writes"), func(t *testing.T) {
			disk := raft.NewInmemStore()
			vote := func(s raft.StableStore, term uint64, candidate string) {
				ended := make(chan struct{})
				go func() { // stands for Raft's goroutine, which ends at the first failed write
					defer close(ended)
					s.SetUint64([]byte(termKey), term)
					s.SetUint64([]byte(voteTermKey), term)
					s.Set([]byte(voteKey), []byte(candidate))
				}()
				<-ended
			}
			guarded := func(s raft.StableStore) raft.StableStore {
				g, err := Guard(&Stores{Log: disk, Stable: s}, Node{Fail: func(error) {}, TermBegins: func(uint64) {}, Voted: func(time.Duration) {}})
				if err != nil {
					t.Fatal(err)
				}
				return g.Stable
			}
			vote(guarded(disk), 4, "old")
			vote(guarded(&crashingStable{disk, writes}), 5, "new")

			term, _ := disk.GetUint64([]byte(voteTermKey))
			candidate, _ := disk.Get([]byte(voteKey))
			if term == 5 && string(candidate) != "new" || writes == 3 && term != 5 {
				t.Errorf("after a crash that allowed %d writes, the vote is for %q in term %d, want the whole old or new vote (the new one after 3 writes)", writes, candidate, term)
			}
		})
	}
}
