package torture

import (
	"time"

	"leasehold/faults"
	"leasehold/torture/check"
)

// params returns the time limits that a run must meet and the evidence that it must produce. The
// limits are extended by late, the delay that the machine itself has caused.
func params(s faults.Schedule, nodes int, length, late time.Duration, blackBox bool) check.Params {
	p := check.DefaultParams()
	p.Failover = 3*heartbeatTimeout + time.Second
	p.ClockMargin += clockError(s)
	p.Slack += late
	p.Starved = late >= heartbeatTimeout
	if !blackBox {
		p.LeaveOut = []string{"P5b"} // the search may take long
	}
	if len(s) == 0 {
		p.Missing = []string{"no fault was injected, so the run proves nothing"}
	}
	p.Need = need(s, nodes, length)
	p.Require = []string{"P1", "P2", "P3", "P4", "P5", "P6", "P7", "P8", "P9", "P10", "P11", "P12", "P13", "P14", "P15", "P16"}
	return p
}

// clockError returns the largest relative error of a lease clock in the schedule.
func clockError(s faults.Schedule) (most float64) {
	for _, step := range s {
		if step.Kind == faults.ClockRate {
			// At a rate of 90%, a TTL lasts 1/0.9 times as long.
			rate := float64(step.Percent) / 100
			most = max(most, 1/rate-1, 1-1/rate)
		}
	}
	return most
}

// need returns the minimum evidence for a run. The minimum depends on the injected faults; for
// example, only link faults hold back messages.
func need(s faults.Schedule, nodes int, length time.Duration) check.Need {
	n := check.Need{
		Operations: int(10 * length.Seconds()), ExpiriesPerMin: 60, Stale: 5, Unknown: 1, Repeated: 1, Redirects: 1,
		Snapshots: 5, LostUpdates: 1, BeliefOverlap: time.Millisecond,
	}
	var links, outages int
	var away bool
	for _, step := range s {
		switch step.Kind {
		case faults.Cut, faults.Jam, faults.Delay, faults.Loss:
			links++
		case faults.Kill, faults.Pause:
			outages++
		}
		away = away || missesEntries(s, step, nodes)
	}
	n.Dropped = 10 * links
	if outages > 0 {
		n.Terms = 1
	}
	if away {
		n.Installed = 1
	}
	return n
}

// missesEntries reports whether a step makes its node need a snapshot. That is the case if the node
// is unreachable for so long that the remaining majority compacts the entries that it has missed.
func missesEntries(s faults.Schedule, away faults.Step, nodes int) bool {
	const long, togetherMillis = 4 * time.Second, 200
	switch away.Kind {
	case faults.Kill, faults.Pause:
	case faults.Cut:
		if len(away.Peers) > 0 || away.Direction == faults.Out {
			return false
		}
	default:
		return false
	}
	down := 0 // number of nodes that fail at about the same time, including this node
	for _, step := range s {
		if step.Kind == away.Kind && max(step.AtMillis, away.AtMillis)-min(step.AtMillis, away.AtMillis) < togetherMillis {
			down++
		}
	}
	return away.Duration() >= long && down <= (nodes-1)/2
}
