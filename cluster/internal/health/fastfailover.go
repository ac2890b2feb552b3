package health

import (
	"cmp"
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"leasehold/cluster/internal/replica"
	"leasehold/transport"
)

// Fast failover starts an election as soon as a majority of the voters has lost the leader. It does
// nothing else, and the time at which an election starts never affects Raft's safety. The only risk
// is an unnecessary election. There are two kinds of evidence:
//
//   - A crash. The kernel closes the connections of a crashed process and refuses new connections,
//     so the followers need not wait for the heartbeat timeout at all.
//   - Silence. A leader that is frozen, partitioned, without power or withdrawn (watchdog.go) sends
//     no Raft request for a heartbeat timeout. Raft alone takes up to three timeouts to react: each
//     follower checks at random intervals, and refuses pre-votes until its own check has failed.
//
// Every follower goes through these states:
//
//	following ──────────────────────────────────────────────────┐
//	    │ the last connection from the leader has closed        │ the leader has been silent
//	    ▼                                                       │ for a heartbeat timeout
//	suspecting     It delays client requests.                   │
//	    │ the leader's address refuses a connection             │
//	    ▼                                                       │
//	reporting ◀─────────────────────────────────────────────────┘
//	    │          Its responses to probes carry a crash report, until it hears the leader again.
//	    │
//	    │ a majority of the voters reports, and this node's log is the most up-to-date of them
//	    ▼
//	campaigning    The election starts a new term, so there is at most one attempt per term.
//
// The time that a follower spends outside the following state is called a suspicion. During a
// suspicion, the follower probes all nodes at short intervals. The suspicion ends when the leader
// is back, when a new leader is known, or after a heartbeat timeout. Raft's timers run all the
// time, and start the election if fast failover does not.
//
// The election skips Pre-Vote. The reports of a majority take its place, so a follower that alone
// is cut off cannot disturb the leader. Silence delays no client requests, because the leader may
// still serve everybody except this follower.
//
// These races can delay the failover, but cannot affect safety:
//
//   - Entries may still be in flight when the leader fails. A connection closes only after Raft
//     has processed its last request, and a request from a silent leader invalidates the report.
//     So a report describes the follower's current log.
//   - The kernel may close the connections before the listener. A probe may then still connect,
//     but the next probe is refused.
//   - Two followers may see different majorities, and both campaign. So each follower waits briefly
//     for the reports of all other voters. Followers with the same reports choose the same
//     candidate. A follower that has been withdrawn during the suspicion never reports, because
//     its report could arrive just when the others stop waiting.
//   - Raft's timer may fire on the best candidate before it campaigns. The election is then left to
//     Raft's timers.
//   - A new term may begin just before this node campaigns. See raftfix.Shim.Campaign.

const (
	// silenceChecks is how often per heartbeat timeout a follower checks whether it has heard from
	// the leader.
	silenceChecks = 10
	// minSuspicionPause is the shortest pause between the probes of a suspicion. The pause grows
	// to an eighth of the suspicion's age, so a long suspicion sends few probes.
	minSuspicionPause = time.Millisecond
	// reportGrace is how long a majority waits for the remaining voters after a crash. They may
	// never report, because they are frozen or have the feature turned off.
	reportGrace = 50 * time.Millisecond
)

// fastFailover runs one suspicion at a time.
type fastFailover struct {
	node    *node
	current atomic.Pointer[suspicion] // nil while following
}

// leaderContact is the latest contact of a follower with its leader.
type leaderContact struct {
	leader      string // empty if no leader was known
	term        uint64
	lastContact time.Time
}

func (n *node) leaderContact() leaderContact {
	// Read the term before the leader, so that the leader is from this term or a later one.
	lastContact, term := n.Raft.LastContact(), n.Raft.CurrentTerm()
	return leaderContact{n.KnownLeader().ID, term, lastContact}
}

// silence measures how long the leader has been silent. It counts checks instead of reading the
// clock, so a pause of this process counts as a single check. Otherwise a follower would blame the
// leader for heartbeats that are waiting in the follower's own sockets.
type silence struct {
	since  leaderContact // outlasts Raft's knowledge of the leader, which ends when its timer fires
	checks int
}

// check reports whether the silence has just reached a heartbeat timeout.
func (s *silence) check(latest leaderContact) bool {
	if !latest.lastContact.Equal(s.since.lastContact) {
		*s = silence{since: latest}
		return false
	}
	s.checks++
	return s.checks == silenceChecks
}

// suspicion is the state of a follower that suspects that the leader of a term has failed.
type suspicion struct {
	leaderContact
	node     *node
	silent   bool // the evidence is silence, not a crash
	began    time.Time
	delaying context.Context                       // ends when client requests no longer wait
	report   atomic.Pointer[transport.CrashReport] // nil unless this node is reporting

	// The remaining fields belong to the goroutine of run.
	majoritySince time.Time // zero until a majority reports
	wasWithdrawn  bool
}

