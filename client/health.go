package client

import (
	"context"
	"errors"
	"time"
)

// A server that waits on behalf of a client says nothing for as long as the wait
// lasts; nor does one that is paused or cut off. So while requests wait at
// a server, the client checks its health. What it takes to notice a failure,
// healthInterval and healthTimeout together, is less than the time for which the next
// leader keeps a place in the queue.
const (
	healthInterval = 2 * time.Second
	healthTimeout  = 2 * time.Second
)

var errUnhealthy = errors.New("the server does not answer any more")

// healthCheck checks one server, for all requests that wait there.
type healthCheck struct {
	waiting int // requests; guarded by the client's mutex
	ctx     context.Context
	cancel  context.CancelCauseFunc
	done    chan struct{}
}

// whileHealthy returns a context that ends when the server no longer answers. The
// caller calls stop when its request has been answered.
func (api *API) whileHealthy(ctx context.Context, server string) (_ context.Context, stop func()) {
	api.mu.Lock()
	h := api.health[server]
	if h == nil || h.ctx.Err() != nil { // the check has failed, or the last request has left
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

// run checks the server until that fails or no request waits there any more.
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

// ping reports whether a server answers at all.
func (api *API) ping(ctx context.Context, server string) bool {
	ctx, cancel := context.WithTimeout(ctx, healthTimeout)
	defer cancel()
	return api.roundTrip(ctx, server, server+"/livez", get("/livez", nil)).err == nil
}
