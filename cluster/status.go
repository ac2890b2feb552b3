package cluster

import (
	"time"

	"github.com/hashicorp/raft"

	"leasehold/lease"
)

// Role of a node in Raft.
type Role string

// The roles. A node that has not formed or joined a cluster yet is Starting.
const (
	Starting  Role = "starting"
	Follower  Role = "follower"
	Candidate Role = "candidate"
	Leader    Role = "leader"
	Stopped   Role = "stopped"
)

// Status is a node's own view of itself.
type Status struct {
	ID, Address   string
	Role          Role
	Term          uint64
	Leader        Peer
	ClusterID     string
	LifeID        string // changes with each restore; empty while ClusterID is
	LastIndex     uint64 // of the log
	CommitIndex   uint64
	AppliedIndex  uint64 // of the state machine
	SnapshotIndex uint64
	StateHash     uint64 // at AppliedIndex
	LastContact   time.Duration
	Peers         []PeerStatus
	Leases        int // that are not free
	Waiters       int // in all queues
	Registers     int
	Version       string
	Uptime        time.Duration
	Waiting       string // why a starting node is not ready, in a sentence
}

// PeerStatus is how another node looks from here.
type PeerStatus struct {
	Peer
	Reachable bool
	LastHeard time.Duration // since its last answer; -1 if never
}

// Status is this node's own view of itself.
func (n *Node) Status() Status {
	s := Status{
		ID: n.cfg.ID, Address: n.cfg.Address, Role: Starting,
		Leader: n.knownLeader(), LastContact: n.lastContact(), Peers: n.peers.status(),
		Version: n.cfg.Version, Uptime: time.Since(n.opened), Waiting: n.waitingFor(),
	}
	n.machine.View(func(t *lease.Table) {
		s.AppliedIndex, s.StateHash = t.Applied().Index, t.Hash()
		s.Leases, s.Waiters, s.Registers = t.Len(), t.Waiters(), t.Registers()
		s.ClusterID = t.ClusterID()
	})
	s.LifeID = lifeID(n.identity().Founders, s.ClusterID)
	if n.started() {
		s.Role = roleOf(n.raft.State())
		s.Term, s.LastIndex, s.CommitIndex = n.raft.CurrentTerm(), n.raft.LastIndex(), n.raft.CommitIndex()
		s.SnapshotIndex = n.snapshotIndex()
	}
	return s
}

// Applied is the entry that this node's state machine applied last.
func (n *Node) Applied() (e lease.Entry) {
	n.machine.View(func(t *lease.Table) { e = t.Applied() })
	return e
}

func roleOf(s raft.RaftState) Role {
	switch s {
	case raft.Leader:
		return Leader
	case raft.Candidate:
		return Candidate
	case raft.Shutdown:
		return Stopped
	default:
		return Follower
	}
}

func (n *Node) snapshotIndex() uint64 {
	snapshots, err := n.stores.Snapshots.List()
	if err != nil || len(snapshots) == 0 {
		return 0
	}
	return snapshots[0].Index
}
