package work

import (
	"context"
	"fmt"
	"sync"
	"time"

	"leasehold/httpapi/wire"
)

// batch acquires several leases with concurrent calls, which package client may combine into one
// request. It then renews them all with renew-many requests, which also include leases that it has
// already released or that have expired.
func batch(ctx context.Context, w *Worker) error {
	for Sleep(ctx, w.between(0, 500*time.Millisecond)) {
		ttl := w.between(w.cfg.MaxTTL/2, w.cfg.MaxTTL)
		many := wire.RenewManyRequest{Holder: w.id}
		got := make([]wire.Grant, 2+w.rand.IntN(5))
		var acquiring sync.WaitGroup
		for i := range got {
			req := wire.AcquireRequest{Name: fmt.Sprintf("batch/%d", i), Holder: w.id, TTLMillis: ttl.Milliseconds(), RequestID: w.requestID()}
			acquiring.Go(func() { got[i], _ = w.acquireUntilKnown(ctx, req) })
		}
		acquiring.Wait()
		for _, g := range got {
			if g.Token != 0 {
				many.Renewals = append(many.Renewals, wire.Renewal{Name: g.Name, Token: g.Token})
			}
		}
		if len(many.Renewals) > 0 {
			w.renewTogether(ctx, many, ttl)
		}
	}
	return nil
}

func (w *Worker) renewTogether(ctx context.Context, many wire.RenewManyRequest, ttl time.Duration) {
	for range 1 + w.rand.IntN(6) {
		if !Sleep(ctx, ttl/3) {
			return
		}
		switch w.rand.IntN(12) {
		case 0:
			w.pause(ctx, ttl)
		case 1, 2:
			one := many.Renewals[w.rand.IntN(len(many.Renewals))]
			_, _ = w.api.Release(ctx, wire.ReleaseRequest{Name: one.Name, Holder: w.id, Token: one.Token})
		}
		_, _ = w.api.RenewMany(ctx, many)
	}
	var releasing sync.WaitGroup
	for _, one := range many.Renewals {
		if !w.oneIn(3) {
			releasing.Go(func() {
				_, _ = w.api.Release(ctx, wire.ReleaseRequest{Name: one.Name, Holder: w.id, Token: one.Token})
			})
		}
	}
	releasing.Wait()
}
