package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"leasehold/cluster/internal/membership"
	"leasehold/cluster/internal/replica"
	"leasehold/transport"
)

// The leader changes one member at a time, each with its own log entry, so that any majority of the
// old voters overlaps with any majority of the new voters (Raft thesis, section 4.1). Joins, moves,
// promotions and removals all go through changer.change, so all of them pass the same safety
// check, changer.checkMajority. Package membership decides which changes are needed.

// changer commits changes of the members.
type changer struct {
	node     *Node
	changing chan struct{} // semaphore (capacity 1), held by the goroutine that changes the members
}

func newChanger(n *Node) *changer { return &changer{node: n, changing: make(chan struct{}, 1)} }

// beginChange returns nil if this node is the leader and is not stepping down. The change then
// counts as in flight until the caller calls inFlight.leave.
func (n *Node) beginChange(ctx context.Context) error {
	if _, err := n.requireLeader(ctx); err != nil {
		return err
	}
	if !n.proposer.inFlight.enter() {
		return n.transferringError()
	}
	return nil
}

// change repeatedly calls plan with the current members and commits the change that plan returns,
// until plan returns nil. It returns the index of the final configuration.
func (m *changer) change(ctx context.Context, plan func([]raft.Server) (*membership.Change, error)) (uint64, error) {
	n := m.node
	if err := n.beginChange(ctx); err != nil {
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
		if _, err := n.requireLeader(ctx); err != nil { // An earlier change may have transferred leadership.
			return 0, err
		}
		servers, index := n.replica.Committed()
		if !slices.Equal(servers, n.replica.Servers()) { // An earlier caller gave up, and its change is still uncommitted.
			if replica.Sleep(ctx, changePoll) != nil {
				return 0, errChangeInProgress()
			}
			continue
		}
		c, err := plan(servers)
		if err != nil || c == nil {
			return index, err
		}
		if err := m.checkMajority(ctx, servers, c); err != nil {
			return 0, err
		}
		if c.Remove && c.Member.ID == n.replica.RaftID() {
			return 0, m.handOver(ctx)
		}
		if err := m.commit(ctx, c, index); err != nil {
			return 0, err
		}
	}
}

func errChangeInProgress() error {
	return &Unavailable{NoQuorum, "another membership change is in progress"}
}

const changePoll = 10 * time.Millisecond

// checkMajority returns nil if a majority of the voters that exist after the change has just
// confirmed the committed log. A member confirms entries by responding with success to an
// AppendEntries or InstallSnapshot request that covers them.
//
// A configuration takes effect as soon as it is appended. Without such a majority, the cluster
// would stop, and the change could never be undone.
func (m *changer) checkMajority(ctx context.Context, servers []raft.Server, c *membership.Change) error {
	voters := replica.VotersOf(c.ApplyTo(servers))
	if len(voters) == 0 {
		return &Unsafe{fmt.Sprintf("%s is the only voter; to shut down the cluster, stop that node", replica.NodeID(c.Member.ID))}
	}
	majority := len(voters)/2 + 1
	hasMajority := func(silent []raft.Server) bool { return len(voters)-len(silent) >= majority }
	// Changing the number of voters can leave the cluster unable to tolerate another failure, so
	// first wait for all voters. A voter may crash during that wait, so the decision is based on a
	// second wait, which needs only a majority and c.Needs.
	var silent []raft.Server
	if len(voters) != len(replica.VotersOf(servers)) {
		silent = m.awaitConfirmations(ctx, voters, func(silent []raft.Server) bool { return len(silent) == 0 })
	}
	missing := m.trackConfirmations(c.Needs)
	enough := func(silent []raft.Server) bool { return hasMajority(silent) && len(missing()) == 0 }
	if hasMajority(silent) {
		silent = m.awaitConfirmations(ctx, voters, enough)
	}
	if _, err := m.node.requireLeader(ctx); err != nil { // Only a leader receives confirmations.
		return err
	}
	responding := replica.Without(voters, silent)
	switch {
	case ctx.Err() != nil:
		return &Unavailable{NoQuorum, "the voters did not respond before the request ended"}
	case enough(silent):
		return nil
	case hasMajority(silent):
		return &Unsafe{"the change needs these members, which are down or behind: " + strings.Join(replica.NodeIDs(missing()), ", ")}
	}
	return &Unsafe{fmt.Sprintf("after this change, %d of %d voters would respond (%s), but a majority is %d: the cluster would stop, and the change could not be undone. Down or behind: %s",
		len(responding), len(voters), strings.Join(replica.NodeIDs(responding), ", "), majority, strings.Join(replica.NodeIDs(replica.Without(voters, responding)), ", "))}
}

// awaitConfirmations waits for members to confirm every entry that is committed now, in response to
// a request that is sent after this call. It returns the silent members, which have not confirmed,
// as soon as done(silent) is true or the time is up.
func (m *changer) awaitConfirmations(ctx context.Context, members []raft.Server, done func(silent []raft.Server) bool) []raft.Server {
	n := m.node
	ctx, cancel := context.WithTimeout(ctx, max(replica.ReachableFor, 2*n.cfg.HeartbeatTimeout))
	defer cancel()
	begun, committed, me := time.Now(), n.raft.CommitIndex(), n.replica.RaftID()
	silent := slices.Clone(members)
	for {
		silent = slices.DeleteFunc(silent, func(s raft.Server) bool {
			index, sentAt := n.shim.Confirmed(s.ID)
			return s.ID == me || index >= committed && sentAt.After(begun)
		})
		// Only a leader receives confirmations, so a node that has stepped down stops waiting.
		if done(silent) || n.leading.Load() == nil || replica.Sleep(ctx, changePoll) != nil {
			return silent
		}
	}
}

