package work

import (
	"context"
	"fmt"
	"sync"
	"time"

	"leasehold/httpapi/wire"
)

// crowd holds a lease for which as many wait as may. Then it starts again, and reclaims
// what it holds, ready to wait: for that it needs no place in the queue.
func crowd(ctx context.Context, w *Worker) error {
	name := "crowd/" + w.id
	for Sleep(ctx, w.between(time.Second, 10*time.Second)) {
		ask := wire.AcquireRequest{Name: name, Holder: w.id, TTLMillis: 10_000, RequestID: w.requestID()}
		g, err := w.acquireUntilKnown(ctx, ask)
		if err != nil {
			continue
		}
		waiting, hangUp := context.WithCancel(ctx)
		var all sync.WaitGroup
		for i := range w.cfg.Waiters {
			other := wire.AcquireRequest{Name: name, Holder: fmt.Sprintf("%s-%d", w.id, i+1), TTLMillis: 1000, RequestID: ask.RequestID, WaitMillis: 20_000}
			all.Go(func() { _, _ = w.api.Acquire(waiting, other) })
		}
		for range 1 + w.rand.IntN(3) {
			Sleep(ctx, w.between(200*time.Millisecond, time.Second))
			ask.RequestID, ask.Reclaim, ask.WaitMillis = w.requestID(), true, 2000
			ask.ReclaimToken = 0
			if w.oneIn(2) {
				ask.ReclaimToken = g.Token
			}
			if again, err := w.acquireUntilKnown(ctx, ask); err == nil {
				g = again
			}
		}
		hangUp()
		all.Wait()
		_, _ = w.api.Release(ctx, wire.ReleaseRequest{Name: name, Holder: w.id, Token: g.Token})
	}
	return nil
}
