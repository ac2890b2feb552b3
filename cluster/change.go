package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"
)

// The leader changes one member at a time, each with an entry of its own, so that a majority of
// the old voters and a majority of the new voters have a node in common (Raft thesis, 4.1). Joins,
// moves, promotions and removals all go through membership.change, and so through one gate.

// memberChange adds, updates or removes one member.
type memberChange struct {
	member raft.Server // as it is after the change, unless it is removed
	remove bool
	// needs lists the members that must respond, in addition to a majority of the new voters.
	needs []raft.Server
}

// applyTo returns the members after the change.
func (c *memberChange) applyTo(servers []raft.Server) []raft.Server {
	next := slices.DeleteFunc(slices.Clone(servers), func(s raft.Server) bool { return s.ID == c.member.ID })
	if c.remove {
		return next
	}
	return append(next, c.member)
}

// relocation gives a member another address. A nonvoter at that address is removed first.
func relocation(servers []raft.Server, member raft.Server, address string) *memberChange {
	for _, other := range servers {
		if string(other.Address) == address && other.Suffrage != raft.Voter {
			return &memberChange{member: other, remove: true}
		}
	}
	member.Address = raft.ServerAddress(address)
	return &memberChange{member: member}
}

// beginChange returns nil if this node leads and is not stepping down. The change counts as a
// proposal until n.proposer.inFlight.leave is called.
func (m *membership) beginChange(ctx context.Context) error {
	n := m.node
	if _, err := n.requireLeader(ctx); err != nil {
		return err
	}
	if !n.proposer.inFlight.enter() {
		return n.transferringError()
	}
	return nil
}

// change makes one change after another, until plan has none for the members that exist by then.
// It returns the index of their configuration.
func (m *membership) change(ctx context.Context, plan func([]raft.Server) (*memberChange, error)) (uint64, error) {
	n := m.node
	if err := m.beginChange(ctx); err != nil {
		return 0, err
	}
	defer n.proposer.inFlight.leave()
	select {
	case m.changing <- struct{}{}:
		defer func() { <-m.changing }()
	case <-ctx.Done():
		return 0, errChangeInProgress()
	}
	for {
		if _, err := n.requireLeader(ctx); err != nil { // an earlier change may have transferred leadership
			return 0, err
		}
		servers, index := n.committed.get()
		if !slices.Equal(servers, n.servers()) { // an earlier caller has stopped waiting for its change
			if sleep(ctx, gatePoll) != nil {
				return 0, errChangeInProgress()
			}
			continue
		}
		c, err := plan(servers)
		if err != nil || c == nil {
			return index, err
		}
		if err := m.gate(ctx, servers, c); err != nil {
			return 0, err
		}
		if c.remove && c.member.ID == raftID(n.identity.get()) {
			return 0, m.handOver(ctx)
		}
		if err := m.commit(ctx, c, index); err != nil {
			return 0, err
		}
	}
}

func errChangeInProgress() error {
	return &Unavailable{NoQuorum, "another change of the members has not ended yet"}
}

const gatePoll = 10 * time.Millisecond

// gate returns nil if a majority of the voters after a change has just confirmed that it has the
// committed log. A configuration takes effect when it is appended, so one without such a majority
// would stop the cluster, and could never be undone.
func (m *membership) gate(ctx context.Context, servers []raft.Server, c *memberChange) error {
	voters := votersOf(c.applyTo(servers))
	if len(voters) == 0 {
		return &Unsafe{fmt.Sprintf("%s is the only voter; to end the cluster, stop it", peerOf(c.member.ID, c.member.Address).ID)}
	}
	majority := len(voters)/2 + 1
	asked := slices.Concat(voters, c.needs)
	enough := func(silent []raft.Server) bool {
		return len(without(voters, silent)) >= majority && len(without(c.needs, silent)) == len(c.needs)
	}
	// A change of the voters can use up the last tolerated failure, so it first waits for all of
	// them. Only the second round decides, because a voter may have crashed during that wait.
	var silent []raft.Server
	if len(voters) != len(votersOf(servers)) {
		silent = m.awaitConfirmations(ctx, asked, func(silent []raft.Server) bool { return len(silent) == 0 })
	}
	if enough(silent) {
		silent = m.awaitConfirmations(ctx, asked, enough)
	}
	if _, err := m.node.requireLeader(ctx); err != nil { // only a leader receives confirmations
		return err
	}
	responding := without(voters, silent)
	switch {
	case ctx.Err() != nil:
		return &Unavailable{NoQuorum, "the voters did not respond before the request ended"}
	case enough(silent):
		return nil
	case len(responding) >= majority:
		return &Unsafe{"the change needs these members, which are down or behind: " + strings.Join(names(without(c.needs, without(c.needs, silent))), ", ")}
	}
	return &Unsafe{fmt.Sprintf("after that %d of %d voters would respond (%s) and a majority is %d: the cluster would stop, and this could not be undone. Down or behind: %s",
		len(responding), len(voters), strings.Join(names(responding), ", "), majority, strings.Join(names(without(voters, responding)), ", "))}
}

