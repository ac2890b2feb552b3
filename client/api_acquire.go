package client

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"math"
	"slices"
	"time"

	"leasehold/httpapi/wire"
	"leasehold/lease"
)

// Acquire requests a lease. If the request has no ID, Acquire generates an ID, so that it can retry
// after a lost response without causing a second grant. The grant or the error contains the ID. The
// errors include [ErrHeld], [ErrCooling], [ErrRequestEnded] and, with WaitMillis, [ErrWaitTimeout].
//
// WaitMillis extends the timeout of the call. A waiting request keeps its queue position across a
// leader change.
//
// A grant with Replayed set was made by an earlier attempt or call, and its TTL runs from that
// time. After a wait, the TTL also runs from an unknown time before the response. Renew such a
// grant once before computing a deadline for it.
//
// With Reclaim and no ReclaimToken, the call first learns the token of the holder's older grant and
// then sends it as ReclaimToken, so that a delayed copy of the request cannot end a newer grant.
//
// A call that is cancelled or ends with [ErrUnknown] may have been granted, and so may a wait that ends
// with [ErrUnavailable]. Repeat it with the same request ID to get that grant, or release the grant with
// [API.Withdraw].
func (api *API) Acquire(ctx context.Context, a wire.AcquireRequest) (wire.Grant, error) {
	until := time.Now().Add(time.Duration(min(a.WaitMillis, lease.MaxWait.Milliseconds())) * time.Millisecond)
	callerChoseID := a.RequestID != ""
	if callerChoseID && a.Reclaim && a.ReclaimToken == 0 && validWait(a) > 0 {
		a.Reclaim = !api.isQueued(ctx, a, until)
		a.WaitMillis = max(time.Until(until).Milliseconds(), 1)
	}
	for {
		if !callerChoseID {
			a.RequestID = rand.Text()
		}
		send := api.acquire
		if a.Reclaim && a.ReclaimToken == 0 {
			send = api.reclaim
		}
		state := &waitState{wait: validWait(a)}
		g, err := send(ctx, a, state.wait, state)
		left := time.Until(until)
		if callerChoseID || left <= 0 || !is(err, lease.ErrRequestEnded) {
			return g, err
		}
		// The grant ended before any server could report it. The caller never had it, so the
		// wait continues under a new request ID, but does not reclaim again; see [grantEnded].
		a.WaitMillis = max(left.Milliseconds(), 1)
		a.Reclaim, a.ReclaimToken = false, 0
	}
}

// validWait returns the wait of a request, or 0 if a server would reject it.
func validWait(a wire.AcquireRequest) time.Duration {
	if a.WaitMillis < 0 || a.WaitMillis > lease.MaxWait.Milliseconds() {
		return 0
	}
	return time.Duration(a.WaitMillis) * time.Millisecond
}

// acquire sends one acquire request, with retries. wait is how long the caller is willing to wait
// in total. It extends the timeout of the call even if this request does not join the queue, as in
// step 1 of [API.reclaim]. wait may be longer than the limit for one HTTP request; see longwait.go.
func (api *API) acquire(ctx context.Context, a wire.AcquireRequest, wait time.Duration, state *waitState) (wire.Grant, error) {
	r, err := post("/v1/acquire", a, a.Name, a.Holder, a.RequestID, a.Value)
	if err != nil {
		return wire.Grant{}, err
	}
	r.requestID, r.name, r.wait = a.RequestID, a.Name, wait
	r.matches = matchJSON(func(g wire.Grant) bool { return asksFor(a, g.Name) && g.Holder == a.Holder && g.Token != 0 })
	if a.WaitMillis == 0 {
		r.batchKey = "acquire"
	}
	if validWait(a) > 0 {
		callCtx, endCall := context.WithCancel(context.WithoutCancel(ctx))
		defer state.exchanges.Wait()
		defer endCall()
		r.waitState, state.call, state.endCall = state, callCtx, endCall
		r.waitBody = func(left time.Duration) []byte { // attempts may call this concurrently
			again := a
			again.WaitMillis = waitMillis(min(left, api.maxRequestWait))
			body, _ := json.Marshal(again) // cannot fail, since post has encoded the same request
			return body
		}
	}
	var afters []func(index uint64, err error)
	if a.Reclaim {
		names := []string{a.Name}
		if a.Slots != 0 { // the token decides which of the slots ends
			names = append(names, api.tracker.names(a.Name+"~")...)
		}
		for _, name := range names {
			afters = append(afters, api.tracker.beforeEnding(ending{
				name: name, cluster: api.pin.clusterID(), token: a.ReclaimToken,
				how: wire.HowReclaimed, detail: "this client has reclaimed the lease",
			}, a.Holder))
		}
	}
	g, err := call[wire.Grant](ctx, api, r)
	for _, after := range afters {
		after(g.Token, err) // the same log entry ends the old grant and makes the new grant
	}
	api.sawGrant(g.Name, g.ClusterID, g.Token)
	api.sawRefusal(a.Name, err)
	if refused, ok := errors.AsType[*Error](err); ok {
		refused.otherAttemptOpen = refused.otherAttemptOpen || state.overlapped.Load()
	}
	return g, err
}

// roundUp rounds a non-negative duration up to whole milliseconds, the unit of the API. The client
// computes its deadline from the rounded TTL that it sends, so it never assumes more time than was
// granted.
func roundUp(d time.Duration) time.Duration {
	return (min(d, math.MaxInt64-time.Millisecond) + time.Millisecond - 1).Truncate(time.Millisecond)
}

