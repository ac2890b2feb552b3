package main

import (
	"io"

	"github.com/hashicorp/raft"
)

// table is the replicated state machine. It implements [raft.FSM].
//
// Raft calls Apply, Snapshot and Restore one at a time. The methods of server run on other
// goroutines, so you need a mutex if they read the table.
type table struct {
	// TODO (stage grant): add the leases.
}

func newTable() *table {
	return &table{}
}

// Apply executes a committed log entry. Raft calls it on every node, in log order, and again after
// a restart. entry.Data contains the bytes that the leader passed to [raft.Raft.Apply]. On that
// leader, [raft.ApplyFuture.Response] returns the value that you return here.
func (t *table) Apply(entry *raft.Log) any {
	// TODO (stage grant): decode a command, apply it to the leases, and return the result.
	return nil
}

// Snapshot captures the current state. Raft later calls the Persist method of the result on another
// goroutine, while Apply continues to change the table.
func (t *table) Snapshot() (raft.FSMSnapshot, error) {
	// TODO (stage snapshot): return a value of your own type that implements raft.FSMSnapshot.
	return nil, errTODO
}

// Restore replaces the state with a snapshot. r contains the bytes that Persist wrote, on this node
// or on the leader.
func (t *table) Restore(r io.ReadCloser) error {
	// TODO (stage snapshot)
	return errTODO
}
