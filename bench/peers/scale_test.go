package main

// The benchmarks in this file measure leasehold alone, on three processes of bin/leasehold. They
// cover expiry and large numbers of leases. docs/PERFORMANCE.md has the commands and the results.

import (
	"context"
	"flag"
	"fmt"
	"os"
	"slices"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	api "leasehold/client"
	"leasehold/httpapi/wire"
)

var (
	manyLeases = flag.Int("leases", 100_000, "number of leases in a large table; a single client holds a tenth of this number")
	withTLS    = flag.Bool("tls", false, "run the nodes with TLS; BenchmarkOverload does not support this")
	basePort   = flag.Int("port", 21700, "the benchmarks use the three ports after this `port`")
)

// BenchmarkIdleExpiry measures how late an idle cluster passes an expired lease to its waiter. The TTL
// is counted from the moment at which the holder sent its acquire, as the holder itself counts it.
func BenchmarkIdleExpiry(b *testing.B) {
	const shortTTL = time.Second
	c := startLeasehold(b)
	var late []float64
	for b.Loop() {
		name, sent := fmt.Sprint("jobs/", len(late)), time.Now()
		_, err := c.api.Acquire(c.ctx, wire.AcquireRequest{Name: name, Holder: "holder", TTLMillis: shortTTL.Milliseconds()})
		c.check(err)
		waiter := leaseholdClient{api: c.api, holder: "waiter"}
		c.check(waiter.queue(c.ctx, name))
		late = append(late, millis(time.Since(sent)-shortTTL))
	}
	report(b, "late", late)
}

// BenchmarkFailover measures the gap after a crash of the leader, with the method that the package
// comment describes.
func BenchmarkFailover(b *testing.B) {
	for _, fast := range []bool{true, false} {
		for _, leases := range []int{0, *manyLeases} {
			b.Run(fmt.Sprintf("fast=%t/leases=%d", fast, leases), func(b *testing.B) {
				c := startLeasehold(b, fmt.Sprint("--fast-failover=", fast))
				c.fill(leases, time.Hour)
				var gaps []float64
				for b.Loop() {
					gaps = append(gaps, millis(c.failLeader(faults[0])))
				}
				report(b, "gap", gaps)
			})
		}
	}
}

// BenchmarkMassExpiry measures how late the last lease expires if all leases have the same
// deadline, and how long the acquires of another client take in the meantime.
func BenchmarkMassExpiry(b *testing.B) {
	const sharedTTL = 20 * time.Second // must be longer than it takes to acquire the leases
	c := startLeasehold(b)
	other := leaseholdClient{api: c.api, holder: "other"}
	var late, acquires []float64
	for b.Loop() {
		c.fill(*manyLeases, sharedTTL)
		// A new leader restarts every TTL, which gives all leases the same deadline.
		deadline := time.Now().Add(sharedTTL)
		_, err := c.api.Transfer(c.ctx, "")
		c.check(err)
		leader := c.leader()
		if held := c.status(leader).Leases; held != *manyLeases {
			b.Fatalf("only %d of %d leases were left after the transfer; use fewer -leases", held, *manyLeases)
		}
		sleep(c.ctx, time.Until(deadline))
		for c.status(leader).Leases > 0 {
			sent := time.Now()
			c.check(other.acquire(c.ctx, "other"))
			acquires = append(acquires, millis(time.Since(sent)))
			c.check(other.release(c.ctx, "other"))
		}
		late = append(late, millis(time.Since(deadline)))
	}
	report(b, "last-late", late)
	report(b, "acquire", acquires)
}

// BenchmarkOneHolder measures how many log entries one Go client needs to renew many leases with the
// default TTL. It then crashes one leader and freezes the next, and counts the leases that are lost.
func BenchmarkOneHolder(b *testing.B) {
	c := startLeasehold(b)
	holder, err := api.New(api.Config{Servers: c.ports.addresses(forClients)})
	c.check(err)
	defer holder.Close()
	leases := make([]*api.Lease, *manyLeases/10)
	c.check(concurrently(len(leases), func(i int) (err error) {
		leases[i], err = holder.Acquire(c.ctx, fmt.Sprint("jobs/", i), api.AcquireOptions{})
		return err
	}))

	leader := c.leader()
	first := c.status(leader).LastIndex
	for b.Loop() {
		sleep(c.ctx, api.DefaultTTL)
	}
	b.ReportMetric(float64(c.status(leader).LastIndex-first)/b.Elapsed().Seconds(), "entries/s")

	for _, f := range faults {
		c.failLeader(f)
	}
	sleep(c.ctx, api.DefaultTTL) // a lease that is no longer renewed is lost by then
	reportLost(b, leases)
}

