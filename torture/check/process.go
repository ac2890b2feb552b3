package check

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"leasehold/torture/history"
)

// These are the values of history.Fault.Kind that P19 and P20 examine.
const (
	stopped     = "failed"       // a node stopped by itself
	refused     = "no start"     // a node did not start, and reported why
	silentStart = "silent start" // a node neither started nor reported an error
	hungDisk    = history.HungDisk
	fullDisk    = "disk_full"
	slowDisk    = "slow_fsync"
	badWrite    = "bad write" // one write to the disk failed
)

// checkProcesses checks P19. A node may stop or refuse to start only if its disk is full, hangs, or
// has failed a write.
func checkProcesses(r *run, f *finding) {
	f.unit = "nodes"
	f.checked = len(r.nodes())
	for _, end := range r.h.Faults {
		node := ""
		if len(end.Nodes) > 0 {
			node = end.Nodes[0]
		}
		switch {
		case end.Kind == silentStart:
			f.violated(Violation{What: fmt.Sprintf("at %s %s neither started nor reported an error", seconds(end.From), node)})
		case end.Kind == stopped && !r.diskFailed(node, end):
			f.violated(Violation{What: fmt.Sprintf("at %s %s stopped although its disk was healthy: %s", seconds(end.From), node, end.Detail)})
		case end.Kind == refused && !r.diskFailed(node, end):
			f.violated(Violation{What: fmt.Sprintf("at %s %s did not start although its disk was healthy: %s", seconds(end.From), node, end.Detail)})
		}
	}
}

// diskFailed reports whether the node's disk had a fault when the node stopped, or shortly before.
func (r *run) diskFailed(node string, end history.Fault) bool {
	return slices.ContainsFunc(r.h.Faults, func(f history.Fault) bool {
		bad := f.Kind == fullDisk || f.Kind == hungDisk || f.Kind == badWrite
		return bad && slices.Contains(f.Nodes, node) && f.From <= end.To && f.To >= end.From-noticed
	})
}

// noticed is the longest time that the test takes to notice that a node has stopped.
const noticed = time.Second

// nodes returns the IDs of all nodes in the run.
func (r *run) nodes() (ids []string) {
	for _, s := range r.h.Samples {
		if !slices.Contains(ids, s.Node) {
			ids = append(ids, s.Node)
		}
	}
	return ids
}

// diskTimeout is the longest time that a node waits for its disk before it gives up and lets
// another node lead. It includes one extra second, because the node checks its disk once per
// second.
const diskTimeout = 11 * time.Second

// checkDisks checks P20. It examines each period in which the set of faults does not change, and a
// majority of the nodes is healthy apart from slow disks:
//
//	hung disk of the leader ├───────────────────────────────────┤
//	successes     ▪ ▪ ▪▪ ▪                      ▪ ▪▪ ▪ ▪▪ ▪ ▪
//	                     ├─ disk timeout + failover ─┤ at most
func checkDisks(r *run, f *finding) {
	f.unit = "periods with a healthy majority"
	bound := diskTimeout + r.p.Failover + r.p.Slack
	answers, last := r.answers()
	edges := []time.Duration{0, last}
	for _, fault := range r.h.Faults {
		if fault.Client == "" {
			edges = append(edges, min(fault.From, last), min(fault.To, last))
		}
	}
	slices.Sort(edges)
	edges = slices.Compact(edges)
	for i, from := range edges[:len(edges)-1] {
		to := edges[i+1]
		if !r.hasHealthyQuorum(from, to) {
			continue
		}
		f.checked++
		for ; to-from > bound; from += time.Second {
			next, _ := slices.BinarySearch(answers, from)
			if next < len(answers) && answers[next] <= from+bound {
				from = answers[next]
				continue
			}
			if asked := r.asked(from, from+bound); asked >= leastAsked {
				f.tooLate(Violation{What: fmt.Sprintf("a majority was healthy from %s to %s, but none of the %d requests sent in the %v after %s took effect", seconds(edges[i]), seconds(to), asked, bound, seconds(from))})
				break
			}
		}
	}
}

// leastAsked is the number of requests that an outage must span to count as a violation. With fewer
// requests, all of them might have gone to a node that was down.
const leastAsked = 10

// answers returns the times at which operations succeeded, and the time of the last call. It leaves
// out reads of a lease, because a leader whose disk hangs still serves reads.
func (r *run) answers() (all []time.Duration, last time.Duration) {
	for i := range r.h.Operations {
		o := &r.h.Operations[i]
		last = max(last, o.Call)
		if o.Outcome == history.OK && o.Kind != history.StaleGet && o.Kind != history.Get {
			all = append(all, o.Return)
		}
	}
	slices.SortFunc(all, cmp.Compare)
	return all, last
}

// asked counts the calls in the given period that needed a leader.
func (r *run) asked(from, to time.Duration) (n int) {
	for i := range r.h.Operations {
		if o := &r.h.Operations[i]; o.Kind != history.StaleGet && o.Call >= from && o.Call <= to {
			n++
		}
	}
	return n
}

// hasHealthyQuorum reports whether, for the whole period, a majority of the nodes had no fault
// other than a slow disk or a timing fault, and the other nodes were down or had a hung or full
// disk.
func (r *run) hasHealthyQuorum(from, to time.Duration) bool {
	nodes := r.nodes()
	all := len(nodes)
	for _, f := range r.h.Faults {
		if f.Client != "" || f.From > from || f.To < to {
			continue
		}
		switch f.Kind {
		case slowDisk, "clock_rate", "clock_stall", "wall_shift", "late_expiry", "late_proposal":
		case hungDisk, fullDisk, stopped, refused, "kill", "stop":
			nodes = slices.DeleteFunc(nodes, func(id string) bool { return slices.Contains(f.Nodes, id) })
		default:
			return false
		}
	}
	return len(nodes) > all/2
}
