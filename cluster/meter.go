package cluster

import (
	"time"

	"leasehold/lease"
)

// Meter counts what a node does. It is called while requests wait, and partly on Raft's
// goroutines, so it must be quick.
type Meter interface {
	// Proposed: a command was applied. It was in the queue to Raft for the first time, and in
	// Raft for the second.
	Proposed(queued, committing time.Duration)
	// Written: a write to disk has ended.
	Written(took time.Duration)
	// Led: an entry of a term in which this node leads was applied. Only one node reports each
	// entry, so the sum over all nodes counts it once.
	Led(lease.Result)
	// Stalled: the process was paused for that long, and the lease clock does not count it.
	Stalled(time.Duration)
}

// noMeter counts nothing.
type noMeter struct{}

func (noMeter) Proposed(_, _ time.Duration) {}
func (noMeter) Written(time.Duration)       {}
func (noMeter) Led(lease.Result)            {}
func (noMeter) Stalled(time.Duration)       {}

// Gauges are measurements of a node at one moment.
type Gauges struct {
	Serves                            bool // it leads, and takes requests
	Term                              uint64
	Held, Cooling, Waiters, Registers int
	Applied                           uint64 // the last index that its state machine has applied
	Behind                            uint64 // entries that the leader had a moment ago, and this node has not applied
	Voters, Reachable                 int    // by this node's knowledge, itself among them
	Clients, Nodes                    int    // connections
	DivergedPeers                     int    // members whose state differed from this node's at the latest comparison
	StateBytes, MaxStateBytes         int64  // size of the state, and this node's quota (0 if it has none)
}

// Gauges returns the present measurements.
func (n *Node) Gauges() Gauges {
	g := Gauges{Serves: n.leading.Load().isServing(), MaxStateBytes: n.cfg.MaxStateBytes}
	n.machine.View(func(t *lease.Table) {
		g.Held, g.Cooling, g.Waiters, g.Registers = t.Held(), t.Len()-t.Held(), t.Waiters(), t.Registers()
		g.Applied, g.StateBytes = t.Applied().Index, t.Usage().Bytes
	})
	g.Clients, g.Nodes = n.transport.Connections()
	if !n.started() {
		return g
	}
	g.DivergedPeers = int(n.watchdog.divergence.differing.Load())
	g.Term = n.raft.CurrentTerm()
	// Raft's own entries never reach the state machine.
	if applied := n.raft.AppliedIndex(); isApplied(applied, g.Applied, n.stores.Log) {
		g.Applied = max(g.Applied, applied)
	}
	if leaderHad := n.peers.earlierIndex(n.knownLeader().ID); leaderHad > g.Applied {
		g.Behind = leaderHad - g.Applied
	}
	reachable, voters := n.peers.reachable()
	g.Voters, g.Reachable = voters, len(reachable)
	return g
}
