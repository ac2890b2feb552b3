package work

import (
	"context"
	"time"

	"leasehold/client"
	"leasehold/httpapi/wire"
	"leasehold/lease"
	"leasehold/torture/history"
)

const (
	// poolName names both the role and the lease for which its workers compete.
	poolName = "pool"
	// poolLockDelay is the longest lock delay that those workers request.
	poolLockDelay = 300 * time.Millisecond
)

// pool competes for one lease, sometimes exclusively and mostly for one of its slots. The limits
// differ, so the first waiter often blocks waiters for which a slot is free.
func pool(ctx context.Context, w *Worker) error {
	limits := []int{0, 1, 2, 3, 3, lease.MaxSlots}
	for Sleep(ctx, w.between(0, 300*time.Millisecond)) {
		req := wire.AcquireRequest{
			Name: poolName, Holder: w.id, TTLMillis: w.ttl().Milliseconds(), RequestID: w.requestID(),
			Slots: limits[w.rand.IntN(len(limits))],
		}
		if !w.oneIn(4) {
			req.WaitMillis = w.between(100*time.Millisecond, 5*time.Second).Milliseconds()
		}
		if w.oneIn(4) {
			req.LockDelayMillis = w.between(50*time.Millisecond, poolLockDelay).Milliseconds()
		}
		if g, err := w.enterPool(ctx, req); err == nil {
			w.stayInPool(ctx, req, g)
		}
		name := poolName
		if w.oneIn(2) {
			name = lease.SlotName(poolName, 1+w.rand.IntN(3))
		}
		_, _ = w.api.Lease(ctx, name, client.Linearizable)
	}
	return nil
}

// enterPool sends an acquire. The worker sometimes disconnects while it waits.
func (w *Worker) enterPool(ctx context.Context, req wire.AcquireRequest) (wire.Grant, error) {
	if w.oneIn(4) {
		var disconnect context.CancelFunc
		ctx, disconnect = context.WithCancel(ctx)
		defer disconnect()
		defer time.AfterFunc(w.between(10*time.Millisecond, time.Second), disconnect).Stop()
	}
	return w.acquireUntilKnown(ctx, req)
}

// stayInPool performs random actions with the grant g of req, and then ends it or lets it expire.
func (w *Worker) stayInPool(ctx context.Context, req wire.AcquireRequest, g wire.Grant) {
	for range w.rand.IntN(4) {
		Sleep(ctx, w.between(0, w.cfg.MinTTL/2))
		switch w.rand.IntN(6) {
		case 0: // A duplicate must return the same slot.
			_, _ = w.api.Acquire(ctx, req)
		case 1:
			_, _ = w.api.Requests(withNote(ctx, func(op *history.Operation) { op.Holder = w.id }), req.RequestID, req.Name)
		case 2:
			_, _ = w.api.PutRegister(ctx, poolName, wire.WriteRequest{Value: w.id, Token: g.Generation})
		case 3:
			// The new grant lasts at least as long as any grant that it may replace. Otherwise the old
			// grant would appear to have ended early if the response is lost.
			req.TTLMillis, req.LockDelayMillis = w.cfg.MaxTTL.Milliseconds(), poolLockDelay.Milliseconds()
			req.RequestID, req.Reclaim, req.ReclaimToken = w.requestID(), true, 0
			if w.oneIn(2) {
				req.ReclaimToken = g.Token
			}
			if again, err := w.acquireUntilKnown(ctx, req); err == nil {
				g = again
			}
		default:
			_, _ = w.api.Renew(ctx, wire.RenewRequest{Name: g.Name, Holder: w.id, Token: g.Token})
		}
	}
	switch w.rand.IntN(8) {
	case 0: // Let the grant expire.
	case 1:
		_, _ = w.api.Revoke(ctx, wire.RevokeRequest{Name: g.Name, Token: g.Token, Reason: "for the test"})
	default:
		_, _ = w.api.Release(ctx, wire.ReleaseRequest{Name: g.Name, Holder: w.id, Token: g.Token})
	}
}
