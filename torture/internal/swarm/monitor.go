package swarm

import (
	"errors"
	"time"

	"leasehold/cluster"
	"leasehold/torture/internal/oracle"
)

// The oracles of this package, which need to know the faults. Package oracle has the others.
const (
	// NoWrite reports a healthy majority that commits no write in time.
	NoWrite oracle.Name = "no-write"
	// MemberBehind reports a member that is connected to the leader and does not catch up in time.
	MemberBehind oracle.Name = "member-behind"
	// RequestRepeats reports a leader that sends a member the same entries or snapshot in a loop.
	RequestRepeats oracle.Name = "request-repeats"
	// NodeStops reports a healthy node that stops by itself, or refuses to start.
	NodeStops oracle.Name = "node-stops"
	// UnsafeChange reports a change of members that relies on nodes that the leader cannot reach.
	UnsafeChange oracle.Name = "unsafe-change"
	// StaleDirectory reports a leader that gives a member's place to an old copy of its directory.
	StaleDirectory oracle.Name = "stale-directory"
	// SecondCluster reports a second cluster that forms, or goes on, in contact with the first.
	SecondCluster oracle.Name = "second-cluster"
	// EarlyElection reports a node that starts an early election although fast failover is off.
	EarlyElection oracle.Name = "early-election"
	// GoroutinesLeft reports goroutines that outlive their node.
	GoroutinesLeft oracle.Name = "goroutines-left"
	// Crash reports a run that panics or hangs.
	Crash oracle.Name = "crash"
)

// tick is how often the monitor looks at the nodes.
const tick = 200 * time.Millisecond

// view is what the monitor saw of a process at the latest tick.
type view struct {
	disk    oracle.State
	started bool // Raft runs
	leads   bool
	applied uint64
	voters  int // by the node's own account; sampled once a second
}

// monitor samples the nodes and runs the oracles that depend on time, until the run ends.
func (w *world) monitor() {
	reported := 0
	for ticks := 0; w.sleep(tick); ticks++ {
		var running []*process
		w.locked(func() { running = w.running() })
		for _, p := range running {
			w.sample(p, ticks%int(time.Second/tick) == 0)
		}
		w.checkViews()
		violations := w.checker.Violations()
		for _, v := range violations[reported:] {
			w.logViolation(v, running)
		}
		reported = len(violations)
	}
}

// checkViews runs the oracles that look at the latest views.
func (w *world) checkViews() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.noteMoves()
	w.noteWitnesses()
	w.checkLiveness()
	w.checkVoters()
	w.checkSecondClusters()
}

func (w *world) sample(p *process, withVoters bool) {
	if err := p.node.Err(); err != nil {
		w.change(func() {
			if !p.dead {
				w.stopped(p, err)
			}
		})
		return
	}
	leader, term := p.node.Leader()
	applied := p.node.Applied()
	p.oracle.Applied(applied, p.node.Machine().HashAt)
	v := view{disk: p.oracle.State(), started: term > 0, leads: leader.ID == p.node.ID(), applied: applied.Index, voters: p.view.voters}
	if withVoters {
		v.voters = p.node.Members().Voters
	}
	w.locked(func() { p.view = v })
}

// stopped handles a process that has stopped by itself or has refused to start. No disk fails in the
// search, so a node needs a reason that lies in its membership.
func (w *world) stopped(p *process, err error) {
	m := p.machine
	w.logf("%s at %s stops: %v", m.id, p.address, err)
	_, removed := errors.AsType[*cluster.RemovedError](err)
	switch disk := p.oracle.State(); {
	case removed && w.dropped[disk.Member], m.stale:
		w.retire(m)
		return
	case disk.Cluster > 1, disk.Cluster == 0 && len(m.founders) == 1 && w.load.grants > 0:
		// An initial member has found out that it replaces itself. The operator does as it advises.
		w.kill(m)
		m.directory, m.founders, m.join = newDirectory(), nil, addresses
	default:
		w.checker.Report(NodeStops, "%s at %s: %v", m.id, p.address, err)
		w.kill(m)
	}
	go func() {
		w.sleep(time.Second)
		w.start(m)
	}()
}
