package client

import (
	"context"
	"slices"
	"time"

	"leasehold/httpapi/wire"
)

// A server sends nothing while a request waits in its queue, and neither does a paused server or a dead
// connection. A health check cannot tell them apart, because it uses another connection, which a load
// balancer may lead to another node. The client therefore checks a wait by looking up the request itself.
// A lookup costs no log entry, and finds the leader like any other read; see hedge.go.
//
// The waiters of a client take turns, so that their number does not multiply the requests. All of them see
// the result of every check, because a new leader keeps their positions for only 5 s.
//
// A check that fails proves nothing, so it neither closes a copy nor causes another copy.
const (
	// checkInterval is the time between two checks of a request. The first check comes sooner, because
	// the server may have been paused from the start.
	checkInterval = 2 * time.Second
	checkTimeout  = 2 * time.Second
	// checkValidity is how long a check counts as evidence that the leader responds.
	checkValidity = checkInterval + checkTimeout
)

// waitCheck is one lookup of a waiting request. Its other fields may be read once done is closed.
type waitCheck struct {
	done chan struct{}
	next *waitCheck

	outcome
	requestID string
	sentAt    time.Time
	overtook  bool // the lookup has left a silent server
}

// nextCheck returns the check that will end next.
func (api *API) nextCheck() *waitCheck {
	api.mu.Lock()
	defer api.mu.Unlock()
	return api.check
}

// keepChecking checks a waiting request until ctx ends.
func (api *API) keepChecking(ctx context.Context, acquire request) {
	r := lookupRequest(acquire.requestID, acquire.name)
	r.requestID = acquire.requestID
	r.lateAfter = minProbePause // the server has already been silent for hedgeAfter
	for pause, failures := hedgeAfter, 0; sleep(ctx, pause); r.lateAfter = 0 {
		if o := api.checkInTurn(ctx, r); o.verdict == definitive {
			pause, failures = checkInterval, 0
		} else {
			pause, failures = pauseAfter(o, failures), failures+1
		}
	}
}

// checkInTurn makes one attempt of a lookup, and passes its outcome to all waiters.
func (api *API) checkInTurn(ctx context.Context, r request) outcome {
	select {
	case notBefore := <-api.checkTurn:
		sleep(ctx, time.Until(notBefore))
	case <-ctx.Done():
		return outcome{}
	}
	c := api.nextCheck()
	c.requestID, c.sentAt = r.requestID, time.Now()
	r.deadline = c.sentAt.Add(checkTimeout)
	defer func() { api.checkTurn <- c.sentAt.Add(minProbePause) }()
	var failures failureLog
	c.outcome = api.hedgedAttempt(ctx, api.servers.order()[0], r, &failures)
	c.overtook = failures.abandoned
	if ctx.Err() == nil {
		api.mu.Lock()
		defer api.mu.Unlock()
		c.next = &waitCheck{done: make(chan struct{})}
		api.check = c.next
		close(c.done)
	}
	return c.outcome
}

// foundLeader reports whether the leader has responded to a check, even if with a refusal.
func (c *waitCheck) foundLeader() bool { return c.verdict == definitive || c.err.isOverloaded() }

// leaderView is what the checks have shown one waiter about the leader.
type leaderView struct {
	seenAt     time.Time // when the leader last responded; zero before the first response
	term       uint64
	searchFrom time.Time // when the first check since then was sent, or zero
}

// doubts records a check, and reports whether the request must be sent to the server that has responded.
func (w *waiter) doubts(c *waitCheck) bool {
	before := w.leader
	if before.searchFrom.IsZero() {
		before.searchFrom = c.sentAt
	}
	if !c.foundLeader() {
		w.leader = before
		return false
	}
	w.leader = leaderView{seenAt: time.Now(), term: c.term}
	wasLate := c.overtook || time.Since(before.searchFrom) > hedgeAfter
	known, _ := c.value.([]wire.Request)
	isQueued := func(r wire.Request) bool { return r.State == "queued" }
	switch {
	case c.err == nil && c.requestID == w.request.requestID && !slices.ContainsFunc(known, isQueued):
		return true // the copy has not arrived, or its response has not
	case before.seenAt.IsZero():
		return wasLate // a leader may have frozen just after it queued the request
	case c.term != before.term:
		return true
	}
	return wasLate && c.server != w.current.server.Load() // for example, one of two proxies hangs
}
