package client

import (
	"context"
	"net/http"
	"time"

	"leasehold/httpapi/wire"
)

// persistence is how a call goes through the servers.
type persistence int

const (
	untilAnswered persistence = iota // one server after the other, in round after round
	oneRound                         // one server after the other, once; the caller retries
	allAtOnce                        // all servers concurrently, once; see [API.broadcast]
)

// retry asks the servers, the leader first, in round after round, until the cluster has
// answered the request or time is up.
func (api *API) retry(ctx context.Context, r request) (answer, error) {
	if api.closed.Load() {
		return answer{}, ErrClosed
	}
	if api.leases != nil {
		var cancel context.CancelFunc
		ctx, cancel = closeWith(ctx, api.leases.client.apiCtx)
		defer cancel()
	}
	r.waitUntil = time.Now().Add(r.wait)
	r.deadline = r.waitUntil.Add(api.timeout)
	if r.persistence == allAtOnce {
		return api.broadcast(ctx, r)
	}
	r.deadline = r.deadline.Add(api.awaitGiven(ctx))
	var t tries
	pause := pauses{api.servers.nextLeader()}
	trouble := newTrouble(ctx, r)
	first := true // the context of that try also has the deadline of the call, see tryContext
	for round := 0; ; round++ {
		order, otherServices := api.servers.order(), 0
		for _, server := range order {
			if ctx.Err() != nil {
				break
			}
			if err := api.home.checkNotLeft(r.cluster); err != nil {
				return answer{}, err
			}
			trouble.trying()
			o := api.hedge(ctx, server, r, &t)
			if o.verdict == answered && o.err == nil {
				return o.answer, nil
			}
			if first {
				first = false
				bounded, cancel := context.WithDeadline(ctx, r.deadline)
				defer cancel()
				ctx = bounded
			}
			if o.err.RequestID == "" {
				o.err.RequestID = r.requestID
			}
			if o.verdict == answered {
				o.err.otherTryOpen = t.abandoned || t.unknown != nil
				return answer{}, r.refusal(o.err)
			}
			if o.status == http.StatusGatewayTimeout {
				r.call = "" // send it alone: a batch does not wait for a request that is in the queue
			}
			trouble.failed(func() error { return t.err(ctx, r) })
			if o.verdict == unknown && r.notIdempotent {
				return answer{}, t.err(ctx, r)
			}
			if o.verdict == notLeasehold {
				// Another service may have the address now. Asking again is useless if all
				// servers are like that, and wrong if it may have passed on a request that must
				// not be repeated.
				if otherServices++; t.unknown == nil && (r.notIdempotent || otherServices == len(order)) {
					return answer{}, o.err
				}
			}
		}
		if r.persistence == oneRound || !pause.after(ctx, round) {
			return answer{}, t.err(ctx, r)
		}
	}
}

// refusal returns what a refusal means to the caller.
func (r request) refusal(e *Error) *Error {
	switch {
	case r.waitBody != nil && (e.Code == "held" || e.Code == "cooling"):
		// A wait that is over by the time that a server can serve it is refused as if the
		// request did not wait.
		e.Code, e.Detail = "wait_timeout", "the wait is over: "+e.Detail
	case r.endsGrant && e.otherTryOpen && e.Code == "lease_lost" && e.How == "":
		return &Error{Server: e.Server, Problem: wire.Problem{
			Code:   codeUnknown,
			Detail: "the grant is over, but the cluster no longer knows whether an earlier try of this request has ended it",
		}}
	case r.writes() && e.otherTryOpen && refusedBeforeLog(e.Status):
		e.becomeUnknown()
	}
	return e
}

// refusedBeforeLog reports whether a status refuses one copy of a request without consulting the
// log, as for a wrong key or a limit. Such a refusal says nothing about other copies.
func refusedBeforeLog(status int) bool {
	switch status {
	case http.StatusConflict, http.StatusGone, http.StatusPreconditionFailed:
		return false
	}
	return status >= 400 && status < 500
}
