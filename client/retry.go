package client

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"time"

	"leasehold/httpapi/wire"
)

// persistence is how a call goes through the servers.
type retryMode int

const (
	untilDefinitive retryMode = iota // one server after the other, in round after round
	oneRound                         // one server after the other, once; the caller retries
	broadcastOnce                    // all servers concurrently, once; see [API.broadcast]
)

// call makes a request to whichever server can serve it, and decodes the answer.
func call[T any](ctx context.Context, api *API, r request) (T, error) {
	a, err := api.retry(ctx, r)
	into, decoded := a.value.(T)
	if err != nil || decoded {
		return into, err
	}
	return into, decode(a.body, &into, api.Leader())
}

// retry asks the servers, the leader first, in round after round, until the cluster has
// answered the request or time is up.
func (api *API) retry(ctx context.Context, r request) (response, error) {
	if api.closed.Load() {
		return response{}, ErrClosed
	}
	if api.closing != nil {
		var cancel context.CancelFunc
		ctx, cancel = closeWith(ctx, api.closing)
		defer cancel()
	}
	r.waitUntil = time.Now().Add(r.wait)
	r.deadline = r.waitUntil.Add(api.timeout)
	if r.retryMode == broadcastOnce {
		return api.broadcast(ctx, r)
	}
	r.deadline = r.deadline.Add(api.awaitGiven(ctx))
	var failures failureLog
	pause := backoffTimer{api.servers.nextLeader()}
	outage := newOutageTimer(ctx, r)
	first := true // the context of that try also has the deadline of the call, see tryContext
	for round := 0; ; round++ {
		order, otherServices := api.servers.order(), 0
		for _, server := range order {
			if ctx.Err() != nil {
				break
			}
			if err := api.pin.checkNotLeft(r.cluster); err != nil {
				return response{}, err
			}
			outage.attemptStarted()
			o := api.hedgedAttempt(ctx, server, r, &failures)
			if o.verdict == definitive && o.err == nil {
				return o.response, nil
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
			if o.verdict == definitive {
				o.err.otherAttemptOpen = failures.abandoned || failures.unknown != nil
				return response{}, r.interpretRefusal(o.err)
			}
			if o.status == http.StatusGatewayTimeout {
				r.got504 = true
			}
			outage.attemptFailed(func() error { return failures.err(ctx, r) })
			if o.verdict == unknownEffect && r.notIdempotent {
				return response{}, failures.err(ctx, r)
			}
			if o.verdict == notLeasehold {
				// Another service may have the address now. Asking again is useless if all
				// servers are like that, and wrong if it may have passed on a request that must
				// not be repeated.
				if otherServices++; failures.unknown == nil && (r.notIdempotent || otherServices == len(order)) {
					return response{}, o.err
				}
			}
		}
		if r.retryMode == oneRound || !pause.wait(ctx, round) {
			return response{}, failures.err(ctx, r)
		}
	}
}

// hedge makes a try at a server, and others where others can answer sooner. Tries that are
// over without an answer of the cluster are added to t.
func (api *API) hedgedAttempt(ctx context.Context, server string, r request, failures *failureLog) outcome {
	onlyServer := api.servers.currentLeader() == "" && len(api.servers.all()) == 1 // as far as is known
	if r.notIdempotent && !onlyServer && !api.servers.respondedWithin(maxSearchPause) {
		// It cannot be sent a second time, so look where it should go before it is.
		searchCtx, cancel := context.WithDeadline(ctx, r.deadline)
		if leader := api.findLeader(searchCtx).leader; leader != "" {
			server = leader
		}
		cancel()
	}
	attemptCtx, cancel := api.attemptContext(ctx, r)
	defer cancel()
	if r.notIdempotent || onlyServer {
		o := api.attempt(attemptCtx, server, r)
		failures.add(o)
		return o
	}
	begun := make(chan *hedge, 1)
	timer := time.AfterFunc(hedgeDelay(attemptCtx), func() {
		h := &hedge{
			api: api, request: r, attempted: []string{server}, running: 1, failures: failures, result: make(chan outcome, 1),
			outcomes: make(chan outcome, len(api.servers.all())+2), searches: make(chan searchResult),
		}
		begun <- h
		h.result <- h.run(ctx)
		cancel()
	})
	o := api.attempt(attemptCtx, server, r)
	if timer.Stop() { // the usual case
		failures.add(o)
		return o
	}
	h := <-begun
	h.outcomes <- o
	o = <-h.result
	for len(h.outcomes) > 0 { // the attempts that lost the race have all ended
		(<-h.outcomes).discard()
	}
	return o
}

// errAttemptTimeout is the cause when the client's own timeout ends an attempt.
var errAttemptTimeout = fmt.Errorf("%w", context.DeadlineExceeded)

// tryContext bounds an attempt, also by the deadline of the whole call. A call that succeeds at
// the first attempt then needs one context instead of two, which is a good part of its cost.
func (api *API) attemptContext(ctx context.Context, r request) (context.Context, context.CancelFunc) {
	deadline := time.Now().Add(api.attemptTimeout + r.waitLeft())
	if r.deadline.Before(deadline) {
		deadline = r.deadline
	}
	if callers, ok := ctx.Deadline(); ok && !callers.After(deadline) {
		return context.WithCancel(ctx)
	}
	return context.WithDeadlineCause(ctx, deadline, errAttemptTimeout)
}

// refusal returns what a refusal means to the caller.
func (r request) interpretRefusal(e *Error) *Error {
	switch {
	case r.waitBody != nil && (e.Code == "held" || e.Code == "cooling"):
		// A wait that is over by the time that a server can serve it is refused as if the
		// request did not wait.
		e.Code, e.Detail = "wait_timeout", "the wait is over: "+e.Detail
	case r.endsGrant && e.otherAttemptOpen && e.Code == "lease_lost" && e.How == "":
		return &Error{Server: e.Server, Problem: wire.Problem{
			Code:   codeUnknown,
			Detail: "the grant is over, but the cluster no longer knows whether an earlier try of this request has ended it",
		}}
	case r.writes() && e.otherAttemptOpen && refusedBeforeLog(e.Status):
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

// tries keeps the errors of the failed tries of one call.
type failureLog struct {
	// unknown is the last try whose outcome is unknown. It is never forgotten: that
	// a later try had no effect does not tell what came of this one.
	unknown *Error
	// abandoned: a try was given up before its outcome was known.
	abandoned bool
	// redirected is set if a server redirected a request. A former leader does that to a waiter, which
	// keeps its position in the queue.
	redirected bool
	// refused is the last answer of a server that cannot serve. It says more than
	// a server that is not there.
	refused *Error
	// unanswered has the last error of each server that gave no answer.
	noResponse map[string]*Error
}

// add records a try, unless it was answered.
func (failures *failureLog) add(o outcome) {
	failures.redirected = failures.redirected || o.redirected
	switch {
	case o.verdict == definitive:
	case o.verdict == unknownEffect:
		failures.unknown = o.err
	case o.err.Status != 0:
		failures.refused = o.err
	case failures.noResponse[o.err.source] == nil || !errors.Is(o.err, context.DeadlineExceeded):
		// That time ran out says less than what had been wrong before.
		if failures.noResponse == nil {
			failures.noResponse = make(map[string]*Error)
		}
		failures.noResponse[o.err.source] = o.err
	}
}

// err is the error of a call that has no answer of the cluster. It is one of its own, for the
// caller may have been told an earlier one while the call goes on, see [WithTrouble].
func (failures *failureLog) err(ctx context.Context, r request) error {
	e := &Error{unsent: failures.unknown == nil && failures.refused == nil && (!failures.redirected || r.waitBody == nil)}
	switch {
	case failures.unknown != nil:
		*e = *failures.unknown
	case errors.Is(ctx.Err(), context.Canceled):
		// The caller stopped waiting while nothing had happened yet.
		e.Code, e.Detail = codeCancelled, context.Cause(ctx).Error()
	case failures.refused != nil:
		*e = *failures.refused
	default:
		e.Code, e.Detail = codeUnreachable, failures.reasons()
	}
	e.RequestID = r.requestID // which an error from a hedged try does not have
	e.Cause = errors.Join(e.Cause, context.Cause(ctx))
	return e
}

// reasons says for every server why it gave no answer.
func (failures *failureLog) reasons() string {
	if len(failures.noResponse) == 0 {
		return "time was up before a server was asked"
	}
	var why []string
	for _, server := range slices.Sorted(maps.Keys(failures.noResponse)) {
		why = append(why, failures.noResponse[server].Detail)
	}
	return strings.Join(why, "; ")
}

// The backoff after a round in which no server could serve grows from minBackoff to
// maxBackoff: short enough to find a new leader soon after its election. What a server
// says in Retry-After is the usual length of an election, and to wait for all of it each
// time would double the gap that a failover makes.
const (
	minBackoff = 20 * time.Millisecond
	maxBackoff = 500 * time.Millisecond
)

// backoff returns the pause before the next round. Half of it is jitter, so that clients do
// not come back all at once.
func backoff(round int) time.Duration { return backoffWith(round, rand.Float64()) }

func backoffWith(round int, jitter float64) time.Duration {
	d := min(minBackoff<<min(round, 10), maxBackoff)
	return time.Duration(float64(d) * (1 + jitter) / 2)
}

// sleep returns false if ctx ended first.
func sleep(ctx context.Context, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return ctx.Err() == nil
	case <-ctx.Done():
		return false
	}
}

// pauses are the backoffs of one call. The one in which another call finds a new leader ends
// early: the cluster recognises a retry only until the others have ended 1,024 more grants. That
// happens once, or a leader that is known by two names could keep the call from ever pausing.
type backoffTimer struct{ newLeader <-chan struct{} }

// after waits before the next round. It returns false if ctx ended first.
func (p *backoffTimer) wait(ctx context.Context, round int) bool {
	select {
	case <-time.After(backoff(round)):
	case <-p.newLeader:
		p.newLeader = nil
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}

// troubleAfter is how long a request that waits may find no server that serves it before
// that is reported, and reported again. A failover takes less.
const reportOutageAfter = 5 * time.Second

type troubleKey struct{}

// WithTrouble returns a context for calls that wait for a lease, whose wait may be long, or
// [Forever]. If for some seconds no server can serve such a call, tell is called with the
// reason, and every few seconds again as long as that lasts. The call goes on. Without it a
// wrong address looks like a lease that is held.
func WithTrouble(ctx context.Context, report func(error)) context.Context {
	return context.WithValue(ctx, troubleKey{}, report)
}

// trouble measures for how long no server has served a request that waits.
type outageTimer struct {
	report       func(error) // nil if nobody wants to know
	since        time.Time
	attemptStart time.Time // when the latest try began
}

func newOutageTimer(ctx context.Context, r request) outageTimer {
	failures := outageTimer{since: time.Now()}
	if r.wait > 0 {
		failures.report, _ = ctx.Value(troubleKey{}).(func(error))
	}
	return failures
}

func (failures *outageTimer) attemptStarted() { failures.attemptStart = time.Now() }

// failed is called after a try that was not answered. One that lasted longer than a health
// check takes to fail has waited at a healthy server.
func (failures *outageTimer) attemptFailed(why func() error) {
	if time.Since(failures.attemptStart) > healthInterval+healthTimeout {
		failures.since = time.Now()
	}
	if failures.report != nil && time.Since(failures.since) >= reportOutageAfter {
		failures.since = time.Now()
		failures.report(why())
	}
}
