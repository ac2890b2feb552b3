package cluster

import (
	"cmp"
	"context"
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
//	1, 3 or 5    1                 no change; this spare replaces the next voter that is removed
//
// In the second row, the majority grows, so the nonvoters must have kept up with the log for a while.
// In the first row, the majority keeps its size, so a voter that is behind is better than none.
//
// The cluster never removes a silent voter by itself, because only an operator knows whether the
// voter is lost permanently.
const (
	maxVoters      = 5
	promotionCheck = 500 * time.Millisecond
	// readyAfter is how long a nonvoter must have kept up with the committed log.
	readyAfter = 3 * time.Second
)

// lead makes the automatic membership changes, such as promotions, until the leadership ends.
func (m *membership) lead(ctx context.Context) {
	for replica.Sleep(ctx, promotionCheck) == nil {
		if c, _ := m.planAutomaticChange(m.node.replica.Servers()); c == nil {
			continue
		}
		attempt, cancel := context.WithTimeout(ctx, 2*changeTimeout)
		_, err := m.change(attempt, m.planAutomaticChange)
		cancel()
		if err != nil && ctx.Err() == nil {
			m.node.log.Warn("cannot change the membership; retrying", "error", err)
		}
	}
}

// planAutomaticChange returns the next automatic membership change, or nil if none is needed.
func (m *membership) planAutomaticChange(servers []raft.Server) (*memberChange, error) {
	n, voters := m.node, replica.VotersOf(servers)
	// A sole voter has no other voter that could accept its move, so it starts Raft first and then
	// commits the move itself.
	if len(voters) == 1 && voters[0].ID == n.replica.RaftID() && string(voters[0].Address) != n.cfg.Address {
		return planMove(servers, voters[0], n.cfg.Address), nil
	}
	ready := slices.DeleteFunc(replica.Without(servers, voters), func(s raft.Server) bool { return !m.isReady(s, len(voters)) })
	behind := func(s raft.Server) uint64 { return n.peers.behind(replica.NodeID(s.ID)) }
	slices.SortStableFunc(ready, func(a, b raft.Server) int { return cmp.Compare(behind(a), behind(b)) })
	wanted := 1 + len(voters)%2
	if len(ready) < wanted || len(voters)+wanted > maxVoters {
		return nil, nil
	}
	voter := ready[0]
	voter.Suffrage = raft.Voter
	return &memberChange{member: voter, needs: ready[:wanted]}, nil
}

// isReady reports whether a nonvoter can be added to that many voters.
func (m *membership) isReady(s raft.Server, voters int) bool {
	c := m.node.peers.contact(replica.NodeID(s.ID))
	if !c.IsReachable() || !m.matches(s.ID, c.Hello) || !c.Hello.Formed {
		return false
	}
	hasKeptUp := !c.CaughtUp.IsZero() && time.Since(c.CaughtUp) >= readyAfter
	return hasKeptUp || voters%2 == 0 && c.WorkTime() < replica.SlowVoter
}

// awaitsVote reports whether this node is a nonvoter whose promotion is due, and would let the cluster
// tolerate the failure that an operator expects it to tolerate.
func (m *membership) awaitsVote() bool {
	servers, me := m.node.replica.Servers(), m.node.replica.RaftID()
	voters := replica.VotersOf(servers)
	if slices.ContainsFunc(voters, func(s raft.Server) bool { return s.ID == me }) {
		return false
	}
	if len(voters) == 1 {
		return slices.ContainsFunc(replica.Without(servers, voters), func(s raft.Server) bool {
			return s.ID != me && m.node.peers.responds(replica.NodeID(s.ID))
		})
	}
	return len(voters)%2 == 0 && len(voters) < maxVoters
}
