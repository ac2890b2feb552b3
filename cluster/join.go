package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"leasehold/cluster/internal/raftfix"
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
//	   │                                         └─ later, promotes it to voter (change.go)
//
// A retry is harmless, because the incarnation shows that it comes from the same node. This file
// contains the joining node's side, and admission.go contains the cluster's side.
//
// # How a member moves
//
// A member that starts at a new address sends the same request, and includes its old address. The
// leader agrees only if the configuration has the old address, or already has the new one. The
// member saves the new address, and only then starts Raft. A copy of its directory that was left
// behind still has the old address, so the other nodes refuse that copy as stale.
//
// Until the move is committed, a node that runs on that copy can still vote and acknowledge entries
// without the member's knowledge. So a member that moves is treated like a server that has
// forgotten its recent past:
//
//  1. The move is a configuration entry. A majority of the other voters commits it, and it is never
//     sent to the old address (raftfix/routes.go). Every later leader has this entry in its log, and
//     so never talks to the copy.
//  2. The member starts in a term T that is at least the term in which the move was committed, and
//     acts as if it had already voted in T (raftfix.Abstain). The copy may have voted in any term
//     up to T. So the member must not vote in those terms again, and must not follow a leader that
//     those votes have deposed.
//  3. The member does not vote for a candidate, including itself, whose log ends before the move
//     (raftfix/floor.go). The copy may have acknowledged entries that the member lacks.

const (
	joinRetry = time.Second
	// joinTimeout limits one join request, which may have gone to a leader that is partitioned
	// away. If a working leader needs longer, it still completes the change, and the next request
	// learns the result.
	joinTimeout = 2 * time.Second
)

// join makes one attempt to become a member. It returns what this node is waiting for, or "" if the
// node is now a member.
func (m *membership) join(ctx context.Context, addresses []string) (waiting string, err error) {
	admitted, waiting, err := m.requestAdmission(ctx, addresses)
	if admitted == nil {
		return waiting, err
	}
	if me := m.node.identity.get(); admitted.by.Founders[me.ID] == me.Incarnation {
		return "", m.bootstrapLate(admitted.by)
	}
	return "", m.node.identity.update(func(id *Identity) {
		id.JoinedAt, id.AddressSince, id.Claimants = admitted.index, admitted.index, nil
		id.Founders, id.FoundersAt, id.ClusterID = admitted.by.Founders, admitted.by.Listed, admitted.by.ClusterID
	})
}

// move blocks until the cluster knows this member at its new address.
func (m *membership) move(ctx context.Context) error {
	n := m.node
	from, to := n.identity.get().Address, n.cfg.Address
	err := n.identity.update(func(id *Identity) { id.RequestedAddresses = appendRecent(id.RequestedAddresses, to) })
	if err != nil {
		return err
	}
	moved := func(term, index uint64) error {
		return n.identity.update(func(id *Identity) {
			id.Address, id.MoveTerm, id.AddressSince, id.RequestedAddresses = to, term, index, nil
		})
	}
	onlyVoter, addresses := m.isOnlyVoter(), m.knownAddresses()
	for {
		if h, err := m.probe(ctx, from); err == nil && h.Running && isCopy(h, n.hello()) {
			m.stopStale(from)
			return n.Err()
		}
		if onlyVoter {
			return moved(0, 0) // The node updates the configuration once it is the leader; see planAutomaticChange.
		}
		admitted, waiting, err := m.requestAdmission(ctx, addresses)
		if err != nil {
			return err
		}
		if admitted != nil {
			if admitted.index > n.identity.get().AddressSince {
				if err := raftfix.Abstain(n.stores.Stable, admitted.term); err != nil {
					return fmt.Errorf("save the term of the move: %w", err)
				}
				return moved(admitted.logTerm, admitted.index)
			}
			waiting = admitted.by.ID + " knows only an outdated configuration" // The responder is a deposed leader.
		}
		n.setWaiting(fmt.Sprintf("%s has moved from %s to %s, and is waiting for a leader to accept the move: %s. If the other nodes cannot elect a leader without this node, restart it with --address %s; if all nodes have moved permanently, restore the cluster from the most up-to-date data directory (see leasehold snapshot --help)",
			n.cfg.ID, from, to, waiting, from))
		if err := sleep(ctx, formationRetry); err != nil {
			return err
		}
	}
}

// admission is the cluster's confirmation that the configuration at index lists this node at its
// present address.
type admission struct {
	index   uint64
	term    uint64 // at least the term in which that configuration was committed
	logTerm uint64 // term of a committed entry at or after index
	by      transport.Hello
}

// requestAdmission sends a join request to each address in turn, and follows redirects. If no
// member admits this node, it returns what the node is waiting for, or the error that has stopped
// the node.
func (m *membership) requestAdmission(ctx context.Context, addresses []string) (_ *admission, waiting string, _ error) {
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
	asked := map[string]bool{m.node.cfg.Address: true}
	storedBy := make(map[[2]uint64][]string) // voters that have stored a move, by PendingMove.Index and Term
	for len(todo) > 0 {
		address := todo[0]
		todo = todo[1:]
		if asked[address] {
			continue
		}
		asked[address] = true
		response, from, err := m.sendJoin(ctx, address)
		if refused, ok := errors.AsType[*transport.RefusedError](err); ok {
			if m.handleRefusal(refused); m.node.Err() != nil {
				return nil, "", m.node.Err()
			}
			if isFirstRelease(refused.From) {
				waiting = errFirstRelease(refused.From.ID).Error()
			}
		}
		if p := response.Pending; p != nil {
			// The leader may have crashed during the move. The other nodes then need this node's
			// vote, and expect this node at the new address. So this node checks by itself whether
			// the move is committed, by the rule in pendingMove. This node does not count toward
			// the majority. Once the move is committed, no candidate that has the old address can
			// win.
			entry := [2]uint64{p.Index, p.Term}
			storedBy[entry] = slices.Compact(slices.Sorted(slices.Values(slices.Concat(storedBy[entry], p.StoredBy))))
			if len(storedBy[entry]) >= p.Majority {
				return &admission{p.Index, p.Term, p.Term, from}, "", nil
			}
		}
		switch {
		case err != nil:
			waiting = cmp.Or(waiting, err.Error())
		case response.Index != 0:
			return &admission{response.Index, response.Term, response.LogTerm, from}, "", nil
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
func (m *membership) sendJoin(ctx context.Context, address string) (transport.Admission, transport.Hello, error) {
	if _, err := m.probe(ctx, address); err != nil {
		return transport.Admission{}, transport.Hello{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, joinTimeout)
	defer cancel()
	return m.node.transport.Join(ctx, address)
}

// knownAddresses returns the addresses of all nodes that may be members.
func (m *membership) knownAddresses() []string {
	var all []string
	for _, s := range m.storedConfig().servers {
		all = append(all, string(s.Address))
	}
	all = append(all, m.configuredAddresses()...)
	for _, p := range peersOf(m.node.identity.get().FoundersAt) {
		all = append(all, p.Address)
	}
	return all
}
