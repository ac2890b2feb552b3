package client

import (
	"context"
	"errors"
	"slices"
	"time"

	"leasehold/httpapi/wire"
)

// reclaim makes an acquire that takes over from an older grant of the same holder. It names the
// token of that grant, so that a copy of the request that arrives late cannot end a newer grant.
// All steps have the same request ID, which a refusal leaves unused:
//
//  1. An ordinary acquire without a wait gets a free lease, or learns the token from the 409.
//  2. If the grant has the same holder, the acquire is sent again with that token. If the lease
//     has another holder or is cooling, the acquire waits like any other.
//  3. A node of an older version rejects the token. It gets a reclaim without one, which ends
//     whichever grant the holder has when the request arrives.
func (api *API) reclaim(ctx context.Context, a wire.AcquireRequest, q *queueing) (wire.Grant, error) {
	wait := q.wait
	waitUntil := time.Now().Add(wait)
	step := a
	step.Reclaim, step.WaitMillis = false, a.WaitMillis-waitMillis(wait) // the server rejects an invalid wait
	var tried uint64                                                     // the token that was named last
	open := false                                                        // an attempt of some step may still take effect
	for {
		g, err := api.acquireOnce(ctx, step, wait, q)
		refusal, ok := errors.AsType[*Error](err)
		if !ok {
			return g, err
		}
		open = open || refusal.otherTryOpen
		busy := errors.Is(err, ErrHeld) || errors.Is(err, ErrCooling) || errors.Is(err, ErrWaitTimeout)
		switch {
		case refusal.Field == "reclaim_token" && step.ReclaimToken != 0:
			step.ReclaimToken = 0
		case errors.Is(err, ErrHeld) && refusal.Lease != nil && refusal.Holder() == a.Holder && refusal.Lease.Token != tried:
			tried = refusal.Lease.Token
			step.Reclaim, step.ReclaimToken = true, tried
		case busy && step.WaitMillis == 0 && wait > 0: // join the queue
		default:
			if open && !busy && !errors.Is(err, ErrRequestEnded) {
				refusal.becomeUnknown()
			}
			refusal.otherTryOpen = open
			return g, refusal
		}
		if wait > 0 {
			wait = max(time.Until(waitUntil).Truncate(time.Millisecond), time.Millisecond)
			step.WaitMillis = waitMillis(wait)
		}
	}
}

// isQueued reports whether an earlier call is known to have left the request in the queue. Such a
// request does not reclaim, and step 1 of a reclaim, which does not wait, would give up its position.
func (api *API) isQueued(ctx context.Context, a wire.AcquireRequest, until time.Time) bool {
	ctx, cancel := context.WithDeadline(ctx, until)
	defer cancel()
	known, _ := api.Requests(ctx, a.RequestID, a.Name) // after an error, only the position is at risk
	return slices.ContainsFunc(known, func(r wire.Request) bool { return r.Holder == a.Holder && r.State == "queued" })
}
