package client

import (
	"context"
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

// hedge makes a try at a server, and others where others can answer sooner. Tries that are
// over without an answer of the cluster are added to t.
func (api *API) hedge(ctx context.Context, server string, r request, t *tries) outcome {
	onlyServer := api.servers.currentLeader() == "" && len(api.servers.all()) == 1 // as far as is known
	if r.notIdempotent && !onlyServer && !api.servers.answeredWithin(maxSearchPause) {
		// It cannot be sent a second time, so look where it should go before it is.
		searching, cancel := context.WithDeadline(ctx, r.deadline)
		if leader := api.find(searching).leader; leader != "" {
			server = leader
		}
		cancel()
	}
	tryCtx, cancel := api.tryContext(ctx, r)
	defer cancel()
	if r.notIdempotent || onlyServer {
		o := api.try(tryCtx, server, r)
		t.add(o)
		return o
	}
	begun := make(chan *hedge, 1)
	timer := time.AfterFunc(hedgeDelay(tryCtx), func() {
		h := &hedge{
			api: api, request: r, asked: []string{server}, running: 1, tries: t, result: make(chan outcome, 1),
			outcomes: make(chan outcome, len(api.servers.all())+2), searches: make(chan found),
		}
		begun <- h
		h.result <- h.run(ctx)
		cancel()
	})
	o := api.try(tryCtx, server, r)
	if timer.Stop() { // the usual case
		t.add(o)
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

// hedge is the tries of one request that are made side by side. The first one is made by the
// caller, the others, if it comes to that, by goroutines.
type hedge struct {
	api      *API
	request  request
	asked    []string       // servers, the first one first
	running  int            // tries without an outcome
	tries    *tries         // gets those outcomes that are no answers
	extra    sync.WaitGroup // the goroutines of all attempts but the first
	outcomes chan outcome
	searches chan found
	result   chan outcome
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
			h.tries.add(o)
			if o.verdict == answered || h.running == 0 {
				h.tries.abandoned = h.tries.abandoned || h.running > 0
				return o
			}
			next.Reset(searchPause)
		case <-next.C:
			go h.search(ctx)
		case f := <-h.searches:
			if slices.Contains(f.alive, h.asked[0]) {
				if h.request.waitBody == nil { // else its health is checked, see whileHealthy
					next.Reset(maxSearchPause)
				}
				continue
			}
			for _, other := range h.others(f) {
				h.try(ctx, other)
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
func (h *hedge) try(ctx context.Context, server string) {
	if server == "" || slices.Contains(h.asked, server) || len(h.asked) == cap(h.outcomes) {
		return
	}
	h.asked = append(h.asked, server)
	h.running++
	h.extra.Go(func() {
		ctx, cancel := h.api.tryContext(ctx, h.request)
		defer cancel()
		h.outcomes <- h.api.try(ctx, server, h.request)
	})
}

func (h *hedge) search(ctx context.Context) {
	f := h.api.find(ctx)
	select {
	case h.searches <- f:
	case <-ctx.Done(): // a try has been answered
	}
}

// others returns the servers that can answer instead of the first, which is silent.
func (h *hedge) others(f found) []string {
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
