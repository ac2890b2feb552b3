package cluster

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"leasehold/lease"
)

// Three kinds of request have a condition that the log format cannot express: a reclaim that names a
// token, a write that omits its token, and a conditional renewal. A new field would need a new level
// (level.go), and these requests would then be refused during an upgrade. So the proposer checks
// these conditions and then writes an ordinary entry.
//
// # Reclaiming by token
//
// A reclaim is an acquire with which a holder replaces its own grant with a new grant. If the
// reclaim names a token, it may end only the grant with that token. So the leader sets the reclaim
// flag in the entry only if the lease's current grant has that token. Old and new versions of
// leasehold apply that entry in the same way.
//
// Comparing the tokens on the leader is as safe as comparing them in the state machine, because the
// lease cannot change between the comparison and the entry:
//
//   - Entries of earlier terms were applied before this leader began to serve.
//   - All entries of this term come from the proposer, which compares only after the previous batch
//     has ended. If an entry of that batch has an unknown outcome, this node is no longer the
//     leader of the term.
//   - An earlier proposal of the same batch could change the lease, so splitBatch ends the
//     batch before the reclaim in that case. That is unnecessary if the token does not match now:
//     an old token never returns, and no client knows the token of a grant that is not applied yet.
//   - Another leader may have changed the lease without this node's knowledge. Then this node's
//     term has ended, so its entry is never committed, and raftfix.Shim.ApplyInTerm keeps the entry
//     out of any later term.
//
// # Writes that omit their token
//
// A register is unfenced until it accepts a token, and fenced from then on. A write that omits its
// token may enter the log only while its register is unfenced. The proposer checks that just before
// it calls Raft, because the register's first token may be in flight when the write arrives:
//
//   - A token of an earlier term or an earlier batch is in the table or never will be, for the
//     reasons given above. That holds even if its client has stopped waiting.
//   - A token earlier in the same batch may be accepted, refused or never committed. So splitBatch
//     ends the batch before the write, which is checked when that outcome is known.
//   - A token that is queued behind the write also follows it in the log.
//   - A deposed leader may have an outdated table. If it accepts the write, the entry is never
//     committed. If it refuses the write, it has seen a committed token, so the refusal is correct.

// splitFor is how long the proposer keeps splitting the proposals that it has taken from the queue.
// Each split costs all other clients one commit.
const splitFor = responseTimeout / 4

// splitBatch splits a batch before the first proposal whose check depends on the outcome of an
// earlier proposal. Once splitFor has passed since the proposals were taken, it refuses such
// proposals instead. The first part is never empty.
func (pr *proposer) splitBatch(batch []*proposal, dequeuedAt time.Time) (first, rest []*proposal) {
	if !slices.ContainsFunc(batch, reclaimsByToken) && !slices.ContainsFunc(batch, omitsToken) {
		return batch, nil
	}
	changed := make(map[string]bool) // leases that the first part may change
	fenced := make(map[string]bool)  // unfenced registers that the first part may fence
	for i, p := range batch {
		name, depends := "", false
		switch c := p.command.(type) {
		case nil: // a barrier
		case lease.Write:
			name = c.Register
			depends = fenced[name] && c.OmitsToken()
			fenced[name] = fenced[name] || pr.mayFence(c, changed)
		default:
			name = lease.ChangedBy(c)
			depends = changed[name] && pr.reclaimsCurrentGrant(p)
			changed[name] = true
		}
		switch {
		case !depends:
			first = append(first, p)
		case time.Since(dequeuedAt) < splitFor:
			return first, batch[i:]
		default:
			p.finish(lease.Result{}, &Unavailable{NoQuorum, fmt.Sprintf("another request for %s was in flight", name)})
			pr.inFlight.leave()
		}
	}
	return first, nil
}

func omitsToken(p *proposal) bool {
	c, ok := p.command.(lease.Write)
	return ok && c.OmitsToken()
}

// mayFence reports whether c could be the first write with a token that its register accepts.
// changed holds the leases that the proposals before c may change.
func (pr *proposer) mayFence(c lease.Write, changed map[string]bool) (may bool) {
	if c.Token == 0 {
		return false
	}
	base, _ := lease.SplitSlot(c.Lease)
	pr.node.machine.View(func(t *lease.Table) {
		isLive := t.Get(c.Lease).Live(c.Token) != nil
		mayBecomeLive := changed[base] && !hasEnded(t, c.Lease, c.Token)
		mayBeAccepted := c.Lease == "" || isLive || mayBecomeLive
		may = mayBeAccepted && !t.IsFenced(c.Register)
	})
	return may
}

