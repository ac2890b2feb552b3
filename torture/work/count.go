package work

import (
	"context"
	"strconv"
	"time"

	"leasehold/client"
	"leasehold/httpapi/wire"
	"leasehold/torture/history"
)

// These are the names of the registers that count writes.
const (
	fencedCounter   = "counter/fenced"
	unfencedCounter = "counter/unfenced"
	// notes is written with a token but without a lease name, so it accepts any token that is at
	// least the highest token it has seen. It behaves like an external resource, which cannot know
	// whether a grant is live.
	notes = "notes"
)

// count increments two counters while it holds a lease, and sometimes pauses between a read and the
// following write. The fenced counter checks tokens, and must never lose an acknowledged update.
// The unfenced counter is written without a token, and is expected to lose updates.
func count(ctx context.Context, w *Worker) error {
	const name = "counter"
	for Sleep(ctx, w.between(50*time.Millisecond, 500*time.Millisecond)) {
		ttl := w.between(w.cfg.MinTTL, 2*w.cfg.MinTTL)
		g, err := w.api.Acquire(ctx, wire.AcquireRequest{
			Name: name, Holder: w.id, TTLMillis: ttl.Milliseconds(), RequestID: w.requestID(), WaitMillis: 2000,
		})
		if err != nil {
			continue
		}
		from := w.cfg.Log.Now()
		for range 1 + w.rand.IntN(3) {
			w.addOne(ctx, fencedCounter, wire.WriteRequest{Token: g.Token, Lease: name}, ttl)
			w.addOne(ctx, unfencedCounter, wire.WriteRequest{Unfenced: true}, ttl)
			_, _ = w.api.PutRegister(ctx, notes, wire.WriteRequest{Value: w.id, Token: g.Token})
		}
		w.recordBelief(name, g.Token, from)
		if !w.oneIn(6) {
			_, _ = w.api.Release(ctx, wire.ReleaseRequest{Name: name, Holder: w.id, Token: g.Token})
		}
	}
	return nil
}

func (w *Worker) addOne(ctx context.Context, register string, write wire.WriteRequest, ttl time.Duration) {
	r, err := w.api.Register(ctx, register, client.Linearizable)
	if err != nil {
		return
	}
	if w.oneIn(16) {
		w.pause(ctx, ttl)
	}
	n, _ := strconv.Atoi(r.Value) // a register that was never written counts as 0
	write.Value = strconv.Itoa(n + 1)
	ctx = withNote(ctx, func(op *history.Operation) { op.Counter = true })
	_, _ = w.api.PutRegister(ctx, register, write)
}
