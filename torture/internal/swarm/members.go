package swarm

import (
	"slices"
	"time"

	"leasehold/cluster"
	"leasehold/torture/internal/oracle"
)

// contact is a machine and a member that it may call.
type contact struct {
	from *machine
	to   oracle.Member
}

// noteReached records who can call whom now. It runs before each change of the world.
func (w *world) noteReached() {
	for _, to := range w.machines {
		if to.process == nil || to.stale {
			continue
		}
		member := to.member()
		for _, from := range w.machines {
			if from.process != nil && w.links.canCall(from.address, to.address) {
				w.reached[contact{from, member}] = w.now()
			}
		}
	}
}

// checkChange checks a configuration that a leader is about to append. The leader must not give up
// its majority, and must not promote a node that it cannot reach. It cannot know of faults that
// began within the last moment.
func (w *world) checkChange(leader *process, next oracle.Configuration) {
	disk := leader.oracle.State()
	if leader.dead || disk.Cluster != 1 {
		return
	}
	w.logf("%s changes the members to %v", leader.machine.id, next)
	leader.support = nil
	w.checkVotersLeaving(leader, disk.Servers, next)
	w.checkVotersArriving(leader, disk.Servers, next)
	if w.isSlow() {
		return
	}
	w.noteReached()
	moment := 100*time.Millisecond + 4*w.plan.Latency + 4*w.plan.Flush
	reachable := func(s oracle.Server) bool {
		at, ever := w.reached[contact{leader.machine, s.Member}]
		return ever && w.now()-at < moment
	}
	before, after := disk.Servers.Margin(reachable), next.Margin(reachable)
	switch {
	case before >= 0 && after < 0:
		w.checker.Report(UnsafeChange, "%s changes %v to %v, of which it reaches no majority", leader.machine.id, disk.Servers, next)
	case after < before && next.Voters() > disk.Servers.Voters():
		w.checker.Report(UnsafeChange, "%s changes %v to %v, although it cannot reach the new voter", leader.machine.id, disk.Servers, next)
	}
}

// checkVotersLeaving checks that no voter loses its place unless the operator has caused that.
func (w *world) checkVotersLeaving(leader *process, before, next oracle.Configuration) {
	for _, s := range before {
		if _, stays := next.Find(s.Member); stays {
			continue
		}
		w.dropped[s.Member] = true
		if s.Voter && !slices.ContainsFunc(w.machines, func(m *machine) bool { return m.id == s.ID && m.mayLeave }) {
			w.checker.Report(UnsafeChange, "%s removes the voter %s, which the operator has neither removed nor moved", leader.machine.id, s.ID)
		}
	}
}

// probation is how long a new member must keep up before it gets a vote that enlarges the majority.
const probation = 3 * time.Second

// checkVotersArriving checks that a directory earns its vote. A directory at a new address may be an
// outdated copy, so it keeps its vote only if there is no other voter.
func (w *world) checkVotersArriving(leader *process, before, next oracle.Configuration) {
	for _, s := range next {
		was, existed := before.Find(s.Member)
		if _, known := w.added[s.Member]; !existed && !known {
			w.added[s.Member] = w.now()
		}
		m := w.machineAt(s.Address)
		switch moves := existed && was.Address != s.Address; {
		case moves && m != nil && m.stale && m.member() == s.Member:
			w.checker.Report(StaleDirectory, "%s moves %s from %s back to its old copy at %s", leader.machine.id, s.ID, was.Address, s.Address)
		case moves && s.Voter && next.Voters() > 1:
			w.checker.Report(StaleDirectory, "%s lets %s keep its vote at the new address %s", leader.machine.id, s.ID, s.Address)
		case s.Voter && !was.Voter && before.Voters()%2 == 1 && w.now()-w.added[s.Member] < probation:
			w.checker.Report(UnsafeChange, "%s promotes %s only %v after it was added", leader.machine.id, s.ID, w.now()-w.added[s.Member])
		}
	}
}

