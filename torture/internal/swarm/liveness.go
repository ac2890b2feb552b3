package swarm

import (
	"cmp"
	"slices"
	"time"

	"leasehold/torture/internal/oracle"
)

// Liveness is checked while faults are on. Whenever some voter could be elected, a write must commit
// within a bound, and every member that is connected to the leader must apply it as quickly. Each
// change of the world restarts the clock.
//
// A voter could be elected if it is connected to a majority of the voters, and its log is at least as
// up to date as each of their logs. The bound is the failover time plus about 1 s. Under a fault that
// makes a leader step down, the bound also includes the time that the leader needs for that decision.
// Time does not count while a link carries bytes that it has not carried before. Nor does Raft's usual
// pause after a fragile link has broken a request, provided that the leader then sends a new request.
//
// No progress is required while a fault delays a link, a connection or the state machine, or while the
// majority needs a node whose disk was slowed down or whose entries are lost. Nor is it required if
// there are several such nodes, or if one such node coincides with a cut link.
type liveness struct {
	// calmSince is since when nothing has changed and a majority has been healthy. It is in the
	// future while the effects of a slow link or disk linger.
	calmSince time.Duration
	// suspended counts the faults during which nothing is claimed, because they slow things down.
	suspended int
	// excused lists the periods that do not count toward the bound. They are in order and do not overlap.
	excused []period
	claimed time.Duration
	streams map[stream]*progress
}

// lag is an index that the leader had applied at some time, and that a member has yet to apply.
type lag struct {
	index uint64
	since time.Duration
}

// unreachableFor is how long a leader that nobody can dial may go on: one second until its peers
// report that, and the ten seconds that it then waits.
const unreachableFor = 11 * time.Second

// stalledFor is how long a leader whose entries are lost may go on: the 12 s that it waits, and the
// election that it may have won first.
const stalledFor = 15 * time.Second

// A leader with a slow disk gives way after three late commits, or after 20 if it has given way before.
// A few more flushes pass before its first late commit.
const flushesToGiveWay, flushesToGiveWayAgain = 7, 32

// bound returns how long the cluster may take to recover under the current faults.
func (w *world) bound() time.Duration {
	bound := w.plan.recoveryTime()
	for _, m := range w.machines {
		if m.blackHoles > 0 {
			bound += stalledFor
		}
		if m.process != nil && m.process.ledTerms > 1 {
			bound += flushesToGiveWayAgain * m.diskDelay
		} else {
			bound += flushesToGiveWay * m.diskDelay
		}
	}
	if anyPositive(w.links.closed) {
		bound += unreachableFor
	}
	return bound
}

func anyPositive[K comparable](counts map[K]int) bool {
	for _, count := range counts {
		if count > 0 {
			return true
		}
	}
	return false
}

// isSuspended reports whether a fault is on under which nothing has to happen in time.
func (w *world) isSuspended() bool { return w.live.suspended > 0 || w.live.calmSince > w.now() }

// isSlow reports whether any fault is on that slows a node or a link down.
func (w *world) isSlow() bool {
	return w.isSuspended() || slices.ContainsFunc(w.machines, func(m *machine) bool { return m.slowness != slowness{} })
}

type period struct{ from, to time.Duration }

// excuse stops the clock of the liveness oracles between from, which may be past, and d after now.
func (w *world) excuse(from, d time.Duration) {
	p, all := period{from, w.now() + d}, w.live.excused
	for len(all) > 0 && all[len(all)-1].to >= p.from {
		last := all[len(all)-1]
		p = period{min(p.from, last.from), max(p.to, last.to)}
		all = all[:len(all)-1]
	}
	w.live.excused = append(all, p)
}

// overdue reports whether the cluster has had its full time since a moment.
func (w *world) overdue(since time.Duration) bool {
	since = max(since, w.live.calmSince)
	passed := w.now() - since
	for _, p := range slices.Backward(w.live.excused) {
		if p.to <= since {
			break
		}
		passed -= p.to - max(p.from, since)
	}
	return passed > w.bound()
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
	// A leader that cannot serve gives way only if the other voters can all reach each other. If several
	// nodes have such a fault, its successor may be no better.
	members := w.members()
	all := len(members)
	members = slices.DeleteFunc(members, func(p *process) bool { return p.machine.cannotLead() })
	unfit := all - len(members)
	mayStaySlow := unfit > 1 || unfit == 1 && !w.links.areIntact()
	if w.isSuspended() || mayStaySlow || !slices.ContainsFunc(members, func(c *process) bool { return w.isElectable(c, members) }) {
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
	if leader != nil {
		w.checkTimers(leader)
	}
	for _, p := range members {
		w.checkStops(p, leader, members)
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

// stream identifies the requests with entries or a snapshot from a leader to a member, within one calm
// period. A stream without a sender and a term stands for the requests of all leaders.
type stream struct {
	from, to  *process
	term      uint64
	calmSince time.Duration
}

// progress is what a stream has sent.
type progress struct {
	sent      map[position]int // the number of requests for each position
	latest    uint64           // the index of the latest request
	stepsBack int              // consecutive requests with a lower index than the previous request
}

// position identifies what a request carries: the entries after an index, or the snapshot up to an
// index. The entries that follow a snapshot have the same index, but they do not repeat the snapshot.
type position struct {
	index      uint64
	isSnapshot bool
}

// A leader is in a loop if it sends one request repeatLimit times, or needs twice as many steps to find an
// entry that matches. A loop can be fast enough to take all the processor time, so the run ends at
// abortLimit.
const (
	repeatLimit = 8
	abortLimit  = 40
)

// excusedAttempts is how often successive leaders may send the same request before its time counts. A
// request that delays the heartbeats can cause an election, but it must not do so in every term.
const excusedAttempts = 4

// longestRetryPause is somewhat longer than the 60 to 110 ms that Raft waits after a failed request.
const longestRetryPause = 150 * time.Millisecond

func (w *world) progressOf(s stream) *progress {
	if w.live.streams[s] == nil {
		w.live.streams[s] = &progress{sent: map[position]int{}}
	}
	return w.live.streams[s]
}

// checkProgress checks a request that would extend the log of its receiver.
func (w *world) checkProgress(c *conn, term uint64, at position) {
	if c.peer == nil || c.peer.process == nil || c.peer.diskDelay > 0 || c.p.machine.blackHoles > 0 {
		return
	}
	p := w.progressOf(stream{c.p, c.peer.process, term, w.live.calmSince})
	allTerms := w.progressOf(stream{to: c.peer.process, calmSince: w.live.calmSince})
	if p.stepsBack++; at.index >= p.latest {
		p.stepsBack = 0
	}
	p.sent[at]++
	allTerms.sent[at]++
	p.latest, c.request.isRepeat = at.index, p.sent[at] > 1 || allTerms.sent[at] > excusedAttempts
	if !c.request.isRepeat && c.limit() > 0 { // Small requests need many round trips, and some of them fail.
		pause := min(w.now()-cmp.Or(c.link.brokeAt, w.now()), longestRetryPause)
		w.excuse(w.now()-pause, 8*w.plan.Latency+2*w.plan.Flush)
		c.link.brokeAt = 0
	}
	switch max(p.sent[at], p.stepsBack/2) {
	case repeatLimit:
		w.checker.Report(RequestRepeats, "%s has gone back %d times for %s in term %d, and has sent the request at index %d %d times",
			c.p.machine.id, p.stepsBack, c.peer.id, term, at.index, p.sent[at])
	case abortLimit:
		w.logf("the run ends, because %s is in a loop", c.p.machine.id)
		w.abort()
	}
}
