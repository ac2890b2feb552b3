package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/hashicorp/raft"
)

// The leader changes the members, one at a time, each with an entry of its own: so a majority
// of the old members and one of the new ones have a node in common.

// memberChange proposes one change to the configuration that stands at an index of the log.
type memberChange func(at uint64) raft.IndexFuture

func (n *Node) addition(s raft.Server) memberChange {
	return func(at uint64) raft.IndexFuture {
		n.log.Info("members change", "node", peerOf(s.ID, s.Address).ID, "address", s.Address, "as", strings.ToLower(s.Suffrage.String()))
		if s.Suffrage == raft.Voter {
			return n.raft.AddVoter(s.ID, s.Address, at, enqueueTimeout)
		}
		return n.raft.AddNonvoter(s.ID, s.Address, at, enqueueTimeout)
	}
}

func (n *Node) removal(s raft.Server) memberChange {
	return func(at uint64) raft.IndexFuture {
		n.log.Info("members change", "removed", peerOf(s.ID, s.Address).ID, "address", s.Address)
		return n.raft.RemoveServer(s.ID, at, enqueueTimeout)
	}
}

// beginChange returns nil if this node leads and does not step down. It counts as a proposal
// until n.proposals.leave is called.
func (n *Node) beginChange(ctx context.Context) error {
	if _, err := n.serve(ctx); err != nil {
		return err
	}
	if !n.proposals.enter() {
		return n.transferring()
	}
	return nil
}

// changeMembers makes one change after the other, until next has none for the members that
// there are then. It returns the index of their configuration.
func (n *Node) changeMembers(ctx context.Context, next func([]raft.Server) (memberChange, error)) (uint64, error) {
	if err := n.beginChange(ctx); err != nil {
		return 0, err
	}
	defer n.proposals.leave()
	select {
	case n.changing <- struct{}{}:
		defer func() { <-n.changing }()
	case <-ctx.Done():
		return 0, &Unavailable{NoQuorum, "another change of the members has not ended yet"}
	}
	if _, err := n.serve(ctx); err != nil { // the change before may have had another node lead
		return 0, err
	}
	for {
		servers, at := n.committed.get()
		change, err := next(servers)
		if err != nil || change == nil {
			return at, err
		}
		if err := n.awaitChange(ctx, func() raft.Future { return change(at) }); err != nil {
			return 0, err
		}
	}
}

// awaitChange returns nil once a change is committed, or was not made because the members
// had changed meanwhile.
func (n *Node) awaitChange(ctx context.Context, change func() raft.Future) error {
	err := n.shim.Await(ctx, change)
	switch {
	case err != nil && errors.Is(err, context.Cause(ctx)):
		return &Unknown{err}
	case err != nil && strings.HasPrefix(err.Error(), "configuration changed since"): // Raft has no type for it
		return nil
	}
	err = classify(err)
	switch {
	case errors.Is(err, raft.ErrLeadershipTransferInProgress):
		return n.transferring()
	case errors.Is(err, errNothing):
		return n.notServingError()
	}
	return err
}

// NoMember: there is no member with that id. Nothing happened.
type NoMember struct {
	ID      string
	Members []string
}

func (e *NoMember) Error() string {
	return fmt.Sprintf("%q is no member; the members are %s", e.ID, strings.Join(e.Members, ", "))
}

// Unsafe: what was asked for could stop the cluster for good, or cannot work. Nothing
// happened.
type Unsafe struct{ Detail string }

func (e *Unsafe) Error() string { return e.Detail }

// Remove takes a member out of the cluster and returns the index of the configuration
// without it. A leader that is to go hands over first, and returns *HandedOver.
func (n *Node) Remove(ctx context.Context, id string) (uint64, error) {
	removed := false
	index, err := n.changeMembers(ctx, func(servers []raft.Server) (memberChange, error) {
		i := slices.IndexFunc(servers, func(s raft.Server) bool { return peerOf(s.ID, s.Address).ID == id })
		switch {
		case i < 0 && removed:
			return nil, nil
		case i < 0:
			return nil, &NoMember{id, names(servers)}
		}
		if err := n.checkRemoval(ctx, servers, i); err != nil {
			return nil, err
		}
		if id == n.cfg.ID {
			return nil, n.transferBeforeRemoval(ctx)
		}
		removed = true
		return n.removal(servers[i]), nil
	})
	return index, err
}

// transferBeforeRemoval hands leadership over and says to whom.
func (n *Node) transferBeforeRemoval(ctx context.Context) error {
	next, err := n.Transfer(ctx, "")
	if err != nil {
		return err
	}
	return &HandedOver{&NotLeader{next}}
}

// checkRemoval: of the voters that are left a majority must answer, or nothing could ever
// be changed again.
func (n *Node) checkRemoval(ctx context.Context, servers []raft.Server, i int) error {
	gone := servers[i]
	if gone.Suffrage != raft.Voter {
		return nil
	}
	answering := n.peers.answering(ctx)
	var answer, silent []string
	for _, s := range servers {
		switch id := peerOf(s.ID, s.Address).ID; {
		case s.Suffrage != raft.Voter || s.ID == gone.ID:
		case slices.Contains(answering, id):
			answer = append(answer, id)
		default:
			silent = append(silent, id)
		}
	}
	left := len(answer) + len(silent)
	majority := left/2 + 1
	switch {
	case left == 0:
		return &Unsafe{fmt.Sprintf("%s is the only voter; to end the cluster, stop it", peerOf(gone.ID, gone.Address).ID)}
	case len(answer) >= majority:
		return nil
	}
	return &Unsafe{fmt.Sprintf("after that %d of %d voters would answer (%s) and a majority is %d: the cluster would stop, and this could not be undone. %s",
		len(answer), left, strings.Join(answer, ", "), majority, areDown(silent))}
}

func areDown(ids []string) string {
	if len(ids) == 1 {
		return "The one that is down is " + ids[0]
	}
	return "Those that are down are " + strings.Join(ids, ", ")
}

func names(servers []raft.Server) []string {
	var all []string
	for _, s := range servers {
		all = append(all, peerOf(s.ID, s.Address).ID)
	}
	slices.Sort(all)
	return all
}
