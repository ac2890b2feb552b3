package cluster

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"
)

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
	m.LifeID = lifeID(n.identity().Founders, m.ClusterID)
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
