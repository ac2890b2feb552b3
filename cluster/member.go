package cluster

import (
	"slices"
	"strings"

	"github.com/hashicorp/raft"

	"leasehold/transport"
)

// A member is a node ID together with one data directory. A node that has lost its directory has
// forgotten votes and entries that the others count on, so it is a different member, even with the
// same ID and address. Raft tells members apart by ID alone, so the directory's incarnation is part
// of the Raft ID:
//
//	n2                     an initial member; its incarnation is in Identity.Founders
//	n4~8fdbcd97e1968b4e    a member that has joined, with its incarnation
//
// Users see n2 and n4, and no configuration has two members with the same such name.
const incarnationMark = "~"

// raftID returns the ID of a node in Raft's configuration.
func raftID(id Identity) raft.ServerID {
	if id.JoinedAt == 0 {
		return raft.ServerID(id.ID)
	}
	return joinedID(id.ID, id.Incarnation)
}

func joinedID(id, incarnation string) raft.ServerID {
	return raft.ServerID(id + incarnationMark + incarnation)
}

func hasJoined(id raft.ServerID) bool { return strings.Contains(string(id), incarnationMark) }

// peerOf returns a member under the name that users see.
func peerOf(id raft.ServerID, address raft.ServerAddress) Peer {
	name, _, _ := strings.Cut(string(id), incarnationMark)
	return Peer{name, string(address)}
}

// addressee returns how a dial names a member. Any other node refuses the connection, and so does
// a copy of the member's directory that runs at another address.
func (m *membership) addressee(id raft.ServerID, address string) transport.Member {
	name, incarnation, joined := strings.Cut(string(id), incarnationMark)
	if !joined {
		incarnation = m.node.identity().Founders[name]
	}
	return transport.Member{ID: name, Incarnation: incarnation, Address: address}
}

// matches reports whether the node that sent h has the name and the incarnation of a member.
func (m *membership) matches(id raft.ServerID, h transport.Hello) bool {
	member := m.addressee(id, "")
	return h.ID == member.ID && (h.Incarnation == member.Incarnation || member.Incarnation == "")
}

// memberSince returns the index of a configuration in which the node was a member, or 0 if it is
// not a member yet.
func memberSince(id Identity) uint64 {
	if id.JoinedAt == 0 && id.Formed {
		return 1 // the first entry of every log lists the initial members
	}
	return id.JoinedAt
}

func votersOf(servers []raft.Server) []raft.Server {
	return slices.DeleteFunc(slices.Clone(servers), func(s raft.Server) bool { return s.Suffrage != raft.Voter })
}

// without returns the servers that are not among the others.
func without(servers, others []raft.Server) []raft.Server {
	return slices.DeleteFunc(slices.Clone(servers), func(s raft.Server) bool {
		return slices.ContainsFunc(others, func(other raft.Server) bool { return other.ID == s.ID })
	})
}

// names returns the names that users see, in order.
func names(servers []raft.Server) []string {
	var all []string
	for _, s := range servers {
		all = append(all, peerOf(s.ID, s.Address).ID)
	}
	slices.Sort(all)
	return all
}
