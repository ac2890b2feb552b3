package cluster

import (
	"context"
	"slices"
	"time"

	"leasehold/cluster/internal/replica"
)

// startFirstElection makes the first initial member of a new cluster campaign as soon as all members
// run Raft. Only the playground uses it, whose visitors would otherwise wait for a long election timeout.
// In the paper an election may start at any time, so this is safe.
func (n *Node) startFirstElection(ctx context.Context) {
	const newTerm, pause = 1, 20 * time.Millisecond
	founders := n.cfg.Founders
	if len(founders) == 0 || founders[0].ID != n.cfg.ID {
		return
	}
	isStarting := func(p Peer) bool { return !n.peers.contact(p.ID).Hello.Running }
	for n.raft.CurrentTerm() == newTerm && replica.Sleep(ctx, pause) == nil {
		if !slices.ContainsFunc(founders[1:], isStarting) && n.shim.Campaign(newTerm) {
			return
		}
	}
}
