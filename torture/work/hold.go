package work

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"sync"
	"time"

	"leasehold/client"
	"leasehold/httpapi/wire"
	"leasehold/torture/history"
)

// hold holds leases through client.Client, which renews them automatically. The worker sometimes
// pauses after it has checked that it holds a lease, and before it acts on that check.
func hold(ctx context.Context, w *Worker) error {
	c, err := client.New(w.config(w.cfg.Servers))
	if err != nil {
		return err
	}
	defer c.Close()
	w.api = c.API()
	for Sleep(ctx, w.between(0, 300*time.Millisecond)) {
		o := client.AcquireOptions{TTL: w.ttl(), Reclaim: w.oneIn(8)}
		if w.oneIn(2) {
			o.Wait = w.between(100*time.Millisecond, 2*time.Second)
		}
		l, err := c.Acquire(ctx, w.name(), o)
		if err != nil {
			continue
		}
		w.watch(l)
		if w.oneIn(8) {
			l = w.keepTwice(ctx, c, l)
		}
		w.keep(ctx, l)
	}
	return nil
}

// keep holds a lease for a while and performs random actions with it. It then releases the lease or
// lets it expire.
func (w *Worker) keep(ctx context.Context, l *client.Lease) {
	from := w.cfg.Log.Now()
	for range 1 + w.rand.IntN(8) {
		if !Sleep(ctx, l.TTL()/3) || l.Err() != nil {
			break
		}
		// The worker has just checked that it holds the lease.
		switch w.rand.IntN(16) {
		case 0:
			w.pause(ctx, l.TTL())
			w.writeUnchecked(ctx, l.Name(), l.Token())
		case 1, 2, 3:
			w.change(ctx, l)
			if w.oneIn(3) { // the pause keeps later renewals from revealing the outcome
				w.pause(ctx, l.TTL())
			}
		case 4:
			w.takeAway(ctx, l)
		case 5:
			w.delayResponses(ctx, l.TTL()/2)
			w.pause(ctx, l.TTL())
		}
	}
	w.recordBelief(l.Name(), l.Token(), from)
	if w.oneIn(3) {
		l.Drop() // stop renewing, as if the client had crashed
	} else {
		_ = l.Release() // the history records the outcome
	}
}

// watch records the period during which l reports that it is held. The period ends at the deadline
// at the latest, because l.Err reports the loss from then on, even if the lease's context ends
// later.
func (w *Worker) watch(l *client.Lease) {
	b := history.Belief{Client: w.id, Name: l.Name(), Token: l.Token(), From: w.cfg.Log.Now(), Said: true}
	context.AfterFunc(l.Context(), func() {
		b.To = w.cfg.Log.Now() - max(0, time.Since(l.Deadline()))
		w.cfg.Log.Add(b)
	})
}

// recordContradiction records that the state of l contradicts information that its client has
// already received. against describes the contradiction.
func (w *Worker) recordContradiction(l *client.Lease, against string) {
	now := w.cfg.Log.Now()
	w.cfg.Log.Add(history.Belief{Client: w.id, Name: l.Name(), Token: l.Token(), From: now, To: now, Said: true, Against: against})
}

// change sets a new TTL or value for a lease. It uses a short timeout and sometimes drops the first
// response, so the outcome is often unknown to the client.
func (w *Worker) change(ctx context.Context, l *client.Lease) {
	ctx, cancel := context.WithTimeout(ctx, w.between(5*time.Millisecond, 50*time.Millisecond))
	defer cancel()
	if w.oneIn(2) {
		ctx = withLoss(ctx)
	}
	switch w.rand.IntN(3) {
	case 0:
		_ = l.Refresh(ctx, w.ttl())
	case 1:
		_ = l.Refresh(ctx, w.cfg.MinTTL)
	case 2:
		_ = l.SetValue(ctx, w.requestID())
		_ = l.SetValue(context.WithoutCancel(ctx), w.requestID()) // no late retry may overwrite this value
	}
}

// keepTwice stops renewing a lease, and then resumes it with two concurrent calls of Keep, whose
// results must agree. It returns one of the resumed leases, or l if both calls failed.
func (w *Worker) keepTwice(ctx context.Context, c *client.Client, l *client.Lease) *client.Lease {
	l.Drop()
	var kept [2]*client.Lease
	var keeping sync.WaitGroup
	for i := range kept {
		keeping.Go(func() { kept[i], _ = c.Keep(ctx, l.Name(), l.Token()) })
	}
	keeping.Wait()
	a, b := kept[0], kept[1]
	if a == nil || b == nil {
		a = cmp.Or(a, b, l)
	} else if a != b && (a.Err() == nil) != (b.Err() == nil) {
		if a.Err() != nil {
			a, b = b, a
		}
		// During an outage, the deadline of the first lease may pass before the second call returns.
		if time.Now().Before(b.Deadline()) {
			w.recordContradiction(a, "two calls of Keep returned different leases, and only one of them is held")
		}
	}
	if a != l {
		w.watch(a)
	}
	return a
}

// takeAway reclaims a lease, as another process with the same holder name would. It then makes a
// call whose response reveals that the old grant has ended, and checks that the client notices.
//
// The new grant is never released. It has the maximum TTL, so that no grant appears to have ended
// early if the reclaim is applied late.
func (w *Worker) takeAway(ctx context.Context, l *client.Lease) {
	req := wire.AcquireRequest{
		Name: l.Name(), Holder: w.id, TTLMillis: w.cfg.MaxTTL.Milliseconds(), RequestID: w.requestID(),
		Reclaim: true, ReclaimToken: l.Token(),
	}
	if !w.once(ctx, http.MethodPost, "/v1/acquire", req) {
		return
	}
	var shown uint64
	how := ""
	switch w.rand.IntN(4) {
	case 0:
		how = "a read"
		found, _ := w.api.Lease(ctx, l.Name(), client.Linearizable)
		shown = found.Token
	case 1:
		how = "a list"
		page, _ := w.api.Leases(ctx, client.LeasesQuery{Prefix: l.Name(), Limit: 1})
		for _, found := range page.Leases {
			shown = found.Token
		}
	case 2:
		how = "the request id"
		known, _ := w.api.Requests(ctx, req.RequestID, l.Name())
		for _, found := range known {
			shown = found.Token
		}
	case 3:
		how = "a write"
		_, err := w.api.PutRegister(ctx, "own/"+w.id, wire.WriteRequest{Value: w.id, Token: l.Token(), Lease: l.Name()})
		if refused, ok := errors.AsType[*client.Error](err); ok && refused.How != "" {
			shown = l.Token() + 1 // the exact token is unknown, but it is higher
		}
	}
	if shown > l.Token() && l.Err() == nil {
		w.recordContradiction(l, "the client reports the lease as held, although "+how+" has shown that the grant has ended")
	}
}

// writeUnchecked writes to the register that belongs to a lease, without checking that the worker
// still holds the lease. Only the register's comparison of tokens can reject a stale write.
func (w *Worker) writeUnchecked(ctx context.Context, name string, token uint64) {
	_, _ = w.api.PutRegister(ctx, "beside/"+name, wire.WriteRequest{Value: w.id, Token: token})
}
