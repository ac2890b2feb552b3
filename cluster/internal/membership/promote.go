package membership

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"leasehold/cluster/internal/replica"
)

// A node that joins is a nonvoter at first: it receives the log, but does not count toward a
// majority. The leader promotes nonvoters in such a way that the number of voters is odd and at most
// five:
//
//	voters now   ready nonvoters   result
//	2 or 4       1                 3 or 5 voters
//	1 or 3       2                 3 or 5 voters; the two are promoted one right after the other
//	3 or 5       1                 no change; the nonvoter replaces the next voter that is removed
//	1            1                 no change; the only voter cannot be removed
//
// In the second row, the majority grows, so the nonvoters must have kept up with the log for a while.
// In the first row, the majority keeps its size, so a voter that is behind is better than none.
//
// The cluster never removes a silent voter by itself, because only an operator knows whether the
// voter is lost permanently.
const (
	maxVoters = 5
	// readyAfter is how long a nonvoter must have kept up with the committed log.
	readyAfter = 3 * time.Second
)

// PlanAutomaticChange returns the next automatic membership change, or nil if none is needed.
func (m *Manager) PlanAutomaticChange(servers []raft.Server) (*Change, error) {
	n, voters := m.node, replica.VotersOf(servers)
	// A sole voter has no other voter that could accept its move, so it starts Raft first and then
	// commits the move itself.
	if len(voters) == 1 && voters[0].ID == n.RaftID() && string(voters[0].Address) != n.Address {
		return planMove(servers, voters[0], n.Address), nil
	}
	ready := slices.DeleteFunc(replica.Without(servers, voters), func(s raft.Server) bool { return !m.isReady(s, len(voters)) })
	behind := func(s raft.Server) uint64 { return m.cfg.Contact(replica.NodeID(s.ID)).Behind }
	slices.SortStableFunc(ready, func(a, b raft.Server) int { return cmp.Compare(behind(a), behind(b)) })
	wanted := 1 + len(voters)%2
	if len(ready) < wanted || len(voters)+wanted > maxVoters {
		return nil, nil
	}
	voter := ready[0]
	voter.Suffrage = raft.Voter
	return &Change{Member: voter, Needs: ready[:wanted]}, nil
}

// isReady reports whether a nonvoter can be added to that many voters.
func (m *Manager) isReady(s raft.Server, voters int) bool {
	c := m.cfg.Contact(replica.NodeID(s.ID))
	if !c.IsReachable() || !m.matches(s.ID, c.Hello) || !c.Hello.Formed {
		return false
	}
	hasKeptUp := !c.CaughtUp.IsZero() && time.Since(c.CaughtUp) >= readyAfter
	return hasKeptUp || voters%2 == 0 && c.WorkTime() < replica.SlowVoter
}

// AwaitsVote reports whether this node is a nonvoter whose promotion is due, and would let the cluster
// tolerate the failure that an operator expects it to tolerate.
func (m *Manager) AwaitsVote() bool {
	servers, me := m.node.Servers(), m.node.RaftID()
	voters := replica.VotersOf(servers)
	if slices.ContainsFunc(voters, func(s raft.Server) bool { return s.ID == me }) {
		return false
	}
	if len(voters) == 1 {
		return slices.ContainsFunc(replica.Without(servers, voters), func(s raft.Server) bool {
			return s.ID != me && m.cfg.Responds(replica.NodeID(s.ID))
		})
	}
	return len(voters)%2 == 0 && len(voters) < maxVoters
}

// planMove returns the change that gives the only voter another address. If a nonvoter has that
// address, move has found it silent. The change then removes the nonvoter instead, and the move comes next.
func planMove(servers []raft.Server, member raft.Server, address string) *Change {
	for _, other := range servers {
		if string(other.Address) == address && other.Suffrage != raft.Voter {
			return &Change{Member: other, Remove: true}
		}
	}
	member.Address = raft.ServerAddress(address)
	return &Change{Member: member}
}

// WhyNotVoter explains, from the leader's point of view, why a nonvoter has not been promoted.
func (m *Manager) WhyNotVoter(s raft.Server) string {
	n, id := m.node, replica.NodeID(s.ID)
	behind, voters := m.cfg.Contact(id).Behind, len(replica.VotersOf(n.Servers()))
	next, _ := m.PlanAutomaticChange(n.Servers())
	switch {
	case !m.cfg.Responds(id):
		return "does not respond"
	case behind > 0:
		return fmt.Sprintf("is catching up, %d entries behind", behind)
	case !m.isReady(s, voters), next != nil && slices.Contains(next.Needs, s):
		return "has caught up, and becomes a voter in a moment if one is needed"
	case voters == 1:
		return "becomes a voter once a third node has joined and caught up"
	case voters > maxVoters:
		return "becomes a voter only when fewer than five voters remain"
	}
	return "replaces the next voter that is removed"
}
