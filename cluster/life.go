package cluster

import (
	"cmp"
	"context"
	"fmt"
	"maps"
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
// A node detects such a conflict from the probes that it sends, and from the probes that it
// receives. The nodes of another cluster or life may still expect one of their own members at this
// node's address. Such a probe is called a claim, and its sender a claimant. This table says which
// node stops:
//
//	this node                     finds                                  and
//	is starting                   another life, or another cluster       stops
//	is starting after a restore   another life, also by a claim          stops
//	is running                    an earlier life                        continues
//	is running                    a later life at a member's address     stops
//	is a sole initial member      a claim from another cluster           stops
//
// The first row has one exception, so that a forgotten machine of an old life cannot keep the restored
// cluster from restarting; see willGiveWay.
//
// A node that stops saves the conflict, and refuses to start until an operator clears it. Otherwise
// a supervisor would restart the node until the other nodes happen to be silent. Nodes that cannot
// reach each other detect nothing.

// ConflictError reports that the node has found other nodes that could grant the same leases. The
// node refuses to start until [Folder.ClearConflict] is called on its data directory.
type ConflictError struct {
	ID     string
	Detail string // what the node has found, and how to resolve the conflict
}

func (e *ConflictError) Error() string {
	return fmt.Sprintf(`%s; %s stays down on this data directory until you run "leasehold clear-conflict --data DIR"`, e.Detail, e.ID)
}

// stopInConflict saves a conflict and stops this node. It returns the error that stopped the node.
func (m *membership) stopInConflict(detail string) error {
	m.stop(func(id *Identity) { id.Conflict = detail }, &ConflictError{m.node.cfg.ID, detail})
	return m.node.Err()
}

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

// compareLife returns a negative number if the node that sent h belongs to an earlier life than
// this node, a positive number for a later life, and 0 if the order is unknown. A restore continues
// above all indexes of the earlier lives (backup.go), so any two indexes give the order. AddressSince
// is preferred because it does not grow, so both nodes reach the same result.
func (m *membership) compareLife(h transport.Hello) int {
	last, _ := m.node.stores.Log.LastIndex()
	mine := cmp.Or(m.node.identity.get().AddressSince, last, m.node.snapshotIndex())
	theirs := cmp.Or(h.AddressSince, h.LastIndex)
	if mine == 0 || theirs == 0 {
		return 0
	}
	return cmp.Compare(theirs, mine)
}

// willGiveWay reports whether the node that sent h belongs to an earlier life that cannot serve now,
// and will not serve while this node runs. That life needs more nodes for a quorum. Each of them
// probes the addresses of its initial members when it starts, and stops if it finds this node there.
func (m *membership) willGiveWay(h transport.Hello) bool {
	knowsThisNode := slices.Contains(slices.Collect(maps.Values(h.Listed)), m.node.cfg.Address)
	return m.compareLife(h) < 0 && (h.NoQuorum || !h.Running) && knowsThisNode
}

// checkNoConflict stops a starting member if it finds a conflict.
func (m *membership) checkNoConflict(ctx context.Context) error {
	n, me := m.node, m.node.identity.get()
	last, err := n.stores.Log.LastIndex()
	if err != nil {
		return err
	}
	justRestored := m.isSoleFounder() && last == 0 && n.snapshotIndex() <= me.AddressSince
	addresses := m.configuredAddresses()
	for _, p := range peersOf(me.FoundersAt) {
		addresses = append(addresses, p.Address)
	}
	for _, r := range m.probeAll(ctx, addresses) {
		switch h := r.hello; {
		case r.err != nil:
		case isOtherLife(me, h) && (justRestored || !m.willGiveWay(h)):
			return m.stopInConflict(m.describeOtherLife(h))
		case isOtherLife(me, h):
			n.log.Warn("a node from before the restore is running; stop it and empty its data directory", "node", h.ID, "address", h.Address)
		case slices.Contains(me.Claimants, r.address) && h.Formed && h.Founders != nil && !shareFounder(me.Founders, h.Founders):
			return m.stopInConflict(describeSecondCluster(me, h))
		case slices.Contains(n.cfg.Founders, Peer{h.ID, r.address}) && me.ClusterID != "" && h.ClusterID != "" && h.ClusterID != me.ClusterID:
			return m.stopInConflict(fmt.Sprintf("%s at %s belongs to cluster %s, but this node's data belongs to cluster %s. Correct --data or --cluster, or stop the obsolete cluster",
				h.ID, r.address, h.ClusterID, me.ClusterID))
		}
	}
	if !justRestored {
		return nil
	}
	// The node may have been given no addresses, so it also listens for claims.
	select {
	case from := <-m.claims:
		if isOtherLife(me, from) {
			return m.stopInConflict(m.describeOtherLife(from))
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
		detail := describeSecondCluster(me, from)
		m.stop(func(id *Identity) { id.Conflict, id.Claimants = detail, appendRecent(id.Claimants, from.Address) }, &ConflictError{me.ID, detail})
	}
}

// appendRecent returns a copy of the list with the address added. It keeps only the last 8
// addresses.
func appendRecent(list []string, address string) []string {
	if slices.Contains(list, address) {
		return list
	}
	return append(slices.Clone(list[max(len(list)-7, 0):]), address)
}

func (m *membership) describeOtherLife(h transport.Hello) string {
	advice := "Stop all nodes of that life, or start this node on an empty data directory with --join"
	if m.compareLife(h) > 0 {
		advice = "That life comes from a later restore, so start this node on an empty data directory with --join, unless the restore was a mistake"
	}
	return fmt.Sprintf("%s at %s belongs to another life of this cluster, and both lives would grant the same leases. %s", h.ID, h.Address, advice)
}

func describeSecondCluster(me Identity, h transport.Hello) string {
	return fmt.Sprintf("%s has formed a second cluster: %s at %s belongs to an earlier cluster that expects %[1]s at this address. "+
		"Start this node on an empty data directory with --join %[3]s instead of --cluster, or stop the earlier cluster if it is obsolete",
		me.ID, h.ID, h.Address)
}
