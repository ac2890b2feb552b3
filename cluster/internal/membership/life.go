package membership

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"leasehold/cluster/disk"
	"leasehold/cluster/internal/replica"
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
//	is the only member            a claim from a life that has a quorum  stops
//	is running                    an earlier life                        continues
//	is running                    a later life at a member's address     stops
//	is a sole initial member      a claim from another cluster           stops
//
// The first row has two exceptions, so that a forgotten machine cannot keep a cluster from restarting;
// see willGiveWay and checkNoConflict. The third row takes precedence over the fifth, so that one
// mistakenly restored node cannot stop a majority; see yieldsTo.
//
// A cached DNS record and a reused IP address can lead a probe to an unrelated node. So a probe or a
// response counts only if the node advertises the address that was dialed (stranger.go). Only a node
// that does not serve yet is more careful.
//
// A node that stops saves the conflict, and refuses to start until an operator clears it. Otherwise
// a supervisor would restart the node until the other nodes happen to be silent. Nodes that cannot
// reach each other detect nothing.

// stopInConflict saves a conflict and stops this node. It returns the error that stopped the node.
func (m *Manager) stopInConflict(detail string) error {
	m.stop(func(id *disk.Identity) { id.Conflict = detail }, m.cfg.ConflictError(m.node.ID, detail))
	return m.node.Err()
}

