package cluster

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"leasehold/cluster/internal/membership"
	"leasehold/cluster/internal/replica"
	"leasehold/fsm"
	"leasehold/lease"
)

// Role is the role of a node in Raft.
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
	LifeID        string // changes with each restore; empty if ClusterID is empty
	LastIndex     uint64 // last index in the log on disk
	CommitIndex   uint64
	AppliedIndex  uint64 // last index that the state machine has applied
	SnapshotIndex uint64
	StateHash     uint64        // hash of the state at AppliedIndex
	LastContact   time.Duration // time since contact with a leader; 0 on the leader, -1 if there was none
	Peers         []PeerStatus
	Leases        int // leases that are held or in a lock delay
	Waiters       int // waiters in the queues of all leases
	Registers     int
	Version       string
	Uptime        time.Duration
	Waiting       string // why a starting node is not ready yet

	HeartbeatTimeout time.Duration // as configured
	Level            int           // the level that this node supports; see level.go
	StateLevel       int           // the level that the state needs
}

// PeerStatus is this node's view of another node.
type PeerStatus struct {
	Peer
	Reachable bool
	LastHeard time.Duration // time since the peer's last response; -1 if it has never responded
}

// Status returns this node's own view of itself.
func (n *Node) Status() Status {
	s := Status{
		ID: n.cfg.ID, Address: n.cfg.Address, Role: Starting,
		Leader: n.knownLeader(), LastContact: n.lastContact(), Peers: n.peers.status(),
		Version: n.cfg.Version, Uptime: time.Since(n.opened), Waiting: n.replica.WaitingFor(),
		HeartbeatTimeout: n.cfg.HeartbeatTimeout, Level: n.level(),
	}
	n.machine.View(func(t *lease.Table) {
		s.AppliedIndex, s.StateHash = t.Applied().Index, t.Hash()
		s.Leases, s.Waiters, s.Registers = t.Len(), t.Waiters(), t.Registers()
		s.ClusterID, s.StateLevel = t.ClusterID(), t.Level()
	})
	s.LifeID = membership.LifeID(n.replica.Identity().Founders, s.ClusterID)
	if n.replica.Started() {
		s.Role = roleOf(n.raft.State())
		s.Term, s.LastIndex, s.CommitIndex = n.raft.CurrentTerm(), n.shim.StoredIndex(), n.raft.CommitIndex()
		s.SnapshotIndex = n.replica.SnapshotIndex()
	}
	return s
}

// Applied returns the last entry that this node's state machine has applied.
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

// Ready returns nil if this node is a leader that serves requests, or a follower that can reach its
// leader and has caught up with it. A nonvoter also waits for a promotion that is due.
func (n *Node) Ready() error {
	if err := cmp.Or(n.Err(), n.health.Withdrawn(), n.cfg.TLS.Err()); err != nil {
		return err
	}
	if !n.replica.Started() {
		return errors.New(n.replica.WaitingFor())
	}
	l, leader := n.leading.Load(), n.knownLeader()
	switch {
	case l.isServing():
		return nil
	case l != nil || leader.ID == n.cfg.ID: // Raft may be the leader before the leadership exists.
		return errors.New("this node has been elected and is taking over")
	case leader.ID == "":
		return n.noQuorumError()
	case !n.peers.contact(leader.ID).IsReachable():
		if err := n.noQuorumError(); err.Reason == NoQuorum {
			return errors.New(err.Detail)
		}
		return fmt.Errorf("this node follows %s, which does not respond at %s", leader.ID, leader.Address)
	}
	// A follower cannot tell by itself how far behind it is. So it uses the last index that the
	// leader reported one probe ago. Even under load, a follower should have applied that index by
	// now.
	leaderIndex := n.peers.earlierIndex(leader.ID)
	if leaderIndex == 0 {
		return fmt.Errorf("this node has not yet learned the last log index of the leader, %s", leader.ID)
	}
	if applied := n.Applied().Index; n.raft.AppliedIndex() < leaderIndex || !isApplied(leaderIndex, applied, n.replica.Stores.Log) {
		return whyBehind(leaderIndex, n.shim.StoredIndex(), n.raft.CommitIndex(), applied)
	}
	if n.members.AwaitsVote() { // An operator who waits for readiness must not stop the next node yet.
		return errors.New("this node is waiting to become a voter")
	}
	return nil
}

