package main

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"
)

// way is a locking method, which should keep the workers from running at the same time.
type way interface {
	// tick runs each time a worker's timer fires. Calls for the same worker overlap if a call takes
	// longer than the timer's interval.
	tick(ctx context.Context, w *worker) error
	close() error
}

// job holds the state that the workers of one simulation share.
type job struct {
	workers    []*worker
	store      *store
	accounting *accounting
	counts     counts
}

// counts holds the statistics that neither the API nor the database records.
type counts struct {
	atWork       atomic.Int64 // runs in progress that hold the lock or have lost it
	overlapped   atomic.Int64 // runs that began while another run was in progress
	lost         atomic.Int64 // runs that lost the lock before they finished
	crashed      atomic.Int64
	foreignDels  atomic.Int64 // deletions of another worker's lock; see redisWay.unlock
	staleRefused atomic.Int64 // writes that the database rejected for a stale token
}

// enter records that a worker has taken the lock and begins a run.
func (j *job) enter(w *worker) {
	if j.counts.atWork.Add(1) > 1 {
		j.counts.overlapped.Add(1)
		w.log("%s gets the lock while another worker is still working", w.name)
	}
}

func (j *job) leave() { j.counts.atWork.Add(-1) }

// push sends a batch to the API. A slow response blocks only the caller; the rest of the worker's
// process keeps running.
func (j *job) push(ctx context.Context, w *worker, hit pause, p push) (booking int64, err error) {
	p.Worker = w.name
	if hit.place == slowAnswer {
		w.log("the API takes %v to respond to %s about batch %d", hit.length.Round(time.Millisecond), w.name, p.Batch)
		p.Slow = hit.length.Milliseconds()
	}
	return send(ctx, j.accounting.url, p)
}

// simulate fires the timers of all workers until every batch has arrived and has been marked, and
// then waits for all runs to finish. It stops at the first error.
func simulate(ctx context.Context, o options, way way, job *job) error {
	ctx, cancel := context.WithTimeoutCause(ctx, o.limit, fmt.Errorf("not finished after %v", o.limit))
	defer cancel()
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	var runs sync.WaitGroup
	timer := time.NewTicker(o.tick)
	defer timer.Stop()
	for arrived, done := 0, false; !done && ctx.Err() == nil; {
		// A quarter of the batches exists at the start. The other batches arrive a few per tick.
		next := min(o.batches, max(o.batches/4, arrived+o.arrivals))
		if next > arrived {
			if err := job.store.add(ctx, arrived+1, next); err != nil {
				fail(err)
			}
		}
		arrived = next
		for _, w := range job.workers {
			if w.stopped() {
				continue
			}
			runs.Go(func() {
				if err := way.tick(ctx, w); err != nil {
					fail(fmt.Errorf("%s: %w", w.name, err))
				}
			})
		}
		select {
		case <-timer.C:
		case <-ctx.Done():
		}
		left, err := pending(ctx, job.store)
		if err != nil {
			fail(err)
		}
		done = len(left) == 0 && arrived == o.batches
	}
	runs.Wait()
	return context.Cause(ctx)
}
