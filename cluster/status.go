package cluster

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"leasehold/fsm"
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
	s.LifeID = lifeID(n.identity.get().Founders, s.ClusterID)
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

// Ready returns nil if this node leads, or if its leader responds and this node has applied the
// entries that the leader had a moment ago.
func (n *Node) Ready() error {
	if err := cmp.Or(n.Err(), n.withdrawal.reason(), n.cfg.TLS.Err()); err != nil {
		return err
	}
	if !n.started() {
		return errors.New(n.waitingFor())
	}
	l, leader := n.leading.Load(), n.knownLeader()
	switch {
	case l.isServing():
		return nil
	case l != nil || leader.ID == n.cfg.ID: // Raft knows before we do
		return errors.New("this node has been elected and is taking over")
	case leader.ID == "":
		return n.noQuorumError()
	case !n.peers.contact(leader.ID).isReachable():
		return fmt.Errorf("the leader, %s, does not respond at %s", leader.ID, leader.Address)
	}
	// A follower cannot tell by itself how far it is behind. So it compares its state with
	// the last index that the leader had a moment ago, which even under load it should have
	// applied by now.
	leaderHad := n.peers.earlierIndex(leader.ID)
	if leaderHad == 0 {
		return fmt.Errorf("this node has not heard yet how far %s, the leader, is", leader.ID)
	}
	if applied := n.Applied().Index; n.raft.AppliedIndex() < leaderHad || !isApplied(leaderHad, applied, n.stores.Log) {
		return fmt.Errorf("this node is catching up: it is at %d, the leader was at %d", applied, leaderHad)
	}
	return nil
}

// isApplied reports whether a state machine whose last entry is applied has all commands of
// the log up to index. Raft's own entries never reach the machine, so the two numbers may
// differ for good.
//
// Raft's AppliedIndex does not answer that: it counts entries that the machine has yet to
// apply, thousands of them after a start with a long log.
func isApplied(index, applied uint64, log raft.LogStore) bool {
	for i := index; i > applied; i-- {
		var e raft.Log
		if err := log.GetLog(i, &e); err != nil {
			return errors.Is(err, raft.ErrLogNotFound) // it is in a snapshot, so the machine had it
		}
		if e.Type == raft.LogCommand {
			return false
		}
	}
	return true
}

// Events returns the events after an index, those of at most limit entries, by this node's
// state machine. All nodes have the same events, but one may be behind another.
func (n *Node) Events(after uint64, limit int) fsm.EventPage { return n.machine.Events(after, limit) }

// Leader is the leader and the term as this node knows them. The leader is zero
// while it knows none.
func (n *Node) Leader() (leader Peer, term uint64) {
	if !n.started() {
		return Peer{}, 0
	}
	return n.knownLeader(), n.raft.CurrentTerm()
}

// Member of the cluster, by the latest configuration in this node's log.
type Member struct {
	Peer
	Suffrage string // "voter", "nonvoter"
}

// MemberStatus is a member as this node sees it.
type MemberStatus struct {
	Member
	Reachable bool
	LastHeard time.Duration // since its last answer, 0 for this node; -1 if never
	// Behind is how many committed entries it lacks, and Waiting why it is no voter. Only
	// the leader knows; elsewhere they are -1 and empty.
	Behind  int64
	Waiting string
}

// Members of the cluster.
type Members struct {
	ClusterID string
	LifeID    string // changes with each restore; empty while ClusterID is
	Leader    Peer
	Voters    int
	Majority  int // of the voters, without which nothing is granted
	Members   []MemberStatus
}

// Members is the latest configuration in this node's log, in the order of the ids.
func (n *Node) Members() Members {
	m := Members{ClusterID: n.clusterID(), Leader: n.knownLeader()}
	m.LifeID = lifeID(n.identity.get().Founders, m.ClusterID)
	leads := n.started() && n.raft.State() == raft.Leader
	servers := n.servers()
	for i, member := range membersOf(servers) {
		s := MemberStatus{Member: member, Behind: -1}
		s.Reachable, s.LastHeard = n.peers.seen(member.ID)
		voter := member.Suffrage == "voter"
		if voter {
			m.Voters++
		}
		if leads && s.Reachable {
			s.Behind = int64(n.peers.behind(member.ID))
		}
		if leads && !voter {
			s.Waiting = n.members.whyNoVoter(servers[i])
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
		m := Member{Peer: peerOf(s.ID, s.Address), Suffrage: "nonvoter"}
		if s.Suffrage == raft.Voter {
			m.Suffrage = "voter"
		}
		members = append(members, m)
	}
	return members
}

// whyNoVoter says what a nonvoter waits for, as far as the leader can tell.
func (m *membership) whyNoVoter(s raft.Server) string {
	n, id := m.node, peerOf(s.ID, s.Address).ID
	behind := n.peers.behind(id)
	next, _ := m.planUpkeep(n.servers())
	switch {
	case !n.peers.answers(id):
		return "does not answer"
	case behind > 0:
		return fmt.Sprintf("is catching up, %d entries behind", behind)
	case !m.isReady(s), next != nil && slices.Contains(next.needs, s):
		return "has caught up, and becomes a voter in a moment if one is needed"
	}
	return "spare: takes the place of the next voter that is removed"
}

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
