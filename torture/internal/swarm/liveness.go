package swarm

import (
	"slices"
	"time"

	"leasehold/cluster"
	"leasehold/torture/internal/oracle"
)

// Liveness is checked while faults are on. Whenever some voter could be elected, a write must commit
// within a bound, and every member that is connected to the leader must apply it as quickly. Each
// change of the world restarts the clock.
type liveness struct {
	// calmSince is since when nothing has changed and a majority has been healthy. It is in the
	// future while the effects of a slow link or disk linger.
	calmSince time.Duration
	// suspended counts the faults during which nothing is claimed, because they slow things down.
	suspended int
	claimed   time.Duration
	repeats   map[repeat]int
}

// lag is an index that the leader had applied at some time, and that a member has yet to apply.
type lag struct {
	index uint64
	since time.Duration
}

// unreachableFor is how long a leader that nobody can dial may go on: one second until its peers
// report that, and the ten seconds that it then waits.
const unreachableFor = 11 * time.Second

// bound returns how long the cluster may take to recover: the documented failover time with its 20
// flushes, the round trips, and one second for the retries of nodes and clients.
func (w *world) bound() time.Duration {
	bound := cluster.DefaultConfig().FailoverBound() + 20*w.plan.Flush + 40*w.plan.Latency + time.Second
	for _, closed := range w.links.closed {
		if closed > 0 {
			return bound + unreachableFor
		}
	}
	return bound
}

func (w *world) isSlow() bool { return w.live.suspended > 0 || w.live.calmSince > w.now() }

// overdue reports whether the cluster has had its full time since a moment.
func (w *world) overdue(since time.Duration) bool {
	return w.now()-max(since, w.live.calmSince) > w.bound()
}

// members returns the running processes that the first cluster has to accept.
func (w *world) members() []*process {
	return slices.DeleteFunc(w.running(), func(p *process) bool {
		return p.view.disk.Cluster != 1 || p.machine.stale || p.machine.uncertain
	})
}

// isElectable reports whether c is a voter that is connected to a majority of the voters in its log,
// at the addresses in its log, and whose log is at least as up to date as theirs.
func (w *world) isElectable(c *process, members []*process) bool {
	servers := c.view.disk.Servers
	if self, ok := servers.Find(c.view.disk.Member); !ok || !self.Voter || !c.view.started || w.links.closed[c.address] > 0 {
		return false
	}
	return servers.Margin(func(s oracle.Server) bool {
		return slices.ContainsFunc(members, func(p *process) bool {
			return p.view.disk.Member == s.Member && (p == c || p.address == s.Address && (p.view.started || !p.machine.moving)) &&
				w.links.connected(c.address, p.address) && c.view.disk.Last.AtLeast(p.view.disk.Last)
		})
	}) >= 0
}

func (w *world) checkLiveness() {
	members := w.members()
	if w.isSlow() || !slices.ContainsFunc(members, func(c *process) bool { return w.isElectable(c, members) }) {
		w.live.calmSince = max(w.live.calmSince, w.now())
		return
	}
	w.live.claimed += tick
	if w.load.waiting && w.overdue(w.load.waitingSince) {
		w.checker.Report(NoWrite, "a majority has been healthy for %v, and no write commits (last error: %v)", w.bound().Round(time.Millisecond), w.load.lastError)
	}
	var leader *process
	for _, p := range members {
		if p.view.leads && w.isElectable(p, members) && (leader == nil || p.view.disk.Term > leader.view.disk.Term) {
			leader = p
		}
	}
	for _, p := range members {
		switch {
		case leader == nil || !w.mustFollow(p, leader):
			p.lag = lag{}
		case p.view.applied >= p.lag.index:
			p.lag = lag{leader.view.applied, w.now()}
		case w.overdue(p.lag.since):
			w.checker.Report(MemberBehind, "%s has not applied entry %d, which its leader %s applied %v ago",
				p.machine.id, p.lag.index, leader.machine.id, (w.now() - p.lag.since).Round(time.Millisecond))
		}
	}
}

// mustFollow reports whether p is a member that is connected to the leader. A member that has moved
// to the address of another voter has to wait for the operator.
func (w *world) mustFollow(p, leader *process) bool {
	servers := leader.view.disk.Servers
	_, isMember := servers.Find(p.view.disk.Member)
	taken := slices.ContainsFunc(servers, func(s oracle.Server) bool { return s.Address == p.address && s.Member != p.view.disk.Member })
	return isMember && !taken && w.links.connected(leader.address, p.address)
}

// repeat identifies a request with entries or a snapshot, within one calm period.
type repeat struct {
	from, to    *process
	term, index uint64
	calmSince   time.Duration
}

// A request that is sent repeatLimit times is in a loop. A loop can be fast enough to take all the
// processor time, so the run ends at abortLimit.
const (
	repeatLimit = 8
	abortLimit  = 40
)

// checkProgress counts a request that would move the log of its receiver on from an index.
func (w *world) checkProgress(c *conn, term, index uint64) {
	if c.peer == nil || c.peer.process == nil {
		return
	}
	r := repeat{c.p, c.peer.process, term, index, w.live.calmSince}
	w.live.repeats[r]++
	switch w.live.repeats[r] {
	case repeatLimit:
		w.checker.Report(RequestRepeats, "%s has sent %s the same request at index %d %d times in term %d", c.p.machine.id, c.peer.id, index, repeatLimit, term)
	case abortLimit:
		w.logf("the run ends, because %s is in a loop", c.p.machine.id)
		w.abort()
	}
}
