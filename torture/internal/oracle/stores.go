package oracle

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/hashicorp/raft"

	"leasehold/cluster"
)

// The keys under which hashicorp/raft saves the current term, and the term and candidate of its vote.
const (
	TermKey     = "CurrentTerm"
	voteTermKey = "LastVoteTerm"
	voteKey     = "LastVoteCand"
)

// Watch reads what is on a disk that has just been opened, and returns stores that check every
// write. They belong directly above the disk, below any layer that delays or fails writes.
func (p *Process) Watch(s *cluster.Stores) (*cluster.Stores, error) {
	if err := p.load(s); err != nil {
		return nil, fmt.Errorf("read the disk of %s: %w", p.name, err)
	}
	watched := *s
	watched.Log, watched.Stable, watched.Snapshots = logStore{s.Log, p}, stableStore{s.Stable, p}, snapshotStore{s.Snapshots, p}
	watched.Save = func(id cluster.Identity) error {
		err := s.Save(id)
		if err == nil {
			p.checker.mu.Lock()
			defer p.checker.mu.Unlock()
			p.saveIdentity(id)
		}
		return err
	}
	return &watched, nil
}

func (p *Process) load(s *cluster.Stores) error {
	term, _ := s.Stable.GetUint64([]byte(TermKey)) // a store reports a missing key as an error
	snapshots, err := s.Snapshots.List()
	if err != nil {
		return err
	}
	entries, err := ReadLog(s.Log)
	if err != nil {
		return err
	}
	p.checker.mu.Lock()
	defer p.checker.mu.Unlock()
	p.saveIdentity(s.Identity)
	p.term = term
	if p.history == nil {
		return nil
	}
	if len(snapshots) > 0 {
		p.adoptSnapshot(*snapshots[0])
	}
	for _, e := range entries {
		if e.Index == p.snapshot.Index && e.Term != p.snapshot.Term {
			break // the snapshot has replaced this log, and the node is about to delete it
		}
		if e.Index > p.snapshot.Index {
			p.append(e)
		}
	}
	return nil
}

// ReadLog returns all entries of a log.
func ReadLog(log raft.LogStore) ([]*raft.Log, error) {
	first, err := log.FirstIndex()
	last, lastErr := log.LastIndex()
	if err := errors.Join(err, lastErr); err != nil {
		return nil, err
	}
	var entries []*raft.Log
	for i := max(first, 1); i <= last; i++ {
		e := new(raft.Log)
		if err := log.GetLog(i, e); err == nil {
			entries = append(entries, e)
		} else if !errors.Is(err, raft.ErrLogNotFound) {
			return nil, err
		}
	}
	return entries, nil
}

// checked runs the check of a write that has succeeded.
func (p *Process) checked(err error, check func()) error {
	if err == nil {
		p.locked(check)
	}
	return err
}

type logStore struct {
	raft.LogStore
	p *Process
}

func (l logStore) StoreLog(e *raft.Log) error { return l.StoreLogs([]*raft.Log{e}) }

// StoreLogs checks the entries before it writes them. Other goroutines of the node can read and
// send an entry as soon as it is in the store, and a write that fails may have reached the disk.
func (l logStore) StoreLogs(entries []*raft.Log) error {
	l.p.locked(func() {
		for _, e := range entries {
			copied := *e
			l.p.store(&copied)
		}
	})
	return l.LogStore.StoreLogs(entries)
}

func (l logStore) DeleteRange(first, last uint64) error {
	return l.p.checked(l.LogStore.DeleteRange(first, last), func() { l.p.deleteRange(first, last) })
}

type stableStore struct {
	raft.StableStore
	p *Process
}

func (s stableStore) SetUint64(key []byte, value uint64) error {
	return s.p.checked(s.StableStore.SetUint64(key, value), func() {
		if string(key) == TermKey {
			s.p.saveTerm(value)
		}
	})
}

// Set checks that the disk never shows two different votes for the current term. A crash between the
// two would leave a vote that the node has not cast.
func (s stableStore) Set(key, value []byte) error {
	voteTerm, _ := s.GetUint64([]byte(voteTermKey)) // a store reports a missing key as an error
	before, _ := s.Get(key)
	return s.p.checked(s.StableStore.Set(key, value), func() {
		if string(key) == voteKey && voteTerm == s.p.term && len(before) > 0 && !bytes.Equal(before, value) {
			s.p.checker.report(TwoVotes, "%s saves a vote for %s in term %d, in which its disk showed a vote for %s", s.p.name, value, voteTerm, before)
		}
	})
}

type snapshotStore struct {
	raft.SnapshotStore
	p *Process
}

func (s snapshotStore) Create(v raft.SnapshotVersion, index, term uint64, c raft.Configuration, configIndex uint64, t raft.Transport) (raft.SnapshotSink, error) {
	sink, err := s.SnapshotStore.Create(v, index, term, c, configIndex, t)
	if err != nil {
		return nil, err
	}
	meta := raft.SnapshotMeta{Index: index, Term: term, Configuration: c.Clone(), ConfigurationIndex: configIndex}
	return &snapshotSink{SnapshotSink: sink, p: s.p, meta: meta}, nil
}

type snapshotSink struct {
	raft.SnapshotSink
	p     *Process
	meta  raft.SnapshotMeta
	ended bool // it was closed or canceled, so that another Close does nothing
}

func (s *snapshotSink) Cancel() error {
	s.ended = true
	return s.SnapshotSink.Cancel()
}

func (s *snapshotSink) Close() error {
	if s.ended {
		return s.SnapshotSink.Close()
	}
	s.ended = true
	return s.p.checked(s.SnapshotSink.Close(), func() { s.p.saveSnapshot(s.meta) })
}
