package work

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"sync"
	"time"

	"leasehold/client"
	"leasehold/httpapi/wire"
)

// idleLeases is the number of idle holders that run concurrently.
const idleLeases = 12

// idleTTLs are typical TTLs for a holder that does not intend to renew.
var idleTTLs = []time.Duration{10 * time.Second, time.Minute, time.Hour, 24 * time.Hour}

// kept is the number of leases that keepAll holds for the whole run.
const kept = 100

// idle holds leases as a person with curl does: it waits in the queue for a grant with a long TTL,
// and then sends nothing. Later it reads the lease. Until the TTL has passed, the holder must be
// unchanged, regardless of any faults in between.
func idle(ctx context.Context, w *Worker) error {
	var all sync.WaitGroup
	for i := range idleLeases {
		idler := *w
		idler.id, idler.requests = fmt.Sprintf("%s-%d", w.id, i+1), 0
		idler.rand = rand.New(rand.NewPCG(w.cfg.Seed, uint64(2000+i)))
		all.Go(func() {
			for Sleep(ctx, idler.between(0, time.Second)) {
				idler.holdIdle(ctx, "idle/"+idler.id)
			}
		})
	}
	err := w.keepAll(ctx)
	all.Wait()
	return err
}

// keepAll acquires leases with the longest TTL that the servers allow, never renews them, and
// occasionally reads one of them. Every new leader has to take over these leases.
func (w *Worker) keepAll(ctx context.Context) error {
	name := func(i int) string { return fmt.Sprintf("kept/%d", i) }
	for i := range kept {
		_, err := w.acquireUntilKnown(ctx, wire.AcquireRequest{Name: name(i), Holder: w.id, TTLMillis: w.cfg.LongestTTL.Milliseconds(), RequestID: w.requestID()})
		if refused, ok := errors.AsType[*client.Error](err); ok && refused.Status == http.StatusBadRequest {
			return err // Config.LongestTTL exceeds the servers' limit
		}
	}
	for Sleep(ctx, w.between(0, 2*time.Second)) {
		_, _ = w.api.Lease(ctx, name(w.rand.IntN(kept)), client.Linearizable)
	}
	return nil
}

// holdIdle queues behind another holder, receives the lease when that holder releases it, and then
// holds it without renewing.
func (w *Worker) holdIdle(ctx context.Context, name string) {
	before, err := w.acquireUntilKnown(ctx, wire.AcquireRequest{Name: name, Holder: w.id + "-before", TTLMillis: 60_000, RequestID: w.requestID(), WaitMillis: 30_000})
	if err != nil {
		return
	}
	req := wire.AcquireRequest{
		Name: name, Holder: w.id, TTLMillis: idleTTLs[w.rand.IntN(len(idleTTLs))].Milliseconds(), RequestID: w.requestID(), WaitMillis: 30_000,
	}
	if w.oneIn(3) {
		req.LockDelayMillis = w.between(500*time.Millisecond, 5*time.Second).Milliseconds()
	}
	releaseAfter := w.between(50*time.Millisecond, 500*time.Millisecond)
	var releasing sync.WaitGroup
	releasing.Go(func() {
		if Sleep(ctx, releaseAfter) {
			_, _ = w.api.Release(ctx, wire.ReleaseRequest{Name: name, Holder: before.Holder, Token: before.Token})
		}
	})
	if !w.oneIn(4) { // disconnect just before the handover, then retry
		waiting, disconnect := context.WithTimeout(ctx, releaseAfter-w.between(0, 30*time.Millisecond))
		_, _ = w.api.Acquire(waiting, req)
		disconnect()
		Sleep(ctx, w.between(0, 60*time.Millisecond))
	}
	g, err := w.acquireUntilKnown(ctx, req)
	releasing.Wait()
	if err != nil {
		return
	}
	from := w.cfg.Log.Now()
	Sleep(ctx, w.between(6*time.Second, 12*time.Second))
	w.recordBelief(name, g.Token, from)
	_, _ = w.api.Lease(ctx, name, client.Linearizable)
	if w.oneIn(4) && req.TTLMillis <= 10_000 {
		return // let the grant expire
	}
	if w.oneIn(4) { // a revoke starts the lock delay, if there is one
		_, _ = w.api.Revoke(ctx, wire.RevokeRequest{Name: name, Token: g.Token, Reason: "for the test"})
		return
	}
	_, _ = w.api.Release(ctx, wire.ReleaseRequest{Name: name, Holder: w.id, Token: g.Token})
}
