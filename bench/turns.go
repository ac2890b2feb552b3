package bench

import (
	"cmp"
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"leasehold/client"
	"leasehold/lease"
)

// turn is one grant of the lease for which all clients compete.
type turn struct {
	token    uint64
	granted  time.Time // when the client received the grant
	released time.Time // when the client began to release the lease
}

// queueWait is how long an acquire may wait in the queue before the client has to retry.
const queueWait = 30 * time.Second

// takeTurn acquires the shared lease, holds it for Config.Hold, and releases it. After a failure,
// the next call resumes at the step that failed.
func (w *worker) takeTurn(ctx context.Context) error {
	if w.token == 0 {
		var wait time.Duration
		if w.run.config.Work == WorkQueue {
			wait = queueWait
		}
		if err := w.acquire(ctx, wait); err != nil {
			return err
		}
		w.turns = append(w.turns, turn{token: w.token, granted: time.Now()})
		w.sleep(ctx, w.run.config.Hold)
		w.turns[len(w.turns)-1].released = time.Now()
	}
	return w.release(ctx)
}

// pause delays a polling client after it has found the lease held. retryAfter is only an upper
// limit: it is the holder's remaining TTL, but the holder may release the lease at any moment.
func (w *worker) pause(ctx context.Context, retryAfter time.Duration) error {
	w.maybeGranted = false // a refusal proves that the request has no grant
	every := w.run.config.PollEvery
	w.sleep(ctx, min(retryAfter, every/2+rand.N(every)))
	return nil
}

// sleep waits for d, but not beyond the end of the benchmark, because other workers may be waiting
// for the lease.
func (w *worker) sleep(ctx context.Context, d time.Duration) {
	if d = min(d, time.Until(w.run.end)); d <= 0 {
		return
	}
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
}

// Handovers describes how the shared lease passed from one client to the next.
type Handovers struct {
	Requests float64 `json:"requests_per_turn"`
	// P50 and P99 are percentiles of the handover time, which runs from the start of one client's
	// release until the next client receives its grant.
	P50 float64 `json:"p50_ms"`
	P99 float64 `json:"p99_ms"`
	// Fewest and Most are the lowest and the highest number of turns that any client had.
	Fewest uint64 `json:"fewest_turns"`
	Most   uint64 `json:"most_turns"`
	// InQueue is the number of recent grants that were compared with the queue order. OutOfTurn
	// counts those grants whose request was overtaken by a request that was queued later.
	InQueue   int `json:"in_queue"`
	OutOfTurn int `json:"out_of_turn"`
}

// turns returns the turns of all workers, in token order.
func (b *run) turns() (all []turn) {
	for _, w := range b.workers {
		all = append(all, w.turns...)
	}
	slices.SortFunc(all, func(a, b turn) int { return cmp.Compare(a.token, b.token) })
	return all
}

func (b *run) handovers() *Handovers {
	var h Handovers
	var requests, completed uint64
	for i, w := range b.workers {
		requests += w.requests
		completed += w.completed
		h.Most = max(h.Most, w.completed)
		if i == 0 || w.completed < h.Fewest {
			h.Fewest = w.completed
		}
	}
	if completed > 0 {
		h.Requests = float64(requests) / float64(completed)
	}
	var between latencies
	all := b.turns()
	for i := 1; i < len(all); i++ {
		if from := all[i-1].released; !from.Before(b.begin) && from.Before(b.end) {
			between.add(all[i].granted.Sub(from))
		}
	}
	const tenth = 100 * time.Microsecond
	h.P50, h.P99 = millis(between.quantile(0.5).Round(tenth)), millis(between.quantile(0.99).Round(tenth))
	return &h
}

// compareWithQueue uses the event stream to check whether the most recent grants followed the queue
// order. It checks at most 3,000 turns, because a node is only certain to keep the last 10,000
// events, and each turn has three: queued, granted and released.
func (h *Handovers) compareWithQueue(ctx context.Context, b *run) error {
	const most = 3000
	turns := b.turns()
	turns = turns[max(0, len(turns)-most):]
	if len(turns) == 0 {
		return nil
	}
	since, last := turns[0].token-1, turns[len(turns)-1].token
	ctx, cancel := context.WithTimeout(ctx, client.DefaultTimeout)
	defer cancel()
	latest := uint64(0) // the highest queue position that has been granted so far
	for ev, err := range b.client.Watch(ctx, client.WatchOptions{Prefix: b.workers[0].name, Since: &since}) {
		if err != nil {
			return err
		}
		if ev.Kind == string(lease.KindGranted) && ev.Place != 0 { // Place is 0 if the request did not wait
			h.InQueue++
			if ev.Place < latest {
				h.OutOfTurn++
			}
			latest = max(latest, ev.Place)
		}
		if ev.Index >= last && !ev.More {
			break
		}
	}
	return nil
}
