package work

import (
	"context"
	"sync"
	"time"

	"leasehold/httpapi/wire"
)

// retry lets its grant expire, and repeats its acquire several times around the deadline. Some of
// the copies share a commit with the expiry, so their responses describe a grant that has ended.
func retry(ctx context.Context, w *Worker) error {
	const copies, lead = 6, 10 * time.Millisecond
	for Sleep(ctx, w.between(0, time.Second)) {
		req := wire.AcquireRequest{Name: "retry/" + w.id, Holder: w.id, TTLMillis: w.cfg.MinTTL.Milliseconds(), RequestID: w.requestID()}
		sent := w.cfg.Log.Now()
		g, err := w.acquireUntilKnown(ctx, req)
		if err != nil {
			continue
		}
		took := min(w.cfg.Log.Now()-sent, w.cfg.MinTTL)
		var all sync.WaitGroup
		for range copies {
			delay := millis(g.RemainingMillis) - w.between(0, took+lead)
			all.Go(func() {
				if Sleep(ctx, delay) {
					_, _ = w.api.Acquire(ctx, req)
				}
			})
		}
		all.Wait()
	}
	return nil
}
