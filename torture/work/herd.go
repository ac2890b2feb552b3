package work

import (
	"context"
	"sync"
	"time"

	"leasehold/httpapi/wire"
)

// herdSize is the number of concurrent acquires that herd sends.
const herdSize = 100

// herd imitates a thundering herd: about twice a minute, it sends herdSize concurrent acquires for
// one lease. A quarter of the requests wait in the queue. Each grant is released immediately.
func herd(ctx context.Context, w *Worker) error {
	for Sleep(ctx, w.between(5*time.Second, time.Minute)) {
		var all sync.WaitGroup
		for i := range herdSize {
			req := wire.AcquireRequest{
				Name: "herd", Holder: w.id, TTLMillis: w.cfg.MaxTTL.Milliseconds(), RequestID: w.requestID(),
			}
			if i%4 == 0 {
				req.WaitMillis = 3000
			}
			all.Go(func() {
				if g, err := w.api.Acquire(ctx, req); err == nil {
					_, _ = w.api.Release(ctx, wire.ReleaseRequest{Name: g.Name, Holder: w.id, Token: g.Token})
				}
			})
		}
		all.Wait()
	}
	return nil
}
