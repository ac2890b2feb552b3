package cluster

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/hashicorp/raft"
)

// Ready returns nil if this node leads, or if its leader responds and this node has applied the
// entries that the leader had a moment ago.
func (n *Node) Ready() error {
	if err := cmp.Or(n.Err(), n.withdrawal.reason(), n.cfg.TLS.Err()); err != nil {
		return err
	}
	if !n.started() {
		return errors.New(n.waitingFor())
	}
	l, leader := n.leading.Load(), n.knownLeader()
	switch {
	case l.isServing():
		return nil
	case l != nil || leader.ID == n.cfg.ID: // Raft knows before we do
		return errors.New("this node has been elected and is taking over")
	case leader.ID == "":
		return n.noQuorum()
	case !n.peers.contact(leader.ID).isReachable():
		return fmt.Errorf("the leader, %s, does not respond at %s", leader.ID, leader.Address)
	}
	// A follower cannot tell by itself how far it is behind. So it compares its state with
	// the last index that the leader had a moment ago, which even under load it should have
	// applied by now.
	leaderHad := n.peers.earlierIndex(leader.ID)
	if leaderHad == 0 {
		return fmt.Errorf("this node has not heard yet how far %s, the leader, is", leader.ID)
	}
	if applied := n.Applied().Index; n.raft.AppliedIndex() < leaderHad || !isApplied(leaderHad, applied, n.stores.Log) {
		return fmt.Errorf("this node is catching up: it is at %d, the leader was at %d", applied, leaderHad)
	}
	return nil
}

// isApplied reports whether a state machine whose last entry is applied has all commands of
// the log up to index. Raft's own entries never reach the machine, so the two numbers may
// differ for good.
//
// Raft's AppliedIndex does not answer that: it counts entries that the machine has yet to
// apply, thousands of them after a start with a long log.
func isApplied(index, applied uint64, log raft.LogStore) bool {
	for i := index; i > applied; i-- {
		var e raft.Log
		if err := log.GetLog(i, &e); err != nil {
			return errors.Is(err, raft.ErrLogNotFound) // it is in a snapshot, so the machine had it
		}
		if e.Type == raft.LogCommand {
			return false
		}
	}
	return true
}
