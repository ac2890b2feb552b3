package trace

import "github.com/hashicorp/raft"

// The keys under which the library saves its term and its vote.
const (
	termKey     = "CurrentTerm"
	voteTermKey = "LastVoteTerm"
	voteKey     = "LastVoteCand"
)

// Log wraps Raft's log so that appends and truncations are recorded.
func (t *Recorder) Log(below raft.LogStore) raft.LogStore {
	t.log = below
	return &logStore{below, t}
}

type logStore struct {
	raft.LogStore
	trace *Recorder
}

func (s *logStore) StoreLog(entry *raft.Log) error { return s.StoreLogs([]*raft.Log{entry}) }

// StoreLogs adds one record for each run of entries that have the same term and kind.
func (s *logStore) StoreLogs(entries []*raft.Log) error {
	if err := s.LogStore.StoreLogs(entries); err != nil {
		return err
	}
	kindOf := s.trace.cfg.Kind
	for len(entries) > 0 {
		first, kind, n := entries[0], kindOf(entries[0]), 1
		for n < len(entries) && entries[n].Term == first.Term && kindOf(entries[n]) == kind {
			n++
		}
		s.trace.add(&Record{Type: Stored, Stored: WriteAppend, LogIndex: first.Index, LogTerm: first.Term, Entries: uint32(n), Kind: kind})
		entries = entries[n:]
	}
	return nil
}

// DeleteRange records the truncation of a suffix. A range that begins with an applied entry is a
// prefix that a snapshot has replaced.
func (s *logStore) DeleteRange(first, last uint64) error {
	if err := s.LogStore.DeleteRange(first, last); err != nil {
		return err
	}
	if r := s.trace.raft.Load(); r != nil && first > r.AppliedIndex() {
		s.trace.add(&Record{Type: Stored, Stored: WriteDelete, LogIndex: first, Entries: uint32(last - first + 1)})
	}
	return nil
}

// Stable wraps the store of Raft's term and vote so that new terms and votes are recorded.
func (t *Recorder) Stable(below raft.StableStore) raft.StableStore {
	return &stableStore{StableStore: below, trace: t}
}

type stableStore struct {
	raft.StableStore
	trace    *Recorder
	voteTerm uint64 // term of the vote that is being cast; only Raft's main goroutine uses it
}

func (s *stableStore) SetUint64(key []byte, value uint64) error {
	if err := s.StableStore.SetUint64(key, value); err != nil {
		return err
	}
	switch string(key) {
	case termKey:
		// The library also saves a term that has not changed, for example when it starts.
		if r := s.trace.raft.Load(); r != nil && value > r.CurrentTerm() {
			s.trace.add(&Record{Type: Stored, Stored: WriteTerm, StoredTerm: value})
		}
	case voteTermKey:
		s.voteTerm = value // The library saves the candidate next, which completes the vote.
	}
	return nil
}

func (s *stableStore) Set(key, value []byte) error {
	if err := s.StableStore.Set(key, value); err != nil {
		return err
	}
	if string(key) == voteKey {
		s.trace.add(&Record{Type: Stored, Stored: WriteVote, StoredTerm: s.voteTerm, Peer: s.trace.nodeAt(value)})
	}
	return nil
}

// Snapshots wraps Raft's snapshot store so that completed snapshots are recorded.
func (t *Recorder) Snapshots(below raft.SnapshotStore) raft.SnapshotStore {
	return &snapshotStore{below, t}
}

type snapshotStore struct {
	raft.SnapshotStore
	trace *Recorder
}

// Create prepares the record of a snapshot. A node's own snapshot covers only applied entries, and it
// accepts a leader's snapshot only if that covers more.
func (s *snapshotStore) Create(v raft.SnapshotVersion, index, term uint64, c raft.Configuration, configIndex uint64, trans raft.Transport) (raft.SnapshotSink, error) {
	sink, err := s.SnapshotStore.Create(v, index, term, c, configIndex, trans)
	if err != nil {
		return nil, err
	}
	record := Record{Type: Stored, Stored: WriteSnapshot, LogIndex: index, LogTerm: term}
	if r := s.trace.raft.Load(); r != nil && index > r.AppliedIndex() {
		_, leader := r.LeaderWithID()
		record.Peer = s.trace.cfg.NodeID(leader)
	}
	return &snapshotSink{SnapshotSink: sink, trace: s.trace, record: record}, nil
}

type snapshotSink struct {
	raft.SnapshotSink
	trace  *Recorder
	record Record
	ended  bool // The library closes a sink that the state machine has already closed.
}

func (s *snapshotSink) Cancel() error {
	s.ended = true
	return s.SnapshotSink.Cancel()
}

func (s *snapshotSink) Close() error {
	err := s.SnapshotSink.Close()
	if err == nil && !s.ended {
		s.trace.add(&s.record)
	}
	s.ended = true
	return err
}
