package health

import (
	"cmp"
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"leasehold/cluster/internal/replica"
)

// watchdog detects that this node must not be the leader, although Raft considers it healthy. It
// then withdraws the node: the node stops leading and starts no elections (see withdrawal).
//
//	cause                               withdrawn until
//	diverged (divergence.go)            the node exits; it never leads again
//	unreachable (reachability.go)       a majority reaches it, or no other voter can lead
//	stalled or too slow (stall.go)      twice the failover time has passed, or no other voter can lead
//
// Unless it has diverged, a node never withdraws in manual mode, and withdraws only while it can be
// replaced: enough of the other voters to form a quorum must all be able to connect to each other.
// For a stalled leader, it is also enough that a voter with the leader's whole log reaches a quorum.
// For a slow leader, a voter does not count if it reports that it needs replica.SlowCommit to store
// and apply entries, or about half as long as the leader.
//
// A withdrawal always lasts until Raft has stepped down. The watchdog measures time by counting its
// own ticks, so a pause of the process counts as a single tick.
type watchdog struct {
	node         *node
	divergence   divergence
	reachability reachability

	// The remaining fields belong to the goroutine of run.
	stall          stallDetector
	unreachableFor time.Duration
}

func newWatchdog(n *node) *watchdog {
	return &watchdog{node: n, divergence: divergence{node: n}, reachability: reachability{node: n}, stall: stallDetector{node: n}}
}

// run checks the node after every probe interval, until ctx ends or the node has diverged.
func (w *watchdog) run(ctx context.Context) {
	tick := time.NewTicker(replica.ProbeInterval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		members := w.node.Servers()
		if index, diverged := w.divergence.check(members); diverged {
			w.divergence.stop(ctx, index)
			return
		}
		reports := w.reachability.update(members)
		if !w.node.cfg.Manual {
			w.enforce(cmp.Or(w.checkReachable(reports), w.stall.check(members, reports)))
		}
	}
}

func (w *watchdog) checkReachable(reports reachReports) error {
	n := w.node
	// A node that has withdrawn is still checked by the rule for a leader. Otherwise the withdrawal
	// could end merely because the node has stepped down.
	leads := n.Raft.State() == raft.Leader || w.unreachableFor >= unreachableLimit
	if !reports.shouldWithdraw(n.ID, leads) {
		w.unreachableFor = 0
		return nil
	}
	if w.unreachableFor += replica.ProbeInterval; w.unreachableFor < unreachableLimit {
		return nil
	}
	return fmt.Errorf("no majority of the voters can reach %s at %s; check the address and the firewall", n.ID, n.Address)
}

// enforce begins a withdrawal if there is a cause, and ends it if there is none any more.
func (w *watchdog) enforce(cause error) {
	n := w.node
	withdrawn := n.withdrawal.reason() != nil
	switch {
	case cause != nil && !withdrawn:
		n.Log.Error("this node withdraws from leadership", "reason", cause)
		n.withdrawal.begin(cause)
	case cause == nil && withdrawn && n.Err() == nil && n.Raft.State() != raft.Leader:
		n.Log.Info("this node may lead again")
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
	node  *node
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
	if l := w.node.cfg.Leadership(); l != nil {
		l.End()
	}
}

func (w *withdrawal) end() { w.cause.Store(nil) }
