package work

import (
	"context"
	"errors"
	"time"

	"leasehold/client"
	"leasehold/httpapi/wire"
)

// contend competes for leases using the low-level client.API. It acquires without waiting, retries
// requests even if it knows their outcome, and sends its own renewals. It also pauses, and uses the
// tokens of grants that have ended.
func contend(ctx context.Context, w *Worker) error {
	for Sleep(ctx, w.between(0, 150*time.Millisecond)) {
		req := wire.AcquireRequest{Name: w.name(), Holder: w.id, TTLMillis: w.ttl().Milliseconds(), RequestID: w.requestID()}
		if w.oneIn(8) {
			req.LockDelayMillis = w.between(50*time.Millisecond, 500*time.Millisecond).Milliseconds()
		}
		from, sent := w.cfg.Log.Now(), time.Now()
		g, err := w.acquireUntilKnown(ctx, req)
		if errors.Is(err, client.ErrHeld) && w.oneIn(4) { // retry when the server expects the lease to be free
			var refusal *client.Error
			if errors.As(err, &refusal) && refusal.RetryAfter() > 0 && Sleep(ctx, refusal.RetryAfter()) {
				req.RequestID = w.requestID()
				from, sent = w.cfg.Log.Now(), time.Now()
				g, err = w.acquireUntilKnown(ctx, req)
			}
		}
		if err != nil {
			continue
		}
		if err := w.readAnyNode(ctx, g.Name); err != nil {
			return err
		}
		if w.oneIn(4) {
			_, _ = w.api.Acquire(ctx, req) // a duplicate must return the same grant, or report its end
		}
		w.renewByHand(ctx, g, from, sent)
		if w.oneIn(4) {
			_, _ = w.api.Acquire(ctx, req) // a late duplicate must not create a second grant
		}
	}
	return nil
}

// acquireUntilKnown retries an acquire with the same request ID until the outcome is known or ctx
// ends.
func (w *Worker) acquireUntilKnown(ctx context.Context, req wire.AcquireRequest) (wire.Grant, error) {
	for {
		g, err := w.api.Acquire(ctx, req)
		if !errors.Is(err, client.ErrUnknown) || !Sleep(ctx, 100*time.Millisecond) {
			return g, err
		}
	}
}

// readAnyNode sends a linearizable read of a lease that has just been granted to a random node. The
// node may be a deposed leader that does not yet know about its successor.
func (w *Worker) readAnyNode(ctx context.Context, name string) error {
	node := w.cfg.Servers[w.rand.IntN(len(w.cfg.Servers))]
	api, err := client.NewAPI(w.config([]string{node}))
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, 200*time.Millisecond)
	defer cancel()
	_, _ = api.Lease(ctx, name, client.Linearizable)
	return nil
}

// renewByHand renews a grant a few times, and then releases it, revokes it or lets it expire. Like
// any correct client, it counts the TTL from the time at which it sent the last successful request.
// from and sent are both the time at which the acquire was sent; from is on the clock of the run.
func (w *Worker) renewByHand(ctx context.Context, g wire.Grant, from time.Duration, sent time.Time) {
	ttl := millis(g.TTLMillis)
	renew := wire.RenewRequest{Name: g.Name, Holder: w.id, Token: g.Token}
	held := func() bool { return time.Since(sent) < ttl-ttl/50 }
	for range w.rand.IntN(5) {
		if !Sleep(ctx, ttl/3) || !held() {
			break
		}
		if w.oneIn(8) {
			w.pause(ctx, ttl)
			w.writeUnchecked(ctx, g.Name, g.Token) // the worker has not noticed the pause
		}
		at := time.Now()
		if _, err := w.api.Renew(ctx, renew); errors.Is(err, client.ErrLost) || errors.Is(err, client.ErrNotHolder) {
			sent = time.Time{}
		} else if err == nil {
			sent = at
		}
	}
	w.recordBelief(g.Name, g.Token, from)
	release := wire.ReleaseRequest{Name: g.Name, Holder: w.id, Token: g.Token}
	switch w.rand.IntN(4) {
	case 0: // let the grant expire, then use its token
		if Sleep(ctx, ttl+ttl/2) {
			_, _ = w.api.Renew(ctx, renew)
			_, _ = w.api.Release(ctx, release)
			w.writeUnchecked(ctx, g.Name, g.Token)
		}
	case 1: // release twice, as if the first response had been lost
		_, _ = w.api.Release(ctx, release)
		_, _ = w.api.Release(ctx, release)
		_, _ = w.api.Renew(ctx, renew)
	case 2: // revoke the grant, as an operator would
		_, _ = w.api.Revoke(ctx, wire.RevokeRequest{Name: g.Name, Token: g.Token, Reason: "for the test"})
	default:
		_, _ = w.api.Release(ctx, release)
	}
}
