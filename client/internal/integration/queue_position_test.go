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

// countingTransport counts the status and acquire requests of a client.
type countingTransport struct {
	http.RoundTripper
	status, acquire atomic.Int64
}

func (c *countingTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	switch r.URL.Path {
	case "/v1/status":
		c.status.Add(1)
	case "/v1/acquire":
		c.acquire.Add(1)
	}
	return c.RoundTripper.RoundTrip(r)
}

// A wait uses a single request. The timeout of the http.Client must not end that request, because the
// waiter would lose its position in the queue. The client also does not keep sending leader queries.
func TestClient_Acquire_Wait_IsOneRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := newCluster(t)
		network := c.Net.Host("a:1")
		transport := &http.Transport{DialContext: func(ctx context.Context, _, address string) (net.Conn, error) { return network.Dial(ctx, address) }}
		defer transport.CloseIdleConnections()
		counts := &countingTransport{RoundTripper: transport}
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
			t.Errorf("the client sent %d acquires, want at most 2", n)
		}
		if n := counts.status.Load(); n > 6 {
			t.Errorf("the client sent %d status requests, want at most 6", n)
		}
		_ = l.Release()
	})
}

// If the wait time ends before a new leader is elected, the error is still ErrWaitTimeout. It is not
// the ErrHeld that an acquire without a wait would get.
func TestClient_Acquire_WaitShorterThanAFailover_TimesOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := newCluster(t)
		held, err := holder(t, c, "h").Acquire(t.Context(), "x", client.AcquireOptions{TTL: time.Minute})
		if err != nil {
			t.Fatal(err)
		}
		leader := c.Leader().ID()
		c.Crash(leader)
		if _, err := holder(t, c, "a").Acquire(t.Context(), "x", client.AcquireOptions{Wait: 300 * time.Millisecond}); !errors.Is(err, client.ErrWaitTimeout) {
			t.Errorf("Acquire during a failover returned %v, want ErrWaitTimeout", err)
		}
		c.Start(leader)
		_ = held.Release()
	})
}

// The network delays one attempt until the client has been refused on a later attempt and has
// disconnected. When the delayed attempt arrives, it must not leave the lease held.
func TestClient_Acquire_Refused_DelayedAttemptLeavesNoGrant(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, api := newCluster(t)
		a := holder(t, c, "a")
		warm, err := a.Acquire(t.Context(), "warm", client.AcquireOptions{}) // the client learns who the leader is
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
			t.Fatalf("Acquire returned %v, want ErrHeld", err)
		}
		_ = held.Release()
		time.Sleep(10 * time.Second)
		if l, err := api.Lease(t.Context(), "x", client.Linearizable); err != nil || l.State != "free" {
			t.Errorf("the lease is %s with holder %q (error %v), want free", l.State, l.Holder, err)
		}
	})
}
