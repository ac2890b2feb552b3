package fsm

import (
	"errors"
	"fmt"
	"io"
	"sync"

	"github.com/hashicorp/raft"

	"leasehold/lease"
)

// Machine is the state machine of one node.
type Machine struct {
	cfg Config

	// mu guards table and hashes. Raft's FSM goroutine applies entries, and any goroutine may read.
	mu     sync.RWMutex
	table  *lease.Table
	hashes pastHashes

	events *eventLog

	// snapshotLock is held by Restore, and by a [snapshot] from Persist to Release. It is a channel
	// because the simulated clock of testing/synctest does not advance while a goroutine waits for
	// a mutex.
	snapshotLock chan struct{}
	// restores counts the restored snapshots, so that Persist can detect that its snapshot has been
	// superseded. Raft's FSM goroutine writes the field with snapshotLock held.
	restores int

	// failed is set when Config.Fail is called. Only Raft's FSM goroutine accesses it.
	failed error
}

var _ raft.FSM = (*Machine)(nil)

// Apply implements raft.FSM. It returns a [lease.Result], or an error if this entry or an earlier
// entry could not be decoded.
//
// After such an error the machine applies no more entries, but Raft keeps running until it is shut
// down. Apply must still return: if it ended Raft's FSM goroutine, requests that wait for later
// entries would never get a response.
func (m *Machine) Apply(l *raft.Log) any {
	if m.failed != nil {
		return m.failed
	}
	c, err := DecodeCommand(l.Data)
	if err != nil {
		return m.fail(fmt.Errorf("log entry %d cannot be applied: %w", l.Index, err))
	}
	e := lease.Entry{Index: l.Index, Term: l.Term, At: l.AppendedAt.UnixMilli()}

	m.mu.Lock()
	r := m.table.Apply(e, c)
	m.hashes.add(m.table) // Nodes compare these hashes to detect that their tables differ.
	m.mu.Unlock()

	m.events.add(r)
	if m.cfg.Observe != nil {
		m.cfg.Observe(r)
	}
	return r
}

// fail stops the machine permanently, and returns err.
func (m *Machine) fail(err error) error {
	m.failed = err
	if m.cfg.Fail != nil {
		m.cfg.Fail(err)
	}
	return err
}

// Config contains the callbacks of a [Machine].
type Config struct {
	// Observe, if set, is called with the result of every entry. It runs on Raft's FSM goroutine,
	// so it must return quickly and must not call into Raft.
	Observe func(lease.Result)
	// Restored, if set, is called after a snapshot has replaced the state.
	Restored func()
	// Fail is called once, when an entry cannot be applied or a snapshot has an unknown version. It
	// must stop the node. No later entry or snapshot takes effect.
	Fail func(error)
}

// New returns a machine with an empty state.
func New(cfg Config) *Machine {
	return &Machine{cfg: cfg, table: new(lease.Table), events: newEventLog(), snapshotLock: make(chan struct{}, 1)}
}

// Snapshot implements raft.FSM and takes constant time. It returns an error after Apply has failed,
// because Raft would label the snapshot with the index of an entry that was never applied.
func (m *Machine) Snapshot() (raft.FSMSnapshot, error) {
	if m.failed != nil {
		return nil, m.failed
	}
	return &snapshot{machine: m, state: m.State(), restores: m.restores}, nil
}

// Restore implements raft.FSM. It replaces the state with the snapshot that it reads from in.
//
// A damaged snapshot changes nothing, so the leader can send it again. A snapshot of an unknown version
// stops the machine, like an unknown entry, because this node can never catch up.
func (m *Machine) Restore(in io.ReadCloser) error {
	defer in.Close()
	if m.failed != nil {
		return m.failed
	}
	table, err := ReadSnapshot(in)
	if errors.Is(err, errSnapshotVersion) {
		return m.fail(err)
	}
	if err != nil {
		return err
	}
	m.snapshotLock <- struct{}{}
	m.restores++
	<-m.snapshotLock

	m.mu.Lock()
	m.table = table
	m.hashes.add(table)
	m.mu.Unlock()
	m.events.reset(table.Applied())
	if m.cfg.Restored != nil {
		m.cfg.Restored()
	}
	return nil
}

// View calls f with the table, which f must neither modify nor keep. No entry is applied until f
// returns.
func (m *Machine) View(f func(*lease.Table)) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	f(m.table)
}

// State returns an immutable view of the current state.
func (m *Machine) State() *lease.Snapshot {
	m.mu.Lock() // not RLock: copying a B-tree marks the original as shared, which is a write
	defer m.mu.Unlock()
	return m.table.Snapshot()
}
