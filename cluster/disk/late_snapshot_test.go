package disk

import (
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/hashicorp/raft"
)

// The node may complete a snapshot of its own and compact its log between any two reads of the
// check. A late snapshot is refused all the same.
func TestSnapshotStore_LateSnapshot_DuringCompaction(t *testing.T) {
	for _, installed := range []bool{false, true} { // the same snapshot, before
		for moment := 1; moment <= 3; moment++ {
			s, reads := newWatchedStores(t, 20), 0
			if installed {
				s.compact(t, 10)
			}
			s.afterRead = func() {
				if reads++; reads == moment {
					s.compact(t, 20)
				}
			}
			if err := s.receive(10); !errors.Is(err, errLateSnapshot) {
				t.Errorf("installed before: %v, compacted after read %d: got %v", installed, moment, err)
			}
		}
	}
}

// An entry that cannot be read is not taken for one that is missing.
func TestSnapshotStore_LateSnapshot_ReadFails(t *testing.T) {
	s := newWatchedStores(t, 20)
	if err := s.receive(30); err != nil {
		t.Errorf("a snapshot beyond the log: got %v", err)
	}
	s.readErr = errors.New("input/output error")
	if err := s.receive(10); !errors.Is(err, s.readErr) {
		t.Errorf("got %v", err)
	}
}

// watchedStores are a log and snapshots in memory that call afterRead after each read.
type watchedStores struct {
	raft.LogStore
	raft.SnapshotStore
	afterRead func()
	readErr   error // of every entry
}

func newWatchedStores(t *testing.T, entries uint64) *watchedStores {
	s := &watchedStores{LogStore: raft.NewInmemStore(), SnapshotStore: raft.NewInmemSnapshotStore(), afterRead: func() {}}
	for i := range entries {
		if err := s.StoreLog(&raft.Log{Index: i + 1, Term: 1}); err != nil {
			t.Fatal(err)
		}
	}
	return s
}

// compact replaces the log up to an index by a snapshot.
func (s *watchedStores) compact(t *testing.T, index uint64) {
	own, err := s.Create(1, index, 1, raft.Configuration{}, 1, nil)
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(own.Close(), s.DeleteRange(1, index)); err != nil {
		t.Fatal(err)
	}
}

// receive copies a snapshot from the leader as Raft does, and discards it.
func (s *watchedStores) receive(index uint64) error {
	sink := &snapshotSink{&raft.DiscardSnapshotSink{}, &snapshotStore{s, &logStore{LogStore: s}}, index, 1}
	_, err := io.CopyN(sink, strings.NewReader("state"), 5)
	return err
}

func (s *watchedStores) GetLog(index uint64, l *raft.Log) error {
	defer s.afterRead()
	if s.readErr != nil {
		return s.readErr
	}
	return s.LogStore.GetLog(index, l)
}

func (s *watchedStores) LastIndex() (uint64, error) {
	defer s.afterRead()
	return s.LogStore.LastIndex()
}

func (s *watchedStores) List() ([]*raft.SnapshotMeta, error) {
	defer s.afterRead()
	return s.SnapshotStore.List()
}
