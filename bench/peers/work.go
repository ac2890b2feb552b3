package main

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
)

// A work is a workload: an operation that the clients repeat.
type work struct {
	name    string
	counts  string // row label in the table; says what the rate counts
	clients []int  // number of clients in each run
	shared  bool   // all clients compete for one lease instead of having their own
	before  step   // runs once per client, before the repetitions
	repeat  step
	after   step // runs once per client, after the repetitions
}

// A step is an action that one client performs on the named lease.
type step func(c client, ctx context.Context, name string) error

var works = []work{
	{name: "cycle", counts: "acquire + release, cycles/s", before: nothing, repeat: thenRelease(client.acquire), after: nothing},
	{name: "renew", counts: "renewals/s", before: client.acquire, repeat: client.renew, after: client.release},
	{name: "queue", counts: "turns at one lease/s", clients: []int{8, 64}, shared: true, before: nothing, repeat: thenRelease(client.queue), after: nothing},
}

func nothing(client, context.Context, string) error { return nil }

func thenRelease(get step) step {
	return func(c client, ctx context.Context, name string) error {
		if err := get(c, ctx, name); err != nil {
			return err
		}
		return c.release(ctx, name)
	}
}

const (
	settle     = time.Second      // how long the load runs before a measurement begins
	runTimeout = 30 * time.Second // time allowed for a run's setup and cleanup
)

// run runs a workload with count clients, and returns their total rate in operations per second. It
// stops at the first step that fails.
func run(ctx context.Context, p peer, servers []string, w work, count int, measured time.Duration) (rate float64, err error) {
	ctx, cancel := context.WithTimeout(ctx, settle+measured+runTimeout)
	defer cancel()
	clients, err := p.connect(ctx, servers, count)
	if err != nil {
		return 0, err
	}
	// Use a new name, because an earlier run that failed may have left leases behind.
	lease := fmt.Sprintf("%s-%d", w.name, time.Now().UnixNano())
	all := func(do step) error {
		g, ctx := errgroup.WithContext(ctx)
		for i, c := range clients {
			name := lease
			if !w.shared {
				name += fmt.Sprint("-", i)
			}
			g.Go(func() error { return do(c, ctx, name) })
		}
		return g.Wait()
	}
	defer all(func(c client, _ context.Context, _ string) error { c.close(); return nil })

	if err := all(w.before); err != nil {
		return 0, err
	}
	var done atomic.Int64
	if err := all(w.between(time.Now().Add(settle), measured, &done)); err != nil {
		return 0, err
	}
	return float64(done.Load()) / measured.Seconds(), all(w.after)
}

// between returns a step that repeats the workload until the measured period ends. The step adds
// the operations that finish within that period to done.
func (w work) between(begin time.Time, measured time.Duration, done *atomic.Int64) step {
	end := begin.Add(measured)
	return func(c client, ctx context.Context, name string) error {
		for time.Now().Before(end) {
			if err := w.repeat(c, ctx, name); err != nil {
				return err
			}
			if now := time.Now(); !now.Before(begin) && now.Before(end) {
				done.Add(1)
			}
		}
		return nil
	}
}
