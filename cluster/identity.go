package cluster

import (
	"crypto/rand"
	"encoding/hex"

	"leasehold/lease"
	"leasehold/transport"
)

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
		Founders: id.Founders, Formed: id.Formed, Listed: id.FoundersAt,
		MemberSince: memberSince(id), AddressSince: id.AddressSince,
	}
	if h.Listed == nil {
		h.Listed = addressesByID(n.cfg.Founders)
	}
	if id.Address != n.cfg.Address {
		h.MovingFrom = id.Address
	}
	if n.cfg.Keys != nil {
		h.Keys = n.cfg.Keys().ID
	}
	if n.started() {
		h.Marks, h.Unreachable = n.watchdog.divergence.marks(), n.watchdog.reachability.unreachable()
		h.Crash = n.failover.report()
		// The term is read last: whoever asks relies on its being no older than the rest.
		h.Running, h.LastIndex, h.Term = true, n.raft.LastIndex(), n.raft.CurrentTerm()
	}
	return h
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
