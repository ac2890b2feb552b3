package nemesis

import (
	"slices"
	"time"

	"leasehold/faults"
	"leasehold/torture/history"
)

// outage is a period in which a node was certainly down or cut off from other nodes, or in which
// clients may have been unable to reach it.
type outage struct {
	from, to time.Duration
	node     string
	cut      faults.Fault // the interrupted links, or a fault of kind Kill if the node was down
}

func down(id string, from, to time.Duration) outage {
	return outage{from, to, id, faults.Fault{Kind: faults.Kill}}
}

func touchesClients(f faults.Fault) bool {
	return f.Touches(faults.Clients, faults.In) || f.Touches(faults.Clients, faults.Out)
}

func (nm *Nemesis) addOutage(o outage) {
	nm.mu.Lock()
	defer nm.mu.Unlock()
	nm.outages = append(nm.outages, o)
}

// RecordQuorumLoss adds the periods without a quorum to the history. Overlapping faults can cause
// such a period together, so call RecordQuorumLoss once, after all faults have ended.
func (nm *Nemesis) RecordQuorumLoss() {
	nm.mu.Lock()
	defer nm.mu.Unlock()
	for _, f := range timesWithoutQuorum(nm.ids, nm.outages) {
		nm.log.Add(f)
	}
}

// settleTime is omitted from the start of each period without a quorum, because messages that were
// already in flight may still arrive.
const settleTime = 200 * time.Millisecond

// timesWithoutQuorum returns the periods in which no node can exchange messages with a majority,
// while clients can reach every running node. In these periods, requests must fail quickly (P15).
func timesWithoutQuorum(nodes []string, outages []outage) (times []history.Fault) {
	var edges []time.Duration
	for _, o := range outages {
		edges = append(edges, o.from, o.to)
	}
	slices.Sort(edges)
	for i, from := range edges[:max(len(edges)-1, 0)] {
		to := edges[i+1]
		if to == from || !noQuorumAt(nodes, outages, from) {
			continue
		}
		if last := len(times) - 1; last >= 0 && times[last].To == from {
			times[last].To = to
		} else {
			times = append(times, history.Fault{From: from, To: to, Kind: "no quorum", NoQuorum: true})
		}
	}
	for i := range times {
		times[i].From += settleTime
	}
	return slices.DeleteFunc(times, func(f history.Fault) bool { return f.From >= f.To })
}

// noQuorumAt reports whether the given time belongs to a period of timesWithoutQuorum.
func noQuorumAt(nodes []string, outages []outage, at time.Duration) bool {
	active := slices.DeleteFunc(slices.Clone(outages), func(o outage) bool { return o.from > at || o.to <= at })
	passes := func(from, to string) bool {
		return !slices.ContainsFunc(active, func(o outage) bool {
			if o.cut.Kind == faults.Kill {
				return o.node == from || o.node == to
			}
			return o.node == from && o.cut.Touches(to, faults.Out) || o.node == to && o.cut.Touches(from, faults.In)
		})
	}
	for _, node := range nodes {
		reached := 0
		for _, other := range nodes {
			if other == node && passes(node, node) || other != node && passes(node, other) && passes(other, node) {
				reached++
			}
		}
		if reached > len(nodes)/2 {
			return false
		}
	}
	return !slices.ContainsFunc(active, func(o outage) bool { return touchesClients(o.cut) })
}
