package client

import (
	"container/heap"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync"
	"time"

	"leasehold/httpapi/wire"
)

// renewer keeps the leases of a client alive. One goroutine, which runs as long as
// there is a lease, looks after all of them: each has a time at which something
// must be done about it, and the heap has the earliest of them on top.
//
//	       ┌──────────────────────────── its time comes ◀─┐
//	       ▼                                              │
//	due for renewal ──▶ in a batch, on its way ──▶ renewed: again at TTL/3
//	       │                    │        ├───────▶ no word in TTL/4: again at once
//	       │                    │        ├───────▶ it failed: again in a moment
//	       │                    │        └───────▶ refused: lost
//	       └── deadline ────────┴──▶ lost
//
// Leases that are due together, or will be in a moment, are renewed by one request.
// Each request has a goroutine of its own, so that one that is stuck delays no
// other. One that is not answered in TTL/4 goes on beside the next: a cluster that is
// slow has renewed the lease all the same, and a late answer proves it. Close to
// the deadline there are further renewals, see lastcall.go.
type renewer struct {
	client *Client
	wake   chan struct{} // the top of the heap has changed

	mu      sync.Mutex // guards what follows, and the plan of each lease
	leases  leaseHeap
	byName  map[string]*Lease // the same ones: of two grants of one lease the older is over
	running bool
	closed  bool
}

// plan is when a lease is renewed next, and what is under way for it.
type plan struct {
	at        time.Time // when something must be done
	covered   time.Time // the latest renewal stands in for the last calls up to this time
	trying    bool      // a renewal has been sent, and is not overdue
	batches   []*batch  // that it is in, the latest last
	failures  int       // since the last confirmed renewal
	heapIndex int       // in the heap, -1 if it is not there
	added     bool      // the renewer has accepted the lease, now or earlier
}

func newRenewer(c *Client) *renewer {
	return &renewer{client: c, wake: make(chan struct{}, 1), byName: make(map[string]*Lease)}
}

// renewAt is when to renew a lease that was confirmed by a request sent at sent: at
// TTL/3, or up to a fifth of that earlier, at random, so that leases which were
// acquired together do not stay together.
func renewAt(sent time.Time, ttl time.Duration) time.Time {
	third := ttl / 3
	return sent.Add(third - rand.N(third/5+1))
}

// retryAt is when to try again after a failure. The jitter is that of the batch, so that
// its leases stay together.
func retryAt(now time.Time, failures int, ttl time.Duration, jitter float64) time.Time {
	return now.Add(min(backoffWith(failures-1, jitter), ttl/10))
}

// batchWindow is how much earlier than its time a lease may be renewed, if others are.
func batchWindow(ttl time.Duration) time.Duration { return ttl / 15 }

// add starts renewing a lease. It refuses to once the client is closed.
func (r *renewer) add(l *Lease) error {
	older, err := r.replace(l)
	if older != nil {
		older.end(lostToNewer(older, l.token, ""))
	}
	return err
}

// replace is add, and returns the older grant of the same lease, which is over.
func (r *renewer) replace(l *Lease) (older *Lease, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.closed {
		return nil, ErrClosed
	}
	if older = r.byName[l.name]; older != nil && older.token >= l.token && older.clusterID == l.clusterID {
		return nil, lostToNewer(l, older.token, "")
	}
	r.removeLocked(older)
	r.byName[l.name] = l
	l.plan.at, l.plan.added = renewAt(l.basis()), true
	heap.Push(&r.leases, l)
	if !r.running {
		r.running = true
		go r.run()
	}
	if l.plan.heapIndex == 0 {
		r.wakeUp()
	}
	return older, nil
}

// remove stops renewing a lease. It reports whether the lease was ever added.
func (r *renewer) remove(l *Lease) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.removeLocked(l)
	if len(r.leases) == 0 {
		r.wakeUp()
	}
	return l.plan.added
}

// removeLocked takes a lease out. A request that has no other left is given up.
func (r *renewer) removeLocked(l *Lease) {
	if l == nil {
		return
	}
	if l.plan.heapIndex >= 0 {
		heap.Remove(&r.leases, l.plan.heapIndex)
	}
	if r.byName[l.name] == l {
		delete(r.byName, l.name)
	}
	for _, b := range l.plan.batches {
		if b.live--; b.live == 0 {
			b.cancel()
		}
	}
	l.plan.batches = nil
}

// close lists the leases that are renewed. No more are taken.
func (r *renewer) close() []*Lease {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.closed = true
	return append([]*Lease(nil), r.leases...)
}

