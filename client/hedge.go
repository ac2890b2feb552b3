package client

import (
	"context"
	"net/http"
	"slices"
	"sync"
	"time"
)

// A server that is paused, or behind a link that drops all packets, accepts a request and never
// responds. If the client believes that server to be the leader, every call goes there first, and
// would take seconds to time out. Requests are therefore hedged: a call that has no response after
// a short delay searches for the leader by asking all servers concurrently.
//
//	attempt at n1 ───────────────────────────────────────── (dropped)
//	      └ hedgeAfter ┐
//	                   search: n1 does not respond, n2 is the leader
//	                        └ attempt at n2 ─────▶ response
//
// If the first server responds to the search, it is merely busy or has queued the request, and no
// other attempt starts. If no server responds in time, either all servers are slow or this machine
// is. In that case only renewals are sent to the other servers too, because leases depend on them.
// Sending other requests too would only add to the load. For the same reason, the client does not
// send every request to two servers from the start.
const (
	hedgeAfter = 300 * time.Millisecond
	// searchPause is the pause before the next search, since an election may be in progress. It
	// doubles each time. Otherwise many clients would make a slow cluster even slower.
	searchPause = 100 * time.Millisecond
	// maxSearchPause is the longest such pause. It is also the pause when the server is merely
	// busy.
	maxSearchPause = time.Second
)

// hedge coordinates the concurrent attempts of one request. The caller's goroutine makes the first
// attempt, and each further attempt has its own goroutine.
type hedge struct {
	api       *API
	request   request
	attempted []string       // servers of the attempts, in the order in which they started
	running   int            // number of attempts without an outcome
	failures  *failureLog    // receives the outcomes that are not definitive
	extra     sync.WaitGroup // the goroutines of all attempts but the first
	outcomes  chan outcome
	searches  chan searchResult
	result    chan outcome
}

// run searches for servers that can respond sooner than the first server, and starts attempts
// there. It returns the first definitive outcome, or else the last outcome.
func (h *hedge) run(ctx context.Context) outcome {
	ctx, cancel := context.WithDeadline(ctx, h.request.deadline)
	defer h.extra.Wait() // no attempt outlives its call
	defer cancel()
	next, pause := time.NewTimer(0), searchPause
	defer next.Stop()
	for {
		select {
		case o := <-h.outcomes:
			h.running--
			h.failures.add(o)
			if o.verdict == definitive || h.running == 0 {
				h.failures.abandoned = h.failures.abandoned || h.running > 0
				return o
			}
			next.Reset(searchPause)
		case <-next.C:
			go h.search(ctx)
		case found := <-h.searches:
			if slices.Contains(found.alive, h.attempted[0]) {
				if h.request.waitBody == nil { // a waiting request has a health check instead; see whileHealthy
					next.Reset(maxSearchPause)
				}
				continue
			}
			for _, other := range h.alternatives(found) {
				h.startAttempt(ctx, other)
			}
			if len(found.alive) == 0 {
				pause = maxSearchPause
			}
			next.Reset(pause)
			pause = min(2*pause, maxSearchPause)
		}
	}
}

// startAttempt starts an attempt at a server, unless the server already had an attempt or the
// outcomes channel has no room for another.
func (h *hedge) startAttempt(ctx context.Context, server string) {
	if server == "" || slices.Contains(h.attempted, server) || len(h.attempted) == cap(h.outcomes) {
		return
	}
	h.attempted = append(h.attempted, server)
	h.running++
	h.extra.Go(func() {
		ctx, cancel := h.api.attemptContext(ctx, h.request)
		defer cancel()
		h.outcomes <- h.api.attempt(ctx, server, h.request)
	})
}

func (h *hedge) search(ctx context.Context) {
	found := h.api.findLeader(ctx)
	select {
	case h.searches <- found:
	case <-ctx.Done(): // the hedge has ended
	}
}

// alternatives returns the servers that can respond instead of the first server, which is silent.
func (h *hedge) alternatives(found searchResult) []string {
	switch {
	case len(found.alive) == 0 && h.request.isRenewal:
		return h.api.servers.order()
	case len(found.alive) == 0 || h.request.leaderOnly:
		return []string{found.leader}
	}
	return found.alive[:1] // the first server is not in alive
}

// hedgeDelay returns how long to wait for a response before searching for the leader. The delay is
// shorter if ctx has little time left.
func hedgeDelay(ctx context.Context) time.Duration {
	deadline, ok := ctx.Deadline()
	if !ok {
		return hedgeAfter
	}
	return min(hedgeAfter, max(time.Until(deadline)/4, time.Millisecond))
}

// broadcast sends a renewal to all servers concurrently, and returns the first definitive response.
// It returns a refusal because of one server's API keys or limits only if no other server gives a
// definitive response.
func (api *API) broadcast(ctx context.Context, r request) (response, error) {
	var attempts sync.WaitGroup
	defer attempts.Wait() // no attempt outlives its call
	attemptCtx, cancel := api.attemptContext(ctx, r)
	defer cancel()
	servers := api.servers.order()
	outcomes := make(chan outcome, len(servers))
	for _, server := range servers {
		attempts.Go(func() { outcomes <- api.broadcastAttempt(attemptCtx, server, servers, r) })
	}
	var failures failureLog
	var refused *Error
	for range servers {
		o := <-outcomes
		switch {
		case o.verdict != definitive:
			failures.add(o)
		case o.err != nil && isLocalRefusal(o.status):
			if o.status == http.StatusForbidden && r.path == "/v1/renew-many" {
				return response{}, o.err // renewalBatch.run must renew each lease separately, without delay
			}
			refused = o.err
		case o.err != nil:
			return response{}, o.err
		default:
			return o.response, nil
		}
	}
	if refused != nil {
		return response{}, refused
	}
	return response{}, failures.err(ctx, r)
}

// isLocalRefusal reports whether a status depends on the keys or the load of one server.
func isLocalRefusal(status int) bool {
	return status == http.StatusUnauthorized || status == http.StatusForbidden || status == http.StatusTooManyRequests
}
