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

// A target is the cluster that a run measures.
type target struct {
	peer    peer
	server  string                             // the address to which all clients connect
	cpuTime func() (nodes, load time.Duration) // the processor time that has been used so far
}

// runOnLeader runs a workload with clients that connect to the leader. The clients of leasehold
// always end up there, while a follower of etcd or ZooKeeper would have to forward their writes.
func (c *cluster) runOnLeader(ctx context.Context, w work, count int, measured time.Duration) (measurement, error) {
	leader, err := c.await(ctx, anyLeader)
	if err != nil {
		return measurement{}, err
	}
	return target{c.peer, c.ports.address(leader, forClients), c.cpuTime}.run(ctx, w, count, measured)
}

// run runs a workload with count clients, and measures their total rate and its cost. It stops at
// the first step that fails.
func (t target) run(ctx context.Context, w work, count int, measured time.Duration) (measurement, error) {
	ctx, cancel := context.WithTimeout(ctx, settle+measured+runTimeout)
	defer cancel()
	clients, err := t.peer.connect(ctx, []string{t.server}, count)
	if err != nil {
		return measurement{}, err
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
		return measurement{}, err
	}
	var done atomic.Int64
	begin := time.Now().Add(settle)
	g, running := errgroup.WithContext(ctx)
	g.Go(func() error { return all(w.between(begin, measured, &done)) })
	sleep(running, time.Until(begin))
	nodesBefore, loadBefore := t.cpuTime()
	sleep(running, time.Until(begin.Add(measured)))
	nodes, load := t.cpuTime()
	if err := g.Wait(); err != nil {
		return measurement{}, err
	}
	operations := float64(done.Load())
	each := func(used time.Duration) float64 { return float64(used.Microseconds()) / max(operations, 1) }
	return measurement{operations / measured.Seconds(), each(nodes - nodesBefore), each(load - loadBefore)}, all(w.after)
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