func (r *renewer) wakeUp() {
	select {
	case r.wake <- struct{}{}:
	default:
	}
}

func (r *renewer) run() {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-timer.C:
		case <-r.wake:
		}
		lost, batches, next, more := r.dueNow(time.Now())
		for _, l := range lost {
			l.expire()
		}
		for _, b := range batches {
			go b.run()
		}
		if !more {
			return
		}
		timer.Reset(time.Until(next))
	}
}

// dueNow takes from the heap what is due: leases that are lost, and others to renew. next is
// when something is due again; there are no more if no lease is left.
func (r *renewer) dueNow(now time.Time) (lost []*Lease, batches []*batch, next time.Time, more bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	var due, expiring []*Lease
	for len(r.leases) > 0 {
		l := r.leases[0]
		from, ttl := l.basis()
		end, window := deadline(from, ttl), batchWindow(ttl)
		if l.plan.trying {
			window = lastCallWindow(ttl)
		}
		early := len(due) > 0 && !now.Add(window).Before(l.plan.at)
		if now.Before(l.plan.at) && !early {
			break
		}
		if !now.Before(end) {
			lost = append(lost, l)
			heap.Pop(&r.leases) // expire does the rest
			continue
		}
		if now.Before(l.plan.at) && !l.plan.at.Before(end) { // only its deadline is left, but leases behind it may join the batch
			expiring = append(expiring, heap.Pop(&r.leases).(*Lease))
			continue
		}
		due = append(due, l)
		l.plan.trying, l.plan.covered = true, now.Add(lastCallWindow(ttl))
		l.plan.at = earlier(now.Add(renewalTimeout(ttl)), nextLastCall(l.plan.covered, from, ttl))
		heap.Fix(&r.leases, 0)
	}
	for _, l := range expiring {
		heap.Push(&r.leases, l)
	}
	if len(r.leases) == 0 {
		r.running = false
		return lost, nil, next, false
	}
	return lost, r.batchesLocked(now, due), r.leases[0].plan.at, true
}

// finished records what came of a lease in a batch, and plans its next renewal.
func (r *renewer) finished(l *Lease, b *batch, result renewal) {
	b.report(l, result.err)
	l.renewed(result) // if that ends the lease it is removed
	r.mu.Lock()
	defer r.mu.Unlock()
	i := slices.Index(l.plan.batches, b)
	if i < 0 || l.plan.heapIndex < 0 {
		return
	}
	latest := i == len(l.plan.batches)-1
	l.plan.batches = slices.Delete(l.plan.batches, i, i+1)
	b.live--
	from, ttl := l.basis()
	switch {
	case !latest || !l.plan.trying: // another one has been sent, or is about to be
		r.moveLocked(l, l.plan.at)
	case result.err == nil:
		l.plan.trying, l.plan.failures = false, 0
		r.moveLocked(l, renewAt(from, ttl))
	default:
		l.plan.trying = false
		l.plan.failures++
		r.moveLocked(l, retryAt(time.Now(), l.plan.failures, ttl, b.jitter))
	}
}

// renewEarlier moves the next renewal of a lease forward if its TTL has become shorter.
func (r *renewer) renewEarlier(l *Lease) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if l.plan.heapIndex >= 0 {
		r.moveLocked(l, earlier(l.plan.at, renewAt(l.basis())))
	}
}

// moveLocked plans the next step for a lease at a time, or at its next last call or its deadline
// if that is earlier.
func (r *renewer) moveLocked(l *Lease, at time.Time) {
	from, ttl := l.basis()
	l.plan.at = earlier(at, nextLastCall(l.plan.covered, from, ttl))
	heap.Fix(&r.leases, l.plan.heapIndex)
	if l.plan.heapIndex == 0 {
		r.wakeUp()
	}
}

// leaseHeap is ordered by the time at which something must be done.
type leaseHeap []*Lease

func (h leaseHeap) Len() int           { return len(h) }
func (h leaseHeap) Less(i, j int) bool { return h[i].plan.at.Before(h[j].plan.at) }

func (h leaseHeap) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].plan.heapIndex, h[j].plan.heapIndex = i, j
}

func (h *leaseHeap) Push(x any) {
	l := x.(*Lease)
	l.plan.heapIndex = len(*h)
	*h = append(*h, l)
}

func (h *leaseHeap) Pop() any {
	old := *h
	l := old[len(old)-1]
	old[len(old)-1] = nil
	*h = old[:len(old)-1]
	l.plan.heapIndex = -1
	return l
}

// find returns the lease of that name which is renewed, nil if there is none.
func (r *renewer) find(name string) *Lease {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.byName[name]
}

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
