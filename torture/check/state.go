package check

import (
	"fmt"

	"leasehold/lease"
	"leasehold/torture/history"
)

// checkSameState checks P1: all nodes have the same entry and the same state hash at each index.
func checkSameState(r *run, f *finding) {
	f.unit = "comparisons of nodes"
	for _, pair := range r.log.Conflicts {
		a, b := pair[0], pair[1]
		f.violated(Violation{What: fmt.Sprintf("%s and %s have different entries at index %d", a.Node, b.Node, a.Index)}.withEntries(a, b))
	}
	f.checked += len(r.h.Entries) - len(r.log.Entries)
	type seen struct {
		node string
		hash history.Hash
	}
	first := make(map[uint64]seen)
	for _, s := range r.h.Samples {
		for _, m := range s.Marks {
			other, known := first[m.Index]
			if !known {
				first[m.Index] = seen{s.Node, m.Hash}
				continue
			}
			if other.node == s.Node && other.hash == m.Hash {
				continue
			}
			f.checked++
			if other.hash != m.Hash {
				f.violated(Violation{What: fmt.Sprintf("at index %d the state of %s is %s but the state of %s is %s", m.Index, other.node, other.hash, s.Node, m.Hash)})
			}
		}
	}
}

// checkReplayHashes checks P13: the state hashes of the nodes equal the hashes of the replay.
func checkReplayHashes(r *run, f *finding) {
	f.unit = "states of nodes"
	installed := make(map[string]bool)
	after := 0
	for _, s := range r.h.Samples {
		installed[s.Node] = installed[s.Node] || s.Installed > 0
		for _, m := range s.Marks {
			step := r.replay.at(m.Index)
			if step == nil {
				continue
			}
			f.checked++
			if installed[s.Node] {
				after++
			}
			if step.hash != m.Hash {
				f.violated(Violation{What: fmt.Sprintf("at index %d the state of %s is %s, but replaying the log gives %s", m.Index, s.Node, m.Hash, step.hash)}.withEntries(step.entry))
			}
		}
	}
	if f.checked > 0 {
		f.note = fmt.Sprintf("%d from nodes that had installed a snapshot", after)
	}
}

// checkLeaders checks P2: no term has two leaders. It combines three sources: the observed Raft
// messages, the roles that the nodes reported, and the Lead command of each term.
func checkLeaders(r *run, f *finding) {
	f.unit = "leader observations"
	leaders := make(map[uint64]string)
	saw := func(term uint64, node, how string) {
		f.checked++
		if other, known := leaders[term]; known && other != node {
			f.violated(Violation{What: fmt.Sprintf("term %d has the leaders %s and %s (%s)", term, other, node, how)})
			return
		}
		leaders[term] = node
	}
	for _, l := range r.h.Leaderships {
		saw(l.Term, l.Node, "seen on the wire at "+seconds(l.At))
	}
	onWire := f.checked
	for _, s := range r.h.Samples {
		if s.Role == "leader" {
			saw(s.Term, s.Node, "self-reported at "+seconds(s.At))
		}
	}
	for _, e := range r.log.Entries {
		if c, ok := e.Command.(lease.Lead); ok {
			saw(e.Term, c.Node, fmt.Sprintf("by entry %d", e.Index))
		}
	}
	if f.checked > 0 {
		f.note = fmt.Sprintf("%d on the wire", onWire)
	}
}
