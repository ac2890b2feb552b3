package swarm

import (
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"leasehold/cluster"
)

// campaigns recognizes the early elections of a process on the wire. Their vote requests carry the
// flag of a leadership transfer, although no leader has sent the process a TimeoutNow.
//
// A TimeoutNow that is lost hides one later early election, so the count errs only on the low side.
type campaigns struct {
	invitations int    // TimeoutNow requests to the process that no election has followed yet
	term        uint64 // of its latest election with the flag
}

// requestsVote checks a vote request that the process sends. The caller holds world.mu.
func (p *process) requestsVote(r *raft.RequestVoteRequest) {
	c, w := &p.campaigns, p.world
	if !r.LeadershipTransfer || r.Term <= c.term || p.machine.manual { // Manual mode flags all its requests.
		return
	}
	c.term = r.Term
	if c.invitations > 0 {
		c.invitations--
		return
	}
	w.earlyElections++
	w.logf("%s starts an early election in term %d", p.machine.id, r.Term)
	if !p.machine.fast {
		w.checker.Report(EarlyElection, "%s starts an early election in term %d, although fast failover is off", p.machine.id, r.Term)
	}
}

// support says since when a leader has been connected to each healthy process without interruption.
// It starts again with each term, transfer and change of members.
type support map[*process]time.Duration

// noteSupport brings the support of all leaders up to date.
func (w *world) noteSupport() {
	members, isSlow := w.members(), w.isSlow()
	for _, leader := range members {
		before := leader.support
		if leader.support = nil; !leader.view.leads || isSlow || leader.corruptAt > 0 || w.links.closed[leader.address] > 0 {
			continue
		}
		leader.support = support{}
		for _, p := range members {
			s, _ := leader.view.disk.Servers.Find(p.view.disk.Member)
			if !p.view.started || p.corruptAt > 0 || s.Address != p.address || !w.links.connected(leader.address, p.address) {
				continue
			}
			if since, ok := before[p]; ok {
				leader.support[p] = since
			} else {
				leader.support[p] = w.now()
			}
		}
	}
}

// steadyVoters returns the voters that have supported a leader for a long time, including the leader.
// It returns nil unless they are a majority.
func (w *world) steadyVoters(leader *process) (steady []*process) {
	servers := leader.view.disk.Servers
	for _, p := range w.members() {
		s, _ := servers.Find(p.view.disk.Member)
		if since, ok := leader.support[p]; ok && s.Voter && w.now()-since > w.plan.recoveryTime() {
			steady = append(steady, p)
		}
	}
	if len(steady) <= servers.Voters()/2 {
		return nil
	}
	return steady
}

// checkDisruption checks a term that a process is about to save. Pre-Vote and fast failover both need the consent of
// a majority, so no election may start while a majority follows the leader of the previous term.
func (w *world) checkDisruption(candidate *process, term uint64) {
	if candidate.dead || candidate.view.disk.Cluster != 1 || term <= w.highestTerm {
		return
	}
	w.highestTerm = term
	for _, leader := range w.members() {
		if leader.ledTerm == term-1 && candidate.campaigns.invitations == 0 && w.steadyVoters(leader) != nil {
			w.checker.Report(LeaderDisrupted, "%s starts an election in term %d, although a majority follows %s", candidate.machine.id, term, leader.machine.id)
		}
	}
}

// isIdeal reports whether nothing can delay an election: the cluster is quick, all links work, and no
// large request has been in transit for a while.
func (w *world) isIdeal() bool {
	excused := w.live.excused
	return w.plan.isQuick() && !w.isSlow() && w.links.areIntact() && (len(excused) == 0 || excused[len(excused)-1].to < w.now()-time.Second)
}

// expectation is something that must happen by a deadline, unless the world changes first.
type expectation struct {
	by      time.Duration // 0 if nothing is expected
	changes int           // the value of world.changes at the time of the expectation
}

// expectFailover is called just before a process, which may be nil, is killed. If it is the leader of an
// ideal cluster with fast failover, it must be replaced before Raft's timers could fire.
func (w *world) expectFailover(p *process) {
	if p == nil || !w.isIdeal() {
		return
	}
	steady := w.steadyVoters(p)
	if len(steady) >= 3 && len(steady) == p.view.disk.Servers.Voters() && !slices.ContainsFunc(steady, func(p *process) bool { return !p.machine.fast }) {
		w.failover = expectation{w.now() + 100*time.Millisecond + 20*(w.plan.Latency+w.plan.Flush), w.changes}
	}
}

func (w *world) checkFailover() {
	if f := w.failover; f.by > 0 && w.now() > f.by && f.changes == w.changes {
		w.checker.Report(SlowFailover, "no node has begun to lead by %.3fs, although fast failover is on", f.by.Seconds())
	}
}

// expectTransfer is called just before a transfer to a node, or to any node if to is empty. It returns
// the function that checks the result. In an ideal cluster, a transfer to a steady voter succeeds.
func (w *world) expectTransfer(from *cluster.Node, to string) (check func(error)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	changes, mustSucceed := w.changes, false
	for _, leader := range w.members() {
		mustSucceed = mustSucceed || leader.node == from && w.isIdeal() && slices.ContainsFunc(w.steadyVoters(leader), func(p *process) bool {
			return p != leader && (to == "" || to == p.machine.id)
		})
	}
	return func(err error) {
		w.locked(func() { // Another step may have begun a transfer just before.
			if err != nil && !isTransferring(err) && mustSucceed && changes == w.changes && w.ctx.Err() == nil {
				w.checker.Report(TransferFails, "the transfer from %s to %q fails: %v", from.ID(), to, err)
			}
		})
	}
}