func (pr *proposer) reclaimsCurrentGrant(p *proposal) bool {
	return reclaimsByToken(p) && pr.commandForLog(p).(lease.Acquire).Reclaim
}

func reclaimsByToken(p *proposal) bool {
	c, ok := p.command.(lease.Acquire)
	return ok && c.ReclaimToken != 0 && c.Slots == 0 // The entry of an acquire with slots stores the token.
}

// commandForLog returns the command of p as it is written to the log.
func (pr *proposer) commandForLog(p *proposal) lease.Command {
	c := p.command
	if reclaimsByToken(p) {
		pr.node.machine.View(func(t *lease.Table) { c = t.ResolveReclaim(c.(lease.Acquire)) })
	}
	return c
}

// # Conditional renewals
//
// A renewal with UnrenewedSince takes effect only if its grant has not been renewed after that log
// index. The leader checks the condition, and then writes an ordinary renew entry or nothing. Every
// renewal passes through the proposer, which checks in log order, just before it calls Raft:
//
//   - Renewals of earlier terms and earlier batches are in the table, for the reasons given above.
//     This includes a renewal whose client has stopped waiting: the next batch does not start until
//     that renewal's batch has been applied or the leadership has ended.
//   - An earlier renewal in the same batch is not in the table yet. The conditional renewal is
//     kept out of the log, and gets its error once the earlier renewal has ended. Splitting the
//     batch instead would cost all other clients one more commit for each such pair.
//   - A deposed leader may have an outdated table. If it accepts a renewal, the entry is never
//     committed. If it refuses a renewal, it has seen a committed renewal after UnrenewedSince, so
//     the refusal is correct.

// RenewedError reports that a conditional renewal was refused and had no effect. The grant was
// renewed at index At, which is after the index Since that the request named.
type RenewedError struct{ Since, At uint64 }

func (e *RenewedError) Error() string {
	return fmt.Sprintf("the grant was renewed at index %d, after %d", e.At, e.Since)
}

// errRenewalConflict ends the proposal of a conditional renewal whose condition fails.
var errRenewalConflict = errors.New("another renewal precedes this conditional renewal")

func isConditional(c lease.Command) bool {
	renew, ok := c.(lease.Renew)
	return ok && renew.UnrenewedSince != nil
}

type grantKey struct {
	name, holder string
	token        uint64
}

// renewedGrants is the set of grants that earlier proposals of the same batch renew.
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

// conflicts reports whether another renewal breaks the condition of c, so that c must stay out of
// the log.
func (renewed renewedGrants) conflicts(t *lease.Table, c lease.Renew) bool {
	if hasEnded(t, c.Name, c.Token) {
		return false // The state machine refuses the renewal, with the right error.
	}
	return renewed[grantKey{c.Name, c.Holder, c.Token}] || checkUnrenewed(t, c) != nil
}

// hasEnded reports whether a token of the named lease is not live now and never will be. A token is
// a log index, so a token above the applied index may still become live.
func hasEnded(t *lease.Table, name string, token uint64) bool {
	return token <= t.Applied().Index && t.Get(name).Live(token) == nil
}

func checkUnrenewed(t *lease.Table, c lease.Renew) error {
	if g := t.Get(c.Name).Live(c.Token); g != nil && g.Renewal > *c.UnrenewedSince {
		return &RenewedError{Since: *c.UnrenewedSince, At: g.Renewal}
	}
	return nil
}

// explainConflict returns the client's error for a proposal that has ended with errRenewalConflict.
// Proposals end in order, so the table now includes the earlier renewals of the same batch.
func (pr *proposer) explainConflict(p *proposal) (err error) {
	c := p.command.(lease.Renew)
	pr.node.machine.View(func(t *lease.Table) { err = checkUnrenewed(t, c) })
	if err == nil {
		err = pr.checkTerm(p.term)
	}
	if err == nil { // The grant may have ended in the meantime. A retry will report that.
		err = &Unavailable{NoQuorum, fmt.Sprintf("another renewal of %s was in flight", c.Name)}
	}
	return err
}
