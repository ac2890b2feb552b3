package fsm

import (
	"fmt"
	"io"
	"sync"

	"github.com/hashicorp/raft"

	"leasehold/lease"
)

// Config of a [Machine].
type Config struct {
	// Observe, if set, is called after every entry, on Raft's FSM goroutine: it must be
	// quick and must not call back into Raft.
	Observe func(lease.Result)
	// Restored, if set, is called when a snapshot has replaced the state.
	Restored func()
	// Fail is called once, on Raft's FSM goroutine, when an entry cannot be applied. It must
	// stop the node; no entry takes effect after it.
	Fail func(error)
}

// Machine is the state machine of one node.
type Machine struct {
	cfg Config

	// mu guards the table: Raft's FSM goroutine writes, everybody reads.
	mu     sync.RWMutex
	table  *lease.Table
	hashes pastHashes

	events *eventLog

	// snapshotLock is held by Restore, and by a [snapshot] from Persist to Release. It is a
	// channel because simulated time stands still while a goroutine waits for a mutex.
	snapshotLock chan struct{}
	restores     int // written on Raft's FSM goroutine, with snapshotLock held

	failed error // of Raft's FSM goroutine alone
}

var _ raft.FSM = (*Machine)(nil)

// New returns a machine with an empty state.
func New(cfg Config) *Machine {
	return &Machine{cfg: cfg, table: new(lease.Table), events: newEventLog(), snapshotLock: make(chan struct{}, 1)}
}

// Apply implements raft.FSM. The response is a lease.Result, or an error if this
// entry, or one before it, could not be read.
//
// After such an entry the machine applies nothing more, while Raft runs until it is shut
// down. If Raft's FSM goroutine ended here, requests that wait for a later entry would never be
// answered.
func (m *Machine) Apply(l *raft.Log) any {
	if m.failed != nil {
		return m.failed
	}
	c, err := DecodeCommand(l.Data)
	if err != nil {
		m.failed = fmt.Errorf("log entry %d cannot be applied: %w", l.Index, err)
		m.cfg.Fail(m.failed)
		return m.failed
	}
	e := lease.Entry{Index: l.Index, Term: l.Term, At: l.AppendedAt.UnixMilli()}

	m.mu.Lock()
	r := m.table.Apply(e, c)
	m.hashes.add(m.table)
	m.mu.Unlock()

	m.events.add(r)
	if m.cfg.Observe != nil {
		m.cfg.Observe(r)
	}
	return r
}

// Snapshot implements raft.FSM in constant time. It fails once the machine has: Raft would
// take the snapshot for the state at a later entry.
func (m *Machine) Snapshot() (raft.FSMSnapshot, error) {
	if m.failed != nil {
		return nil, m.failed
	}
	return &snapshot{machine: m, state: m.State(), restores: m.restores}, nil
}

// Restore implements raft.FSM.
func (m *Machine) Restore(in io.ReadCloser) error {
	defer in.Close()
	if m.failed != nil {
		return m.failed
	}
	table, err := ReadSnapshot(in)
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

// View calls f with the table, which f must neither change nor keep. Entries
// wait until f returns.
func (m *Machine) View(f func(*lease.Table)) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	f(m.table)
}

// State returns an immutable view of the current state.
func (m *Machine) State() *lease.Snapshot {
	m.mu.Lock() // sharing the tree marks it, which is a write
	defer m.mu.Unlock()
	return m.table.Snapshot()
}
