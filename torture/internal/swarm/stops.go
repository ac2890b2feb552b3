package swarm

import (
	"errors"
	"slices"
	"testing/synctest"
	"time"

	"leasehold/cluster"
	"leasehold/lease"
	"leasehold/torture/internal/oracle"
	"leasehold/transport/memory"
)

// A node must stop, and stay down, if it has been removed, has diverged or has lost its log. It must
// not stop for any other reason.

// stopped handles a process that has stopped by itself or has refused to start. No disk fails in the
// search, so a node needs a reason that lies in its membership or its state.
func (w *world) stopped(p *process, err error) {
	m := p.machine
	w.logf("%s at %s stops: %v", m.id, p.address, err)
	_, removed := errors.AsType[*cluster.RemovedError](err)
	_, diverged := errors.AsType[*cluster.DivergedError](err)
	switch disk := p.oracle.State(); {
	case m.stale:
		w.retire(m)
		return
	// If a corrupt node is the only voter, it is the majority, and the other nodes stop instead.
	case removed && w.dropped[disk.Member], diverged && (m.corrupt || w.corrupted && disk.Servers.Voters() == 1):
		w.retire(m)
		go w.checkRefusal(m.id, m.address, w.copyOf(m.directory), "it has stopped permanently")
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

// checkRefusal checks that a node refuses to start on a directory, even if all other nodes are silent.
func (w *world) checkRefusal(id, address string, d *directory, why string) {
	cfg := cluster.DefaultConfig()
	cfg.ID, cfg.Address, cfg.Join, cfg.Disk, cfg.Network = id, address, addresses, d.Disk, memory.New().Host(address)
	if node, err := cluster.Open(cfg); err == nil {
		w.checker.Report(NodeRuns, "%s starts, although %s", id, why)
		w.locked(func() { w.close(node) })
	}
}

// loseLog restarts a member without its log. The operator finds the files again at the end of the step.
func (a *act) loseLog() (lost bool) {
	a.whileDown(a.target, false, func() {
		var id cluster.Identity
		a.locked(func() { id = a.target.directory.Identity() })
		d := newDirectory()
		if stores, err := d.Open(); err == nil && id.Formed && stores.Save(id) == nil {
			d.Release()
			a.checkRefusal(id.ID, id.Address, d, "its log is lost")
			lost = true
		}
		a.wait()
	})
	return lost
}

// corrupt grants a lease behind the back of Raft. It happens once in a run, and only without snapshots,
// because the wrong state could otherwise spread to a majority.
func (a *act) corrupt() (possible bool) {
	var p *process
	a.change(func() {
		p = a.target.process
		if possible = p != nil && p.view.applied > 0 && p.view.disk.Servers.Voters() >= 3 && !a.corrupted && a.plan.SnapshotThreshold == 0; possible {
			a.corrupted, a.target.corrupt, p.corruptAt = true, true, p.view.applied
		}
	})
	if possible {
		var at lease.Entry
		synctest.Wait() // View takes only a read lock, so no other goroutine may run during the write.
		p.node.Machine().View(func(t *lease.Table) {
			at = t.Applied()
			t.Apply(at, lease.Acquire{Name: "corrupt", Holder: "nobody", TTL: time.Hour})
		})
		a.locked(func() { p.corruptAt = at.Index })
	}
	return possible
}

// stopGrace extends the recovery time to the 5 s within which a node finds out that it must stop.
const stopGrace = 1500 * time.Millisecond

// checkStops checks that a member stops once it can know of its removal or its divergence. The leader
// may be nil.
func (w *world) checkStops(p, leader *process, members []*process) {
	disk := p.view.disk
	// canTell reports whether p is in contact with a member of its configuration that satisfies a condition.
	canTell := func(s oracle.Server, knows func(*process) bool) bool {
		return slices.ContainsFunc(members, func(other *process) bool {
			return other != p && other.view.started && other.view.disk.Member == s.Member && other.address == s.Address &&
				w.links.connected(p.address, other.address) && knows(other)
		})
	}
	_, isMember := p.oracle.CommittedPlace()
	isRemoved := !isMember && w.dropped[disk.Member] && slices.ContainsFunc(disk.Servers, func(s oracle.Server) bool {
		return canTell(s, func(other *process) bool {
			_, isListed := other.view.disk.Servers.Find(disk.Member)
			return other == leader && !isListed
		})
	})
	differs := func(other *process) bool {
		return p.corruptAt > 0 && min(p.view.applied, other.view.applied) > p.corruptAt
	}
	hasDiverged := disk.Servers.Margin(func(s oracle.Server) bool { return canTell(s, differs) }) >= 0
	switch {
	case !p.view.started || !isRemoved && !hasDiverged:
		p.mustStopSince = 0
	case p.mustStopSince == 0:
		p.mustStopSince = w.now()
	case w.overdue(max(p.mustStopSince, w.live.calmSince) + stopGrace):
		w.checker.Report(NodeRuns, "%s keeps running (removed: %v, diverged: %v)", p.machine.id, isRemoved, hasDiverged)
	}
}
