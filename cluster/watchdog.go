package cluster

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/hashicorp/raft"
)

// watchdog withdraws a node (withdrawal.go) that Raft considers healthy, but that must not lead:
//
//	cause                               withdrawn until
//	diverged (divergence.go)            the node has stopped, permanently
//	unreachable (reachability.go)       a majority reaches it, or no other voter can lead
//	unable to commit (stall.go)         the other voters have had the time for an election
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
	tick := time.NewTicker(askInterval)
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
	// A node that has withdrawn is judged as a leader, so that it does not lead again too early.
	leads := w.node.raft.State() == raft.Leader || w.unreachableFor >= unreachableLimit
	if !w.reachability.update(members).shouldYield(cfg.ID, leads) {
		w.unreachableFor = 0
		return nil
	}
	if w.unreachableFor += askInterval; w.unreachableFor < unreachableLimit {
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
