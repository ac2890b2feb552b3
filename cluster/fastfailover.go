package cluster

import (
	"cmp"
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"leasehold/transport"
)

// When a process crashes, its kernel closes its connections and refuses new ones. Fast failover
// starts the election on that signal instead of waiting for the heartbeat timeout. It does nothing
// else, and the time at which an election starts never affects Raft's safety. The only risk is an
// unnecessary election.
//
// Every follower goes through these states:
//
//	following
//	    │ the last connection from the leader has closed
//	    ▼
//	suspecting     It delays client requests, and probes all nodes at short intervals.
//	    │ the leader's address refuses a connection
//	    ▼
//	reporting      Its responses to probes carry a crash report.
//	    │ a majority of the voters reports, and this node's log is the most up-to-date of them
//	    ▼
//	campaigning    The election starts a new term, so there is at most one attempt per term.
//
// The time that a follower spends outside the following state is called a suspicion. It ends when
// the leader reconnects, when a new leader is known, or after a heartbeat timeout. Raft's timers
// run all the time, and start the election if fast failover does not. A leader that is frozen,
// partitioned or without power sends no signal, so only the timers replace it.
//
// These races can delay the failover, but cannot affect safety:
//
//   - Entries may still be in flight when the leader crashes. A connection closes only after Raft
//     has processed its last request, so a report describes the follower's final log of the term.
//   - The kernel may close the connections before the listener. A probe may then still connect,
//     but the next probe is refused.
//   - Two followers may see different majorities, and both campaign. So each follower waits briefly
//     for the reports of all other voters. Followers with the same reports choose the same
//     candidate.
//   - A new term may begin just before this node campaigns. See raftfix.Shim.Campaign.

const (
	// minSuspicionPause is the shortest pause between the probes of a suspicion. The pause grows
	// to an eighth of the suspicion's age, so a long suspicion sends few probes.
	minSuspicionPause = time.Millisecond
	// reportGrace is how long a majority waits for the remaining voters. They may never report,
	// because they are frozen, have the feature turned off, or run an older version.
	reportGrace = 50 * time.Millisecond
)

// fastFailover runs one suspicion at a time.
type fastFailover struct {
	node    *Node
	current atomic.Pointer[suspicion] // nil while following
}

// suspicion is the state of a follower that suspects that the leader of a term has crashed.
type suspicion struct {
	node     *Node
	leader   string
	term     uint64
	began    time.Time
	delaying context.Context                       // ends when client requests no longer wait
	report   atomic.Pointer[transport.CrashReport] // nil until the leader has refused a connection

	majoritySince time.Time // zero until a majority reports; only the goroutine of run uses it
}

// run investigates each loss of contact with the leader, until ctx ends.
func (f *fastFailover) run(ctx context.Context) {
	n := f.node
	for {
		select {
		case <-n.transport.Disconnects():
		case <-ctx.Done():
			return
		}
		term := n.raft.CurrentTerm() // Read the term first, so that the leader is from this term or a later one.
		if leader := n.knownLeader().ID; leader != "" && leader != n.cfg.ID && !n.transport.ConnectedFrom(leader) {
			f.investigate(ctx, leader, term)
		}
	}
}

func (f *fastFailover) investigate(ctx context.Context, leader string, term uint64) {
	ctx, cancel := context.WithTimeout(ctx, f.node.cfg.HeartbeatTimeout)
	defer cancel()
	delaying, stopDelaying := context.WithTimeout(ctx, nextLeaderTimeout)
	defer stopDelaying()
	s := &suspicion{node: f.node, leader: leader, term: term, began: time.Now(), delaying: delaying}
	f.current.Store(s)
	defer f.current.Store(nil)

	for !s.isResolved() {
		if s.mayCampaign() {
			s.advance()
		}
		select {
		case <-time.After(max(minSuspicionPause, time.Since(s.began)/8)):
		case <-ctx.Done():
			return
		}
	}
}

// report returns the crash report for this node's hello, or nil.
func (f *fastFailover) report() *transport.CrashReport {
	if s := f.current.Load(); s != nil {
		return s.report.Load()
	}
	return nil
}

// delayRequest delays a client's request during a suspicion, so that the client is not redirected
// to a crashed leader. It returns an error only if ctx ends first.
func (f *fastFailover) delayRequest(ctx context.Context) error {
	s := f.current.Load()
	if s == nil {
		return nil
	}
	select {
	case <-s.delaying.Done():
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// isResolved reports whether there is a leader to which requests can go.
func (s *suspicion) isResolved() bool {
	n := s.node
	switch leader := n.knownLeader().ID; leader {
	case "":
		return false
	case n.cfg.ID:
		return n.leading.Load() != nil
	default:
		return leader != s.leader || n.transport.ConnectedFrom(leader)
	}
}

// mayCampaign reports whether the suspected leader's term is still the current term, and this node
// is allowed to lead.
func (s *suspicion) mayCampaign() bool {
	return s.node.raft.CurrentTerm() == s.term && s.node.withdrawal.reason() == nil
}

// advance evaluates the probe responses so far, and triggers new probes.
func (s *suspicion) advance() {
	n := s.node
	defer n.peers.probeNow()
	if s.report.Load() == nil {
		if !s.hasRefused(s.leader) {
			return
		}
		lastTerm, lastIndex := n.shim.LastEntry()
		s.report.Store(&transport.CrashReport{Term: s.term, LastTerm: lastTerm, LastIndex: lastIndex})
	}
	witnesses, voters, pending := s.collect()
	if len(witnesses) <= voters/2 {
		return
	}
	if s.majoritySince.IsZero() {
		s.majoritySince = time.Now()
	}
	if pending > 0 && time.Since(s.majoritySince) < reportGrace {
		return
	}
	if bestCandidate(witnesses) == n.cfg.ID && n.shim.Campaign(s.term) {
		n.log.Warn("the leader refuses connections from a majority, starting an election early", "leader", s.leader, "term", s.term)
	}
}

// hasRefused reports whether a node's address has refused a connection during this suspicion.
func (s *suspicion) hasRefused(id string) bool {
	return !s.node.peers.contact(id).connRefusedAt.Before(s.began)
}

// witness is a voter that has reported the crash.
type witness struct {
	id string
	transport.CrashReport
}

// collect returns the witnesses, the number of voters, and how many of those may still report.
func (s *suspicion) collect() (witnesses []witness, voters, pending int) {
	for _, server := range s.node.servers() {
		if server.Suffrage != raft.Voter {
			continue
		}
		voters++
		id := peerOf(server.ID, server.Address).ID
		if report := s.reportOf(id); report != nil && report.Term == s.term {
			witnesses = append(witnesses, witness{id, *report})
		} else if !s.hasRefused(id) {
			pending++
		}
	}
	return witnesses, voters, pending
}

// reportOf returns the report that a node has made during this suspicion, or nil.
func (s *suspicion) reportOf(id string) *transport.CrashReport {
	if id == s.node.cfg.ID {
		return s.report.Load()
	}
	if c := s.node.peers.contact(id); !c.heard.Before(s.began) {
		return c.hello.Crash
	}
	return nil
}

// bestCandidate returns the witness with the most up-to-date log, for which all other witnesses can
// vote (section 5.4.1 of the Raft paper). The lowest ID breaks a tie.
func bestCandidate(witnesses []witness) string {
	return slices.MaxFunc(witnesses, func(a, b witness) int {
		return cmp.Or(cmp.Compare(a.LastTerm, b.LastTerm), cmp.Compare(a.LastIndex, b.LastIndex), cmp.Compare(b.id, a.id))
	}).id
}
