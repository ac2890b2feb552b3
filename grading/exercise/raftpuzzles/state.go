package raftpuzzles

import (
	"fmt"
	"slices"

	"leasehold/httpapi/wire"
)

const nodeCount = 5

// history has the state of the cluster before the first command, and after each command.
type history []state

// state is what the nodes and the clients know while no message is in flight.
type state struct {
	nodes     [nodeCount]node
	committed []uint64     // the terms of the entries that any node has known to be committed
	leases    []wire.Lease // the leases that the committed entries leave
	responses []*exchange  // the requests that have ended, in that order
}

// node is the state of one node. A node that is down keeps the state in which it was last seen.
type node struct {
	id      string
	process string // running, paused or dead
	role    string
	term    uint64
	commit  uint64
	// log has the term of each entry from index 1 on. It includes the entries that a snapshot has replaced.
	log []uint64
}

// The states of a node's process.
const running, paused, dead = "running", "paused", "dead"

// entry identifies a log entry: two entries with the same index and term are equal (section 5.3).
type entry struct {
	index int
	term  uint64
}

func (e entry) String() string { return fmt.Sprintf("entry of term %d at index %d", e.term, e.index) }

// win is an election that a node has won.
type win struct {
	winner node
	before state
}

func (h history) last() state { return h[len(h)-1] }

func (h history) wins() (all []win) {
	for i, s := range h[1:] {
		before := h[i]
		for _, n := range s.nodes {
			earlier := before.node(n.id)
			if n.leads() && (!earlier.leads() || earlier.term != n.term) {
				all = append(all, win{n, before})
			}
		}
	}
	return all
}

// leads reports whether the node believes that it leads. A paused leader does.
func (n node) leads() bool { return n.role == "leader" && n.process != dead }

func (s state) node(id string) node {
	return s.nodes[slices.IndexFunc(s.nodes[:], func(n node) bool { return n.id == id })]
}

// lastIndex returns the last index of the longest log.
func (s state) lastIndex() (last int) {
	for _, n := range s.nodes {
		last = max(last, len(n.log))
	}
	return last
}

// termsAt returns the different terms that the logs have at an index, in rising order.
func (s state) termsAt(index int) (terms []uint64) {
	for _, n := range s.nodes {
		if index <= len(n.log) {
			terms = append(terms, n.log[index-1])
		}
	}
	slices.Sort(terms)
	return slices.Compact(terms)
}

func (s state) nodesWith(e entry) (ids []string) {
	for _, n := range s.nodes {
		if e.index <= len(n.log) && n.log[e.index-1] == e.term {
			ids = append(ids, n.id)
		}
	}
	return ids
}

// table shows the term of each entry in each log. Of long logs, it shows the end.
func (s state) table() []string {
	const columns, layout = 40, "%-5s %-10s %4v %6v |"
	first := max(s.lastIndex()-columns+1, 1)
	header := fmt.Sprintf(layout, "node", "role", "term", "commit")
	for index := first; index <= s.lastIndex(); index++ {
		header += fmt.Sprintf(" %3d", index)
	}
	lines := []string{header + "  (the term of the entry at each index)"}
	for _, n := range s.nodes {
		role := n.role
		if n.process != running {
			role = n.process
		}
		line := fmt.Sprintf(layout, n.id, role, n.term, n.commit)
		for index := first; index <= len(n.log); index++ {
			line += fmt.Sprintf(" %3d", n.log[index-1])
		}
		lines = append(lines, line)
	}
	return lines
}
