package clienttest

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"math"
	"net/http"
	"strconv"
	"time"

	"leasehold/httpapi/wire"
	"leasehold/lease"
)

// A real server accepts these TTLs by default.
const minTTL, maxTTL = 100 * time.Millisecond, 24 * time.Hour

// unrenewedHeader makes a renewal fail if the grant was renewed after the index in the header.
const unrenewedHeader = "X-Leasehold-Unrenewed-Since"

func (n *node) acquire(c call, a wire.AcquireRequest) (any, error) {
	cmd, err := acquireCommand(a)
	if err != nil {
		return nil, err
	}
	grant, err := n.applyAcquire(c, cmd)
	return grant, withRequestID(err, cmd.RequestID)
}

func (n *node) applyAcquire(c call, cmd lease.Acquire) (any, error) {
	if err := cmd.Check(); err != nil {
		return nil, err
	}
	r := n.apply(cmd)
	if r.Waiter == nil {
		return n.grantOrRefusal(r)
	}
	if cmd.Wait == 0 {
		// An earlier attempt of this request is in the queue. A real server needs a second entry
		// for this case, and so does this one, so that both issue the same tokens.
		r = n.apply(cmd)
		if len(n.waits[keyOf(r.Waiter)].conns) > 0 {
			if r.Err = lease.ErrHeld; r.Lease.State() == lease.Cooling {
				r.Err = lease.ErrCooling
			}
			p := n.refusal(r)
			p.Detail += ": the same request is waiting in the queue on another connection, and may be granted there"
			return nil, p
		}
	}
	return n.awaitTurn(c.Context(), c.from, r.Waiter, cmd.Wait)
}

// acquireCommand checks the fields of an acquire in the order in which the client sends them.
func acquireCommand(a wire.AcquireRequest) (lease.Acquire, error) {
	cmd := lease.Acquire{
		Name: a.Name, Holder: a.Holder, RequestID: cmp.Or(a.RequestID, "r-"+rand.Text()), Value: a.Value,
		TTL: millis(a.TTLMillis), Wait: millis(a.WaitMillis), LockDelay: millis(a.LockDelayMillis),
		Reclaim: a.Reclaim, ReclaimToken: a.ReclaimToken, Slots: a.Slots,
	}
	return cmd, cmp.Or(
		lease.CheckName(a.Name), lease.CheckHolder(a.Holder), checkMillis("ttl_ms", a.TTLMillis, minTTL, maxTTL),
		lease.CheckRequestID(cmd.RequestID), lease.CheckValue(a.Value),
		checkMillis("wait_ms", a.WaitMillis, 0, lease.MaxWait),
		checkMillis("lock_delay_ms", a.LockDelayMillis, 0, lease.MaxLockDelay),
	)
}

// withRequestID adds the request ID of an acquire to its error, if there is an error.
func withRequestID(err error, id string) error {
	if err == nil {
		return nil
	}
	p := problemOf(err)
	p.RequestID = id
	return &problem{p}
}

func (n *node) renew(c call, r wire.RenewRequest) (any, error) {
	err := cmp.Or(lease.CheckNameOrSlot(r.Name), lease.CheckHolder(r.Holder), checkToken(r.Token))
	if r.TTLMillis != 0 {
		err = cmp.Or(err, checkMillis("ttl_ms", r.TTLMillis, minTTL, maxTTL))
	}
	if r.Value != nil {
		err = cmp.Or(err, lease.CheckValue(*r.Value))
	}
	if err != nil {
		return nil, err
	}
	if header := c.Header.Get(unrenewedHeader); header != "" {
		since, err := strconv.ParseUint(header, 10, 64)
		if err != nil {
			return nil, invalid(unrenewedHeader, "must be an index, not %q", header)
		}
		if g := n.table.Get(r.Name).Live(r.Token); g != nil && g.Renewal > since {
			p := newProblem(http.StatusPreconditionFailed, "renewed", "the grant was renewed at index %d, after %d", g.Renewal, since)
			p.Index = g.Renewal
			return nil, p
		}
	}
	return n.grantOrRefusal(n.apply(lease.Renew{Name: r.Name, Holder: r.Holder, Token: r.Token, TTL: millis(r.TTLMillis), Value: r.Value}))
}

func (n *node) renewMany(_ call, many wire.RenewManyRequest) (any, error) {
	if err := cmp.Or(lease.CheckHolder(many.Holder), checkCount("renewals", len(many.Renewals), lease.MaxRenewals)); err != nil {
		return nil, err
	}
	cmd := lease.RenewMany{Holder: many.Holder}
	seen := make(map[string]bool)
	for i, r := range many.Renewals {
		err := lease.CheckNameOrSlot(r.Name)
		if seen[r.Name] {
			err = invalid("name", "%s is given twice", r.Name)
		}
		if bad, ok := errors.AsType[*lease.FieldError](cmp.Or(err, checkToken(r.Token))); ok {
			return nil, invalid(fmt.Sprintf("renewals[%d].%s", i, bad.Field), "%s", bad.Detail)
		}
		seen[r.Name] = true
		cmd.Renewals = append(cmd.Renewals, lease.Renewal(r))
	}
	all := n.apply(cmd)
	body := wire.RenewMany{Term: term, Index: all.Entry.Index}
	for i, r := range all.Each {
		one := wire.RenewResult{Name: r.Name, Token: cmd.Renewals[i].Token, Renewed: r.Err == nil}
		if r.Err == nil {
			one.TTLMillis, one.RemainingMillis = r.Lease.Grant.TTL.Milliseconds(), n.remaining(r.Name).Milliseconds()
		} else {
			p := n.refusal(r)
			one.Code, one.Detail, one.How, one.Index = p.Code, p.Detail, p.How, p.Index
		}
		body.Results = append(body.Results, one)
	}
	return body, nil
}

