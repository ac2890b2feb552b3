package main

// The benchmarks in this file count the leases that healthy holders lose. Each holder is a separate
// Go client with its own connections, like a separate program. Run them with -benchtime 1x.

import (
	"bufio"
	"context"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	api "leasehold/client"
)

var (
	holders    = flag.Int("holders", 1000, "number of holders, each with its own client and one lease")
	onlyLeader = flag.Bool("only-leader", false, "give the holders only the address of the leader")
	flooders   = flag.Int("flooders", 4000, "number of connections that flood the leader")
)

const (
	// fleetStart is the time within which the holders start.
	fleetStart = 2 * time.Second
	// observed is how long a fault or a flood lasts. A lease that is not renewed is lost by then.
	observed = api.DefaultTTL + time.Second
)

// BenchmarkFleet starts the holders, and then crashes or freezes the leader.
func BenchmarkFleet(b *testing.B) {
	for _, f := range faults {
		b.Run(f.name, func(b *testing.B) {
			c := startLeasehold(b)
			leader := c.leader()
			leases := c.startFleet()
			sleep(c.ctx, api.DefaultTTL/3)
			c.check(f.inject(c.cluster, leader))
			sleep(c.ctx, observed)
			reportLost(b, leases)
		})
	}
}

// BenchmarkOverload floods the leader while the holders renew their leases. Each flooding connection
// sends its next request as soon as it has a response, and ignores Retry-After.
func BenchmarkOverload(b *testing.B) {
	var serial atomic.Int64
	floods := []struct {
		name    string
		request func() string
	}{
		{"acquires", func() string {
			body := fmt.Sprintf(`{"name":"flood/%d","holder":"h","ttl_ms":1000}`, serial.Add(1))
			return fmt.Sprintf("POST /v1/acquire HTTP/1.1\r\nHost: localhost\r\nContent-Length: %d\r\n\r\n%s", len(body), body)
		}},
		{"lists", func() string { return "GET /v1/leases?limit=1000 HTTP/1.1\r\nHost: localhost\r\n\r\n" }},
	}
	for _, flood := range floods {
		b.Run(flood.name, func(b *testing.B) {
			c := startLeasehold(b)
			leader := c.leader()
			term := c.status(leader).Term
			leases := c.startFleet()
			served, refused := c.flood(leader, flood.request)
			reportLost(b, leases)
			b.ReportMetric(served, "served/s")
			b.ReportMetric(refused, "refused/s")
			b.ReportMetric(float64(c.status(leader).Term-term), "elections")
		})
	}
}

// startFleet returns when every holder has its lease.
func (c benchCluster) startFleet() []*api.Lease {
	servers := c.ports.addresses(forClients)
	if *onlyLeader {
		servers = []string{c.ports.address(c.leader(), forClients)}
	}
	config, err := c.peer.(withFlags).config(servers...)
	c.check(err)
	leases := make([]*api.Lease, *holders)
	var g errgroup.Group
	for i := range leases {
		holder, err := api.New(config)
		c.check(err)
		c.b.Cleanup(func() { go holder.Close() }) // The nodes stop too, so a release would only time out.
		g.Go(func() (err error) {
			sleep(c.ctx, fleetStart*time.Duration(i)/time.Duration(len(leases)))
			leases[i], err = holder.Acquire(c.ctx, fmt.Sprint("jobs/", i), api.AcquireOptions{})
			return err
		})
	}
	c.check(g.Wait())
	return leases
}

// flood sends requests to a node, and returns how many per second were served and refused. It
// writes the requests by hand, because net/http's client would take most of the processor.
func (c benchCluster) flood(node int, request func() string) (served, refused float64) {
	ctx, cancel := context.WithTimeout(c.ctx, observed)
	defer cancel()
	var ok, unavailable atomic.Int64
	send := func() error {
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", c.ports.address(node, forClients))
		if err != nil {
			return err
		}
		context.AfterFunc(ctx, func() { conn.Close() })
		for in := bufio.NewReader(conn); ; {
			if _, err := io.WriteString(conn, request()); err != nil {
				return err
			}
			response, err := http.ReadResponse(in, nil)
			if err != nil {
				return err
			}
			if _, err := io.Copy(io.Discard, response.Body); err != nil {
				return err
			}
			switch response.StatusCode {
			case http.StatusOK:
				ok.Add(1)
			case http.StatusServiceUnavailable:
				unavailable.Add(1)
			}
		}
	}
	var g errgroup.Group
	for range *flooders {
		g.Go(func() error {
			if err := send(); ctx.Err() == nil {
				return err
			}
			return nil
		})
	}
	c.check(g.Wait())
	return float64(ok.Load()) / observed.Seconds(), float64(unavailable.Load()) / observed.Seconds()
}

func reportLost(b *testing.B, leases []*api.Lease) {
	lost := slices.DeleteFunc(leases, func(l *api.Lease) bool { return l.Err() == nil })
	b.ReportMetric(float64(len(lost)), "leases-lost")
	b.ReportMetric(0, "ns/op")
}