// trackConfirmations returns a function that lists the members that have confirmed no request since
// this call.
func (m *changer) trackConfirmations(members []raft.Server) (missing func() []raft.Server) {
	before := make(map[raft.ServerID]time.Time)
	for _, s := range members {
		_, before[s.ID] = m.node.shim.Confirmed(s.ID)
	}
	return func() []raft.Server {
		return slices.DeleteFunc(slices.Clone(members), func(s raft.Server) bool {
			_, sentAt := m.node.shim.Confirmed(s.ID)
			return sentAt.After(before[s.ID])
		})
	}
}

// commit proposes a change that was planned for the configuration at index. It returns nil if the
// change was committed, and also if the change was skipped because the configuration had changed in
// the meantime.
func (m *changer) commit(ctx context.Context, c *membership.Change, index uint64) error {
	n, s := m.node, c.Member
	if id := replica.NodeID(s.ID); c.Remove {
		n.log.Info("membership change", "removed", id, "address", s.Address)
	} else {
		n.log.Info("membership change", "node", id, "address", s.Address, "as", strings.ToLower(s.Suffrage.String()))
	}
	err := n.shim.Await(ctx, func() raft.Future {
		switch {
		case c.Remove:
			return n.raft.RemoveServer(s.ID, index, enqueueTimeout)
		case s.Suffrage == raft.Voter:
			// The library sends this entry before it counts the new voter, and ignores a confirmation
			// that arrives in between. If the majority needs that confirmation, the entry is committed
			// only with the next write, or by the next leader once this one has stalled (health/stall.go).
			return n.raft.AddVoter(s.ID, s.Address, index, enqueueTimeout)
		}
		return n.raft.AddNonvoter(s.ID, s.Address, index, enqueueTimeout)
	})
	switch {
	case err != nil && errors.Is(err, context.Cause(ctx)):
		return &Unknown{err}
	case err != nil && strings.HasPrefix(err.Error(), "configuration changed since"): // Raft has no error value for this.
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
func (m *changer) handOver(ctx context.Context) error {
	next, err := m.node.Transfer(ctx, "")
	if err != nil {
		return err
	}
	return &HandedOver{&NotLeader{next}}
}

// changeTimeout bounds a change of the members that no client waits for.
const changeTimeout = 5 * time.Second

// handleJoin responds to a request to join or to move.
func (m *changer) handleJoin(ctx context.Context, from transport.Hello) transport.Admission {
	if !m.node.replica.Started() {
		return transport.Admission{}
	}
	ctx, cancel := context.WithTimeout(ctx, changeTimeout)
	defer cancel()
	index, err := m.change(ctx, func(servers []raft.Server) (*membership.Change, error) {
		return m.node.members.PlanAdmission(ctx, servers, from)
	})
	if err == nil {
		return transport.Admission{Index: index}
	}
	var response transport.Admission
	if other, ok := errors.AsType[*NotLeader](err); ok {
		response.Leader = other.Leader.Address
	} else if stale, ok := errors.AsType[*StaleError](err); ok {
		response.RunningAt, response.Waiting = stale.Address, err.Error()
	} else if advice := m.node.members.ExplainTaken(ctx, from); advice != "" {
		response.Waiting = advice // The operator must act, whether or not there is a leader.
	} else {
		response.Waiting = err.Error()
	}
	return response
}

// promotionCheck is how often the leader looks for an automatic change.
const promotionCheck = 500 * time.Millisecond

// lead makes the automatic membership changes, such as promotions, until the leadership ends.
func (m *changer) lead(ctx context.Context) {
	for replica.Sleep(ctx, promotionCheck) == nil {
		if c, _ := m.node.members.PlanAutomaticChange(m.node.replica.Servers()); c == nil {
			continue
		}
		attempt, cancel := context.WithTimeout(ctx, 2*changeTimeout)
		_, err := m.change(attempt, m.node.members.PlanAutomaticChange)
		cancel()
		if err != nil && ctx.Err() == nil {
			m.node.log.Warn("cannot change the membership; retrying", "error", err)
		}
	}
}

// Remove removes a member from the cluster, and returns the index of the configuration without it.
// If the member is this leader, Remove only transfers leadership and returns *HandedOver; the
// client then retries at the new leader.
func (n *Node) Remove(ctx context.Context, id string) (uint64, error) {
	var target raft.ServerID // Once this is set, a new node that joins with the same ID is not removed.
	index, err := n.changer.change(ctx, func(servers []raft.Server) (*membership.Change, error) {
		for _, s := range servers {
			if s.ID == target || target == "" && replica.NodeID(s.ID) == id {
				target = s.ID
				return &membership.Change{Member: s, Remove: true}, nil
			}
		}
		if target == "" {
			return nil, &NoMember{id, replica.NodeIDs(servers)}
		}
		return nil, nil
	})
	if err == nil || target == "" {
		return index, err
	}
	// The leadership or the request may have ended just after the commit. The error would then claim that
	// nothing has happened, so the committed configuration decides.
	servers, index := n.replica.Committed()
	if slices.ContainsFunc(servers, func(s raft.Server) bool { return s.ID == target }) {
		return 0, err
	}
	return index, nil
}

// NoMember reports that no member has the given ID. The request had no effect.
type NoMember struct {
	ID      string
	Members []string
}

func (e *NoMember) Error() string {
	return fmt.Sprintf("%q is not a member; the members are %s", e.ID, strings.Join(e.Members, ", "))
}

// Unsafe reports that a request was refused because it could stop the cluster permanently, or
// cannot succeed. The request had no effect.
type Unsafe struct{ Detail string }

func (e *Unsafe) Error() string { return e.Detail }