// reclaim makes an acquire that replaces an older grant of the same holder. It sends the token of
// that grant, so that a copy of the request that arrives late cannot end a newer grant. Both steps
// can use the same request ID, because the cluster does not record the ID of a refused request:
//
//  1. An ordinary acquire without a wait gets a free lease, or learns the token from the refusal.
//  2. If the grant has the same holder, the acquire is sent again with that token. If the lease
//     has another holder or is cooling (in its lock delay), the acquire waits as usual.
func (api *API) reclaim(ctx context.Context, a wire.AcquireRequest, wait time.Duration, state *waitState) (wire.Grant, error) {
	if a.Slots != 0 {
		return api.reclaimSlot(ctx, a, wait, state)
	}
	waitUntil := time.Now().Add(wait)
	step := a
	// The subtraction turns a valid wait into 0. An invalid wait remains, and the server rejects it.
	step.Reclaim, step.WaitMillis = false, a.WaitMillis-waitMillis(wait)
	attemptOpen := false // an attempt of some step may still take effect
	for {
		g, err := api.acquire(ctx, step, wait, state)
		refusal, ok := errors.AsType[*Error](err)
		if !ok {
			return g, err
		}
		attemptOpen = attemptOpen || refusal.otherAttemptOpen
		busy := is(err, ErrHeld) || is(err, ErrCooling) || is(err, ErrWaitTimeout)
		switch {
		case is(err, ErrHeld) && refusal.Lease != nil && refusal.Holder() == a.Holder && refusal.Lease.Token != step.ReclaimToken:
			step.Reclaim, step.ReclaimToken = true, refusal.Lease.Token
		case busy && step.WaitMillis == 0 && wait > 0: // join the queue
		default:
			if attemptOpen && !busy && !is(err, ErrRequestEnded) {
				refusal.becomeUnknown()
			}
			refusal.otherAttemptOpen = attemptOpen
			return g, refusal
		}
		if wait > 0 {
			wait = max(time.Until(waitUntil).Truncate(time.Millisecond), time.Millisecond)
			step.WaitMillis = waitMillis(wait)
		}
	}
}

// isQueued reports whether an earlier call is known to have left the request in the queue. A queued
// request does not reclaim, so it must be repeated as an ordinary acquire. Step 1 of [API.reclaim]
// does not wait, and would therefore give up the queue position.
func (api *API) isQueued(ctx context.Context, a wire.AcquireRequest, until time.Time) bool {
	ctx, cancel := context.WithDeadline(ctx, until)
	defer cancel()
	known, _ := api.requests(ctx, a.RequestID, a.Name, time.Until(until)) // an error can at worst cost the queue position
	return slices.ContainsFunc(known, func(r wire.Request) bool { return r.Holder == a.Holder && r.State == "queued" })
}

// An acquire that fails may leave an orphaned grant behind: its response was lost, or its caller
// gave up just as the lease was granted. A server never takes such a grant back, because it cannot
// know who has learned of it. The client therefore looks the request up, and acts on its state:
//
//	granted       release the grant by its token; the request is settled
//	ended         the request is settled, since one request ID makes at most one grant
//	queued        look again: the server drops the waiter soon, but may grant it first
//	not known     look again: a copy of the request may still be in flight
//
// The cleanup only reads and releases. It never sends the acquire again, so it cannot create a
// grant or end the grant of a later call. A grant made after the last lookup expires after its TTL.
var (
	// firstLookups are the pauses before the lookups that are made even if the program is about to
	// exit. Each is longer than a server needs to notice a closed connection.
	firstLookups = []time.Duration{150 * time.Millisecond, 150 * time.Millisecond}
	// laterLookups are the pauses before the lookups of a client that stays open. Together they
	// outlast the time for which a new leader keeps the position of a disconnected waiter.
	laterLookups = []time.Duration{500 * time.Millisecond, 2 * time.Second, 3 * time.Second}
)

// lookupTimeout bounds one lookup together with the release that follows it.
const lookupTimeout = 5 * time.Second

// Withdraw releases the grant, if any, of an [API.Acquire] that failed or was cancelled. It needs
// the name, holder and request ID of that acquire, and takes about 300 ms when a leader responds.
// If Withdraw fails, the grant expires after its TTL.
//
// Nobody may use the grant or repeat the request ID during or after the call. [Client.Acquire]
// withdraws its own requests.
func (api *API) Withdraw(ctx context.Context, a wire.AcquireRequest) error {
	_, err := api.withdraw(ctx, ctx, a, firstLookups)
	return err
}

// withdraw looks a request up after each pause, until the request is settled. No further lookup
// begins after pauseCtx has ended.
func (api *API) withdraw(ctx, pauseCtx context.Context, a wire.AcquireRequest, pauses []time.Duration) (settled bool, err error) {
	for _, pause := range pauses {
		if !sleep(pauseCtx, pause) {
			return false, cancelled(pauseCtx)
		}
		if settled, err = api.releaseIfGranted(ctx, a); settled {
			break
		}
	}
	return settled, err
}

func (api *API) releaseIfGranted(ctx context.Context, a wire.AcquireRequest) (settled bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	known, err := api.Requests(ctx, a.RequestID, a.Name)
	for _, r := range known {
		if r.Holder != a.Holder || r.Token == 0 {
			continue
		}
		if r.State != "ended" {
			_, err = api.Release(ctx, wire.ReleaseRequest{Name: r.Name, Holder: a.Holder, Token: r.Token})
		}
		if err == nil || is(err, ErrLost) {
			return true, nil
		}
	}
	return false, err
}