// LifeID returns the ID that all nodes of one life share, or "" if the node has no cluster yet. A
// life with several initial members did not begin with a restore, so the cluster ID names it.
func LifeID(founders map[string]string, clusterID string) string {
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
func isOtherLife(me disk.Identity, h transport.Hello) bool {
	return me.ClusterID != "" && h.ClusterID == me.ClusterID && h.Founders != nil && !shareFounder(me.Founders, h.Founders)
}

// compareLife returns a negative number if the node that sent h belongs to an earlier life than
// this node, a positive number for a later life, and 0 if the order is unknown. A restore continues
// above all indexes of the earlier lives (cluster/backup.go), so any two indexes give the order.
// AddressSince is preferred because it does not grow, so both nodes reach the same result.
func (m *Manager) compareLife(h transport.Hello) int {
	last, _ := m.node.Stores.Log.LastIndex()
	mine := cmp.Or(m.node.Identity().AddressSince, last, m.node.SnapshotIndex())
	theirs := cmp.Or(h.AddressSince, h.LastIndex)
	if mine == 0 || theirs == 0 {
		return 0
	}
	return cmp.Compare(theirs, mine)
}

// willGiveWay reports whether the node that sent h belongs to an earlier life that cannot serve now,
// and will not serve while this node runs. That life needs more nodes for a quorum. Each of them
// probes the addresses of its initial members when it starts, and stops if it finds this node there.
func (m *Manager) willGiveWay(h transport.Hello) bool {
	knowsThisNode := slices.Contains(slices.Collect(maps.Values(h.Listed)), m.node.Address)
	return m.compareLife(h) < 0 && (h.NoQuorum || !h.Running) && knowsThisNode
}

// checkNoConflict stops a starting member if it finds a conflict.
func (m *Manager) checkNoConflict(ctx context.Context) error {
	n, me := m.node, m.node.Identity()
	last, err := n.Stores.Log.LastIndex()
	if err != nil {
		return err
	}
	justRestored := m.isSoleFounder() && last == 0 && n.SnapshotIndex() <= me.AddressSince
	m.isUnprovenRestore.Store(justRestored)
	defer m.isUnprovenRestore.Store(false)
	addresses := m.configuredAddresses()
	for _, p := range peersOf(me.FoundersAt) {
		addresses = append(addresses, p.Address)
	}
	responses := m.probeAll(ctx, addresses)
	// If a node of this life is running, then --data is right, and a node of another cluster is a stranger.
	foundOwnLife := slices.ContainsFunc(responses, func(r probeResponse) bool {
		return r.hello.Running && shareFounder(me.Founders, r.hello.Founders) && !isOtherCluster(me, r.hello)
	})
	for _, r := range responses {
		switch h := r.hello; {
		case isOtherLife(me, h) && justRestored: // This includes a misdirected response.
			return m.stopInConflict(m.describeOtherLife(h))
		case r.err != nil && (foundOwnLife || !isOtherLife(me, h)): // Another life may spell its address differently.
		case isOtherLife(me, h) && !m.willGiveWay(h):
			return m.stopInConflict(m.describeOtherLife(h))
		case isOtherLife(me, h):
			n.Log.Warn("a node from before the restore is running; stop it and empty its data directory", "node", h.ID, "address", h.Address)
		case slices.Contains(me.Claimants, r.address) && h.Formed && h.Founders != nil && !shareFounder(me.Founders, h.Founders):
			return m.stopInConflict(describeSecondCluster(me, h))
		case slices.Contains(m.cfg.Founders, replica.Peer{ID: h.ID, Address: r.address}) && isOtherCluster(me, h) && !foundOwnLife:
			return m.stopInConflict(fmt.Sprintf("%s at %s belongs to cluster %s, but this node's data belongs to cluster %s. Correct --data or --cluster, or stop the obsolete cluster",
				h.ID, r.address, h.ClusterID, me.ClusterID))
		}
	}
	// A restored node may have been given no addresses, so it listens for claims before it serves alone.
	// AddressSince is 1 in a life that did not begin with a restore, unless the node has moved or joined.
	if justRestored || me.AddressSince > 1 && len(m.storedConfig().servers) == 1 {
		select {
		case <-n.Failed():
		case <-time.After(listenFor):
		}
	}
	return n.Err()
}

func isOtherCluster(me disk.Identity, h transport.Hello) bool {
	return me.ClusterID != "" && h.ClusterID != "" && h.ClusterID != me.ClusterID
}

// isSoleFounder reports whether this node is the sole initial member of its cluster.
func (m *Manager) isSoleFounder() bool {
	me := m.node.Identity()
	return len(me.Founders) == 1 && me.Founders[me.ID] == me.Incarnation
}

// formedWithout reports whether the node that sent h belongs to a cluster whose initial members do
// not include this node with its present data directory.
func formedWithout(me disk.Identity, h transport.Hello) bool {
	return h.Founders != nil && h.Founders[me.ID] != me.Incarnation
}

// noteClaim examines the hello of a connecting node, before this node responds. It forwards a claim
// from another cluster to m.claims. It drops the claim instead of blocking, because the other node
// repeats its probe.
func (m *Manager) noteClaim(from transport.Hello) {
	me, address := m.node.Identity(), m.node.Address
	if !from.Running || !formedWithout(me, from) || checkApplicant(from) != nil {
		return
	}
	to := from.To
	if to.ID == "" && from.Formed && from.Listed[me.ID] == address { // Earlier versions do not name the member that they dial.
		to.ID = me.ID
	}
	isClaim := isAddressOf(to.Address, address) || to.Address == "" && to.ID == me.ID
	isForming := me.Founders == nil && m.isFounder()
	switch {
	case isOtherLife(me, from):
		m.yielding <- struct{}{}
		defer func() { <-m.yielding }()
		// Behind a port mapping, the dialed IP address may be any. Stopping one node is cheap, so assume that.
		// A sender without a quorum does not stop itself in that case, so yieldsTo must not wait for it.
		dialedIP, _ := splitIP(to.Address)
		isClaim = isClaim || dialedIP.IsValid() && !from.NoQuorum
		if m.isUnprovenRestore.Load() || isClaim && m.yieldsTo(from) {
			m.stopInConflict(m.describeOtherLife(from))
		}
	case to.ID != me.ID:
	case isClaim && (isForming || m.isSoleFounder()):
		select {
		case m.claims <- from:
		default:
		}
	case isForming:
		// The probe may be misdirected, or this node's address may be spelled differently than before.
		m.lastStray.Store(&strayProbe{from, time.Now()})
	}
}

// yieldsTo reports whether this node is the only member of its life, and the claimant's life has a
// quorum. The caller holds m.yielding until this node has stopped.
//
// Exactly one life must stop. A claimant with a quorum waits for the only member to stop, but a claimant
// without a quorum stops itself (HandleRefusal). Its peers may still count it for a moment, so their
// claims are ignored until they have noticed. Versions without a level do not report their quorum.
func (m *Manager) yieldsTo(claimant transport.Hello) bool {
	if claimant.NoQuorum && m.node.Started() && m.compareLife(claimant) < 0 {
		m.yieldAfter = time.Now().Add(m.cfg.FailoverBound)
	}
	if claimant.Level == 0 || claimant.NoQuorum || time.Now().Before(m.yieldAfter) {
		return false
	}
	if m.node.Started() {
		return len(m.node.Servers()) == 1
	}
	return len(m.storedConfig().servers) == 1
}

// handleClaim stops this node if the claim shows that this node has formed a second cluster as its
// sole initial member.
func (m *Manager) handleClaim(from transport.Hello) {
	// Check isSoleFounder again, because this node may have joined the claimant's cluster since the
	// claim arrived.
	if me := m.node.Identity(); m.isSoleFounder() {
		detail := describeSecondCluster(me, from)
		m.stop(func(id *disk.Identity) { id.Conflict, id.Claimants = detail, appendRecent(id.Claimants, from.Address) }, m.cfg.ConflictError(me.ID, detail))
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

func (m *Manager) describeOtherLife(h transport.Hello) string {
	advice := "Stop all nodes of that life, or start this node on an empty data directory with --join"
	if m.compareLife(h) > 0 {
		advice = "That life comes from a later restore, so start this node on an empty data directory with --join, unless the restore was a mistake"
	}
	return fmt.Sprintf("%s at %s belongs to another life of this cluster, and both lives would grant the same leases. %s", h.ID, h.Address, advice)
}

func describeSecondCluster(me disk.Identity, h transport.Hello) string {
	return fmt.Sprintf("%s has formed a second cluster: %s at %s belongs to an earlier cluster that expects %[1]s at this address. "+
		"Start this node on an empty data directory with --join %[3]s instead of --cluster, or stop the earlier cluster if it is obsolete",
		me.ID, h.ID, h.Address)
}