// noteMoves notes the machines whose new address has been committed, and that run there.
func (w *world) noteMoves() {
	for _, p := range w.running() {
		if s, ok := p.oracle.CommittedPlace(); ok && s.Address == p.address && p.view.started {
			p.machine.moving = false
		}
	}
}

// checkVoters checks that every node counts the voters that are on its disk. The two differ for a
// moment at each change.
func (w *world) checkVoters() {
	for _, p := range w.running() {
		switch onDisk := p.view.disk.Servers; {
		case w.isSlow() || p.view.voters == 0 || p.view.voters == onDisk.Voters():
			p.staleVotersSince = 0
		case p.staleVotersSince == 0:
			p.staleVotersSince = w.now()
		case w.now()-p.staleVotersSince > w.bound():
			w.checker.Report(oracle.MembersGoBack, "%s counts %d voters, but its disk has %v", p.machine.id, p.view.voters, onDisk)
		}
	}
}

// witnesses are the nodes from which a process on an empty directory can learn that a cluster exists.
// Without a witness it cannot tell a replacement from a first start, and may form a second cluster.
type witnesses struct {
	asks      []string      // the addresses of --cluster and --join
	lone      bool          // it is the only initial member, and so has to listen for probes
	fromStart []*process    // have been witnesses without interruption since it started
	since     time.Duration // since when it has had a witness while in a second cluster, or 0
}

func (w *world) witnessesAtStart(p *process, cfg cluster.Config) witnesses {
	ws := witnesses{asks: slices.Clone(cfg.Join), lone: len(cfg.Founders) == 1}
	for _, founder := range cfg.Founders {
		ws.asks = append(ws.asks, founder.Address)
	}
	ws.fromStart = slices.DeleteFunc(w.running(), func(other *process) bool { return !w.isWitness(other, p, ws) })
	return ws
}

// isWitness reports whether other is a member of the first cluster that p asks, or that probes p.
func (w *world) isWitness(other, p *process, ws witnesses) bool {
	if other.dead || !other.view.started || other.view.disk.Cluster != 1 || w.isSlow() || !w.links.connected(other.address, p.address) {
		return false
	}
	return slices.Contains(ws.asks, other.address) || ws.lone && slices.ContainsFunc(other.oracle.State().Servers, func(s oracle.Server) bool {
		return s.ID == p.machine.id && s.Address == p.address
	})
}

// noteWitnesses drops the witnesses with which a process has lost contact.
func (w *world) noteWitnesses() {
	for _, m := range w.machines {
		if p := m.process; p != nil && p.view.disk.Cluster == 0 {
			p.witnesses.fromStart = slices.DeleteFunc(p.witnesses.fromStart, func(other *process) bool { return !w.isWitness(other, p, p.witnesses) })
		}
	}
}

// checkFormation runs when a process has saved its identity. It belonged to the cluster with the
// number before until then.
func (w *world) checkFormation(p *process, before int) {
	if before != 0 || p.oracle.State().Cluster <= 1 || p.machine.directory.Identity().JoinedAt != 0 {
		return
	}
	w.logf("%s forms a second cluster", p.machine.id)
	if w.noteWitnesses(); len(p.witnesses.fromStart) > 0 {
		w.checker.Report(SecondCluster, "%s forms a second cluster, although it has been in contact with %s since it started", p.machine.id, p.witnesses.fromStart[0].machine.id)
	}
}

// checkSecondClusters checks that a lone initial member that has formed a second cluster stops once
// the first cluster probes it.
func (w *world) checkSecondClusters() {
	running := w.running()
	for _, p := range running {
		probes := func(other *process) bool { return w.isWitness(other, p, witnesses{lone: p.witnesses.lone}) }
		switch {
		case p.view.disk.Cluster <= 1 || !p.view.leads || !slices.ContainsFunc(running, probes):
			p.witnesses.since = 0
		case p.witnesses.since == 0:
			p.witnesses.since = w.now()
		case w.overdue(p.witnesses.since):
			w.checker.Report(SecondCluster, "%s leads a second cluster, although the first one probes it", p.machine.id)
		}
	}
}
