package health

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"leasehold/cluster/internal/replica"
)

// Raft needs only the connections that the leader itself opens. A leader whose port is blocked
// therefore remains the leader, although no client can reach it. The leader detects this through
// its probes: every response lists the members that the responding node cannot reach. The leader
// then withdraws, which means that it stops leading and starts no elections (watchdog.go).
//
// A node counts as unreachable only if other nodes report that, not because it receives no probes.
// A node also withdraws only if another voter can take over. If the other voters cannot form a
// majority without it, the node may still be able to serve some clients.

// unreachableLimit is how long a node may be unreachable before it withdraws. It leaves time for
// peers to connect to a node that has just started or moved, even if a name lookup takes 5 s.
const unreachableLimit = 10 * time.Second

// reachability tracks which voters can reach each other.
type reachability struct {
	node   *node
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
	self := r.node.ID
	reports := reachReports{unreachable: make(map[string][]string)}
	var own []string
	for _, s := range members {
		id := replica.NodeID(s.ID)
		if s.Suffrage == raft.Voter {
			reports.voters = append(reports.voters, id)
		}
		if id == self {
			continue
		}
		if c := r.node.cfg.Contact(id); c.IsReachable() && c.Hello.Running {
			reports.unreachable[id] = c.Hello.Unreachable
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

// shouldWithdraw reports whether the node self should withdraw: no majority can reach it, and the
// other voters can lead without it.
func (r reachReports) shouldWithdraw(self string, leads bool) bool {
	return !r.isMajority(func(id string) bool { return r.reaches(id, self) }) && r.canReplace(self, leads, nil)
}

// canReplace reports whether a majority of the voters can all reach each other, without the node self
// and the excluded voters. The voter with the most up-to-date log in that group can be elected. The
// vote of self is not certain, because self may have a more up-to-date log than the group, and a
// withdrawn node sends no entries.
//
// If self is the leader, the group may also include a voter V that self cannot reach, as long as
// the other voters reach V. V's own report is unknown, but does not matter. V receives no entries,
// so it does not have the most up-to-date log, and only needs to respond to a request for its vote.
func (r reachReports) canReplace(self string, leads bool, excluded []string) bool {
	isExcluded := func(id string) bool { return id == self || slices.Contains(excluded, id) }
	connected := func(a, b string) bool {
		if leads {
			return !slices.Contains(r.unreachable[a], b) && !slices.Contains(r.unreachable[b], a)
		}
		return r.reaches(a, b) && r.reaches(b, a)
	}
	return slices.ContainsFunc(r.voters, func(other string) bool {
		if _, responds := r.unreachable[other]; !responds || isExcluded(other) {
			return false
		}
		group := slices.DeleteFunc(slices.Clone(r.voters), func(id string) bool { return isExcluded(id) || !connected(id, other) })
		return r.isMajority(func(id string) bool {
			return slices.Contains(group, id) && !slices.ContainsFunc(group, func(peer string) bool { return !connected(id, peer) })
		})
	})
}
