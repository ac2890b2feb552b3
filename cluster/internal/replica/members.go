package replica

import (
	"slices"
	"strings"

	"github.com/hashicorp/raft"

	"leasehold/cluster/disk"
)

// Peer is the node ID and the address of a node.
type Peer struct{ ID, Address string }

// IncarnationMark separates the node ID from the incarnation in a Raft ID.
//
// A node that has lost its data directory has forgotten votes and entries that the other nodes rely
// on, so it is a different member, even with the same ID and address. Each directory therefore has
// an incarnation, a random number that is chosen when the directory is first used. Raft tells
// members apart only by ID, so the incarnation is part of the Raft ID:
//
//	n2                     an initial member; its incarnation is in Identity.Founders
//	n4~8fdbcd97e1968b4e    a member that has joined, with its incarnation
//
// Users see only the node IDs n2 and n4. A configuration never has two members with the same node
// ID.
const IncarnationMark = "~"

// RaftIDOf returns the ID of a node in Raft's configuration.
func RaftIDOf(id disk.Identity) raft.ServerID {
	if id.JoinedAt == 0 {
		return raft.ServerID(id.ID)
	}
	return JoinedID(id.ID, id.Incarnation)
}

// RaftID returns the ID of this node in Raft's configuration.
func (r *Replica) RaftID() raft.ServerID { return RaftIDOf(r.Identity()) }

// JoinedID returns the Raft ID of a member that has joined.
func JoinedID(id, incarnation string) raft.ServerID {
	return raft.ServerID(id + IncarnationMark + incarnation)
}

// PeerOf returns the node ID and the address of a member.
func PeerOf(id raft.ServerID, address raft.ServerAddress) Peer {
	return Peer{NodeID(id), string(address)}
}

// NodeID returns the node ID of a member, without the incarnation.
func NodeID(id raft.ServerID) string {
	name, _, _ := strings.Cut(string(id), IncarnationMark)
	return name
}

// VotersOf returns a copy of servers without the nonvoters.
func VotersOf(servers []raft.Server) []raft.Server {
	return slices.DeleteFunc(slices.Clone(servers), func(s raft.Server) bool { return s.Suffrage != raft.Voter })
}

// Without returns a copy of servers without the members that are also in others.
func Without(servers, others []raft.Server) []raft.Server {
	return slices.DeleteFunc(slices.Clone(servers), func(s raft.Server) bool {
		return slices.ContainsFunc(others, func(other raft.Server) bool { return other.ID == s.ID })
	})
}

// NodeIDs returns the sorted node IDs, as users see them.
func NodeIDs(servers []raft.Server) []string {
	var all []string
	for _, s := range servers {
		all = append(all, NodeID(s.ID))
	}
	slices.Sort(all)
	return all
}

// MajorityOf returns the size of a majority of the voters among members.
func MajorityOf(members []raft.Server) int {
	voters := 0
	for _, s := range members {
		if s.Suffrage == raft.Voter {
			voters++
		}
	}
	return voters/2 + 1
}
