package work

import (
	"context"
	"fmt"
	"sync"
	"time"

	"leasehold/httpapi/wire"
)

// crowd acquires a lease and fills its queue with waiters. It then reclaims the lease, as a holder
// does after a restart. The reclaim allows a wait but needs no position in the queue, so the full
// queue must not cause a refusal.
func crowd(ctx context.Context, w *Worker) error {
	name := "crowd/" + w.id
	for Sleep(ctx, w.between(time.Second, 10*time.Second)) {
		req := wire.AcquireRequest{Name: name, Holder: w.id, TTLMillis: 10_000, RequestID: w.requestID()}
		g, err := w.acquireUntilKnown(ctx, req)
		if err != nil {
			continue
		}
		waiting, disconnect := context.WithCancel(ctx)
		var all sync.WaitGroup
		for i := range w.cfg.Waiters {
			other := wire.AcquireRequest{Name: name, Holder: fmt.Sprintf("%s-%d", w.id, i+1), TTLMillis: 1000, RequestID: req.RequestID, WaitMillis: 20_000}
			all.Go(func() { _, _ = w.api.Acquire(waiting, other) })
		}
		for range 1 + w.rand.IntN(3) {
			Sleep(ctx, w.between(200*time.Millisecond, time.Second))
			req.RequestID, req.Reclaim, req.WaitMillis = w.requestID(), true, 2000
			req.ReclaimToken = 0
			if w.oneIn(2) {
				req.ReclaimToken = g.Token
			}
			if again, err := w.acquireUntilKnown(ctx, req); err == nil {
				g = again
			}
		}
		disconnect()
		all.Wait()
		_, _ = w.api.Release(ctx, wire.ReleaseRequest{Name: name, Holder: w.id, Token: g.Token})
	}
	return nil
}
