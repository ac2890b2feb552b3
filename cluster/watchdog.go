package cluster

import (
	"cmp"
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"leasehold/cluster/disk"
)

// watchdog detects that this node must not be the leader, although Raft considers it healthy. It
// then withdraws the node: the node stops leading and starts no elections (see withdrawal).
//
//	cause                               withdrawn until
//	diverged (divergence.go)            the node exits; it never leads again
//	unreachable (reachability.go)       a majority reaches it, or no other voter can lead
//	unable to commit (stallDetector)    the other voters have had time for an election
//
// A withdrawal always lasts until Raft has stepped down. The watchdog measures time by counting
// its own ticks, so a pause of the process counts as a single tick.
type watchdog struct {
	node         *Node
	divergence   divergence
	reachability reachability

	// The remaining fields belong to the goroutine of run.
	stall          stallDetector
	unreachableFor time.Duration
}

func newWatchdog(n *Node) *watchdog {
	return &watchdog{node: n, divergence: divergence{node: n}, reachability: reachability{node: n}, stall: stallDetector{node: n}}
}

// run checks the node after every probe interval, until ctx ends or the node has diverged.
func (w *watchdog) run(ctx context.Context) {
	tick := time.NewTicker(probeInterval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		members := w.node.servers()
		if err := w.divergence.check(members); err != nil {
			w.divergence.stop(err)
			return
		}
		w.enforce(cmp.Or(w.checkReachable(members), w.stall.check(members)))
	}
}

func (w *watchdog) checkReachable(members []raft.Server) error {
	cfg := &w.node.cfg
	// A node that has withdrawn is still checked by the rule for a leader. Otherwise the withdrawal
	// could end merely because the node has stepped down.
	leads := w.node.raft.State() == raft.Leader || w.unreachableFor >= unreachableLimit
	if !w.reachability.update(members).shouldWithdraw(cfg.ID, leads) {
		w.unreachableFor = 0
		return nil
	}
	if w.unreachableFor += probeInterval; w.unreachableFor < unreachableLimit {
		return nil
	}
	return fmt.Errorf("no majority of the voters can reach %s at %s; check the address and the firewall", cfg.ID, cfg.Address)
}

// enforce begins a withdrawal if there is a cause, and ends it if there is none any more.
func (w *watchdog) enforce(cause error) {
	n := w.node
	withdrawn := n.withdrawal.reason() != nil
	switch {
	case cause != nil && !withdrawn:
		n.log.Error("this node withdraws from leadership", "reason", cause)
		n.withdrawal.begin(cause)
	case cause == nil && withdrawn && n.Err() == nil && n.raft.State() != raft.Leader:
		n.log.Info("this node may lead again")
		n.withdrawal.end()
	}
}

// withdrawal prevents a node from being the leader. The Raft library has no call that makes a
// leader step down without a successor, so a withdrawn node stops sending requests instead. Its
// followers miss the heartbeats and elect another leader, and its own Raft steps down for lack of a
// quorum.
//
// A withdrawn node requests no votes, but it still votes and receives entries. To Raft this looks
// like a network that loses messages, which is always safe. Package raftfix drops the requests; see
// raftfix.Config.Withdrawn.
//
// Only the watchdog's goroutine begins and ends a withdrawal.
type withdrawal struct {
	node  *Node
	cause atomic.Pointer[error] // nil unless the node has withdrawn
}

// reason returns why the node has withdrawn, or nil if it has not. A node that has failed counts as
// withdrawn, so it serves nothing between its failure and Close.
func (w *withdrawal) reason() error {
	if cause := w.cause.Load(); cause != nil {
		return *cause
	}
	return w.node.Err()
}

// begin withdraws the node. If it leads, it stops serving immediately.
func (w *withdrawal) begin(cause error) {
	w.cause.Store(&cause)
	if l := w.node.leading.Load(); l != nil {
		l.cancel()
	}
}

func (w *withdrawal) end() { w.cause.Store(nil) }

// In Raft, a node remains the leader as long as its heartbeats are acknowledged, even if it commits
// nothing. For example, the network may drop only large packets, or the library may refuse all
// entries. Such a leader has stalled. A leader that is merely slow has not stalled, so any sign of
// progress resets the timer.

// stallLimit is how long a leader may go without progress. It is longer than the slowest write of a
// working disk.
const stallLimit = disk.WriteTimeout + 2*time.Second

var errStalled = fmt.Errorf("this node could not commit an entry for %v while it was the leader", stallLimit)

// commitProgress changes whenever a leader moves closer to committing and applying its entries.
type commitProgress struct {
	term, last, committed, applied uint64
	confirmed                      uint64 // sum of the indexes that the members have confirmed
	snapshotBytes                  uint64
}

// stallDetector detects that this node is the leader but cannot commit. Only the watchdog's
// goroutine uses it.
type stallDetector struct {
	node           *Node
	latest         commitProgress
	stuckFor       time.Duration // time without progress while there was something to commit
	withdrawalLeft time.Duration // time until the node may be the leader again
}

// check is called on every tick of the watchdog. It returns an error from the moment that it
// detects a stall until the other voters have had time to elect a new leader.
func (d *stallDetector) check(members []raft.Server) error {
	if d.withdrawalLeft > 0 {
		d.withdrawalLeft -= probeInterval
		return errStalled
	}
	now, waiting := d.measure(members)
	if !waiting || now != d.latest {
		d.latest, d.stuckFor = now, 0
		return nil
	}
	if d.stuckFor += probeInterval; d.stuckFor < stallLimit {
		return nil
	}
	d.stuckFor, d.withdrawalLeft = 0, 2*d.node.cfg.FailoverBound()
	return errStalled
}

// measure returns the progress of this node, and whether it is a leader that waits for a commit.
// The only voter never counts as waiting, since no other node could replace it.
func (d *stallDetector) measure(members []raft.Server) (p commitProgress, waiting bool) {
	n := d.node
	l := n.leading.Load()
	if l == nil || majorityOf(members) == 1 {
		return p, false
	}
	p = commitProgress{
		term: l.term, last: n.raft.LastIndex(), committed: n.raft.CommitIndex(), applied: n.Applied().Index,
		snapshotBytes: n.shim.SnapshotBytesSent(),
	}
	for _, s := range members {
		index, _ := n.shim.Confirmed(s.ID)
		p.confirmed += index
	}
	return p, p.committed < p.last || !l.isServing()
}
