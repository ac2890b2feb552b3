package cluster

import (
	"context"
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

// A node that joins is a nonvoter at first: it receives the log, and no majority needs it. The
// leader promotes nonvoters that are ready, so that the number of voters is odd, up to five:
//
//	voters    ready    becomes
//	2, 4      1        3, 5
//	1, 3      2        3, 5     one right after the other
//	1, 3, 5   1        a spare: it replaces the next voter that is removed
//
// The cluster never removes a silent voter by itself, because only an operator knows whether the
// voter is lost permanently.
const (
	maxVoters      = 5
	promotionCheck = 500 * time.Millisecond
	// readyAfter is how long a nonvoter must have kept up with the committed log.
	readyAfter = 3 * time.Second
)

// lead makes the changes that no request asks for, until the leadership ends.
func (m *membership) lead(ctx context.Context) {
	for sleep(ctx, promotionCheck) == nil {
		if c, _ := m.planUpkeep(m.node.servers()); c == nil {
			continue
		}
		attempt, cancel := context.WithTimeout(ctx, 2*changeTimeout)
		_, err := m.change(attempt, m.planUpkeep)
		cancel()
		if err != nil && ctx.Err() == nil {
			m.node.log.Warn("cannot change the members, retrying", "error", err)
		}
	}
}

// planUpkeep returns the change that the members need next, or nil.
func (m *membership) planUpkeep(servers []raft.Server) (*memberChange, error) {
	n, voters := m.node, votersOf(servers)
	// The only voter has no other voter to agree to its move, so it starts first and moves itself.
	if len(voters) == 1 && voters[0].ID == raftID(n.identity()) && string(voters[0].Address) != n.cfg.Address {
		return relocation(servers, voters[0], n.cfg.Address), nil
	}
	ready := slices.DeleteFunc(without(servers, voters), func(s raft.Server) bool { return !m.isReady(s) })
	wanted := 1 + len(voters)%2
	if len(ready) < wanted || len(voters)+wanted > maxVoters {
		return nil, nil
	}
	voter := ready[0]
	voter.Suffrage = raft.Voter
	return &memberChange{member: voter, needs: ready[:wanted]}, nil
}

// isReady reports whether a nonvoter can become a voter.
func (m *membership) isReady(s raft.Server) bool {
	c := m.node.peers.contact(peerOf(s.ID, s.Address).ID)
	return c.isReachable() && m.matches(s.ID, c.hello) && c.hello.Formed && !c.caughtUp.IsZero() && time.Since(c.caughtUp) >= readyAfter
}
