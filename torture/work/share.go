package work

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"leasehold/client"
	"leasehold/httpapi/wire"
)

// sharers is the number of goroutines that share runs concurrently.
const sharers = 8

// share imitates a program with many goroutines, whose concurrent calls package client combines
// into batch requests. Each goroutine is a separate holder. It competes with the other workers for
// a lease, renews the lease once, and releases it.
func share(ctx context.Context, w *Worker) error {
	for Sleep(ctx, w.between(0, 200*time.Millisecond)) {
		var all sync.WaitGroup
		for i := range sharers {
			req := wire.AcquireRequest{Name: w.name(), Holder: fmt.Sprintf("%s-%d", w.id, i), TTLMillis: w.ttl().Milliseconds(), RequestID: w.requestID()}
			all.Go(func() { takeTurn(ctx, w, req) })
		}
		all.Wait()
	}
	return nil
}

func takeTurn(ctx context.Context, w *Worker, req wire.AcquireRequest) {
	g, err := w.acquireUntilKnown(ctx, req)
	if err != nil {
		return
	}
	_, err = w.api.Renew(ctx, wire.RenewRequest{Name: g.Name, Holder: g.Holder, Token: g.Token})
	if errors.Is(err, client.ErrLost) {
		return
	}
	_, _ = w.api.Release(ctx, wire.ReleaseRequest{Name: g.Name, Holder: g.Holder, Token: g.Token})
}
