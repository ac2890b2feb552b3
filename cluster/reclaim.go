package cluster

import (
	"slices"

	"leasehold/lease"
)

// A reclaim that names a token ends that grant and no other. The log format has no field for the
// token, and nodes of earlier versions would stop at a new one. So the leader compares the token
// and writes an ordinary acquire entry, with the reclaim flag only if the token is live. Every
// version applies that entry in the same way.
//
// The comparison is as good as one in the state machine if the lease cannot change between the
// comparison and the entry:
//
//   - Entries of earlier terms were applied before this leader began to serve.
//   - Entries of this term all come from submitBatches, which compares only after the outcome of
//     the previous batch is known. If that outcome is a failure, the leadership has ended.
//   - An earlier proposal of the same batch could change the lease, so splitAtReclaim ends the
//     batch before the reclaim in that case.
//   - Another leader may have changed the lease without this node's knowledge. Then this node's
//     term has ended, its entry is never committed, and the shim's ApplyInTerm keeps it out of
//     any later term.

// splitAtReclaim splits a batch before the first reclaim that names a token and follows another
// proposal for the same lease. The first part is never empty.
func splitAtReclaim(batch []*proposal) (first, rest []*proposal) {
	if !slices.ContainsFunc(batch, reclaimsByToken) {
		return batch, nil
	}
	changed := make(map[string]bool)
	for i, p := range batch {
		name := leaseChangedBy(p.command)
		if reclaimsByToken(p) && changed[name] {
			return batch[:i], batch[i:]
		}
		changed[name] = true
	}
	return batch, nil
}

func reclaimsByToken(p *proposal) bool {
	c, ok := p.command.(lease.Acquire)
	return ok && c.ReclaimToken != 0
}

// leaseChangedBy returns the name of the lease whose grant c may start or end, or "" if there is
// no such lease.
func leaseChangedBy(c lease.Command) string {
	switch c := c.(type) {
	case lease.Acquire:
		return c.Name
	case lease.Release:
		return c.Name
	case lease.Expire:
		return c.Name
	case lease.Revoke:
		return c.Name
	case lease.Reopen:
		return c.Name
	}
	return ""
}

// commandForLog returns the command of p as it is written to the log.
func (n *Node) commandForLog(p *proposal) lease.Command {
	c := p.command
	if reclaimsByToken(p) {
		n.machine.View(func(t *lease.Table) { c = t.ResolveReclaim(c.(lease.Acquire)) })
	}
	return c
}
