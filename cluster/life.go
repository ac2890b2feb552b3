package cluster

import (
	"context"
	"fmt"
	"slices"
	"time"

	"leasehold/transport"
)

// A life of a cluster is the period from its creation or a restore until the next restore. A new
// life keeps the cluster ID, so that its tokens can be compared with earlier tokens. But it has its
// own log, and a sole initial member with a new incarnation (the random ID of a data directory).
//
// Two lives that ran at the same time would grant the same leases, so nodes must detect that
// situation. The same danger arises without a restore: a node forms a cluster alone, and other
// nodes join. The first node then loses its disk and forms a second cluster, while the other nodes
// are still running.
//
// Nodes detect a conflict in two ways. First, a starting node probes the addresses that it was
// given. Second, a sole initial member is probed by the nodes of the other cluster or life, because
// they still expect one of their own members at its address. Such a probe is called a claim, and
// its sender a claimant. Nodes that cannot reach each other detect nothing.

// lifeID returns the ID that all nodes of one life share, or "" if the node has no cluster yet. A
// life with several initial members did not begin with a restore, so the cluster ID names it.
func lifeID(founders map[string]string, clusterID string) string {
	if len(founders) == 1 && clusterID != "" {
		for _, incarnation := range founders {
			return incarnation
		}
	}
	return clusterID
}

// shareFounder reports whether nodes with these initial members belong to the same life.
func shareFounder(a, b map[string]string) bool {
	for id, incarnation := range a {
		if b[id] == incarnation {
			return true
		}
	}
	return false
}

// isOtherLife reports whether a node belongs to another life of this node's cluster.
func isOtherLife(me Identity, h transport.Hello) bool {
	return me.ClusterID != "" && h.ClusterID == me.ClusterID && h.Founders != nil && !shareFounder(me.Founders, h.Founders)
}

// checkNoConflict refuses to start a member if another life of its cluster is running, or if a
// different cluster has replaced its cluster.
func (m *membership) checkNoConflict(ctx context.Context) error {
	n, me := m.node, m.node.identity.get()
	addresses := m.configuredAddresses()
	for _, p := range peersOf(me.FoundersAt) {
		addresses = append(addresses, p.Address)
	}
	for _, r := range m.probeAll(ctx, addresses) {
		switch h := r.hello; {
		case r.err != nil:
		case isOtherLife(me, h):
			return errOtherLife(h)
		case slices.Contains(me.Claimants, r.address) && h.Formed && formedWithout(me, h):
			return errSecondCluster(me, h)
		case slices.Contains(n.cfg.Founders, Peer{h.ID, r.address}) && me.ClusterID != "" && h.ClusterID != "" && h.ClusterID != me.ClusterID:
			return fmt.Errorf("%s belongs to cluster %s and this node's data to cluster %s", h.ID, h.ClusterID, me.ClusterID)
		}
	}
	// A node that has just been restored may have been given no addresses, so it also listens for
	// claims.
	if last, err := n.stores.Log.LastIndex(); err != nil || last > 0 || !m.isSoleFounder() {
		return err
	}
	select {
	case from := <-m.claims:
		if isOtherLife(me, from) {
			return errOtherLife(from)
		}
	case <-time.After(listenFor):
	}
	return nil
}

// isSoleFounder reports whether this node is the sole initial member of its cluster.
func (m *membership) isSoleFounder() bool {
	me := m.node.identity.get()
	return len(me.Founders) == 1 && me.Founders[me.ID] == me.Incarnation
}

// formedWithout reports whether the node that sent h belongs to a cluster whose initial members do
// not include this node with its present data directory.
func formedWithout(me Identity, h transport.Hello) bool {
	return h.Founders != nil && h.Founders[me.ID] != me.Incarnation
}

// noteClaim forwards the hello of a connecting node to m.claims, if the hello is a claim. It drops
// the claim instead of blocking, because the other node repeats its probe.
func (m *membership) noteClaim(from transport.Hello) {
	me := m.node.identity.get()
	named := from.To.ID == me.ID
	if from.To.ID == "" { // Earlier versions do not name the member that they dial.
		named = from.Formed && from.Listed[me.ID] == me.Address
	}
	listens := m.isSoleFounder() || me.Founders == nil && len(m.node.cfg.Founders) > 0
	if !named || !from.Running || !formedWithout(me, from) || !listens || checkApplicant(from) != nil {
		return
	}
	select {
	case m.claims <- from:
	default:
	}
}

// handleClaim stops this node if the claim shows that this node has formed a second cluster as its
// sole initial member. It ignores a claim from an earlier life, because a machine of that life may
// boot at any time, and must not stop the restored cluster.
func (m *membership) handleClaim(from transport.Hello) {
	// Check isSoleFounder again, because this node may have joined the claimant's cluster since the
	// claim arrived.
	if me := m.node.identity.get(); m.isSoleFounder() && !isOtherLife(me, from) {
		m.stop(addClaimant(from), errSecondCluster(me, from))
	}
}

// addClaimant returns an update that records a claimant's address, so that this node still knows
// about the claimant's cluster after a restart.
func addClaimant(from transport.Hello) func(*Identity) {
	return func(id *Identity) { id.Claimants = appendRecent(id.Claimants, from.Address) }
}

// appendRecent returns a copy of the list with the address added. It keeps only the last 8
// addresses.
func appendRecent(list []string, address string) []string {
	if slices.Contains(list, address) {
		return list
	}
	return append(slices.Clone(list[max(len(list)-7, 0):]), address)
}

func errOtherLife(h transport.Hello) error {
	return fmt.Errorf("%s at %s belongs to another life of this cluster, from before or after a restore, and both lives would grant the same leases; "+
		"stop the obsolete life (the later restore has the higher indexes in leasehold status), and start its nodes on empty data directories with --join", h.ID, h.Address)
}

func errSecondCluster(me Identity, h transport.Hello) error {
	return fmt.Errorf("%s has formed a second cluster: %s at %s belongs to an earlier cluster that expects %s at this address; "+
		"start this node on an empty data directory with --join %s instead of --cluster, or stop the earlier cluster if it is obsolete",
		me.ID, h.ID, h.Address, me.ID, h.Address)
}
