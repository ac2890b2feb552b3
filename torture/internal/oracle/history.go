package oracle

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/hashicorp/raft"
)

// Member is a node ID together with the incarnation of its data directory.
type Member struct {
	ID          string `json:"id"`
	Incarnation string `json:"incarnation"`
}

// Server is a member's place in a configuration.
type Server struct {
	Member
	Address string
	Voter   bool
}

// Configuration lists the members of a cluster.
type Configuration []Server

// Find returns the place of a member.
func (c Configuration) Find(m Member) (Server, bool) {
	for _, s := range c {
		if s.Member == m {
			return s, true
		}
	}
	return Server{}, false
}

// Margin returns how many of the voters that count could fail without the loss of the majority.
// It is negative if they are not a majority.
func (c Configuration) Margin(counts func(Server) bool) int {
	counted := 0
	for _, s := range c {
		if s.Voter && counts(s) {
			counted++
		}
	}
	return counted - c.Voters()/2 - 1
}

// Voters returns the number of voters.
func (c Configuration) Voters() (n int) {
	for _, s := range c {
		if s.Voter {
			n++
		}
	}
	return n
}

func (c Configuration) hasMajority(members []Member) bool {
	return c.Margin(func(s Server) bool { return slices.Contains(members, s.Member) }) >= 0
}

// String returns the members as ID@address, with nonvoters in parentheses.
func (c Configuration) String() string {
	parts := make([]string, len(c))
	for i, s := range c {
		if parts[i] = s.ID + "@" + s.Address; !s.Voter {
			parts[i] = "(" + parts[i] + ")"
		}
	}
	return "[" + strings.Join(parts, " ") + "]"
}

// Position identifies an entry.
type Position struct{ Index, Term uint64 }

func (p Position) String() string { return fmt.Sprintf("entry %d of term %d", p.Index, p.Term) }

// AtLeast reports whether a log that ends at p is at least as up to date as one that ends at other.
func (p Position) AtLeast(other Position) bool {
	return p.Term > other.Term || p.Term == other.Term && p.Index >= other.Index
}

// history is everything that has happened in one cluster. A node that starts on an empty directory
// can form a second cluster, whose terms and indexes mean nothing in the first.
type history struct {
	founders map[string]string // incarnations of the initial members, by ID

	leaders map[uint64]*Process // by term
	votes   map[ballot]*Process // the candidate that each vote went to
	entries map[Position]*entry // all that were ever stored, committed or not
	commits map[uint64]commit   // by index
	highest uint64              // the highest index in commits
	configs []uint64            // the indexes of committed configurations
	servers Configuration       // the latest committed configuration
	hashes  map[uint64]uint64   // of the state, by index
	tokens  map[string]uint64   // acknowledged, by lease
	latest  Grant               // the acknowledged grant with the highest token
}

// ballot is the one vote that a data directory has in a term. A copy of a directory has the same
// Member, so the address is part of the key.
type ballot struct {
	voter   Member
	address string
	term    uint64
}

type entry struct {
	first        Stored
	previousTerm uint64 // of the entry before it; 0 if unknown
	holders      []Member
}

type commit struct {
	term uint64 // of the entry
	by   uint64 // the entry was committed in this term or an earlier one
}

// historyOf returns the history of the cluster with these initial members.
func (c *Checker) historyOf(founders map[string]string) *history {
	for _, h := range c.histories {
		if maps.Equal(h.founders, founders) {
			return h
		}
	}
	h := &history{
		founders: maps.Clone(founders), leaders: map[uint64]*Process{}, votes: map[ballot]*Process{}, entries: map[Position]*entry{},
		commits: map[uint64]commit{}, hashes: map[uint64]uint64{}, tokens: map[string]uint64{},
	}
	c.histories = append(c.histories, h)
	return h
}

// configuration translates a configuration of Raft. The Raft ID of a member that has joined is
// ID~incarnation, and that of an initial member is its ID alone.
func (h *history) configuration(c raft.Configuration) Configuration {
	servers := make(Configuration, len(c.Servers))
	for i, s := range c.Servers {
		id, incarnation, joined := strings.Cut(string(s.ID), "~")
		if !joined {
			incarnation = h.founders[id]
		}
		servers[i] = Server{Member{id, incarnation}, string(s.Address), s.Suffrage == raft.Voter}
	}
	return servers
}
