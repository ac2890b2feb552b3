package cluster

import (
	"fmt"
	"slices"
	"strings"

	"github.com/hashicorp/raft"

	"leasehold/transport"
)

// A member is an id and its data folder. A node that has lost its folder has forgotten
// votes and entries that the others count on, so it is another member, whatever its id and
// its address say. Raft tells members apart by their ids alone, so the folder is part of
// them:
//
//	n2                     a first member; its folder stands in Identity.Founders
//	n4~8fdbcd97e1968b4e    one that has joined, with the incarnation of its folder
//
// People read n2 and n4, and no configuration has two members with the same such name.
//
// A node that connects to a member also checks the folder of the one that answers (link.go).
// After a voter has moved, a node with an empty folder may listen at its old address. A candidate
// that does not know of the move would take that node's vote for the voter's, and there could be
// two leaders.
const folderMark = "~"

// raftID is the id of a node in Raft's configuration.
func raftID(id Identity) raft.ServerID {
	if id.JoinedAt == 0 {
		return raft.ServerID(id.ID)
	}
	return joinedID(id.ID, id.Incarnation)
}

func joinedID(id, incarnation string) raft.ServerID {
	return raft.ServerID(id + folderMark + incarnation)
}

// peerOf returns a member by the name that people read.
func peerOf(id raft.ServerID, address raft.ServerAddress) Peer {
	name, _, _ := strings.Cut(string(id), folderMark)
	return Peer{name, string(address)}
}

// memberSince is the index of a configuration in which the node was a member, 0 if it is
// none yet.
func memberSince(id Identity) uint64 {
	if id.JoinedAt == 0 && id.Formed {
		return 1 // a first member: that is the first entry of every log
	}
	return id.JoinedAt
}

// matches reports whether the node that has sent h is that member: by its name and its folder.
func (n *Node) matches(member raft.ServerID, h transport.Hello) bool {
	name, folder, joined := strings.Cut(string(member), folderMark)
	if !joined {
		folder = n.identity().Founders[name]
	}
	return h.ID == name && (h.Incarnation == folder || folder == "")
}

// removedAt returns the index of a committed configuration without the node that has sent h, if
// it was a member before, else 0. A member that was removed never comes back: with an empty
// folder it is another one.
func (n *Node) removedAt(h transport.Hello) uint64 {
	servers, index := n.committed.get()
	if h.MemberSince == 0 || index <= h.MemberSince ||
		slices.ContainsFunc(servers, func(s raft.Server) bool { return n.matches(s.ID, h) }) {
		return 0
	}
	return index
}

// RemovedError: the node is no longer a member of its cluster, and never will be again with
// this data folder.
type RemovedError struct {
	ID    string
	Index uint64 // of the first configuration without it that it has heard of
}

func (e *RemovedError) Error() string {
	return fmt.Sprintf("%s was removed at index %d; to join again, give it an empty folder", e.ID, e.Index)
}

// noteRemoval stops this node if it was removed at an index, which it knows from its own log or
// from the refusal of another member. 0: it was not.
func (n *Node) noteRemoval(index uint64) {
	if index == 0 {
		return
	}
	if n.identity().RemovedAt == 0 {
		if err := n.updateIdentity(func(id *Identity) { id.RemovedAt = index }); err != nil {
			n.log.Error("that this node was removed cannot be saved", "error", err)
		}
	}
	n.fail(&RemovedError{n.cfg.ID, index})
}

// removalIn returns the index at which this node was removed, by the refusal of another one. It
// is 0 if that is a node of another cluster, such as the one from before a restore: an earlier
// version does not compare the founders before it refuses.
func (n *Node) removalIn(refused *transport.RefusedError) uint64 {
	me := n.identity()
	if me.ClusterID != "" && refused.From.ClusterID != me.ClusterID || !shareFounder(me.Founders, refused.From.Founders) {
		return 0
	}
	return refused.RemovedAt
}
