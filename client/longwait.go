package client

import (
	"cmp"
	"context"
	"net/http"
	"net/http/httptrace"
	"sync"
	"sync/atomic"
	"time"

	"leasehold/lease"
)

// A connection waits for at most Config.MaxRequestWait, the limit. But a server keeps a request in
// the queue until the latest deadline of all connections with that request ID. So a longer wait
// keeps its position by sending the same request on a second connection before the first wait ends:
//
//	first   ├─────────────── limit ───────────────┤ closed by the client
//	second                              ├─overlap─┼────────── limit ─── …
//
// One call of exchangeOverlapping waits at one server, and is called an exchange. It has two
// states:
//
//	          the wait of the connection is about to end
//	single ─────────────────────────────────────────────▶ overlapping
//	       ◀─────────────────────────────────────────────
//	          the second connection has lasted for the overlap, or either connection fails
//
// These races are possible:
//
//   - The lease is granted. The server reports the grant on every connection, and replays it to a
//     connection that arrives later. The first success ends the exchange. Closing the other
//     connection is safe, because the request has left the queue.
//   - The second connection fails, for example at a limit on connections. The first connection
//     still holds the position, so the second is retried. If no retry succeeds in time, the first
//     ends with wait_timeout, and [Client.Acquire] joins the end of the queue under a new request
//     ID.
//   - The first connection fails. The second connection takes over.
//   - The leader changes. Both connections fail, and the exchange returns the later failure. The
//     call retries at the next leader with the same request ID and the remaining wait, up to
//     the limit, like any other retry.
//   - The server fails its health check just as the next connection is due. The check covers the
//     whole exchange, so that connection cannot begin a new check and prolong the wait.
//   - A health check fails or raises a doubt; see waitcheck.go. The exchange fails, so that the call sends the
//     request again. But its connections stay open for the overlap, because they may hold the position.
//     They cannot hold it if nothing was sent, or if the server belongs to another cluster. An exchange
//     that fails within queueingTime is closed too, so that quick failures do not accumulate connections.
//     Responses other than a grant are ignored. The call closes these connections when it ends, and
//     waits for their goroutines.
//   - Another exchange of the call receives the grant. All exchanges end and return that grant, which
//     names its server, so that a silent server is not mistaken for the leader.
//   - The caller's context ends. Both connections are closed, and the exchange waits for their
//     goroutines, so no request begins after the call has returned. A grant on either connection is
//     withdrawn by its request ID; see [API.Withdraw].
//   - The process is paused for the whole overlap. The position is lost, as if the second
//     connection had failed.

// Both connections are open for the overlap, or for half of the limit if that is shorter. A leader
// needs at most 2 s to queue a request or to refuse it, which determines the lowest limit.
const (
	overlap        = 5 * time.Second
	minRequestWait = 4 * time.Second
)

// waitState is the state of a wait under one request ID, shared by all its connections.
type waitState struct {
	// wait is the total time to wait.
	wait time.Duration
	// overlapped is set once a second connection was opened. From then on, the request may have
	// been granted on one connection even if it was refused on the other.
	overlapped atomic.Bool
	// wasQueued is set if the call was interrupted while it waited at a healthy server.
	wasQueued atomic.Bool
	// leftInQueue is set if a server has sent a waiting request away, as a former leader does. The new
	// leader keeps the position of such a request for a while.
	leftInQueue atomic.Bool
	// lateAt is when the request will be late, unless its server passes another health check.
	lateAt atomic.Pointer[time.Time]
	// granted is the success that an exchange has received, even if the call had left that exchange.
	granted atomic.Pointer[outcome]
	// call ends with the call or a grant, and exchanges counts the goroutines that the call must wait for.
	call      context.Context
	endCall   context.CancelFunc
	exchanges sync.WaitGroup
}

// waitMillis returns a wait in milliseconds, limited to the maximum for one HTTP request.
func waitMillis(wait time.Duration) int64 { return roundUp(min(wait, lease.MaxWait)).Milliseconds() }

