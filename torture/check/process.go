package check

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"leasehold/torture/history"
)

// The kinds of faults, as they stand in a history, that P19 and P20 ask for.
const (
	stopped     = "failed"       // a node stopped by itself
	refused     = "no start"     // it gave a reason why it does not start
	silentStart = "silent start" // it neither started nor gave a reason
	hungDisk    = history.HungDisk
	fullDisk    = "disk_full"
	slowDisk    = "slow_fsync"
	badWrite    = "bad write" // one write to the disk failed
)

// checkProcesses is P19. What excuses a node is that its disk is full, or hangs, or has
// failed to write.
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

// diskFailed: the disk of the node was to blame when it stopped, or just before.
func (r *run) diskFailed(node string, end history.Fault) bool {
	return slices.ContainsFunc(r.h.Faults, func(f history.Fault) bool {
		bad := f.Kind == fullDisk || f.Kind == hungDisk || f.Kind == badWrite
		return bad && slices.Contains(f.Nodes, node) && f.From <= end.To && f.To >= end.From-noticed
	})
}

// noticed is how long it takes at most until somebody sees that a node has stopped.
const noticed = time.Second

// nodes that the run had.
func (r *run) nodes() (ids []string) {
	for _, s := range r.h.Samples {
		if !slices.Contains(ids, s.Node) {
			ids = append(ids, s.Node)
		}
	}
	return ids
}

// diskTimeout is how long a node waits for its disk before it gives up, and lets another
// one lead; it looks once a second.
const diskTimeout = 11 * time.Second

// checkDisks is P20. It looks at the times in which a majority of nodes is well but for
// slow disks, and the faults stay the same:
//
//	hung disk of the leader ├───────────────────────────────────┤
//	answers       ▪ ▪ ▪▪ ▪                      ▪ ▪▪ ▪ ▪▪ ▪ ▪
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

// leastAsked is so many requests that not all of them can have gone to a node that was
// down.
const leastAsked = 10

// answers are the times at which something had been written, and the time of the last
// call. A leader whose disk hangs goes on to answer reads.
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

// asked counts the calls between two times that needed a leader.
func (r *run) asked(from, to time.Duration) (n int) {
	for i := range r.h.Operations {
		if o := &r.h.Operations[i]; o.Kind != history.StaleGet && o.Call >= from && o.Call <= to {
			n++
		}
	}
	return n
}

// hasHealthyQuorum: for all of that time nothing was wrong with a majority of nodes but slow
// disks, and the others were down, or had disks that hung.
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
