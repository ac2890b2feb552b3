package disk

import (
	"fmt"
	"runtime"
	"time"

	"github.com/hashicorp/raft"

	"leasehold/cluster/internal/raftfix"
)

// Guarded wraps the stores of a disk for use by Raft. It stops the node when a write fails, and
// detects writes that hang. It also orders the writes that save a vote, so that a crash between
// them is harmless (raftfix.StableStore).
type Guarded struct {
	*Stores
	writes writeTracker
	node   Node
}

// Node holds the callbacks through which a [Guarded] disk notifies its node. TermBegins and Voted
// run on Raft's main goroutine. The other callbacks run on the goroutine that performs the write.
type Node struct {
	// Fail stops the node, which cannot continue without its disk.
	Fail func(error)
	// TermBegins is called before a new term is saved. Voted is called after a vote has been saved,
	// with the time that it took to save the term and the vote.
	TermBegins func(term uint64)
	Voted      func(took time.Duration)
	// Written is called after each write with the duration of the write. It may be nil.
	Written func(time.Duration)
}

// Guard wraps the stores of an open disk.
func Guard(s *Stores, node Node) (*Guarded, error) {
	with := *s
	g := &Guarded{Stores: &with, node: node, writes: writeTracker{written: node.Written}}
	cache := &logCache{LogStore: &logStore{s.Log, g}}
	stable := &stableStore{s.Stable, g, "Raft's term and vote"}
	with.Log, with.Stable = cache, raftfix.StableStore(stable, node.TermBegins, node.Voted)
	with.Save = func(id Identity) error { return g.writes.do(func() error { return s.Save(id) }) }
	if s.record != nil {
		s.record.stable = &stableStore{s.record.stable, g, "the index of a snapshot"}
	}
	return g, nil
}

// logStore wraps the log and stops the node when a write fails. The content of the disk is
// uncertain after a failed write. Also, a node that kept running could be elected, fail to write
// and step down, again and again.
type logStore struct {
	raft.LogStore
	disk *Guarded
}

func (s *logStore) StoreLog(l *raft.Log) error { return s.StoreLogs([]*raft.Log{l}) }

func (s *logStore) StoreLogs(logs []*raft.Log) error {
	err := s.disk.writes.do(func() error { return s.LogStore.StoreLogs(logs) })
	if err != nil {
		s.fail(err)
	}
	return err
}

// DeleteRange terminates the calling Raft goroutine after an error. Raft would only log the error,
// and then assume that the entries are gone although they still exist.
func (s *logStore) DeleteRange(first, last uint64) error {
	err := deleteInSteps(s.LogStore, first, last, func(first, last uint64) error {
		return s.disk.writes.do(func() error { return s.LogStore.DeleteRange(first, last) })
	})
	if err != nil {
		s.fail(err)
		runtime.Goexit()
	}
	return nil
}

func (s *logStore) fail(err error) {
	s.disk.node.Fail(fmt.Errorf("write the log: %w", err))
}

// stableStore wraps the store of Raft's term and vote. A node that forgets its vote can help to
// elect two leaders in one term, so hashicorp/raft panics when it cannot save a term. This store
// stops the node instead, with a clear error.
type stableStore struct {
	raft.StableStore
	disk    *Guarded
	content string // what is saved through this store, for error messages
}

func (s *stableStore) GetUint64(key []byte) (uint64, error) {
	n, err := readUint64(s.StableStore, string(key))
	return n, s.stopOn(err)
}

func (s *stableStore) SetUint64(key []byte, value uint64) error {
	return s.stopOn(s.disk.writes.do(func() error { return s.StableStore.SetUint64(key, value) }))
}

func (s *stableStore) Set(key, value []byte) error {
	return s.stopOn(s.disk.writes.do(func() error { return s.StableStore.Set(key, value) }))
}

// stopOn does nothing if err is nil. Otherwise it stops the node and terminates the calling
// goroutine, which belongs to Raft.
func (s *stableStore) stopOn(err error) error {
	if err != nil {
		s.disk.node.Fail(fmt.Errorf("save %s: %w", s.content, err))
		runtime.Goexit()
	}
	return nil
}
