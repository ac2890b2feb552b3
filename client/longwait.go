package client

import (
	"context"
	"errors"
	"net/http"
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
//     connection is safe, because the request has left the queue. Even a server of an older version
//     keeps the grant, because it takes back only a grant that it could not deliver.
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
}

// waitMillis returns a wait in milliseconds, limited to the maximum for one HTTP request.
func waitMillis(wait time.Duration) int64 { return roundUp(min(wait, lease.MaxWait)).Milliseconds() }

// exchangeWaiting wraps [API.exchange] for a request that joins the queue.
func (api *API) exchangeWaiting(ctx context.Context, server, target string, r request) outcome {
	begun := time.Now()
	var o outcome
	if r.waitLeft() > api.maxRequestWait {
		healthy, stop := api.whileHealthy(ctx, server)
		defer stop()
		o = exchangeOverlapping(healthy, r, api.maxRequestWait, func(ctx context.Context) outcome { return api.exchange(ctx, server, target, r) })
	} else {
		o = api.exchange(ctx, server, target, r)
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

// A server sends nothing while a request waits in its queue, which looks the same as a server that
// is paused or unreachable. The client therefore checks the health of a server while requests wait
// there. Detecting a failure takes at most healthInterval + healthTimeout, which is less than the
// time for which the next leader keeps a queue position.
const (
	healthInterval = 2 * time.Second
	healthTimeout  = 2 * time.Second
)

var errUnhealthy = errors.New("the server has stopped responding")

// healthCheck checks one server, for all requests that wait there.
type healthCheck struct {
	waiting int // number of waiting requests; guarded by the API's mutex
	ctx     context.Context
	cancel  context.CancelCauseFunc
	done    chan struct{}
}

// whileHealthy returns a context that ends when the server fails a health check. The caller must
// call stop when its request has ended.
func (api *API) whileHealthy(ctx context.Context, server string) (_ context.Context, stop func()) {
	api.mu.Lock()
	h := api.health[server]
	if h == nil || h.ctx.Err() != nil { // the check has failed, or its last request has ended
		h = &healthCheck{done: make(chan struct{})}
		h.ctx, h.cancel = context.WithCancelCause(context.Background())
		api.health[server] = h
		go h.run(api, server)
	}
	h.waiting++
	api.mu.Unlock()

	ctx, cancel := context.WithCancelCause(ctx)
	detach := context.AfterFunc(h.ctx, func() { cancel(context.Cause(h.ctx)) })
	return ctx, func() {
		detach()
		cancel(nil)
		api.mu.Lock()
		h.waiting--
		last := h.waiting == 0
		if last && api.health[server] == h {
			delete(api.health, server)
		}
		api.mu.Unlock()
		if last {
			h.cancel(nil)
			<-h.done
		}
	}
}

// run checks the server until a check fails or no request waits there any more.
func (h *healthCheck) run(api *API, server string) {
	defer close(h.done)
	tick := time.NewTicker(healthInterval)
	defer tick.Stop()
	for {
		select {
		case <-h.ctx.Done():
			return
		case <-tick.C:
		}
		if !api.ping(h.ctx, server) {
			h.cancel(errUnhealthy)
			return
		}
	}
}

// ping reports whether a server sends any response.
func (api *API) ping(ctx context.Context, server string) bool {
	ctx, cancel := context.WithTimeout(ctx, healthTimeout)
	defer cancel()
	return api.roundTrip(ctx, server, server+"/livez", get("/livez", nil)).err == nil
}
