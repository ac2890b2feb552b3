package swarm

import "github.com/hashicorp/raft"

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
	if !r.LeadershipTransfer || r.Term <= c.term {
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
