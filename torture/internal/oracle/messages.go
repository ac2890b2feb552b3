package oracle

import (
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

// rejection records that a member has rejected an AppendEntries of a term.
type rejection struct {
	by   Member
	term uint64
}

func (c *Conn) checkRequest(request any) {
	p := c.p
	switch r := request.(type) {
	case *raft.AppendEntriesRequest:
		p.leads(r.Term)
		if !IsHeartbeat(r) {
			p.checkAppend(r)
			c.checkBackoff(r)
		}
	case *raft.InstallSnapshotRequest:
		p.leads(r.Term)
		if r.LastLogTerm > r.Term {
			p.checker.report(LaterTerm, "%s sends a snapshot of term %d in term %d", p.name, r.LastLogTerm, r.Term)
		}
	}
}

// leads checks a process that sends as the leader of a term.
func (p *Process) leads(term uint64) {
	h := p.history
	if first := h.leaders[term]; first != nil {
		if first != p {
			p.checker.report(TwoLeaders, "%s and %s both lead in term %d", first.name, p.name, term)
		}
		return
	}
	h.leaders[term] = p
	// A leader that has been deposed already may have another configuration than at its election.
	if servers := p.latestConfig(func(c config) bool { return c.Term < term }).servers; p.term == term {
		if voters := append(p.voters[term], p.member); !servers.hasMajority(voters) {
			p.checker.report(MinorityElects, "%s leads in term %d with the votes of %v of %v", p.name, term, ids(voters), servers)
		}
	}
	for i := h.highest; i > p.snapshot.Index; i-- {
		if c, ok := h.commits[i]; ok && c.by < term {
			if p.termAt(i) != c.term {
				p.checker.report(LeaderIncomplete, "%s leads in term %d without the committed %v", p.name, term, Position{i, c.term})
			}
			return
		}
	}
}

func (p *Process) checkAppend(r *raft.AppendEntriesRequest) {
	for _, e := range r.Entries {
		if e.Term > r.Term {
			p.checker.report(LaterTerm, "%s sends %v in term %d", p.name, Position{e.Index, e.Term}, r.Term)
		}
	}
	if matched := r.PrevLogEntry + uint64(len(r.Entries)); r.LeaderCommitIndex > matched {
		p.checker.report(CommitUnmatched, "%s sends the commit index %d in a request that matches up to %d", p.name, r.LeaderCommitIndex, matched)
	}
	if term := p.termAt(r.LeaderCommitIndex); term != 0 {
		p.commit(Position{r.LeaderCommitIndex, term})
	}
	if term := p.history.commits[r.LeaderCommitIndex].term; term > r.Term {
		p.checker.report(LaterTerm, "%s sends the commit index %d, which is of term %d, in term %d", p.name, r.LeaderCommitIndex, term, r.Term)
	}
}

// checkVote checks a vote that the peer has given to the process.
func (c *Conn) checkVote(term uint64) {
	p, b := c.p, ballot{c.peer.Member, c.peer.Address, term}
	if first := p.history.votes[b]; first != nil && first.member != p.member {
		p.checker.report(TwoVotes, "%s votes for %s and for %s in term %d", c.peer.ID, first.name, p.name, term)
	}
	p.history.votes[b] = p
	p.voters[term] = append(p.voters[term], c.peer.Member)
}

// A request does not say which member it is meant for. The next two checks infer that, one from the
// address and one from the effect of the response.

// supersededFor is how long a request may still be meant for the member that had an address in an
// earlier configuration. Raft goes on replicating to a removed member for a few RPC timeouts.
const supersededFor = 15 * time.Second

// checkAddressee reports a request to the address of one member to which another node responds.
func (c *Conn) checkAddressee() {
	p := c.p
	i := slices.IndexFunc(p.servers(), func(s Server) bool { return s.Address == c.address })
	if i < 0 || p.servers()[i].Member == c.peer.Member {
		return
	}
	for _, earlier := range slices.Backward(p.configs) {
		if s, ok := earlier.servers.Find(c.peer.Member); ok && s.Address == c.address {
			return
		}
		if !earlier.deleted && time.Since(earlier.stored) > supersededFor {
			break
		}
	}
	p.checker.report(WrongMember, "%s sends a request to %s at %s, and %s (incarnation %s) responds", p.name, p.servers()[i].ID, c.address, c.peer.ID, c.peer.Incarnation)
}

// checkBackoff reports a leader that has gone back in its log for a member that has rejected
// nothing. A leader begins with its own first entry, so only a rejection can make it send entries of
// earlier terms, and that rejection came from another node.
func (c *Conn) checkBackoff(r *raft.AppendEntriesRequest) {
	if len(r.Entries) > 0 && r.Entries[0].Term < r.Term && !c.p.rejected[rejection{c.peer.Member, r.Term}] {
		c.p.checker.report(WrongMember, "%s goes back to entry %d for %s, which has rejected nothing in term %d", c.p.name, r.Entries[0].Index, c.peer.ID, r.Term)
	}
}
