package clienttest

import (
	"cmp"
	"crypto/rand"
	"net/http"

	"leasehold/httpapi/wire"
	"leasehold/httpapi/wire/decode"
	"leasehold/httpapi/wire/render"
	"leasehold/lease"
)

func (n *node) acquire(c call, cmd lease.Acquire) (any, error) {
	cmd.RequestID = cmp.Or(cmd.RequestID, "r-"+rand.Text())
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

// withRequestID adds the request ID of an acquire to its error, if there is an error.
func withRequestID(err error, id string) error {
	if err == nil {
		return nil
	}
	p := problemOf(err)
	p.RequestID = id
	return &problem{p}
}

func (n *node) renew(c call, cmd lease.Renew) (any, error) {
	since, err := decode.UnrenewedSince(c.Header)
	if err != nil {
		return nil, err
	}
	if g := n.table.Get(cmd.Name).Live(cmd.Token); since != nil && g != nil && g.Renewal > *since {
		p := newProblem(http.StatusPreconditionFailed, "renewed", "the grant was renewed at index %d, after %d", g.Renewal, *since)
		p.Index = g.Renewal
		return nil, p
	}
	return n.grantOrRefusal(n.apply(cmd))
}

func (n *node) renewMany(_ call, cmd lease.RenewMany) (any, error) {
	all := n.apply(cmd)
	body := wire.RenewMany{Term: term, Index: all.Entry.Index}
	for i, r := range all.Each {
		if r.Err != nil {
			body.Results = append(body.Results, render.RefusedRenewal(cmd.Renewals[i], n.refusal(r).Problem))
		} else {
			body.Results = append(body.Results, render.Renewal(cmd.Renewals[i], r, n.remaining(r.Name)))
		}
	}
	return body, nil
}

func (n *node) release(_ call, cmd lease.Release) (any, error) {
	r := n.apply(cmd)
	if r.Err != nil {
		return nil, n.refusal(r)
	}
	return render.Release(cmd, r), nil
}

func (n *node) revoke(_ call, cmd lease.Revoke) (any, error) {
	r := n.apply(cmd)
	if r.Err != nil {
		return nil, n.refusal(r)
	}
	return render.Revoke(cmd, r), nil
}

func (n *node) batch(c call, calls []decode.Call) (any, error) {
	results := make([]wire.BatchResult, len(calls))
	for i, item := range calls {
		body, err := n.batchCall(c, item)
		switch {
		case err != nil:
			results[i].Problem = new(problemOf(err))
		case item.Kind == "acquire":
			results[i].Acquire = new(body.(wire.Grant))
		case item.Kind == "renew":
			results[i].Renew = new(body.(wire.Grant))
		default:
			results[i].Release = new(body.(wire.Release))
		}
	}
	return wire.Batch{Results: results}, nil
}

func (n *node) batchCall(c call, item decode.Call) (any, error) {
	if item.Err != nil {
		return nil, item.Err
	}
	switch cmd := item.Command.(type) {
	case lease.Acquire:
		if n.table.Waiting(cmd.Name, cmd.Holder, cmd.RequestID) != nil {
			n.apply(cmd) // changes nothing, but takes an index as on a real server
			return nil, withRequestID(newProblem(http.StatusGatewayTimeout, "outcome_unknown",
				"the request may or may not be applied: an earlier attempt of this request is still waiting in the queue"), cmd.RequestID)
		}
		return n.acquire(c, cmd)
	case lease.Renew:
		return n.renew(c, cmd)
	}
	return n.release(c, item.Command.(lease.Release))
}

func (n *node) putRegister(_ call, cmd lease.Write) (any, error) {
	if cmd.Lease == "" && cmd.Token > n.index() {
		return nil, invalid("token", "is %d, but no grant has such a token: a token is a log index, and the log ends at index %d", cmd.Token, n.index())
	}
	if err := n.table.RequireToken(cmd); err != nil {
		return nil, newProblem(http.StatusPreconditionRequired, "token_required",
			"%v; nothing was written, so send the token of your grant, or set unfenced to true to overwrite the value without a check", err)
	}
	r, refused := n.table.RefuseFirstWrite(cmd)
	if !refused {
		r = n.apply(cmd)
	}
	if r.Err != nil {
		return nil, n.refusal(r)
	}
	return render.Write(cmd, r, clusterID), nil
}
