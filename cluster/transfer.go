package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"leasehold/cluster/internal/raftfix"
	"leasehold/cluster/internal/replica"
)

// A leadership transfer (Raft thesis, section 3.10) starts when an operator requests it, when the
// leader shuts down gracefully, or when the leader is removed from the cluster. It has three steps.
// The leader refuses writes only after a successor has shown that it is working, so the confirmation
// in step 1 must come after the transfer was requested:
//
//	step                                                   writes     if it fails
//	1  wait until a voter confirms the committed entries   accepted   nothing has changed
//	2  wait until that voter confirms the last entry       refused    nothing has changed
//	3  Raft tells that voter to start an election          refused    the voter may still win
//
// No grant expires from step 2 until shortly after the transfer ends (expiry.Keeper.HoldExpiries).
// The leader prefers a successor that reaches a majority without it.
// If step 3 fails, it is not retried with another voter: the first voter may be a candidate with a
// slow disk, and a second candidate would depose it. Only one transfer runs at a time.

const (
	// maxLag is how many entries a successor may lack when a transfer is requested.
	maxLag = 2 * maxBatch
	// transferStepTimeout bounds the waits for a voter in steps 1 and 2. Raft bounds step 3 by
	// two election timeouts.
	transferStepTimeout = time.Second
)

// Transfer makes the voter with the given ID the leader, and returns that voter. If id is empty, it
// chooses the first suitable voter that confirms the log. A transfer to the leader changes nothing.
func (n *Node) Transfer(ctx context.Context, id string) (Peer, error) {
	ctx, cancel := withResponseTimeout(ctx)
	defer cancel()
	if err := n.beginChange(ctx); err != nil {
		return Peer{}, err
	}
	defer n.proposer.inFlight.leave()
	if id == n.cfg.ID {
		return Peer{n.cfg.ID, n.cfg.Address}, nil
	}
	l := n.leading.Load()
	if l == nil {
		return Peer{}, n.notServingError()
	}
	err := l.transfer(ctx, id)
	if unknown, ok := errors.AsType[*Unknown](err); ok {
		return n.leaderAfterTransfer(ctx, id, unknown.Cause)
	} else if err != nil {
		return Peer{}, err
	}
	return n.leaderAfterTransfer(ctx, id, nil)
}

// leaderAfterTransfer waits until another leader is known, even if step 3 has failed with err. Raft
// gives up after an election timeout, but the successor may be a candidate with a slow disk at that
// point. If the client were told that the transfer had no effect, it would retry, and leadership
// would move a second time.
func (n *Node) leaderAfterTransfer(ctx context.Context, id string, err error) (Peer, error) {
	for {
		now := n.nextLeader(ctx)
		next, known := errors.AsType[*NotLeader](now)
		switch {
		case known && id != "" && next.Leader.ID != id:
			return Peer{}, next // Another node won. The client retries the transfer there.
		case known:
			return next.Leader, nil
		case ctx.Err() != nil:
			return Peer{}, &Unknown{cmp.Or(err, now)}
		}
	}
}

// transfer runs the three steps. The error is an *Unknown if step 3 has failed.
func (l *leadership) transfer(ctx context.Context, id string) error {
	n := l.node
	if n.cfg.Manual { // The library ends a failed transfer with its election timer, which never fires there.
		return &Unsafe{n.cfg.ID + " cannot transfer its leadership in manual mode; time out the node that should lead instead"}
	}
	if !l.inTransfer.CompareAndSwap(false, true) {
		return n.transferringError()
	}
	defer l.inTransfer.Store(false)
	next, err := successors{l}.choose(ctx, id)
	if err != nil {
		return err
	}

	defer l.keeper.HoldExpiries()()
	defer n.proposer.inFlight.pause()()
	// A proposal without a command ends after all writes that were accepted earlier. The time that
	// they take does not count against the successor.
	barrier := &proposal{term: l.term}
	n.proposer.propose(ctx, barrier)
	select {
	case <-barrier.done:
	case <-ctx.Done():
		return &Unsafe{n.cfg.ID + " could not commit its pending writes in time; retry when the cluster is less busy"}
	}
	catchUp, cancel := context.WithTimeout(ctx, transferStepTimeout)
	defer cancel()
	switch err := n.shim.Transfer(catchUp, next, n.replica.Failed()); {
	case err == nil:
		return nil
	case !errors.Is(err, raftfix.ErrNotCaughtUp):
		return &Unknown{err}
	case l.ctx.Err() != nil:
		return n.notServingError()
	}
	return &Unsafe{replica.NodeID(next.ID) + " did not confirm the last entries in time; retry when the cluster is less busy"}
}