// run investigates each loss of contact with the leader, until ctx ends.
func (f *fastFailover) run(ctx context.Context) {
	n := f.node
	tick := time.NewTicker(n.cfg.HeartbeatTimeout / silenceChecks)
	defer tick.Stop()
	var quiet silence
	for {
		select {
		case <-n.Transport.Disconnects():
			if !n.Transport.ConnectedFrom(n.KnownLeader().ID) { // The last contact is final only after this check.
				f.investigate(ctx, &suspicion{leaderContact: n.leaderContact()})
			}
		case <-tick.C:
			if quiet.check(n.leaderContact()) {
				f.investigate(ctx, &suspicion{leaderContact: quiet.since, silent: true})
			}
		case <-ctx.Done():
			return
		}
	}
}

func (f *fastFailover) investigate(ctx context.Context, s *suspicion) {
	n := f.node
	if s.leader == "" || s.leader == n.ID || s.term != n.Raft.CurrentTerm() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, n.cfg.HeartbeatTimeout)
	defer cancel()
	delaying, stopDelaying := context.WithTimeout(ctx, n.cfg.MaxRequestDelay)
	defer stopDelaying()
	s.node, s.began, s.delaying = n, time.Now(), delaying
	f.current.Store(s)
	defer f.current.Store(nil)

	for !s.isResolved() {
		if s.wasWithdrawn = s.wasWithdrawn || n.withdrawal.reason() != nil; s.wasWithdrawn {
			s.report.Store(nil)
		} else if n.Raft.CurrentTerm() == s.term {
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
	if s := f.current.Load(); s != nil && !s.hasHeardLeader() {
		return s.report.Load()
	}
	return nil
}

// DelayRequest delays a client's request while this node suspects a crash, so that the client is
// not redirected to a crashed leader. It returns an error only if ctx ends first.
func (m Monitor) DelayRequest(ctx context.Context) error {
	s := m.node.failover.current.Load()
	if s == nil || s.silent {
		return nil
	}
	select {
	case <-s.delaying.Done():
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// hasHeardLeader reports whether Raft has accepted a request from a leader, or has granted a vote,
// since the contact that preceded the suspicion.
func (s *suspicion) hasHeardLeader() bool {
	return !s.node.Raft.LastContact().Equal(s.lastContact)
}

// isResolved reports whether there is a leader to which requests can go.
func (s *suspicion) isResolved() bool {
	n := s.node
	switch leader := n.KnownLeader().ID; {
	case leader == "":
		return false
	case leader == n.ID:
		return n.cfg.Leadership() != nil
	case leader != s.leader:
		return true
	case s.silent:
		return s.hasHeardLeader()
	default:
		return n.Transport.ConnectedFrom(leader)
	}
}

// advance evaluates the probe responses so far, and triggers new probes.
func (s *suspicion) advance() {
	n := s.node
	defer n.cfg.ProbeNow()
	if s.report.Load() == nil {
		if !s.silent && !s.hasRefused(s.leader) {
			return
		}
		lastTerm, lastIndex := n.Shim.LastEntry()
		s.report.Store(&transport.CrashReport{Term: s.term, LastTerm: lastTerm, LastIndex: lastIndex})
	}
	witnesses, voters, pending := s.collect()
	if len(witnesses) <= voters/2 {
		return
	}
	if s.majoritySince.IsZero() {
		s.majoritySince = time.Now()
	}
	grace, message := reportGrace, "the leader refuses connections from a majority, starting an election early"
	if s.silent {
		// The followers notice silence at different times. Their last heartbeats are up to a fifth
		// of the timeout apart, and their checks up to a tenth.
		grace += n.cfg.HeartbeatTimeout/5 + n.cfg.HeartbeatTimeout/silenceChecks
		message = "a majority has not heard from the leader for a heartbeat timeout, starting an election early"
	}
	if pending > 0 && time.Since(s.majoritySince) < grace {
		return
	}
	if bestCandidate(witnesses) == n.ID && n.Shim.Campaign(s.term) {
		n.Log.Warn(message, "leader", s.leader, "term", s.term)
	}
}

// hasRefused reports whether a node's address has refused a connection during this suspicion.
func (s *suspicion) hasRefused(id string) bool {
	return !s.node.cfg.Contact(id).ConnRefusedAt.Before(s.began)
}

// witness is a voter that has reported the loss of the leader.
type witness struct {
	id string
	transport.CrashReport
}

// collect returns the witnesses, the number of voters, and how many of those may still report.
func (s *suspicion) collect() (witnesses []witness, voters, pending int) {
	for _, server := range s.node.Servers() {
		if server.Suffrage != raft.Voter {
			continue
		}
		voters++
		id := replica.NodeID(server.ID)
		if report := s.reportOf(id); report != nil && report.Term == s.term {
			witnesses = append(witnesses, witness{id, *report})
		} else if id != s.leader && !s.hasRefused(id) {
			pending++
		}
	}
	return witnesses, voters, pending
}

// reportOf returns the report that a node has made during this suspicion, or nil.
func (s *suspicion) reportOf(id string) *transport.CrashReport {
	if id == s.node.ID {
		return s.node.failover.report()
	}
	if c := s.node.cfg.Contact(id); !c.Heard.Before(s.began) {
		return c.Hello.Crash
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
