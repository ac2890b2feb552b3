package cluster

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// Raft needs only the connections that a leader opens itself. A leader behind a closed port
// therefore keeps leading, although no client can reach it. It learns of this from its own probes:
// every response lists the members that the responding node cannot reach.
//
// Only such a report counts against a node, never the absence of probes, so older versions, which
// report nothing, depose nobody. A node also withdraws only if another voter can take over. If the
// others cannot form a majority without it, it may still be able to serve some clients.

// unreachableLimit is how long a node may be unreachable before it withdraws. It leaves time for
// peers to connect to a node that has just started or moved, even if a name lookup takes 5 s.
const unreachableLimit = 10 * time.Second

// reachability tracks which voters can reach each other.
type reachability struct {
	node   *Node
	report atomic.Pointer[[]string] // IDs of the members that this node cannot reach
}

// unreachable returns the list for this node's hello.
func (r *reachability) unreachable() []string {
	if ids := r.report.Load(); ids != nil {
		return *ids
	}
	return nil
}

// update refreshes this node's own report, and returns the reports of all voters.
func (r *reachability) update(members []raft.Server) reachReports {
	self := r.node.cfg.ID
	reports := reachReports{unreachable: make(map[string][]string)}
	var own []string
	for _, s := range members {
		id := peerOf(s.ID, s.Address).ID
		if s.Suffrage == raft.Voter {
			reports.voters = append(reports.voters, id)
		}
		if id == self {
			continue
		}
		if c := r.node.peers.contact(id); c.isReachable() && c.hello.Running {
			reports.unreachable[id] = c.hello.Unreachable
		} else {
			own = append(own, id)
		}
	}
	reports.unreachable[self] = own
	r.report.Store(&own)
	return reports
}

// reachReports is what the voters report about each other at one moment.
type reachReports struct {
	voters      []string
	unreachable map[string][]string // by the ID of the reporting node; absent if it does not respond
}

func (r reachReports) reaches(from, to string) bool {
	ids, responds := r.unreachable[from]
	return responds && !slices.Contains(ids, to)
}

func (r reachReports) isMajority(counts func(voter string) bool) bool {
	n := 0
	for _, id := range r.voters {
		if counts(id) {
			n++
		}
	}
	return n > len(r.voters)/2
}

// shouldYield reports whether no majority reaches the node, while a majority of other voters all
// reach each other. Whichever of those has the best log can be elected. The node's own vote does
// not count: its log may be better than theirs, and once withdrawn it sends them no entries.
//
// A leader also counts a voter that it cannot hear, if the others reach that voter: it receives no
// entries, so it does not have the best log, and only needs to vote.
func (r reachReports) shouldYield(self string, leads bool) bool {
	connected := func(a, b string) bool {
		if leads {
			return !slices.Contains(r.unreachable[a], b) && !slices.Contains(r.unreachable[b], a)
		}
		return r.reaches(a, b) && r.reaches(b, a)
	}
	if r.isMajority(func(id string) bool { return r.reaches(id, self) }) {
		return false
	}
	return slices.ContainsFunc(r.voters, func(other string) bool {
		if _, responds := r.unreachable[other]; !responds || other == self {
			return false
		}
		group := slices.DeleteFunc(slices.Clone(r.voters), func(id string) bool { return id == self || !connected(id, other) })
		return r.isMajority(func(id string) bool {
			return slices.Contains(group, id) && !slices.ContainsFunc(group, func(peer string) bool { return !connected(id, peer) })
		})
	})
}
