package cluster

import (
	"leasehold/lease"
	"leasehold/transport"
)

// hello returns this node's description of itself, which it sends on every new connection and in
// every response to a probe.
func (n *Node) hello() transport.Hello {
	id := n.replica.Identity()
	h := n.members.Introduce(id)
	h.Progress, h.InstallProgress = true, true
	h.Level = n.level()
	if n.cfg.Keys != nil {
		h.Keys = n.cfg.Keys().ID
	}
	isStopping := id.Conflict != "" || n.members.IsGivingWay() || n.Err() != nil // Such a node must not stop others.
	if n.replica.Started() && !isStopping {
		n.health.Report(&h)
		h.WorkMillis = n.work.recent().Milliseconds()
		h.Alone = len(n.replica.Servers()) == 1
		if n.knownLeader().ID == "" {
			reachable, voters := n.peers.reachable()
			h.NoQuorum = len(reachable) <= voters/2
		}
		// Read the term last. The node that sent the probe relies on the term being at least as
		// recent as the other fields.
		h.Running, h.LastIndex, h.Term = true, n.raft.LastIndex(), n.raft.CurrentTerm()
	}
	return h
}

func (n *Node) clusterID() (id string) {
	n.machine.View(func(t *lease.Table) { id = t.ClusterID() })
	return id
}