// successors finds the voters that can take over from a leadership.
type successors struct{ *leadership }

// choose is step 1. It waits for the voter with the given ID, or for any voter if id is empty.
func (s successors) choose(ctx context.Context, id string) (raft.Server, error) {
	candidates, err := s.candidates(id)
	if err != nil {
		return raft.Server{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, transferStepTimeout)
	defer cancel()
	defer context.AfterFunc(s.ctx, cancel)()
	isEligible := func(c raft.Server) bool {
		return s.obstacle(c) == "" && (s.isIndependent(c) || s.acceptsDependent(candidates))
	}
	next, confirmed := s.node.shim.AwaitConfirmation(ctx, candidates, isEligible)
	switch {
	case confirmed:
		return next, nil
	case s.ctx.Err() != nil:
		return raft.Server{}, s.node.notServingError()
	case id == "":
		return raft.Server{}, &Unavailable{NoQuorum, "no other voter has confirmed the latest entries and reaches a majority"}
	}
	return raft.Server{}, s.refuse(id, "has not confirmed the latest entries")
}

// isIndependent reports whether a voter reaches a majority without this leader.
func (s successors) isIndependent(voter raft.Server) bool {
	return s.isMajorityWithout(s.node.peers.contact(replica.NodeID(voter.ID)).Hello.Unreachable)
}

// isMajorityWithout reports whether the voters form a majority without this leader and the given nodes.
func (s successors) isMajorityWithout(ids []string) bool {
	servers := s.node.replica.Servers()
	rest := slices.DeleteFunc(replica.VotersOf(servers), func(v raft.Server) bool {
		id := replica.NodeID(v.ID)
		return id == s.node.cfg.ID || slices.Contains(ids, id)
	})
	return len(rest) >= replica.MajorityOf(servers)
}

// acceptsDependent reports whether the successor may be a voter that needs this node for a majority.
// Such a voter wins with this node's vote, and appends an entry. If this node then stops, the voter
// cannot commit, and its newer log prevents the election of the others. So a leader that is stopping
// rather transfers to nobody, unless the other voters lack a majority anyway.
func (s successors) acceptsDependent(candidates []raft.Server) bool {
	if slices.ContainsFunc(candidates, func(c raft.Server) bool { return s.obstacle(c) == "" && s.isIndependent(c) }) {
		return false
	}
	return !s.node.proposer.inFlight.isStopped() || !s.isMajorityWithout(s.node.health.Unreachable())
}

// candidates returns the voter with the given ID, or all other voters if id is empty.
func (s successors) candidates(id string) ([]raft.Server, error) {
	servers, self := s.node.replica.Servers(), s.node.cfg.ID
	if id == "" {
		voters := slices.DeleteFunc(slices.Clone(servers), func(c raft.Server) bool {
			return c.Suffrage != raft.Voter || replica.NodeID(c.ID) == self
		})
		if len(voters) == 0 {
			return nil, &Unsafe{self + " is the only voter; no other node can lead now"}
		}
		return voters, nil
	}
	i := slices.IndexFunc(servers, func(c raft.Server) bool { return replica.NodeID(c.ID) == id })
	if i < 0 {
		return nil, &NoMember{id, replica.NodeIDs(servers)}
	}
	if why := s.obstacle(servers[i]); why != "" {
		return nil, s.refuse(id, why)
	}
	return servers[i : i+1], nil
}

// obstacle returns why, according to the probes, a member cannot become the leader, or "" if it
// can. The text completes a sentence that starts with the member's ID.
func (s successors) obstacle(member raft.Server) string {
	contact := s.node.peers.contact(replica.NodeID(member.ID))
	switch {
	case member.Suffrage != raft.Voter:
		return "is not a voter"
	case !contact.IsReachable():
		return "does not respond"
	case contact.Behind > maxLag:
		return fmt.Sprintf("is %d entries behind", contact.Behind)
	}
	return ""
}

// refuse returns the error for a member that cannot become the leader. The error lists the members
// that could.
func (s successors) refuse(id, why string) error {
	var able []string
	for _, c := range s.node.replica.Servers() {
		if other := replica.NodeID(c.ID); other != id && other != s.node.cfg.ID && s.obstacle(c) == "" {
			able = append(able, other)
		}
	}
	others := "no other node can lead now"
	if len(able) > 0 {
		others = "nodes that could lead: " + strings.Join(able, ", ")
	}
	return &Unsafe{fmt.Sprintf("%s %s; %s", id, why, others)}
}