// whyBehind names the step that a follower lacks for the entry at leaderIndex: storing it, learning
// that it is committed, or applying it.
func whyBehind(leaderIndex, stored, committed, applied uint64) error {
	switch {
	case stored < leaderIndex:
		return fmt.Errorf("this node is behind: its log ends at index %d, and the leader was at index %d", stored, leaderIndex)
	case committed < leaderIndex:
		return fmt.Errorf("this node stores entry %d, but does not know it to be committed", leaderIndex)
	}
	return fmt.Errorf("this node is catching up: it has applied index %d, and the leader was at index %d", applied, leaderIndex)
}

// isApplied reports whether the state machine has applied all commands up to index. The parameter
// applied is the index of the last command that it has applied. Raft's own entries never reach the
// state machine, so applied may stay below index permanently.
//
// Raft's AppliedIndex cannot be used for this, because it includes entries that are still queued
// for the state machine. After a restart with a long log, there are thousands of those.
func isApplied(index, applied uint64, log raft.LogStore) bool {
	for i := index; i > applied; i-- {
		var e raft.Log
		if err := log.GetLog(i, &e); err != nil {
			return errors.Is(err, raft.ErrLogNotFound) // An entry that was compacted has been applied.
		}
		if e.Type == raft.LogCommand {
			return false
		}
	}
	return true
}

// Events returns the events of at most limit entries after the given index. All nodes produce the
// same events, but one node may be behind another.
func (n *Node) Events(after uint64, limit int) fsm.EventPage { return n.machine.Events(after, limit) }

// Leader returns the leader and the term that this node knows. If it knows no leader, the Peer is
// zero.
func (n *Node) Leader() (leader Peer, term uint64) {
	if !n.replica.Started() {
		return Peer{}, 0
	}
	return n.knownLeader(), n.raft.CurrentTerm()
}

// Member is a member of the cluster, according to the latest configuration in this node's log.
type Member struct {
	Peer
	Suffrage string // "voter" or "nonvoter"
}

// MemberStatus is a member as this node sees it.
type MemberStatus struct {
	Member
	Reachable bool
	LastHeard time.Duration // time since the last response; 0 for this node, -1 if there was none
	// Behind is the number of committed entries that the member lacks. Waiting says why a nonvoter
	// has not been promoted yet, or why a reachable voter does not help to commit entries. Only the
	// leader knows these values; on other nodes they are -1 and "".
	Behind  int64
	Waiting string
	Level   int // the level that the member supports (level.go); 0 if it has never responded
}

// Members describes the membership of the cluster.
type Members struct {
	ClusterID string
	LifeID    string // changes with each restore; empty if ClusterID is empty
	Leader    Peer
	Voters    int
	Majority  int // number of voters that form a quorum
	Members   []MemberStatus
}

// Members returns the latest configuration in this node's log, sorted by node ID.
func (n *Node) Members() Members {
	m := Members{ClusterID: n.clusterID(), Leader: n.knownLeader()}
	m.LifeID = membership.LifeID(n.replica.Identity().Founders, m.ClusterID)
	leads := n.replica.Started() && n.raft.State() == raft.Leader
	servers := n.replica.Servers()
	for i, member := range membersOf(servers) {
		s := MemberStatus{Member: member, Behind: -1}
		s.Reachable, s.LastHeard = n.peers.lastHeard(member.ID)
		if member.ID == n.cfg.ID {
			s.Level = n.level()
		} else {
			s.Level = n.peers.contact(member.ID).Hello.Level
		}
		voter := member.Suffrage == "voter"
		if voter {
			m.Voters++
		}
		if leads && s.Reachable {
			s.Behind = int64(n.peers.behind(member.ID))
		}
		if stuck := n.peers.stuckFor(member.ID); leads && stuck > 0 {
			s.Waiting = fmt.Sprintf("is stuck: it has stored no new entry for %v; check its disk and its network link", stuck.Round(time.Second))
		} else if leads && !voter {
			s.Waiting = n.members.WhyNotVoter(servers[i])
		}
		m.Members = append(m.Members, s)
	}
	slices.SortFunc(m.Members, func(a, b MemberStatus) int { return strings.Compare(a.ID, b.ID) })
	if m.Voters > 0 {
		m.Majority = m.Voters/2 + 1
	}
	return m
}

