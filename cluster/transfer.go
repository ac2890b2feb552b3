package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/hashicorp/raft"
)

// maxLag is how many entries a node may lack that is to lead. The leader sends them before
// it steps down, which must not take it an election timeout.
const maxLag = 2 * maxBatch

// Transfer has another voter lead, and returns it: that one, or if id is empty the one that
// has most of the log. To ask for the one that leads already changes nothing.
func (n *Node) Transfer(ctx context.Context, id string) (Peer, error) {
	ctx, cancel := withAnswerTimeout(ctx)
	defer cancel()
	if err := n.beginChange(ctx); err != nil {
		return Peer{}, err
	}
	defer n.proposals.leave()
	if id == n.cfg.ID {
		return Peer{n.cfg.ID, n.cfg.Address}, nil
	}
	var err error
	if id == "" {
		if !slices.ContainsFunc(n.servers(), func(s raft.Server) bool { return s.Suffrage == raft.Voter && s.ID != raftID(n.identity()) }) {
			return Peer{}, &Unsafe{n.cfg.ID + " is the only voter; no other node can lead now"}
		}
		err = n.transferLeadership(ctx)
	} else {
		next, unable := n.checkSuccessor(id)
		if unable != nil {
			return Peer{}, unable
		}
		err = n.transferTo(next)
	}
	if _, notBegun := errors.AsType[*Unavailable](err); notBegun {
		return Peer{}, err
	}
	return n.leaderAfterTransfer(ctx, id, err)
}

// leaderAfterTransfer returns who leads after a transfer, of which Raft has said err. Raft gives it up after
// an election timeout and leads on, but the other node may be a candidate by then, whose disk is
// slow. So the answer waits until a leader is known: a client that was told that nothing has
// happened would ask again, and leadership would go one node further.
func (n *Node) leaderAfterTransfer(ctx context.Context, id string, err error) (Peer, error) {
	for {
		now := n.nextLeader(ctx)
		next, known := errors.AsType[*NotLeader](now)
		switch {
		case known && id != "" && next.Leader.ID != id:
			return Peer{}, next // which can still have that one lead
		case known:
			return next.Leader, nil
		case ctx.Err() != nil:
			return Peer{}, &Unknown{cmp.Or(err, now)}
		}
	}
}

// checkSuccessor returns the voter with that id if it can lead.
func (n *Node) checkSuccessor(id string) (raft.Server, error) {
	servers := n.servers()
	i := slices.IndexFunc(servers, func(s raft.Server) bool { return peerOf(s.ID, s.Address).ID == id })
	if i < 0 {
		return raft.Server{}, &NoMember{id, names(servers)}
	}
	why := n.cannotLead(servers[i])
	if why == "" {
		return servers[i], nil
	}
	var able []string
	for _, s := range servers {
		if other := peerOf(s.ID, s.Address).ID; other != n.cfg.ID && n.cannotLead(s) == "" {
			able = append(able, other)
		}
	}
	others := "no other node can lead now"
	if len(able) > 0 {
		others = "who could lead: " + strings.Join(able, ", ")
	}
	return raft.Server{}, &Unsafe{fmt.Sprintf("%s %s; %s", id, why, others)}
}

// cannotLead says why a member cannot, in the words that follow its name.
func (n *Node) cannotLead(s raft.Server) string {
	id := peerOf(s.ID, s.Address).ID
	behind := n.peers.behind(id)
	switch {
	case s.Suffrage != raft.Voter:
		return "is no voter"
	case !n.peers.answers(id):
		return "does not answer"
	case behind > maxLag:
		return fmt.Sprintf("is %d entries behind", behind)
	}
	return ""
}
