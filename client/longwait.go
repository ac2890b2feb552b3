package client

import (
	"context"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"leasehold/lease"
)

// A waiting acquire is sent again, with the same request ID, for two reasons. One copy waits for at most
// Config.MaxRequestWait, the limit. And a check may raise a doubt that the copy still waits at the leader;
// see waitcheck.go. A server keeps a request in the queue as long as any of its copies waits, so the client
// keeps its position by opening the next copy before it closes the previous copy:
//
//	previous  ├─────────────── limit ───────────────┤ closed by the client
//	current                               ├─overlap─┼────────── limit ─── …
//
// A waiter has two states:
//
//	          the wait of the copy is about to end, or is in doubt
//	single ─────────────────────────────────────────────▶ overlapping
//	       ◀─────────────────────────────────────────────
//	          the current copy has lasted for the overlap, or either copy fails
//
// These races are possible:
//
//   - The lease is granted. The server reports the grant to every copy, and replays it to a copy that
//     arrives later. The first success ends the wait. Closing the other copy is safe, because the
//     request has left the queue. Even a server of an older version keeps the grant, because it takes
//     back only a grant that it could not deliver.
//   - The current copy fails, for example at a limit on connections. The previous copy may still hold
//     the position, so it stays open, and another copy follows after a backoff. If none succeeds in time,
//     the previous copy ends with wait_timeout, and [Client.Acquire] joins the end of the queue under a
//     new request ID.
//   - The current copy is refused, and the previous copy is in doubt. The refusal ends the call, because
//     the previous copy may never get a response.
//   - The previous copy fails. The current copy takes over.
//   - The leader steps down. Both copies fail, and the call retries at the next leader like any other.
//   - The caller's context ends. Both copies are closed, and the waiter waits for their goroutines, so no
//     request begins after the call has returned. A grant to either copy is withdrawn by its request ID;
//     see [API.Withdraw].
//   - The process is paused for the whole overlap. The position is lost, as if the current copy had failed.

// Both copies are open for the overlap, or for half of the limit if that is shorter. A leader
// needs at most 2 s to queue a request or to refuse it, which determines the lowest limit.
const (
	overlap        = 5 * time.Second
	minRequestWait = 4 * time.Second
)

// waitState is the state of a wait under one request ID, shared by all its copies.
type waitState struct {
	// wait is the total time to wait.
	wait time.Duration
	// wasQueued is set if the call was interrupted while it waited at a responsive leader.
	wasQueued bool
	// leftInQueue is set if a server has sent a waiting request away, as a former leader does. The new
	// leader keeps the position of such a request for a while.
	leftInQueue atomic.Bool
}

// waitMillis returns a wait in milliseconds, limited to the maximum for one HTTP request.
func waitMillis(wait time.Duration) int64 { return roundUp(min(wait, lease.MaxWait)).Milliseconds() }

// exchangeWaiting wraps [API.exchange] for a request that joins the queue.
func (api *API) exchangeWaiting(ctx context.Context, server, target string, r request) outcome {
	begun := time.Now()
	o := api.exchange(ctx, server, target, r)
	// A server that cannot queue a request says so quickly.
	sentAway := o.status == http.StatusTemporaryRedirect || o.status >= 500
	if sentAway && time.Since(begun) > checkValidity {
		r.waitState.leftInQueue.Store(true)
	}
	return o
}

// waitCopy is one copy of a waiting request. The zero value stands for no copy.
type waitCopy struct {
	outcome chan outcome // has a buffer of one
	close   context.CancelFunc
	server  *atomic.Value // where the copy waits, which a redirect changes
	sentAt  time.Time
	inDoubt bool
}

// waiter coordinates the copies of one waiting request. Only the caller's goroutine uses it.
type waiter struct {
	api               *API
	request           request
	current, previous waitCopy
	sendNext          <-chan time.Time // fires when the next copy is due
	overlapEnds       <-chan time.Time
	leader            leaderView
	failures          *failureLog
	tasks             sync.WaitGroup // the goroutines of the copies and of the checks
}

// waitingAttempt is like [API.hedgedAttempt], but for a request that joins the queue.
func (api *API) waitingAttempt(ctx context.Context, server string, r request, failures *failureLog, outage *outageTimer) outcome {
	w := &waiter{api: api, request: r, failures: failures}
	defer w.tasks.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	check := api.nextCheck()
	w.send(ctx, server)
	w.tasks.Go(func() { api.keepChecking(ctx, r) })
	for retries := 0; ; {
		select {
		case o := <-w.current.outcome:
			failures.add(o)
			isFinal := o.verdict == definitive && (o.err == nil || w.previous.inDoubt)
			if isFinal || w.previous.outcome == nil {
				r.waitState.wasQueued = ctx.Err() != nil && !w.current.inDoubt && time.Since(w.leader.seenAt) < checkValidity
				return o
			}
			w.current, w.previous = w.previous, waitCopy{}
			w.sendNext = time.After(pauseAfter(o, retries))
			retries++
		case o := <-w.previous.outcome:
			if o.verdict == definitive && o.err == nil {
				return o
			}
			failures.add(o)
			w.previous = waitCopy{}
		case <-w.sendNext:
			w.send(ctx, server)
		case <-w.overlapEnds:
			w.closePrevious()
			retries = 0
		case <-check.done:
			if check.foundLeader() {
				server = check.server
				outage.reset()
			} else {
				outage.reportIfDue(func() error { return outcomeUnknown(server, check.err) })
			}
			if w.doubts(check) {
				w.current.inDoubt = true
				w.send(ctx, server)
			}
			check = check.next
		}
	}
}

// send opens the next copy.
func (w *waiter) send(ctx context.Context, server string) {
	w.closePrevious()
	if w.current.outcome != nil { // That copy may be granted, whatever happens to the next.
		w.failures.unknown = outcomeUnknown(w.current.server.Load().(string), context.DeadlineExceeded)
	}
	ctx, cancel := w.api.attemptContext(ctx, w.request)
	c := waitCopy{outcome: make(chan outcome, 1), close: cancel, server: new(atomic.Value), sentAt: time.Now()}
	c.server.Store(server)
	follow := func(_, leader string) bool {
		c.server.Store(leader)
		return true
	}
	w.tasks.Go(func() {
		defer cancel()
		c.outcome <- w.api.attempt(ctx, server, w.request, follow)
	})
	limit := w.api.maxRequestWait
	bothOpen := min(overlap, limit/2)
	w.previous, w.current = w.current, c
	w.overlapEnds, w.sendNext = time.After(bothOpen), nil
	if w.request.waitLeft() > limit {
		w.sendNext = time.After(limit - bothOpen)
	}
}

func (w *waiter) closePrevious() {
	if w.previous.outcome != nil {
		w.previous.close()
		w.previous = waitCopy{}
	}
}