func membersOf(servers []raft.Server) []Member {
	members := make([]Member, 0, len(servers))
	for _, s := range servers {
		m := Member{Peer: Peer(replica.PeerOf(s.ID, s.Address)), Suffrage: "nonvoter"}
		if s.Suffrage == raft.Voter {
			m.Suffrage = "voter"
		}
		members = append(members, m)
	}
	return members
}

// Meter receives measurements from a node. Its methods must return quickly, because requests and
// Raft's goroutines wait for them.
type Meter interface {
	// Proposed reports that a command was applied. queued is the time that it spent in the
	// proposer's queue, and committing is the time that it spent in Raft.
	Proposed(queued, committing time.Duration)
	// Written reports the duration of one write to disk.
	Written(took time.Duration)
	// Led reports that an entry was applied in a term in which this node is the leader. Only one
	// node reports each entry, so a sum over all nodes counts the entry once.
	Led(lease.Result)
	// Stalled reports that the whole process was paused, and for how long. The lease clock does not
	// count that time.
	Stalled(time.Duration)
}

// noMeter discards all measurements.
type noMeter struct{}

func (noMeter) Proposed(_, _ time.Duration) {}
func (noMeter) Written(time.Duration)       {}
func (noMeter) Led(lease.Result)            {}
func (noMeter) Stalled(time.Duration)       {}

// Gauges are measurements of a node at one moment.
type Gauges struct {
	Serves                            bool // whether the node is the leader and serves requests
	Term                              uint64
	Held, Cooling, Waiters, Registers int    // Cooling is the number of leases in a lock delay
	Applied                           uint64 // last index that the state machine has applied
	Behind                            uint64 // entries that the leader had one probe ago and this node has not applied
	Voters, Reachable                 int    // number of voters, and how many this node reaches, including itself
	Stuck                             int    // reachable voters that have stopped catching up; only the leader knows them
	Clients, Nodes                    int    // open connections from clients and from other nodes
	DivergedPeers                     int    // members whose state differed from this node's at the latest comparison
	StateBytes, MaxStateBytes         int64  // size of the state, and this node's quota (0 if it has none)
	RefusedHandshakes                 uint64 // TLS handshakes that were refused because of overload, since the start
}

// Gauges returns the current measurements.
func (n *Node) Gauges() Gauges {
	g := Gauges{Serves: n.leading.Load().isServing(), MaxStateBytes: n.cfg.MaxStateBytes}
	n.machine.View(func(t *lease.Table) {
		g.Held, g.Cooling, g.Waiters, g.Registers = t.Held(), t.Cooling(), t.Waiters(), t.Registers()
		g.Applied, g.StateBytes = t.Applied().Index, t.Usage().Bytes
	})
	g.Clients, g.Nodes = n.replica.Transport.Connections()
	g.RefusedHandshakes = n.replica.Transport.RefusedHandshakes()
	if !n.replica.Started() {
		return g
	}
	g.DivergedPeers = n.health.DivergedPeers()
	g.Term = n.raft.CurrentTerm()
	// Raft's own entries never reach the state machine.
	if applied := n.raft.AppliedIndex(); isApplied(applied, g.Applied, n.replica.Stores.Log) {
		g.Applied = max(g.Applied, applied)
	}
	if leaderIndex := n.peers.earlierIndex(n.knownLeader().ID); leaderIndex > g.Applied {
		g.Behind = leaderIndex - g.Applied
	}
	reachable, voters := n.peers.reachable()
	g.Voters, g.Reachable = voters, len(reachable)
	for _, id := range reachable {
		if n.peers.stuckFor(id) > 0 {
			g.Stuck++
		}
	}
	return g
}
