package integration

import (
	"context"
	"errors"
	"net"
	"net/http"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/client"
	"leasehold/cluster/clustertest"
)

// counting counts what a client asks.
type counting struct {
	http.RoundTripper
	status, acquire atomic.Int64
}

func (c *counting) RoundTrip(r *http.Request) (*http.Response, error) {
	switch r.URL.Path {
	case "/v1/status":
		c.status.Add(1)
	case "/v1/acquire":
		c.acquire.Add(1)
	}
	return c.RoundTripper.RoundTrip(r)
}

// A wait is one request: the timeout of the HTTP client does not cut it off, which would
// cost the place in the queue, and the servers are not asked again and again who leads.
func TestClient_Acquire_Wait_IsOneRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := newCluster(t)
		network := c.Net.Host("a:1")
		transport := &http.Transport{DialContext: func(ctx context.Context, _, address string) (net.Conn, error) { return network.Dial(ctx, address) }}
		defer transport.CloseIdleConnections()
		counts := &counting{RoundTripper: transport}
		a, err := client.New(client.Config{
			Servers:    []string{clustertest.AddressOf("n1"), clustertest.AddressOf("n2"), clustertest.AddressOf("n3")},
			HTTPClient: &http.Client{Transport: counts, Timeout: 5 * time.Second},
		})
		if err != nil {
			t.Fatal(err)
		}
		defer a.Close()
		held, err := holder(t, c, "h").Acquire(t.Context(), "x", client.AcquireOptions{})
		if err != nil {
			t.Fatal(err)
		}
		time.AfterFunc(30*time.Second, func() { _ = held.Release() })
		l, err := a.Acquire(t.Context(), "x", client.AcquireOptions{Wait: time.Minute})
		if err != nil {
			t.Fatal(err)
		}
		if n := counts.acquire.Load(); n > 2 { // the first may have been redirected
			t.Errorf("it asked %d times", n)
		}
		if n := counts.status.Load(); n > 6 {
			t.Errorf("it asked %d times who leads", n)
		}
		_ = l.Release()
	})
}

// A wait that is over before there is a new leader is over, and not a refusal at once.
func TestClient_Acquire_Wait_ShorterThanAFailover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := newCluster(t)
		held, err := holder(t, c, "h").Acquire(t.Context(), "x", client.AcquireOptions{TTL: time.Minute})
		if err != nil {
			t.Fatal(err)
		}
		leader := c.Leader().ID()
		c.Crash(leader)
		if _, err := holder(t, c, "a").Acquire(t.Context(), "x", client.AcquireOptions{Wait: 300 * time.Millisecond}); !errors.Is(err, client.ErrWaitTimeout) {
			t.Errorf("got %v", err)
		}
		c.Start(leader)
		_ = held.Release()
	})
}

// A request that stalls in the network until its client was refused elsewhere, and has hung
// up, is granted nothing when it arrives.
func TestClient_Acquire_Refused_LateTryIsGrantedNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, api := newCluster(t)
		a := holder(t, c, "a")
		warm, err := a.Acquire(t.Context(), "warm", client.AcquireOptions{}) // it knows the leader
		if err != nil {
			t.Fatal(err)
		}
		_ = warm.Release()
		held, err := holder(t, c, "b").Acquire(t.Context(), "x", client.AcquireOptions{TTL: time.Minute})
		if err != nil {
			t.Fatal(err)
		}
		leader := clustertest.AddressOf(c.Leader().ID())
		c.Net.Delay("a:1", leader, 8*time.Second)
		time.AfterFunc(100*time.Millisecond, func() { c.Net.Delay("a:1", leader, 0) })
		if _, err := a.Acquire(t.Context(), "x", client.AcquireOptions{TTL: time.Hour}); !errors.Is(err, client.ErrHeld) {
			t.Fatalf("got %v", err)
		}
		_ = held.Release()
		time.Sleep(10 * time.Second)
		if l, err := api.Lease(t.Context(), "x", client.Linearizable); err != nil || l.State != "free" {
			t.Errorf("the lease is %s by %q, %v", l.State, l.Holder, err)
		}
	})
}
