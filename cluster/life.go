package cluster

import (
	"context"
	"fmt"
	"slices"
	"time"

	"leasehold/transport"
)

// A restore starts a new life of a cluster. The new life keeps the cluster ID, so that its tokens
// can be compared with earlier ones, but it has a log of its own, and a single initial member with
// a new incarnation. Two lives that run side by side grant the same leases, so they must be told
// apart. The same holds for a lone initial member that has lost its disk and formed a second
// cluster, beside the cluster that had grown from it.
//
// Nodes notice each other in two ways: a node that starts probes the addresses that it was given,
// and a lone initial member receives claims, which are probes for the member that another cluster
// or life expects at its address. Nodes that cannot reach each other notice nothing.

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

// checkNeighbors refuses to start a member beside another life of its cluster, or beside another
// cluster that has taken the place of its own.
func (m *membership) checkNeighbors(ctx context.Context) error {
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
		case slices.Contains(me.Claimants, r.address) && h.Formed && isRival(me, h):
			return errSecondCluster(me, h)
		case slices.Contains(n.cfg.Founders, Peer{h.ID, r.address}) && me.ClusterID != "" && h.ClusterID != "" && h.ClusterID != me.ClusterID:
			return fmt.Errorf("%s belongs to cluster %s and this node's data to cluster %s", h.ID, h.ClusterID, me.ClusterID)
		}
	}
	// A node that has just been restored may have been given no addresses, so it listens too.
	if last, err := n.stores.Log.LastIndex(); err != nil || last > 0 || !m.isLoneFounder() {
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

// isLoneFounder reports whether this node formed its cluster alone, or is about to.
func (m *membership) isLoneFounder() bool {
	me := m.node.identity.get()
	if me.Founders == nil {
		return len(m.node.cfg.Founders) == 1
	}
	return len(me.Founders) == 1 && me.Founders[me.ID] == me.Incarnation
}

// isRival reports whether a node belongs to a cluster that was formed without this directory.
func isRival(me Identity, h transport.Hello) bool {
	return h.Founders != nil && h.Founders[me.ID] != me.Incarnation
}

// noteClaim passes on the hello of a node that connects to this one, if it is a claim. It does not
// block: the other node repeats its probe.
func (m *membership) noteClaim(from transport.Hello) {
	me := m.node.identity.get()
	named := from.To.ID == me.ID
	if from.To.ID == "" { // earlier versions do not say whom they dial
		named = from.Formed && from.Listed[me.ID] == me.Address
	}
	if !named || !from.Running || !isRival(me, from) || !m.isLoneFounder() || checkApplicant(from) != nil {
		return
	}
	select {
	case m.claims <- from:
	default:
	}
}

// yieldTo stops a lone founder that has formed a second cluster. A claim by an earlier life is
// ignored: a machine of that life may boot at any time, and must not stop the restored cluster.
func (m *membership) yieldTo(from transport.Hello) {
	// The claim may have arrived before this node joined the claimant's cluster.
	if me := m.node.identity.get(); m.isLoneFounder() && !isOtherLife(me, from) {
		m.stop(addClaimant(from), errSecondCluster(me, from))
	}
}

// addClaimant saves the address of a claimant, so that a restart does not forget its cluster.
func addClaimant(from transport.Hello) func(*Identity) {
	return func(id *Identity) { id.Claimants = appendRecent(id.Claimants, from.Address) }
}

// appendRecent returns a copy of a list of addresses that includes one more. It keeps the last 8.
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
