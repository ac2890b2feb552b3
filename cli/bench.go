package cli

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	urfave "github.com/urfave/cli/v2"

	"leasehold/bench"
	"leasehold/client"
)

type benchFlags struct {
	*access
	clients  int
	programs int
	duration millis
	warmup   time.Duration
	ttl      millis
	work     string
	hold     time.Duration
	every    millis
}

func (p *program) benchCommand() *urfave.Command {
	f := &benchFlags{access: newAccess(), duration: 5000, ttl: 60_000, every: 50}
	return &urfave.Command{
		Name:      "bench",
		Usage:     "measure the throughput and latency of a cluster",
		UsageText: "leasehold bench [--clients N] [--programs N] [--duration DURATION] [--work cycle|renew|queue|poll] [FLAG…]",
		Description: `By default, each client has its own connection to the leader. With --programs N, the clients
are goroutines that share N instances of the Go library. Each instance combines the requests
of its goroutines into batches.

--work selects what one operation is:
  cycle  acquire and release the client's own lease
  renew  renew the client's own lease, which it acquired in advance
  queue  wait in the queue of one shared lease, hold the lease, and release it
  poll   like queue, but retry until the lease is free instead of waiting in the queue

The benchmark is a closed loop: a client starts an operation when its previous operation has
ended. A slow server therefore gets fewer requests, and the latencies apply to this number
of clients, not to a fixed request rate.

A failed operation is retried until it succeeds, and its latency counts from the first
attempt, so a failover shows up in "max". Percentiles are accurate to 1%, and "max" is
exact.`,
		Flags: append([]urfave.Flag{
			&urfave.IntFlag{Name: "clients", Value: 16, Destination: &f.clients, Usage: "run `N` clients concurrently"},
			&urfave.IntFlag{Name: "programs", Destination: &f.programs, Usage: "make the clients share `N` instances of the Go library; with 0, each client has its own plain connection"},
			&urfave.GenericFlag{Name: "duration", Value: &f.duration, Usage: "measure for `DURATION`"},
			&urfave.DurationFlag{Name: "warmup", Value: time.Second, Destination: &f.warmup, Usage: "run for `DURATION` before measuring"},
			&urfave.StringFlag{Name: "work", Value: bench.WorkCycle, Destination: &f.work, Usage: "the `KIND` of operation: " + strings.Join(bench.Works, ", ")},
			&urfave.DurationFlag{Name: "hold", Destination: &f.hold, Usage: "hold the lease for `DURATION` in each operation (queue and poll only)"},
			&urfave.GenericFlag{Name: "poll-every", Value: &f.every, Usage: "pause for `DURATION`, plus or minus 50%, between attempts (poll only)"},
			&urfave.GenericFlag{Name: "ttl", Value: &f.ttl, Usage: "use a TTL of `DURATION` for the leases"},
		}, f.flags()...),
		Action: func(c *urfave.Context) error { return p.bench(c, f) },
	}
}

func (p *program) bench(c *urfave.Context, f *benchFlags) error {
	if err := noArguments(c); err != nil {
		return err
	}
	switch {
	case f.clients <= 0 || f.clients > 100_000:
		return usagef(c, "invalid --clients %d: must be from 1 to 100000", f.clients)
	case f.programs < 0 || f.programs > f.clients:
		return usagef(c, "invalid --programs %d: must be from 0 to the number of clients (%d)", f.programs, f.clients)
	case f.warmup < 0:
		return usagef(c, "invalid --warmup %v: must not be negative", f.warmup)
	case f.hold < 0:
		return usagef(c, "invalid --hold %v: must not be negative", f.hold)
	case !slices.Contains(bench.Works, f.work):
		return usagef(c, "invalid --work %q: must be one of %s", f.work, strings.Join(bench.Works, ", "))
	}
	cfg, err := p.config(c, f.access)
	if err != nil {
		return err
	}
	cl, err := client.NewAPI(cfg)
	if err != nil {
		return asUsageError(c, err)
	}
	defer cl.Close()
	programs := make([]*client.API, f.programs)
	for i := range programs {
		if programs[i], err = client.NewAPI(cfg); err != nil {
			return asUsageError(c, err)
		}
		defer programs[i].Close()
	}
	result, err := bench.Run(c.Context, bench.Config{
		Clients: f.clients, Duration: f.duration.duration(), Warmup: f.warmup, TTL: f.ttl.duration(),
		Work: f.work, Hold: f.hold, PollEvery: f.every.duration(), Key: cfg.Key, TLS: cfg.TLS, Programs: programs,
	}, cl, p.stderr)
	if result == nil {
		return err
	}
	// Print the partial result even after a signal or an error.
	print := p.printBench
	if f.json {
		print = func(r *bench.Result) error { return p.printJSON(r) }
	}
	if err := errors.Join(err, print(result)); err != nil {
		return err
	}
	if result.Operations == 0 {
		return errors.New("no operation succeeded during the measurement")
	}
	return nil
}

func (p *program) printBench(r *bench.Result) error {
	t := newTable(p.stdout)
	t.row("work", r.Work)
	t.row("clients", number(r.Clients))
	t.row("leader", r.Leader)
	t.row("measured", millis(r.DurationMillis).String())
	t.row("operations", number(r.Operations))
	t.row("ops/s", fmt.Sprintf("%.0f", r.PerSecond))
	for _, l := range []struct {
		name  string
		value float64
	}{{"p50", r.P50}, {"p99", r.P99}, {"p99.9", r.P999}, {"max", r.Max}} {
		t.row(l.name, fmt.Sprintf("%.3f ms", l.value))
	}
	if h := r.Handovers; h != nil {
		t.row("requests", fmt.Sprintf("%.1f for each turn", h.Requests))
		t.row("handover", fmt.Sprintf("p50 %.1f ms, p99 %.1f ms, from a release to the next grant", h.P50, h.P99))
		t.row("turns of a client", fmt.Sprintf("%d to %d", h.Fewest, h.Most))
		if h.InQueue > 0 {
			t.row("out of turn", fmt.Sprintf("%d of the last %d grants", h.OutOfTurn, h.InQueue))
		}
	}
	errs := "none"
	if len(r.Errors) > 0 {
		var counts []string
		for _, code := range slices.Sorted(maps.Keys(r.Errors)) {
			counts = append(counts, fmt.Sprintf("%s %d", code, r.Errors[code]))
		}
		errs = strings.Join(counts, ", ")
	}
	t.row("errors", errs)
	if r.Unfinished > 0 {
		t.row("unfinished", number(r.Unfinished))
	}
	if r.Programs > 0 {
		t.row("programs", number(r.Programs))
	}
	return t.flush()
}
