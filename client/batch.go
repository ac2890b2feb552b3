package client

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"sync"
	"time"

	"leasehold/httpapi/wire"
	"leasehold/lease"
)

// Bounds of one renew-many: what the API takes, and a body below its 64 KiB.
const (
	maxBatch      = lease.MaxRenewals
	maxBatchBytes = 60 << 10
)

// maxSingles is how many renewals go out at the same time to servers that do not know
// renew-many.
const maxSingles = 32

// batch is leases that are renewed by one request.
type batch struct {
	renewer *renewer
	leases  []*Lease
	ctx     context.Context
	cancel  context.CancelFunc
	live    int     // of its leases, those that are not over; guarded by the renewer's mutex
	jitter  float64 // of the backoff after a failure, see retryAt
	// persistence is allAtOnce if one of the leases is close to its deadline, else oneRound.
	persistence persistence
	failed      sync.Once // reports one failure, even if the leases are renewed one by one
}

// batchesLocked divides leases into batches. Their names are distinct within one.
func (r *renewer) batchesLocked(now time.Time, due []*Lease) (all []*batch) {
	for len(due) > 0 {
		var later []*Lease
		b, bytes := &batch{renewer: r, jitter: rand.Float64(), persistence: oneRound}, 0
		for i, l := range due {
			// Of the body: {"name":"…","token":18446744073709551615},
			if bytes += len(l.name) + 41; len(b.leases) == maxBatch || bytes > maxBatchBytes {
				later = append(later, due[i:]...)
				break
			}
			b.leases = append(b.leases, l)
		}
		ttl := time.Duration(0)
		for _, l := range b.leases {
			from, own := l.basis()
			if isUrgent(now, from, own) {
				b.persistence = allAtOnce
			}
			ttl = max(ttl, own)
			l.plan.batches = append(l.plan.batches, b)
		}
		b.live = len(b.leases)
		b.ctx, b.cancel = context.WithTimeout(context.Background(), ttl) // later an answer proves nothing
		all, due = append(all, b), later
	}
	return all
}

// run asks each server at most once. When to ask again is up to the renewer, which
// sends new batches anyway: if each also repeated itself, there would soon be several
// for each lease, all asking servers that are down.
func (b *batch) run() {
	defer b.cancel()
	if len(b.leases) == 1 {
		b.renewOne(b.leases[0])
		return
	}
	sent := time.Now()
	many := wire.RenewManyRequest{Holder: b.renewer.client.holder}
	for _, l := range b.leases {
		many.Renewals = append(many.Renewals, wire.Renewal{Name: l.name, Token: l.token})
	}
	answer, err := b.renewer.client.api.renewMany(b.ctx, many, b.persistence)
	switch {
	case err != nil && refusesAll(err):
		// This server does not know the call, or something is wrong with one of the
		// renewals, for which the others should not suffer.
		inParallel(maxSingles, b.leases, b.renewOne)
	default:
		for i, l := range b.leases {
			result := renewal{sent: sent, err: err}
			if err == nil {
				result = resultOf(answer, i, sent)
			}
			b.renewer.finished(l, b, result)
		}
	}
}

// report passes the failure of a renewal to Config.OnError. A loss is reported when the lease
// ends, and a renewal that was cancelled because its leases have ended has not failed.
func (b *batch) report(l *Lease, err error) {
	if _, lost := isLoss(err); err == nil || lost || errors.Is(b.ctx.Err(), context.Canceled) {
		return
	}
	b.failed.Do(func() {
		what := l.name
		if len(b.leases) > 1 {
			what = fmt.Sprintf("%s (in a batch of %d leases)", l.name, len(b.leases))
		}
		b.renewer.client.reporter.report(fmt.Errorf("renew %s: %w", what, err))
	})
}

// refusesAll reports whether the server has refused a whole batch and will again.
func refusesAll(err error) bool {
	var e *Error
	return errors.As(err, &e) && e.Status >= 400 && e.Status < 500 && e.Status != http.StatusTooManyRequests
}

func (b *batch) renewOne(l *Lease) {
	sent := time.Now()
	g, err := b.renewer.client.api.renew(b.ctx, wire.RenewRequest{Name: l.name, Holder: l.Holder(), Token: l.token}, b.persistence)
	b.renewer.finished(l, b, renewal{sent, g.TTLMillis, g.Index, err})
}

// resultOf returns what came of one renewal in a batch that was sent at sent.
func resultOf(answer wire.RenewMany, i int, sent time.Time) renewal {
	r := answer.Results[i]
	if r.Renewed {
		return renewal{sent: sent, ttlMillis: r.TTLMillis, index: answer.Index}
	}
	return renewal{sent: sent, err: &Error{Problem: wire.Problem{Code: r.Code, Detail: r.Detail, How: r.How, Index: r.Index, Token: r.Token}}}
}
