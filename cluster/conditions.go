package cluster

import (
	"fmt"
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
//   - Entries of this term all come from proposer.run, which compares only after the outcome of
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
func (pr *proposer) commandForLog(p *proposal) lease.Command {
	c := p.command
	if reclaimsByToken(p) {
		pr.node.machine.View(func(t *lease.Table) { c = t.ResolveReclaim(c.(lease.Acquire)) })
	}
	return c
}

// A conditional renewal, one with UnrenewedSince, takes effect only if no other renewal of its
// grant precedes it in the log after that index. The log format has no field for the condition, so
// the leader decides it and then writes an ordinary renew entry, or nothing. Every kind of renewal
// passes through proposer.run, which decides at the last moment and in log order:
//
//   - Renewals of earlier terms and earlier batches are in the table, for the reasons given in
//     reclaim.go. That includes a renewal whose client has stopped waiting for the outcome: its
//     batch still holds back the next one, or else the leadership has ended.
//   - A renewal earlier in the same batch is not in the table yet. The conditional one is withheld
//     from the log, and gets its error once the earlier one has an outcome. Splitting the batch
//     instead would cost all other clients a commit for each such pair.
//   - A deposed leader may have an outdated table. What it lets through is never committed. What
//     it refuses was overtaken by a committed renewal, so that refusal is correct.

// RenewedError refuses a conditional renewal: the grant was renewed at index At, which is after
// the index Since that the request named. Nothing happened.
type RenewedError struct{ Since, At uint64 }

func (e *RenewedError) Error() string {
	return fmt.Sprintf("the grant was renewed at index %d, after %d", e.At, e.Since)
}

func isConditional(p *proposal) bool {
	c, ok := p.command.(lease.Renew)
	return ok && c.UnrenewedSince != nil
}

type grantKey struct {
	name, holder string
	token        uint64
}

// renewedGrants are the grants that the proposals of a batch have renewed so far.
type renewedGrants map[grantKey]bool

func (renewed renewedGrants) add(c lease.Command) {
	switch c := c.(type) {
	case lease.Renew:
		renewed[grantKey{c.Name, c.Holder, c.Token}] = true
	case lease.RenewMany:
		for _, r := range c.Renewals {
			renewed[grantKey{r.Name, c.Holder, r.Token}] = true
		}
	}
}

// overtake reports whether a conditional renewal must stay out of the log.
func (renewed renewedGrants) overtake(t *lease.Table, c lease.Renew) bool {
	if hasEnded(t, c) {
		return false // the state machine refuses it, and says why
	}
	return renewed[grantKey{c.Name, c.Holder, c.Token}] || checkUnrenewed(t, c) != nil
}

// hasEnded reports whether the token of c can never be live again. A token beyond the applied
// index may still be granted.
func hasEnded(t *lease.Table, c lease.Renew) bool {
	return c.Token <= t.Applied().Index && t.Get(c.Name).Live(c.Token) == nil
}

func checkUnrenewed(t *lease.Table, c lease.Renew) error {
	if g := t.Get(c.Name).Live(c.Token); g != nil && g.Renewal > *c.UnrenewedSince {
		return &RenewedError{Since: *c.UnrenewedSince, At: g.Renewal}
	}
	return nil
}

// withheldError returns the error of a withheld proposal. Call it when the proposals before it
// have their outcomes.
func (pr *proposer) withheldError(p *proposal) (err error) {
	c := p.command.(lease.Renew)
	pr.node.machine.View(func(t *lease.Table) { err = checkUnrenewed(t, c) })
	if err == nil {
		err = pr.checkTerm(p.term)
	}
	if err == nil { // the grant has ended meanwhile, for example, which a retry will report
		err = &Unavailable{NoQuorum, fmt.Sprintf("another renewal of %s was in flight", c.Name)}
	}
	return err
}
