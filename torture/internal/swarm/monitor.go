package swarm

import (
	"time"

	"leasehold/lease"
	"leasehold/torture/internal/oracle"
)

// The oracles of this package, which need to know the faults or the delays. Package oracle has the others.
const (
	// NoWrite reports that no write commits in time, although some voter could be elected. The type
	// liveness defines these terms.
	NoWrite oracle.Name = "no-write"
	// MemberBehind reports a member that is connected to the leader and does not catch up in time.
	MemberBehind oracle.Name = "member-behind"
	// RequestRepeats reports a leader that sends a member the same entries or snapshot in a loop, or
	// that goes back in its log entry by entry.
	RequestRepeats oracle.Name = "request-repeats"
	// TermDuringAppend reports a node that begins to save a term while it is flushing entries. In the new
	// term, the node could act on entries that it does not have yet.
	TermDuringAppend oracle.Name = "term-during-append"
	// NodeStops reports a healthy node that stops by itself, or refuses to start.
	NodeStops oracle.Name = "node-stops"
	// UnsafeChange reports a change of members that relies on nodes that the leader cannot reach,
	// promotes a node too soon, or removes a voter without a reason.
	UnsafeChange oracle.Name = "unsafe-change"
	// StaleDirectory reports a leader that gives a member's place to an old copy of its directory.
	StaleDirectory oracle.Name = "stale-directory"
	// SecondCluster reports a second cluster that forms, or goes on, in contact with the first.
	SecondCluster oracle.Name = "second-cluster"
	// EarlyElection reports a node that starts an early election although fast failover is off.
	EarlyElection oracle.Name = "early-election"
	// LeaderDisrupted reports an election against a leader that has long been connected to a majority.
	LeaderDisrupted oracle.Name = "leader-disrupted"
	// SlowFailover reports a crash of a healthy cluster's leader that fast failover does not handle.
	SlowFailover oracle.Name = "slow-failover"
	// TransferFails reports a transfer that fails in a healthy cluster.
	TransferFails oracle.Name = "transfer-fails"
	// NodeRuns reports a node that keeps running, or starts, although it was removed, has diverged
	// or has lost its log.
	NodeRuns oracle.Name = "node-runs"
	// SlowResponse reports a request that gets no response within 2 s.
	SlowResponse oracle.Name = "slow-response"
	// WaiterDropped reports a waiter that loses its position before its time, or is overtaken.
	WaiterDropped oracle.Name = "waiter-dropped"
	// StaleRead reports a linearizable read that misses an entry that some node had applied before, or
	// that the leader serves without asking another voter.
	StaleRead oracle.Name = "stale-read"
	// WrongGrant reports a response that differs from the grant in the log, or a wrong generation.
	WrongGrant oracle.Name = "wrong-grant"
	// EarlyExpiry reports a TTL or a lock delay that ends before its time.
	EarlyExpiry oracle.Name = "early-expiry"
	// LateExpiry reports a TTL, a lock delay or a wait for a free slot that a healthy leader does not
	// end in time.
	LateExpiry oracle.Name = "late-expiry"
	// RenewalIgnored reports a grant that expires although its renewal has arrived in time.
	RenewalIgnored oracle.Name = "renewal-ignored"
	// ConditionBroken reports a reclaim or a renewal that takes effect although its condition is false.
	ConditionBroken oracle.Name = "condition-broken"
	// FailureApplied reports a request that takes effect although its client was told that it never will.
	FailureApplied oracle.Name = "failure-applied"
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
	timers  [1 + maxSlots]timer // of the contended lease and its slots, on a leader
	voters  int                 // by the node's own account; sampled once a second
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
	w.noteSupport()
	w.checkLiveness()
	w.checkFailover()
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
	isCorrupt := false
	if w.locked(func() { isCorrupt = p.corruptAt > 0 }); !isCorrupt {
		p.oracle.Applied(applied, p.node.Machine().HashAt)
	}
	v := view{disk: p.oracle.State(), started: term > 0, leads: leader.ID == p.node.ID(), applied: applied.Index, voters: p.view.voters}
	if v.leads {
		p.node.Machine().View(func(t *lease.Table) {
			for slot, l := range contendedIn(t) {
				v.timers[slot] = timerOf(l)
			}
		})
	}
	if withVoters {
		v.voters = p.node.Members().Voters
	}
	w.locked(func() { p.view = v })
}
