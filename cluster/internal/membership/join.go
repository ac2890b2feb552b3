package membership

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"leasehold/cluster/disk"
	"leasehold/cluster/internal/replica"
	"leasehold/transport"
)

// # How a node joins
//
//	new node                                   leader
//	   ├── join: ID, address, incarnation ──────▶│ checks that the ID and the address are free
//	   │                                         ├─ adds the node as a nonvoter
//	   │◀──── member since index 812 ────────────┤
//	   ├─ saves that, starts Raft                │
//	   │◀──── log or snapshot ───────────────────┤
//	   │                                         └─ later, promotes it to voter (promote.go)
//
// A retry is harmless, because the incarnation shows that it comes from the same node. This file
// contains the joining node's side, and applicants.go contains the cluster's side.
//
// # How a member moves
//
// A member that starts at a new address may run on a copy of its directory, and the copy may lack
// votes and entries. So the node joins as a new member, with a new incarnation, and names the
// incarnation that it replaces. The leader first removes the old member, and then adds the new
// member. The node keeps its log. An outdated log is harmless, because no other node relies on a
// vote or an acknowledgment of the new member yet.
//
// The new incarnation exists only in memory until the cluster has admitted it. So every copy that
// was made before or during the move belongs to the removed member. If the node crashes during the
// move, it begins again with another incarnation:
//
//	the configuration has      restart at the new address     restart at the old address
//	the old member             the whole move                 the node is still a member
//	neither member             the leader adds the node       the node learns of its removal
//	the abandoned new member   the leader replaces it         the node learns of its removal
//
// The only voter of a cluster cannot be removed, and has no other voter to disagree with. It keeps
// its incarnation, and changes its address in the configuration once it is the leader.

const (
	joinRetry = time.Second
	// joinTimeout limits one join request, which may have gone to a leader that is partitioned
	// away. If a working leader needs longer, it still completes the change, and the next request
	// learns the result.
	joinTimeout = 2 * time.Second
)

// join makes one attempt to become a member of the cluster that probes have found. It returns what this
// node is waiting for, or "" if the node is now a member.
func (m *Manager) join(ctx context.Context, found []probeResponse) (waiting string, err error) {
	var addresses []string
	for i, r := range found {
		first, h := found[0].hello, r.hello
		// A new cluster has no ID yet. Two lives share an ID, and settle themselves which one continues (life.go).
		isSameCluster := shareFounder(first.Founders, h.Founders) || h.ClusterID != "" && h.ClusterID == first.ClusterID
		if i > 0 && !isSameCluster {
			return fmt.Sprintf("%s at %s and %s at %s belong to different clusters; give this node the addresses of only one cluster",
				first.ID, first.Address, h.ID, h.Address), nil
		}
		addresses = append(addresses, r.dialAddress())
	}
	admitted, waiting, err := m.requestAdmission(ctx, addresses)
	if admitted == nil {
		return waiting, err
	}
	if me := m.node.Identity(); admitted.by.Founders[me.ID] == me.Incarnation {
		return "", m.bootstrapLate(admitted.by)
	}
	return "", m.node.UpdateIdentity(func(id *disk.Identity) {
		id.JoinedAt, id.AddressSince, id.Claimants = admitted.index, admitted.index, nil
		id.Founders, id.FoundersAt, id.ClusterID = admitted.by.Founders, admitted.by.Listed, admitted.by.ClusterID
	})
}

// mustMove reports whether this node has to call move before Raft starts.
func (m *Manager) mustMove() bool {
	return m.node.Identity().Address != m.node.Address || m.lacksEarlierMove()
}

// lacksEarlierMove reports whether an earlier version has moved this node, and the node has not
// received the log up to that move yet. Such a move kept the incarnation, so the cluster may rely on
// entries that only the original directory has acknowledged. The node must not vote without them,
// so it moves again, as a new member.
func (m *Manager) lacksEarlierMove() bool {
	n, id := m.node, m.node.Identity()
	if id.MoveTerm == 0 || n.SnapshotIndex() >= id.AddressSince {
		return false
	}
	// The leader of MoveTerm had the move, so any of its entries from AddressSince on proves that this
	// log has the move too (Log Matching). An entry of another term may still be overwritten.
	var e raft.Log
	for i := id.AddressSince; e.Term < id.MoveTerm; i++ {
		if n.Stores.Log.GetLog(i, &e) != nil {
			return true
		}
	}
	return e.Term != id.MoveTerm
}