// withFlags is leasehold with additional flags for "leasehold serve".
type withFlags struct {
	leasehold
	flags []string
}

func (w withFlags) command(ports ports, node int, dir string) ([]string, error) {
	args, err := w.leasehold.command(ports, node, dir)
	return append(args, w.flags...), err
}

// A benchCluster is a cluster of leasehold whose methods fail the benchmark on any error.
type benchCluster struct {
	*cluster
	b   *testing.B
	api *api.API
}

// startLeasehold starts three nodes that end with the benchmark, and waits for a leader.
func startLeasehold(b *testing.B, flags ...string) benchCluster {
	const (
		program = "../../bin/leasehold"
		dataDir = "../../data" // the temporary directory is often in memory, where an fsync is free
	)
	if _, err := os.Stat(program); err != nil {
		b.Fatalf("%v; build the program with: make build", err)
	}
	if err := os.MkdirAll(dataDir, 0o777); err != nil {
		b.Fatal(err)
	}
	p := withFlags{leasehold{name: currentName, program: program}, flags}
	if *withTLS {
		p.certs = b.TempDir()
		if err := createCerts(program, p.certs); err != nil {
			b.Fatal(err)
		}
	}
	_, nodes := start(b.Context(), p, ports{base: *basePort, nodes: 3}, dataDir)
	b.Cleanup(nodes.stop)
	shared, err := p.newAPI(nodes.ports.addresses(forClients)...)
	c := benchCluster{nodes, b, shared}
	c.check(err)
	b.Cleanup(func() { shared.Close() })
	c.leader()
	return c
}

func (c benchCluster) check(err error) {
	c.b.Helper()
	if cause := context.Cause(c.ctx); cause != nil {
		err = cause // a node has exited, which explains any other error
	}
	if err != nil {
		c.b.Fatal(err)
	}
}

// leader waits until all nodes have caught up with one leader, and returns that leader.
func (c benchCluster) leader() int {
	leader, err := c.await(c.ctx, healthyLeader)
	c.check(err)
	return leader
}

func (c benchCluster) status(node int) wire.Status {
	s, err := c.api.Status(c.ctx, c.ports.address(node, forClients))
	c.check(err)
	return s
}

// failLeader injects a fault into the leader while one client is busy, and returns the gap.
func (c benchCluster) failLeader(f fault) time.Duration {
	gap, err := c.trial(c.ctx, f, c.leader(), 1)
	c.check(err)
	return gap
}

// fill acquires leases that nobody renews.
func (c benchCluster) fill(count int, ttl time.Duration) {
	c.check(concurrently(count, func(i int) error {
		_, err := c.api.Acquire(c.ctx, wire.AcquireRequest{Name: fmt.Sprint("jobs/", i), Holder: "holder", TTLMillis: ttl.Milliseconds()})
		return err
	}))
}

// concurrently calls do for 0 to count-1, in enough goroutines for the client to fill its batches.
func concurrently(count int, do func(i int) error) error {
	var g errgroup.Group
	g.SetLimit(512)
	for i := range count {
		g.Go(func() error { return do(i) })
	}
	return g.Wait()
}

func millis(d time.Duration) float64 { return d.Seconds() * 1000 }

// report reports the median and the range of some times in milliseconds. It suppresses the time per
// iteration, which consists mostly of waiting.
func report(b *testing.B, name string, times []float64) {
	if len(times) == 0 {
		b.Fatalf("no %s time was measured", name)
	}
	b.ReportMetric(median(times), "ms-"+name+"-median")
	b.ReportMetric(slices.Min(times), "ms-"+name+"-min")
	b.ReportMetric(slices.Max(times), "ms-"+name+"-max")
	b.ReportMetric(0, "ns/op")
}
