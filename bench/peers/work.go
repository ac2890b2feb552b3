package main

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
)

// A work is what clients do again and again.
type work struct {
	name    string
	counts  string // what its rate is, for the table
	clients []int  // how many, in one run after the other
	shared  bool   // all want the same lease, else each has its own
	before  step   // once
	repeat  step
	after   step // once
}

// A step is something that one client does with the lease of this name.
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
	settle     = time.Second      // before the time that is measured
	runTimeout = 30 * time.Second // for all else that a run does
)

// run returns how often so many clients of a peer did a work in a second. It ends with the first
// step that fails.
func run(ctx context.Context, p peer, servers []string, w work, count int, measured time.Duration) (rate float64, err error) {
	ctx, cancel := context.WithTimeout(ctx, settle+measured+runTimeout)
	defer cancel()
	clients, err := p.connect(ctx, servers, count)
	if err != nil {
		return 0, err
	}
	// Leases that a failed run has left must not be in the way of the next one.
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

// between repeats the work until the measured time is over, and counts what was done in it.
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