func (n *node) release(_ call, release wire.ReleaseRequest) (any, error) {
	if err := cmp.Or(lease.CheckNameOrSlot(release.Name), lease.CheckHolder(release.Holder), checkToken(release.Token)); err != nil {
		return nil, err
	}
	r := n.apply(lease.Release(release))
	if r.Err != nil {
		return nil, n.refusal(r)
	}
	return wire.Release{Name: r.Name, Token: release.Token, Index: r.Ended.Index, Already: r.Already}, nil
}

func (n *node) revoke(_ call, revoke wire.RevokeRequest) (any, error) {
	if err := cmp.Or(lease.CheckNameOrSlot(revoke.Name), checkToken(revoke.Token), lease.CheckReason(revoke.Reason)); err != nil {
		return nil, err
	}
	r := n.apply(lease.Revoke{Name: revoke.Name, Token: revoke.Token, Reason: revoke.Reason})
	if r.Err != nil {
		return nil, n.refusal(r)
	}
	return wire.Revoke{Name: r.Name, Token: revoke.Token, Index: r.Ended.Index, Already: r.Already}, nil
}

func (n *node) batch(c call, batch wire.BatchRequest) (any, error) {
	if err := checkCount("calls", len(batch.Calls), wire.MaxCalls); err != nil {
		return nil, err
	}
	results := make([]wire.BatchResult, len(batch.Calls))
	for i, item := range batch.Calls {
		body, err := n.batchCall(c, item)
		switch {
		case err != nil:
			results[i].Problem = new(problemOf(err))
		case item.Acquire != nil:
			results[i].Acquire = new(body.(wire.Grant))
		case item.Renew != nil:
			results[i].Renew = new(body.(wire.Grant))
		default:
			results[i].Release = new(body.(wire.Release))
		}
	}
	return wire.Batch{Results: results}, nil
}

func (n *node) batchCall(c call, item wire.BatchCall) (any, error) {
	switch {
	case item.Acquire != nil:
		cmd, err := acquireCommand(*item.Acquire)
		if err != nil {
			return nil, err
		}
		if cmd.Wait > 0 {
			return nil, invalid("wait_ms", "must be 0 in a batch")
		}
		if n.table.Waiting(cmd.Name, cmd.Holder, cmd.RequestID) != nil {
			n.apply(cmd) // changes nothing, but takes an index as on a real server
			return nil, withRequestID(newProblem(http.StatusGatewayTimeout, "outcome_unknown",
				"the request may or may not be applied: an earlier attempt of this request is still waiting in the queue"), cmd.RequestID)
		}
		return n.acquire(c, *item.Acquire)
	case item.Renew != nil:
		return n.renew(c, *item.Renew)
	case item.Release != nil:
		return n.release(c, *item.Release)
	}
	return nil, invalid("body", "has no call")
}

func (n *node) putRegister(c call, write wire.WriteRequest) (any, error) {
	cmd := lease.Write{Register: c.name, Value: write.Value, Token: write.Token, Lease: write.Lease}
	if err := cmd.Check(); err != nil {
		return nil, err
	}
	if cmd.Lease == "" && cmd.Token > n.index() {
		return nil, invalid("token", "is %d, but no grant has such a token: a token is a log index, and the log ends at index %d", cmd.Token, n.index())
	}
	r, refused := n.table.RefuseFirstWrite(cmd)
	if !refused {
		r = n.apply(cmd)
	}
	if r.Err != nil {
		return nil, n.refusal(r)
	}
	reg := r.Register
	return wire.Write{
		Name: reg.Name, Value: reg.Value, Index: r.Entry.Index, Token: cmd.Token, Lease: cmd.Lease,
		Fenced: cmd.Token != 0, Verdict: string(lease.Accepted), HighestToken: reg.HighestToken,
		Accepted: reg.Accepted, Refused: reg.Refused, ClusterID: clusterID, Term: term,
	}, nil
}

func millis(ms int64) time.Duration { return time.Duration(ms) * time.Millisecond }

func checkMillis(field string, ms int64, least, most time.Duration) error {
	if ms < least.Milliseconds() || ms > most.Milliseconds() {
		return invalid(field, "must be a whole number of milliseconds from %d to %d, not %d", least.Milliseconds(), most.Milliseconds(), ms)
	}
	return nil
}

func checkToken(token uint64) error {
	if token == 0 {
		return invalid("token", "must be a whole number from 1 to %d, not 0", uint64(math.MaxUint64))
	}
	return nil
}

func checkCount(field string, count, most int) error {
	switch {
	case count == 0:
		return invalid(field, "is empty; it must have 1 to %d objects", most)
	case count > most:
		return invalid(field, "has more than %d objects", most)
	}
	return nil
}