// move blocks until this node is a member at its new address.
func (m *Manager) move(ctx context.Context) error {
	n, old := m.node, m.node.Identity()
	onlyVoter, addresses, next := m.isOnlyVoter(), m.knownAddresses(), replica.RandomID()
	if !onlyVoter {
		m.nextIncarnation.Store(&next)
	}
	save := func(incarnation string, joinedAt, addressSince uint64) error {
		return n.UpdateIdentity(func(id *disk.Identity) {
			id.Address, id.Incarnation, id.JoinedAt, id.AddressSince = n.Address, incarnation, joinedAt, addressSince
			id.MoveTerm, id.RequestedAddresses = 0, nil
		})
	}
	for {
		// The old address may also lead to this process, but this process is not running Raft.
		if h, err := m.probe(ctx, old.Address); err == nil && h.Running && h.Incarnation == old.Incarnation {
			m.stopStale(old.Address)
			return n.Err()
		}
		if onlyVoter {
			for _, s := range m.takenBy(m.serversAtStart, m.Introduce(old)) {
				if m.respondsNow(ctx, s) {
					return fmt.Errorf("%w: %s is running at %s, so correct --address", ErrTaken, replica.NodeID(s.ID), n.Address)
				}
			}
			return save(old.Incarnation, old.JoinedAt, 0) // PlanAutomaticChange updates the configuration.
		}
		admitted, waiting, err := m.requestAdmission(ctx, addresses)
		if err != nil {
			return err
		}
		if admitted != nil {
			return save(next, admitted.index, admitted.index)
		}
		advice := fmt.Sprintf("restart it with --address %s; if all nodes have moved permanently, restore the cluster from the most up-to-date data directory (see leasehold snapshot --help)", old.Address)
		if old.Address == n.Address { // See lacksEarlierMove.
			advice = "let it catch up with the version that began the move"
		}
		n.SetWaiting(fmt.Sprintf("%s has moved to %s, and is waiting for a leader to accept the move: %s. If the other nodes cannot elect a leader without this node, %s",
			n.ID, n.Address, waiting, advice))
		if err := replica.Sleep(ctx, formationRetry); err != nil {
			return err
		}
	}
}

// admission is the cluster's confirmation that the configuration at index lists this node at its
// present address.
type admission struct {
	index uint64
	by    transport.Hello
}

// requestAdmission sends a join request to each address in turn, and follows redirects. If no
// member admits this node, it returns what the node is waiting for, or the error that has stopped
// the node.
func (m *Manager) requestAdmission(ctx context.Context, addresses []string) (_ *admission, waiting string, _ error) {
	// A join request may take a long time, so first find out with concurrent probes which addresses
	// respond.
	var todo []string
	for _, r := range m.probeAll(ctx, addresses) {
		if r.err == nil {
			todo = append(todo, r.dialAddress())
		} else {
			waiting = cmp.Or(waiting, r.unreachable())
		}
	}
	asked := map[string]bool{m.node.Address: true}
	for len(todo) > 0 {
		address := todo[0]
		todo = todo[1:]
		if asked[address] {
			continue
		}
		asked[address] = true
		response, from, err := m.sendJoin(ctx, address)
		if refused, ok := errors.AsType[*transport.RefusedError](err); ok {
			if m.HandleRefusal(refused); m.node.Err() != nil {
				return nil, "", m.node.Err()
			}
		}
		switch {
		case errors.Is(err, errTooOld): // The operator must act, so this reason replaces any other.
			waiting = err.Error()
		case err != nil:
			waiting = cmp.Or(waiting, err.Error())
		case response.Index != 0:
			m.node.Log.Info("admitted to a cluster", "cluster_id", from.ClusterID, "by", from.ID, "members", strings.Join(from.Members, ","))
			return &admission{response.Index, from}, "", nil
		case response.RunningAt != "" && m.nextIncarnation.Load() != nil:
			// If this copy kept waiting, it would replace the member at the member's next restart.
			m.stopStale(response.RunningAt)
			return nil, "", m.node.Err()
		case response.Leader != "":
			todo = slices.Insert(todo, 0, response.Leader)
		default:
			waiting = cmp.Or(response.Waiting, waiting) // This reason is more useful than another node's silence.
		}
	}
	return nil, cmp.Or(waiting, "no member responds"), nil
}

// sendJoin sends one join request. It probes first, because a redirect may name a leader that has
// just become unreachable, and a probe times out sooner.
func (m *Manager) sendJoin(ctx context.Context, address string) (transport.Admission, transport.Hello, error) {
	probed, err := m.probe(ctx, address)
	if err == nil {
		err = CheckRelease(probed)
	}
	if err != nil {
		return transport.Admission{}, transport.Hello{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, joinTimeout)
	defer cancel()
	response, from, err := m.node.Transport.Join(ctx, address)
	if err == nil { // The address may lead to another node than it did for the probe.
		err = m.checkResponder(address, from)
	}
	return response, from, err
}

// knownAddresses returns the addresses of all nodes that may be members.
func (m *Manager) knownAddresses() []string {
	var all []string
	for _, s := range m.storedConfig().servers {
		all = append(all, string(s.Address))
	}
	all = append(all, m.configuredAddresses()...)
	me := m.node.Identity()
	for _, p := range peersOf(me.FoundersAt) {
		if !isOldAddress(me, p.ID) { // A stranger at an address of the earlier life must not get the credential.
			all = append(all, p.Address)
		}
	}
	return all
}
