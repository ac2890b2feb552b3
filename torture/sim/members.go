package sim

import (
	"context"
	"slices"
	"time"

	"leasehold/cluster"
	"leasehold/torture/internal/nemesis"
	"leasehold/torture/work"
)

// Rejoin assumes that the node may count toward a majority as soon as the old member has been
// removed and any node lists the new member as a voter.
func (sn *simulatedNodes) Rejoin(ctx context.Context, id string) (absentUntil time.Duration) {
	listsVoter := func(observer string) bool { return sn.listsVoter(observer, id) }
	var removed, mayCount, done bool
	for !done && ctx.Err() == nil {
		now := sn.log.Now()
		done = sn.tryRejoin(ctx, id)
		removed = removed || !listsVoter(sn.Leader())
		mayCount = mayCount || done || removed && slices.ContainsFunc(sn.ids, listsVoter)
		if !mayCount {
			absentUntil = now
		}
		work.Sleep(ctx, nemesis.RejoinInterval)
	}
	return absentUntil
}

// listsVoter reports whether the observer lists id as a voter. If the observer is down, its
// configuration is unknown and listsVoter returns true.
func (sn *simulatedNodes) listsVoter(observer, id string) bool {
	n := sn.cluster.Node(observer)
	return n == nil || slices.ContainsFunc(n.Members().Members, func(m cluster.MemberStatus) bool { return m.ID == id && m.Suffrage == "voter" })
}

// tryRejoin reports whether the new member is a voter. If the old member, an unreachable voter with
// the same ID, still exists, tryRejoin removes it.
func (sn *simulatedNodes) tryRejoin(ctx context.Context, id string) bool {
	n, leader := sn.cluster.Node(id), sn.cluster.Node(sn.Leader())
	if leader == nil || n == nil {
		return false
	}
	members := leader.Members().Members
	i := slices.IndexFunc(members, func(m cluster.MemberStatus) bool { return m.ID == id && m.Suffrage == "voter" })
	if i < 0 {
		return false
	}
	if !members[i].Reachable {
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		_, _ = leader.Remove(ctx, id) // the next attempt repeats a failed removal
	}
	// The leader's information may be a second old, and the leader may crash before it has replicated
	// the promotion. The new member must therefore list itself as a voter, too.
	return members[i].Reachable && n.Status().Role != cluster.Starting && sn.listsVoter(id, id)
}

// transfer makes a node transfer its leadership. A failed transfer also counts as a fault, because
// it interrupts the service for a moment.
func (sn *simulatedNodes) transfer(ctx context.Context, id string) error {
	n := sn.cluster.Node(id)
	if n == nil {
		return nemesis.ErrDown
	}
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	_, _ = n.Transfer(ctx, "")
	return nil
}
