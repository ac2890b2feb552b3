package disk

import (
	"fmt"
	"runtime"
	"time"

	"github.com/hashicorp/raft"

	"leasehold/cluster/internal/raftfix"
)

// Guarded are the stores of a disk as Raft gets to see them: a write that fails stops the
// node, one that hangs is noticed, and each is done in an order in which a crash does no
// harm.
type Guarded struct {
	*Stores
	writes writes
	node   Node
}

// Node is what a disk tells its node. TermBegins and Voted are called on Raft's main goroutine,
// the others on that of the write.
type Node struct {
	// Fail stops the node: it cannot go on without its disk.
	Fail func(error)
	// TermBegins is called before a new term is saved, Voted after a vote has been, with how long
	// it took to save a term and the vote.
	TermBegins func(term uint64)
	Voted      func(took time.Duration)
	// Written is called after each write with how long it took. It may be nil.
	Written func(time.Duration)
}

// Guard wraps the stores of an open disk.
func Guard(s *Stores, node Node) (*Guarded, error) {
	with := *s
	g := &Guarded{Stores: &with, node: node, writes: writes{written: node.Written}}
	cache := &logCache{LogStore: &logStore{s.Log, g}}
	with.Log, with.Stable = cache, raftfix.StableStore(&stableStore{s.Stable, g}, node.TermBegins, node.Voted)
	with.Save = func(id Identity) error { return g.writes.do(func() error { return s.Save(id) }) }
	return g, nil
}

// stableStore wraps the store of Raft's term and vote. A node that forgets its vote can elect two
// leaders, so Raft panics when it cannot save a term. This store stops the node instead, with a clear
// reason.
type stableStore struct {
	raft.StableStore
	disk *Guarded
}

func (s *stableStore) GetUint64(key []byte) (uint64, error) {
	n, err := number(s.StableStore, string(key))
	return n, s.stopOn(err)
}

func (s *stableStore) SetUint64(key []byte, value uint64) error {
	return s.stopOn(s.disk.writes.do(func() error { return s.StableStore.SetUint64(key, value) }))
}

func (s *stableStore) Set(key, value []byte) error {
	return s.stopOn(s.disk.writes.do(func() error { return s.StableStore.Set(key, value) }))
}

// stopOn stops the node and ends the calling goroutine, which is Raft's, if err is not nil.
func (s *stableStore) stopOn(err error) error {
	if err != nil {
		s.disk.node.Fail(fmt.Errorf("the term and vote of Raft cannot be saved: %w", err))
		runtime.Goexit()
	}
	return nil
}

// logStore wraps the log. A node that could not change its log stops: what the disk
// holds after a failed write is not known for sure, and a leader that stayed would be
// elected, fail and step down again and again.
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

// DeleteRange ends Raft's goroutine after an error. Raft would only log the error, and then
// rely on entries being gone that are still there.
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
	s.disk.node.Fail(fmt.Errorf("the log cannot be written: %w", err))
}
