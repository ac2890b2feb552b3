package cluster

import (
	"fmt"

	"leasehold/lease"
)

// A conditional renewal, one with UnrenewedSince, takes effect only if no other renewal of its
// grant precedes it in the log after that index. The log format has no field for the condition, so
// the leader decides it and then writes an ordinary renew entry, or nothing. Every kind of renewal
// passes through submitBatches, which decides at the last moment and in log order:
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
func (n *Node) withheldError(p *proposal) (err error) {
	c := p.command.(lease.Renew)
	n.machine.View(func(t *lease.Table) { err = checkUnrenewed(t, c) })
	if err == nil {
		err = n.stillLeads(p.term)
	}
	if err == nil { // the grant has ended meanwhile, for example, which a retry will report
		err = &Unavailable{NoQuorum, fmt.Sprintf("another renewal of %s was in flight", c.Name)}
	}
	return err
}
