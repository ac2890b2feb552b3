package cluster

import (
	"time"

	"github.com/hashicorp/raft"

	"leasehold/cluster/internal/raftfix"
	"leasehold/cluster/internal/replica"
	"leasehold/cluster/internal/trace"
)

// This file connects a node to its trace. Like lab.go, it wraps parts of the node at startup, so
// the rest of the package does not deal with tracing.

// Trace holds the latest Raft messages, role changes and disk writes of a node. Its methods are
// safe for concurrent use.
type Trace struct{ recorder *trace.Recorder }

type (
	// TraceRecord is one observation in a [Trace].
	TraceRecord = trace.Record
	// TracePage is a range of the records of a [Trace].
	TracePage = trace.Page
)

// Trace returns the node's trace, or nil unless Config.Trace is set.
func (n *Node) Trace() *Trace { return n.trace }

// Read returns up to limit records that follow the record with the sequence number after.
func (t *Trace) Read(after uint64, limit int) TracePage { return t.recorder.Read(after, limit) }

// Control records that this node has applied an action, such as "kill", to the process of a node.
// The action began at the given time and has just ended. Control does nothing if t is nil.
func (t *Trace) Control(action, node string, began time.Time, success bool) {
	if t != nil {
		t.recorder.Control(action, node, began, success)
	}
}

// newTrace returns nil unless the configuration asks for a trace.
func newTrace(cfg Config, storedIndex func() uint64) *Trace {
	if !cfg.Trace {
		return nil
	}
	nodeID := func(id raft.ServerID) string { return replica.NodeID(id) }
	return &Trace{trace.New(trace.Config{Self: cfg.ID, NodeID: nodeID, Kind: entryKind, StoredIndex: storedIndex})}
}

// tap returns the observer of the node's Raft messages, or nil if t is nil.
func (t *Trace) tap() raftfix.Tap {
	if t == nil {
		return nil
	}
	return t.recorder
}

// wrapStores returns stores whose writes are recorded, or the given stores if t is nil.
func (t *Trace) wrapStores(log raft.LogStore, stable raft.StableStore, snapshots raft.SnapshotStore) (raft.LogStore, raft.StableStore, raft.SnapshotStore) {
	if t == nil {
		return log, stable, snapshots
	}
	return t.recorder.Log(log), t.recorder.Stable(stable), t.recorder.Snapshots(snapshots)
}
