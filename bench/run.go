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
)

// run is one bench: its workers, and what they share.
type run struct {
	config  Config
	client  *client.API // finds the leader; the load goes past it
	workers []*worker

	// begin and end bound the time measured. They are set before the workers
	// start and do not change then.
	begin, end time.Time

	mu     sync.Mutex // guards leader, and lets one worker at a time look for it
	leader string     // host:port
}

// Run runs a bench, and writes a progress line a second. The leader is found by c; the
// load goes past it. What was measured until an error, or until ctx ended, is returned
// too; the result is nil if nothing was.
func Run(ctx context.Context, config Config, c *client.API, progress io.Writer) (*Result, error) {
	b := newRun(config, c)
	err := b.work(ctx, progress)
	if err != nil && (b.begin.IsZero() || time.Now().Before(b.begin)) {
		return nil, err
	}
	r := b.result()
	if config.Work == WorkQueue {
		if err := r.Handovers.compareWithQueue(ctx, b); err != nil {
			fmt.Fprintf(progress, "cannot check that the grants followed the queue order: %v\n", err)
		}
	}
	return r, err
}

func newRun(config Config, c *client.API) *run {
	b := &run{config: config, client: c}
	id := strings.ToLower(rand.Text()[:8]) // so that runs do not meet each other's leases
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

// work has all workers work until time is up.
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
	// One worker that cannot go on ends the bench.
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

// each runs f for every worker at once, and returns the first error.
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

// prepare connects the worker, and gets it the lease that it is to renew.
func (w *worker) prepare(ctx context.Context) error {
	if w.run.config.Work != WorkRenew {
		return nil
	}
	const tries = 10
	var err error
	for range tries {
		if err = w.acquire(ctx); err == nil {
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

// target is where the load goes.
func (b *run) target() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.leader
}

// findLeader finds the leader again after from did not serve. Workers that come while
// another one looks wait, and then use its answer.
func (b *run) findLeader(ctx context.Context, from string) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.leader != from {
		return nil
	}
	if !b.end.IsZero() { // later, no one needs to know
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, b.end)
		defer cancel()
	}
	// A read that only a leader answers teaches the client who that is.
	if _, err := b.client.Lease(ctx, "bench", client.Linearizable); err != nil {
		return err
	}
	_, b.leader, _ = strings.Cut(b.client.Leader(), "://")
	return nil
}

// report writes a progress line a second until stop is closed.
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
			fmt.Fprintf(out, "%8s  %8.0f ops/s  %d failed attempts so far\n", phase, rate, failed)
			last, lastDone = now, done
		}
	}
}
