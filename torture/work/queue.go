package work

import (
	"context"
	"time"

	"leasehold/httpapi/wire"
)

// queue waits for a few heavily contended leases. Some waits end without a grant, because they time
// out or because the worker disconnects.
func queue(ctx context.Context, w *Worker) error {
	for Sleep(ctx, w.between(0, 100*time.Millisecond)) {
		w.waitFor(ctx, w.contendedName(), w.between(200*time.Millisecond, 3*time.Second), w.ttl())
	}
	return nil
}

// waitFor queues for a lease, holds it briefly, and then releases it or lets it expire.
func (w *Worker) waitFor(ctx context.Context, name string, wait, ttl time.Duration) {
	req := wire.AcquireRequest{
		Name: name, Holder: w.id, TTLMillis: ttl.Milliseconds(), RequestID: w.requestID(), WaitMillis: wait.Milliseconds(),
	}
	waiting, disconnect := context.WithCancel(ctx)
	defer disconnect()
	if w.oneIn(4) {
		defer time.AfterFunc(w.between(10*time.Millisecond, wait), disconnect).Stop()
	}
	g, err := w.api.Acquire(waiting, req)
	if err != nil {
		return
	}
	// The TTL began at an unknown time during the wait, so only a renewal gives a safe deadline.
	from := w.cfg.Log.Now()
	if _, err := w.api.Renew(ctx, wire.RenewRequest{Name: name, Holder: w.id, Token: g.Token}); err != nil {
		return
	}
	Sleep(ctx, w.between(0, ttl/2))
	w.recordBelief(name, g.Token, from)
	if !w.oneIn(4) {
		_, _ = w.api.Release(ctx, wire.ReleaseRequest{Name: name, Holder: w.id, Token: g.Token})
	}
}
