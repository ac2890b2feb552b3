package integration

import (
	"context"
	"net"
	"net/http"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/client"
	"leasehold/cluster/clustertest"
)

// What was set last stays, although a try of an earlier change was held up and arrives
// later.
func TestLease_SetValueAndRefresh_LateTryUndoesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, api := newCluster(t)
		a := holder(t, c, "a")
		l, err := a.Acquire(t.Context(), "x", client.AcquireOptions{TTL: time.Minute, Value: "0"})
		if err != nil {
			t.Fatal(err)
		}
		leader := clustertest.AddressOf(c.Leader().ID())
		heldUp := func(change func() error) {
			t.Helper()
			c.Net.Delay("a:1", leader, 8*time.Second)
			time.AfterFunc(100*time.Millisecond, func() { c.Net.Delay("a:1", leader, 0) })
			begun := time.Now()
			if err := change(); err != nil || time.Since(begun) < time.Second {
				t.Errorf("inconclusive: %v after %v", err, time.Since(begun))
			}
		}
		heldUp(func() error { return l.SetValue(t.Context(), "old") })
		if err := l.SetValue(t.Context(), "new"); err != nil {
			t.Error(err)
		}
		heldUp(func() error { return l.Refresh(t.Context(), 2*time.Second) })
		if err := l.Refresh(t.Context(), 30*time.Second); err != nil {
			t.Error(err)
		}
		time.Sleep(20 * time.Second) // they have arrived
		seen, err := api.Lease(t.Context(), "x", client.Linearizable)
		if err != nil || seen.Value != "new" || l.Value() != "new" || seen.TTLMillis != 30_000 || l.TTL() != 30*time.Second {
			t.Errorf("the lease has %q and %d ms, for its holder %q and %v; %v", seen.Value, seen.TTLMillis, l.Value(), l.TTL(), err)
		}
		_ = l.Release()
	})
}

// The same if a proxy holds the try up. Its own connection stays, so the server cannot see
// that the client has given up.
func TestLease_SetValue_LateTryThroughAProxy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, api := newCluster(t)
		network := c.Net.Host("a:1")
		transport := &http.Transport{DialContext: func(ctx context.Context, _, address string) (net.Conn, error) { return network.Dial(ctx, address) }}
		defer transport.CloseIdleConnections()
		proxy := &slowProxy{RoundTripper: transport}
		a, err := client.New(client.Config{Servers: []string{clustertest.AddressOf(c.Leader().ID())}, HTTPClient: &http.Client{Transport: proxy}})
		if err != nil {
			t.Fatal(err)
		}
		defer a.Close()
		l, err := a.Acquire(t.Context(), "x", client.AcquireOptions{TTL: time.Hour})
		if err != nil {
			t.Fatal(err)
		}
		for _, value := range []string{"old", "new"} {
			if err := l.SetValue(t.Context(), value); err != nil {
				t.Error(err)
			}
		}
		if proxy.late.Load() {
			t.Error("inconclusive: the first try has arrived already")
		}
		time.Sleep(10 * time.Second)
		if seen, err := api.Lease(t.Context(), "x", client.Linearizable); err != nil || seen.Value != "new" || !proxy.late.Load() {
			t.Errorf("the lease has %q, %v; the first try has arrived: %v", seen.Value, err, proxy.late.Load())
		}
	})
}

// slowProxy passes the first renewal on after 8 s, and everything else at once.
type slowProxy struct {
	http.RoundTripper
	heldUp, late atomic.Bool // the first renewal has come, and has gone on
}

func (p *slowProxy) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.URL.Path != "/v1/renew" || p.heldUp.Swap(true) {
		return p.RoundTripper.RoundTrip(r)
	}
	again := r.Clone(context.WithoutCancel(r.Context()))
	time.AfterFunc(8*time.Second, func() {
		if resp, err := p.RoundTripper.RoundTrip(again); err == nil {
			resp.Body.Close()
			p.late.Store(true)
		}
	})
	<-r.Context().Done()
	return nil, r.Context().Err()
}

// While nobody knows whether a shorter TTL has taken effect, the lease counts by it.
func TestLease_Refresh_UnknownOutcome(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := newCluster(t)
		a := holder(t, c, "a")
		l, err := a.Acquire(t.Context(), "x", client.AcquireOptions{TTL: time.Minute})
		if err != nil {
			t.Fatal(err)
		}
		for _, id := range []string{"n1", "n2", "n3"} { // they hear, and cannot answer
			c.Net.Cut(clustertest.AddressOf(id), "a:1")
		}
		go func() { _ = l.Refresh(t.Context(), 2*time.Second) }()
		b, err := holder(t, c, "b").Acquire(t.Context(), "x", client.AcquireOptions{Wait: 30 * time.Second})
		if err != nil || l.State() != client.Lost {
			t.Errorf("b: %v, and for a it is %v until %v", err, l.State(), time.Until(l.Deadline()))
		}
		c.Net.HealAll()
		_ = b.Release()
		time.Sleep(15 * time.Second)
	})
}