// awaitConfirmations waits for members to confirm, in response to a request sent after this call,
// every entry that is committed now. It returns those that have not, as soon as done accepts them
// or time is up. A member that is about to move cannot confirm: whatever responds at its old address
// is another process.
func (m *membership) awaitConfirmations(ctx context.Context, members []raft.Server, done func(silent []raft.Server) bool) []raft.Server {
	n := m.node
	ctx, cancel := context.WithTimeout(ctx, max(reachableFor, 2*n.cfg.HeartbeatTimeout))
	defer cancel()
	begun, committed, me := time.Now(), n.raft.CommitIndex(), raftID(n.identity.get())
	silent, present := slices.Clone(members), configuration{servers: n.servers()}
	for {
		silent = slices.DeleteFunc(silent, func(s raft.Server) bool {
			index, sentAt := n.shim.Confirmed(s.ID)
			return s.ID == me || present.addressOf(s.ID) == string(s.Address) && index >= committed && sentAt.After(begun)
		})
		if done(silent) || sleep(ctx, gatePoll) != nil {
			return silent
		}
	}
}

// commit proposes a change to the configuration at an index. It returns nil once the change is
// committed, or was not made because the configuration had changed meanwhile.
func (m *membership) commit(ctx context.Context, c *memberChange, index uint64) error {
	n, s := m.node, c.member
	if id := peerOf(s.ID, s.Address).ID; c.remove {
		n.log.Info("members change", "removed", id, "address", s.Address)
	} else {
		n.log.Info("members change", "node", id, "address", s.Address, "as", strings.ToLower(s.Suffrage.String()))
	}
	err := n.shim.Await(ctx, func() raft.Future {
		switch {
		case c.remove:
			return n.raft.RemoveServer(s.ID, index, enqueueTimeout)
		case s.Suffrage == raft.Voter:
			return n.raft.AddVoter(s.ID, s.Address, index, enqueueTimeout)
		}
		return n.raft.AddNonvoter(s.ID, s.Address, index, enqueueTimeout)
	})
	switch {
	case err != nil && errors.Is(err, context.Cause(ctx)):
		return &Unknown{err}
	case err != nil && strings.HasPrefix(err.Error(), "configuration changed since"): // Raft has no type for it
		return nil
	}
	err = classify(err)
	switch {
	case errors.Is(err, raft.ErrLeadershipTransferInProgress):
		return n.transferringError()
	case errors.Is(err, errNotAppended):
		return n.notServingError()
	}
	return err
}

// handOver transfers leadership, so that the next leader can remove this node.
func (m *membership) handOver(ctx context.Context) error {
	next, err := m.node.Transfer(ctx, "")
	if err != nil {
		return err
	}
	return &HandedOver{&NotLeader{next}}
}

// Remove takes a member out of the cluster, and returns the index of the configuration without
// it. A leader that is to be removed transfers leadership first, and returns *HandedOver.
func (n *Node) Remove(ctx context.Context, id string) (uint64, error) {
	var target raft.ServerID // once it is known, a new node that joins under the same ID is safe
	return n.members.change(ctx, func(servers []raft.Server) (*memberChange, error) {
		for _, s := range servers {
			if s.ID == target || target == "" && peerOf(s.ID, s.Address).ID == id {
				target = s.ID
				return &memberChange{member: s, remove: true}, nil
			}
		}
		if target == "" {
			return nil, &NoMember{id, names(servers)}
		}
		return nil, nil
	})
}

// NoMember reports that no member has the ID. Nothing happened.
type NoMember struct {
	ID      string
	Members []string
}

func (e *NoMember) Error() string {
	return fmt.Sprintf("%q is no member; the members are %s", e.ID, strings.Join(e.Members, ", "))
}

// Unsafe reports that a request could stop the cluster permanently, or cannot work. Nothing
// happened.
type Unsafe struct{ Detail string }

func (e *Unsafe) Error() string { return e.Detail }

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
	if len(voters) == 1 && voters[0].ID == raftID(n.identity.get()) && string(voters[0].Address) != n.cfg.Address {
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
