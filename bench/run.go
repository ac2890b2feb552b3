package bench

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"time"

	"leasehold/client"
	"leasehold/internal/plain"
)

// run holds the workers of one benchmark and the state that they share.
type run struct {
	config  Config
	client  *client.API // finds the leader and reads events; carries no load
	workers []*worker

	// begin and end delimit the measured period. They are set before the workers' loops start, and
	// never change afterward.
	begin, end time.Time

	mu     sync.Mutex // guards leader; held during a search, so that only one worker searches
	leader string     // base URL
}

// Run runs a benchmark and writes one line to progress every second. It uses c to find the leader
// and to check the queue order, but not to send the load.
//
// If an error occurs or ctx ends, Run returns the measurements so far together with the error. The
// result is nil if the measured period had not begun.
func Run(ctx context.Context, config Config, c *client.API, progress io.Writer) (*Result, error) {
	b := newRun(config, c)
	err := b.work(ctx, progress)
	if err != nil && (b.begin.IsZero() || time.Now().Before(b.begin)) {
		return nil, err
	}
	r := b.result()
	if config.Work == WorkQueue {
		if err := r.Handovers.compareWithQueue(ctx, b); err != nil {
			plain.Fprintf(progress, "cannot check that the grants followed the queue order: %v\n", err)
		}
	}
	return r, err
}

func newRun(config Config, c *client.API) *run {
	b := &run{config: config, client: c}
	id := strings.ToLower(rand.Text()[:8]) // keeps the lease names of different runs apart
	for i := range config.Clients {
		w := &worker{
			run:  b,
			name: fmt.Sprintf("bench/%s/%d", id, i), holder: fmt.Sprintf("bench-%s-%d", id, i),
			errors: make(map[string]uint64),
		}
		if n := len(config.Programs); n > 0 {
			w.program = config.Programs[i%n]
		}
		if config.shared() {
			w.name = fmt.Sprintf("bench/%s", id)
		}
		b.workers = append(b.workers, w)
	}
	return b
}

// work runs all workers until the measured period ends.
func (b *run) work(ctx context.Context, progress io.Writer) error {
	if err := b.findLeader(ctx, ""); err != nil {
		return err
	}
	if err := b.each(func(w *worker) error { return w.prepare(ctx) }); err != nil {
		return err
	}
	b.begin = time.Now().Add(b.config.Warmup)
	b.end = b.begin.Add(b.config.Duration)
	stop := make(chan struct{})
	var reporter sync.WaitGroup
	reporter.Go(func() { b.report(progress, stop) })
	// A fatal error in one worker stops all workers.
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	err := b.each(func(w *worker) error {
		err := w.loop(ctx)
		if err != nil {
			cancel(err)
		}
		return err
	})
	close(stop)
	reporter.Wait()
	return err
}

// each calls f concurrently for every worker, waits for all calls, and returns the first error.
func (b *run) each(f func(*worker) error) error {
	errs := make(chan error, len(b.workers))
	for _, w := range b.workers {
		go func() { errs <- f(w) }()
	}
	var first error
	for range b.workers {
		if err := <-errs; first == nil {
			first = err
		}
	}
	return first
}

// prepare acquires the lease that the worker renews in WorkRenew. Other workloads need no
// preparation.
func (w *worker) prepare(ctx context.Context) error {
	if w.run.config.Work != WorkRenew {
		return nil
	}
	const attempts = 10
	var err error
	for range attempts {
		if err = w.acquire(ctx, 0); err == nil {
			return nil
		}
		if fatal := w.afterFailure(ctx, err); fatal != nil {
			return fatal
		}
		if ctx.Err() != nil {
			break
		}
	}
	return errors.Join(err, ctxErr(ctx))
}

// target returns the base URL of the last known leader.
func (b *run) target() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.leader
}

// findLeader looks for the leader after a request to the address from has failed. Concurrent
// callers wait for the first caller's search, and use its result if it found a different address.
func (b *run) findLeader(ctx context.Context, from string) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.leader != from {
		return nil
	}
	if !b.end.IsZero() { // the result is useless after the benchmark has ended
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, b.end)
		defer cancel()
	}
	// Only the leader serves a linearizable read, so the read makes the client find the leader.
	if _, err := b.client.Lease(ctx, "bench", client.Linearizable); err != nil {
		return err
	}
	b.leader = b.client.Leader()
	return nil
}

// report writes one progress line every second until stop is closed.
func (b *run) report(out io.Writer, stop <-chan struct{}) {
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	last, lastDone := time.Now(), uint64(0)
	for {
		select {
		case <-stop:
			return
		case now := <-tick.C:
			done, failed := uint64(0), uint64(0)
			for _, w := range b.workers {
				done += w.done.Load()
				failed += w.failed.Load()
			}
			phase := "warm-up"
			if now.After(b.begin) {
				phase = fmt.Sprintf("%.0fs", now.Sub(b.begin).Seconds())
			}
			rate := float64(done-lastDone) / now.Sub(last).Seconds()
			plain.Fprintf(out, "%8s  %8.0f ops/s  %d failed attempts so far\n", phase, rate, failed)
			last, lastDone = now, done
		}
	}
}
