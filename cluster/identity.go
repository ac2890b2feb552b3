package cluster

import (
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"

	"leasehold/lease"
	"leasehold/transport"
)

// claimIdentity makes sure that the disk is this node's.
func (n *Node) claimIdentity(formed bool) error {
	id := n.identity()
	switch {
	case id.ID == "":
		id = Identity{ID: n.cfg.ID, Address: n.cfg.Address, Incarnation: randomID()}
	case id.ID != n.cfg.ID:
		return fmt.Errorf("the data is that of node %s, this is node %s", id.ID, n.cfg.ID)
	case id.RemovedAt != 0:
		return &RemovedError{id.ID, id.RemovedAt}
	case id.DivergedAt != 0:
		return &DivergedError{id.ID, id.DivergedAt}
	case id.Formed && !formed:
		return errors.New("this node has taken part in a cluster, but its log is empty; starting so could undo what the cluster has promised")
	}
	// Until it is a founder, a node may be given another address: the first one may have
	// been a mistake, or in use. If others have formed a cluster with it at the old address,
	// findFounders says so. Its incarnation stays.
	// A member needs the leader's consent; see move.
	if !formed && id.Founders == nil {
		id.Address = n.cfg.Address
	}
	id.Formed = formed
	return n.updateIdentity(func(current *Identity) { *current = id })
}

func (n *Node) identity() Identity {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.id
}

// updateIdentity changes the identity in memory once it is on disk.
func (n *Node) updateIdentity(change func(*Identity)) error {
	n.saving <- struct{}{}
	defer func() { <-n.saving }()
	id := n.identity()
	change(&id)
	if err := n.stores.Save(id); err != nil {
		return err
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.id = id
	return nil
}

// hello returns what this node tells others about itself.
func (n *Node) hello() transport.Hello {
	id := n.identity()
	h := transport.Hello{
		ID: id.ID, Address: n.cfg.Address, Incarnation: id.Incarnation, ClusterID: id.ClusterID,
		Founders: id.Founders, Formed: id.Formed, Listed: n.founderAddresses(),
	}
	if id.FoundersAt != nil {
		h.Listed = id.FoundersAt
	}
	h.MemberSince = memberSince(id)
	if n.started() {
		h.Marks, h.Unreachable = n.watchdog.divergence.marks(), n.watchdog.reachability.unreachable()
		// The term is read last: whoever asks relies on its being no older than the rest.
		h.Running, h.LastIndex, h.Term = true, n.raft.LastIndex(), n.raft.CurrentTerm()
	}
	return h
}

// admit refuses peers of another cluster.
func (n *Node) admit(channel string, from transport.Hello) error {
	me := n.identity()
	switch {
	case from.ID == me.ID:
		return fmt.Errorf("this node is %s itself (%s), and so is the one that connects (%s)", me.ID, me.Address, from.Address)
	case me.ClusterID != "" && from.ClusterID != "" && me.ClusterID != from.ClusterID:
		return fmt.Errorf("%s belongs to cluster %s, this is cluster %s", from.ID, from.ClusterID, me.ClusterID)
	case me.Founders != nil && from.Founders != nil && !shareFounder(me.Founders, from.Founders):
		return fmt.Errorf("%s and %s are of the same cluster before and after it was restored from a backup; stop the one from before, and let it join with an empty folder", from.ID, me.ID)
	case n.removedAt(from) != 0:
		return &transport.Removed{Index: n.removedAt(from)}
	case channel == transport.ChannelRaft && !n.started():
		return fmt.Errorf("%s does not take part in a cluster yet: %s", me.ID, n.waitingFor())
	}
	return nil
}

// clusterIDMayBeKnown is called when the state machine may have learned the cluster id.
func (n *Node) clusterIDMayBeKnown() {
	select {
	case n.saveClusterID <- struct{}{}:
	default:
	}
}

// keepClusterID saves the id of this node's cluster once the state machine knows it. It has
// a goroutine of its own, since Raft's FSM goroutine must not wait for that.
func (n *Node) keepClusterID() {
	for {
		select {
		case <-n.saveClusterID:
		case <-n.closing.Done():
			return
		}
		id := n.clusterID()
		if id == "" || n.identity().ClusterID == id {
			continue
		}
		if err := n.updateIdentity(func(me *Identity) { me.ClusterID = id }); err != nil {
			n.log.Error("the cluster id cannot be saved", "error", err)
		}
	}
}

func (n *Node) clusterID() (id string) {
	n.machine.View(func(t *lease.Table) { id = t.ClusterID() })
	return id
}

// randomID returns 16 random hex digits.
func randomID() string {
	b := make([]byte, 8)
	rand.Read(b)
	return hex.EncodeToString(b)
}