// exchangeWaiting wraps [API.exchange] for a request that joins the queue.
func (api *API) exchangeWaiting(ctx context.Context, server, target string, r request) outcome {
	begun := time.Now()
	call, release := r.waitState.call, func() {}
	if deadline, ok := ctx.Deadline(); ok { // A vote needs the deadline, but ctx must end first.
		call, release = context.WithDeadline(call, deadline.Add(minQueryPause))
	}
	var conn connTrace
	open, closeConns := context.WithCancelCause(httptrace.WithClientTrace(call, conn.trace()))
	checking, stopChecks := context.WithCancel(ctx)
	result := make(chan outcome, 1)
	r.waitState.exchanges.Go(func() {
		defer release()
		defer stopChecks()
		send := func(ctx context.Context) outcome { return api.exchange(ctx, server, target, r) }
		o := exchangeOverlapping(open, r, api.maxRequestWait, send)
		if o.status == http.StatusOK && r.matches(&o.response) {
			o.server = server
			r.waitState.granted.Store(&o)
			r.waitState.endCall()
		}
		result <- o
	})
	err := api.monitor(checking, server, r)
	mayBeQueued := !conn.neverConnected(err, api.tracesConns) && api.pin.admits(server)
	hasLasted := time.Since(begun) >= queueingTime
	if err == errInDoubt || err == errUnhealthy && mayBeQueued && hasLasted {
		time.AfterFunc(overlap, func() { closeConns(err) })
		return lostResponse(server, r, err)
	}
	closeConns(cmp.Or(err, context.Cause(ctx)))
	o := <-result
	if granted := r.waitState.granted.Load(); granted != nil {
		return *granted
	}
	// A server that cannot queue a request responds with an error, and a silent server fails its
	// health check. A request that stayed open for this long was therefore in the queue.
	switch {
	case time.Since(begun) <= healthInterval+healthTimeout:
	case ctx.Err() != nil && o.verdict == unknownEffect:
		r.waitState.wasQueued.Store(true)
	case o.status == http.StatusTemporaryRedirect, o.status >= 500:
		r.waitState.leftInQueue.Store(true)
	}
	return o
}

// waitConn is one connection of a long wait.
type waitConn struct {
	outcome chan outcome // has a buffer of one
	close   context.CancelFunc
	// extendAt is when to open the next connection. It is zero if this connection covers the whole
	// wait.
	extendAt time.Time
}

// exchangeOverlapping keeps a request in the queue by overlapping calls of send.
func exchangeOverlapping(ctx context.Context, r request, limit time.Duration, send func(context.Context) outcome) outcome {
	bothOpen := min(overlap, limit/2)
	var conns sync.WaitGroup
	defer conns.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	open := func() waitConn {
		ctx, cancel := context.WithCancel(ctx)
		c := waitConn{outcome: make(chan outcome, 1), close: cancel}
		if r.waitLeft() > limit {
			c.extendAt = time.Now().Add(limit - bothOpen)
		}
		conns.Go(func() {
			defer cancel()
			c.outcome <- send(ctx)
		})
		return c
	}
	first := open()
	var earlier *outcome // the latest failure of a connection that reached the server
	for failures := 0; ; {
		if o, ended := first.awaitExtension(ctx); ended {
			if o.verdict == noEffect && earlier != nil {
				return *earlier // more informative, and the request may still be queued
			}
			return o
		}
		r.waitState.overlapped.Store(true)
		second := open()
		select {
		case o := <-first.outcome:
			if o.status == http.StatusOK {
				return o
			}
			first, failures = second, 0
			if o.verdict != noEffect {
				earlier = &o
			}
		case o := <-second.outcome:
			if o.status == http.StatusOK {
				return o
			}
			first.extendAt = time.Now().Add(backoff(failures))
			failures++
		case <-time.After(bothOpen):
			first.close()
			first, failures = second, 0
		}
	}
}

// awaitExtension waits until the next connection must be opened, or until c has ended.
func (c waitConn) awaitExtension(ctx context.Context) (_ outcome, ended bool) {
	if !c.extendAt.IsZero() {
		select {
		case o := <-c.outcome:
			return o, true
		case <-time.After(time.Until(c.extendAt)):
			if ctx.Err() == nil {
				return outcome{}, false
			}
		}
	}
	return <-c.outcome, true
}
