package clustertest

import (
	"bytes"
	"fmt"
	"io"
	"sync"

	"github.com/hashicorp/raft"
)

// snapshots is a raft.SnapshotStore in memory. Like a data directory, and unlike
// raft.InmemSnapshotStore, it keeps a snapshot until a later snapshot is complete.
type snapshots struct {
	mu     sync.Mutex // guards the fields below
	begun  int        // number of snapshots created so far
	latest *snapshotSink
}

func (s *snapshots) Create(v raft.SnapshotVersion, index, term uint64, c raft.Configuration, configIndex uint64, _ raft.Transport) (raft.SnapshotSink, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.begun++
	id := fmt.Sprintf("%d-%d-%d", term, index, s.begun)
	return &snapshotSink{store: s, meta: raft.SnapshotMeta{
		Version: v, ID: id, Index: index, Term: term, Configuration: c, ConfigurationIndex: configIndex,
	}}, nil
}

func (s *snapshots) List() ([]*raft.SnapshotMeta, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.latest == nil {
		return nil, nil
	}
	meta := s.latest.meta
	return []*raft.SnapshotMeta{&meta}, nil
}

func (s *snapshots) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.latest == nil || s.latest.meta.ID != id {
		return nil, nil, fmt.Errorf("snapshot %s does not exist", id)
	}
	meta := s.latest.meta
	return &meta, io.NopCloser(bytes.NewReader(s.latest.data)), nil
}

// snapshotSink is one snapshot. It does not change after it has been closed.
type snapshotSink struct {
	store *snapshots
	meta  raft.SnapshotMeta
	data  []byte
	ended bool
}

func (s *snapshotSink) ID() string { return s.meta.ID }

func (s *snapshotSink) Write(p []byte) (int, error) {
	s.data = append(s.data, p...)
	return len(p), nil
}

func (s *snapshotSink) Close() error {
	if s.ended {
		return nil
	}
	s.ended = true
	s.meta.Size = int64(len(s.data))
	s.store.mu.Lock()
	defer s.store.mu.Unlock()
	if old := s.store.latest; old == nil || old.meta.Index <= s.meta.Index {
		s.store.latest = s
	}
	return nil
}

func (s *snapshotSink) Cancel() error {
	s.ended = true
	return nil
}
