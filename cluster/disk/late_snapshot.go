package disk

import (
	"errors"
	"io"

	"github.com/hashicorp/raft"
)

// snapshotStore wraps the snapshot store and refuses a delayed InstallSnapshot:
//
//	leader ──► snapshot 100 ─────────────── lies in a paused node, or a jammed link ───┐
//	       ──► snapshot 100, again ──► installed                                       │
//	       ──► entries 101 to 105 ───► confirmed: the leader may count on them         │
//	                                   snapshot 100 comes ◄────────────────────────────┘
//
// Entries that follow a snapshot are to be retained (section 7 of the Raft paper). But
// Raft here would forget them (v1.8.0), so that an entry could be lost that a majority
// had, and a reader would see the node's state go back in time.
type snapshotStore struct {
	raft.SnapshotStore
	log *logStore
}

var errLateSnapshot = errors.New("this node has all that is in the snapshot, and what follows it")

func (s *snapshotStore) Create(v raft.SnapshotVersion, index, term uint64, c raft.Configuration, configIndex uint64, trans raft.Transport) (raft.SnapshotSink, error) {
	sink, err := s.SnapshotStore.Create(v, index, term, c, configIndex, trans)
	if err != nil {
		return nil, err
	}
	return &snapshotSink{sink, s, index, term}, nil
}

// isLate reports whether this node has a newer snapshot, or its log has the last entry of this one
// or goes on from it. If it has this snapshot and an empty log, the leader may have sent it again
// because the answer was lost, and may install it.
//
// The log may be compacted meanwhile, so it is read first: what is gone from it is in a snapshot
// by then.
func (s *snapshotStore) isLate(index, term uint64) (bool, error) {
	var last raft.Log
	switch err := s.log.GetLog(index, &last); {
	case err == nil && last.Term == term:
		return true, nil
	case err != nil && !errors.Is(err, raft.ErrLogNotFound):
		return false, err
	}
	end, err := s.log.LastIndex()
	if err != nil {
		return false, err
	}
	kept, err := s.List() // newest first
	if err != nil || len(kept) == 0 {
		return false, err
	}
	return kept[0].Index > index || kept[0].Index == index && end >= index, nil
}

// snapshotSink tells a snapshot from the leader, which Raft copies from a reader, from
// one of this node's own state, which writes itself. Raft copies on the goroutine that also
// appends to the log, so no entry can come between the check and the installation.
type snapshotSink struct {
	raft.SnapshotSink
	store       *snapshotStore
	index, term uint64
}

// ReadFrom implements io.ReaderFrom, by which io.Copy copies.
func (s *snapshotSink) ReadFrom(in io.Reader) (int64, error) {
	late, err := s.store.isLate(s.index, s.term)
	if err != nil {
		return 0, err
	}
	if late {
		return 0, errLateSnapshot
	}
	return io.Copy(s.SnapshotSink, in)
}
