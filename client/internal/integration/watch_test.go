package integration

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/client"
	"leasehold/cluster"
	"leasehold/cluster/clustertest"
	"leasehold/httpapi"
	"leasehold/httpapi/wire"
	"leasehold/lease"
)

// eventSummary contains the fields of an event that the test compares.
type eventSummary struct {
	Index, Token uint64
	Kind, Why    string
	More         bool
}

// replayLog applies the node's log to an empty table, up to the index upto, and returns the events.
func replayLog(t *testing.T, n *cluster.Node, upto uint64) (all []eventSummary) {
	t.Helper()
	page, err := n.Log(1, 1<<30)
	if err != nil || page.First != 1 {
		t.Fatalf("the log begins at %d (error %v), want 1", page.First, err)
	}
	table := new(lease.Table)
	for _, e := range page.Entries {
		if e.Command == nil || e.Index > upto {
			continue
		}
		events := table.Apply(lease.Entry{Index: e.Index, Term: e.Term, At: e.At}, e.Command).Events
		for i, ev := range events {
			all = append(all, eventSummary{ev.Index, ev.Token, string(ev.Kind), ev.Why(), i < len(events)-1})
		}
	}
	return all
}

// A watch from the start of the log receives every event exactly once and in order, although each node
// in turn crashes and restarts.
func TestAPI_Watch_SeesEveryEventDuringARollingRestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{Serve: func(n *cluster.Node) http.Handler {
			cfg := httpapi.DefaultConfig()
			cfg.Backend = n
			s, err := httpapi.New(cfg)
			if err != nil {
				t.Error(err)
			}
			return s
		}})
		c.Leader()
		network := c.Net.Host("client:1")
		transport := &http.Transport{
			DialContext: func(ctx context.Context, _, address string) (net.Conn, error) { return network.Dial(ctx, address) },
		}
		defer transport.CloseIdleConnections()
		cl, err := client.NewAPI(client.Config{
			Servers:    []string{clustertest.AddressOf("n1"), clustertest.AddressOf("n2"), clustertest.AddressOf("n3")},
			HTTPClient: &http.Client{Transport: transport},
		})
		if err != nil {
			t.Fatal(err)
		}

		var moves int
		var seen []wire.Event
		watchCtx, stop := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() {
			options := client.WatchOptions{Since: new(uint64(0)), Moved: func(string, error) { moves++ }}
			for ev, err := range cl.Watch(watchCtx, options) {
				if err != nil {
					if !errors.Is(err, context.Canceled) {
						t.Errorf("the watch ended: %v", err)
					}
					return
				}
				seen = append(seen, ev)
			}
		})
		writing, stopWriting := context.WithCancel(t.Context())
		for i := range 4 {
			running.Go(func() { generateLoad(writing, cl, i) })
		}
		for _, id := range []string{"n1", "n2", "n3"} {
			time.Sleep(2 * time.Second)
			c.Crash(id)
			time.Sleep(2 * time.Second)
			c.Start(id)
			c.Leader()
		}
		time.Sleep(2 * time.Second)
		stopWriting()
		time.Sleep(time.Second) // the requests in flight finish
		leader := c.Leader()
		upto := leader.Applied().Index
		time.Sleep(time.Second) // their events reach the watch
		stop()
		running.Wait()

		want := replayLog(t, leader, upto)
		var got []eventSummary
		for _, ev := range seen {
			if ev.Index <= upto {
				got = append(got, eventSummary{ev.Index, ev.Token, ev.Kind, ev.Why, ev.More})
			}
		}
		for i := range max(len(got), len(want)) {
			if i >= len(got) || i >= len(want) || got[i] != want[i] {
				t.Fatalf("event %d of %d differs from the log's %d: %+v, want %+v", i, len(got), len(want),
					got[min(i, len(got)):min(i+1, len(got))], want[min(i, len(want)):min(i+1, len(want))])
			}
		}
		kinds := make(map[string]int)
		for _, ev := range got {
			kinds[ev.Kind]++
		}
		// The run must have included a change of server, a new leader and an entry with several events.
		if moves == 0 || kinds["leader"] < 2 || kinds["granted"] < 50 || !slices.ContainsFunc(got, func(h eventSummary) bool { return h.More }) {
			t.Errorf("inconclusive: the watch moved %d times and saw the events %v", moves, kinds)
		}
	})
}

// generateLoad acquires two contended leases until ctx ends. It releases most grants, and lets the
// others expire.
func generateLoad(ctx context.Context, c *client.API, n int) {
	for i := 0; ctx.Err() == nil; i++ {
		g, err := c.Acquire(ctx, wire.AcquireRequest{
			Name: fmt.Sprintf("jobs/%d", i%2), Holder: fmt.Sprintf("h%d", n), TTLMillis: 500, WaitMillis: 1000,
		})
		if err == nil && i%4 != 0 {
			_, _ = c.Release(ctx, wire.ReleaseRequest{Name: g.Name, Holder: g.Holder, Token: g.Token})
		}
	}
}
