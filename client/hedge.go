package client

import (
	"context"
	"net/http"
	"slices"
	"sync"
	"time"
)

// A server that is paused, or behind a link that drops everything, takes a request and does not
// answer. If it is the leader that the client knows, every call is sent to it first, and would take
// seconds until the try times out. So requests are hedged: a call without an answer after a moment
// searches for the leader, by asking all servers at once:
//
//	try at n1 ───────────────────────────────────────── (dropped)
//	      └ hedgeAfter ┐
//	                   search: n1 does not answer, n2 leads
//	                        └ try at n2 ─────▶ answer
//
// If the server of the first try answers the search, it is busy, or waits on the caller's behalf,
// and no other is tried. If no server answers in time, they are all slow, or this machine is. Then
// only a renewal, on which leases depend, is sent to the others too: more would add to the load, as
// would sending each request to two servers from the start.
const (
	hedgeAfter = 300 * time.Millisecond
	// searchPause is the pause before the next search: an election may be under way. It
	// doubles each time, or many clients of a slow cluster would make it slower.
	searchPause = 100 * time.Millisecond
	// maxSearchPause is the longest such pause, and the one for a server that is only busy.
	maxSearchPause = time.Second
)

// hedge is the tries of one request that are made side by side. The first one is made by the
// caller, the others, if it comes to that, by goroutines.
type hedge struct {
	api       *API
	request   request
	attempted []string       // servers, the first one first
	running   int            // tries without an outcome
	failures  *failureLog    // gets those outcomes that are no answers
	extra     sync.WaitGroup // the goroutines of all attempts but the first
	outcomes  chan outcome
	searches  chan searchResult
	result    chan outcome
}

// run searches for servers that can answer sooner than the first, and returns the first
// answer, or the last outcome.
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
		case f := <-h.searches:
			if slices.Contains(f.alive, h.attempted[0]) {
				if h.request.waitBody == nil { // else its health is checked, see whileHealthy
					next.Reset(maxSearchPause)
				}
				continue
			}
			for _, other := range h.alternatives(f) {
				h.startAttempt(ctx, other)
			}
			if len(f.alive) == 0 {
				pause = maxSearchPause
			}
			next.Reset(pause)
			pause = min(2*pause, maxSearchPause)
		}
	}
}

// try starts a try at a server, unless it was asked, or as many as there is room for.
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
	f := h.api.findLeader(ctx)
	select {
	case h.searches <- f:
	case <-ctx.Done(): // a try has been answered
	}
}

// others returns the servers that can answer instead of the first, which is silent.
func (h *hedge) alternatives(f searchResult) []string {
	switch {
	case len(f.alive) == 0 && h.request.isRenewal:
		return h.api.servers.order()
	case len(f.alive) == 0 || h.request.leaderOnly:
		return []string{f.leader}
	}
	return f.alive[:1] // the first is not among them
}

// hedgeDelay is how long to wait for an answer before a search, less when there is little
// time.
func hedgeDelay(ctx context.Context) time.Duration {
	deadline, ok := ctx.Deadline()
	if !ok {
		return hedgeAfter
	}
	return min(hedgeAfter, max(time.Until(deadline)/4, time.Millisecond))
}

// broadcast sends a renewal to all servers concurrently, and returns the first response of the
// cluster. One server's refusal of a key, or at a limit, counts only if no other server does better.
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
				return response{}, o.err // batch.run then renews each lease separately, which must not wait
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
