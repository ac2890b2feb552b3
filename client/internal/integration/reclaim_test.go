package integration

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/client"
	"leasehold/cluster/clustertest"
	"leasehold/httpapi/wire"
)

// acquireProxy passes acquires to a function of the test, and all other requests to the cluster.
type acquireProxy struct {
	next    http.RoundTripper
	acquire func(body string, forward func() (*http.Response, error)) (*http.Response, error)
}

func (p acquireProxy) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.URL.Path != "/v1/acquire" {
		return p.next.RoundTrip(r)
	}
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return nil, err
	}
	return p.acquire(string(body), func() (*http.Response, error) {
		again := r.Clone(context.WithoutCancel(r.Context()))
		again.Body = io.NopCloser(bytes.NewReader(body))
		return p.next.RoundTrip(again)
	})
}

// behindProxy returns a client of the holder "a" whose requests pass through the proxy.
func behindProxy(t *testing.T, c *clustertest.Cluster, proxy acquireProxy) *client.Client {
	t.Helper()
	network := c.Net.Host("a:1")
	transport := &http.Transport{DialContext: func(ctx context.Context, _, address string) (net.Conn, error) { return network.Dial(ctx, address) }}
	t.Cleanup(transport.CloseIdleConnections)
	proxy.next = transport
	a, err := client.New(client.Config{
		Servers: []string{clustertest.AddressOf(c.Leader().ID())}, Holder: "a", HTTPClient: &http.Client{Transport: proxy},
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = a.Close() })
	return a
}

// leaveGrant acquires x for a holder that does not renew it.
func leaveGrant(t *testing.T, api *client.API, holder string) wire.Grant {
	t.Helper()
	g, err := api.Acquire(t.Context(), wire.AcquireRequest{Name: "x", Holder: holder, TTLMillis: 60_000})
	if err != nil {
		t.Fatal(err)
	}
	return g
}

func TestClient_Reclaim_DelayedRequestDoesNotEndALaterGrant(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, api := newCluster(t)
		leaveGrant(t, api, "a")
		var mu sync.Mutex // guards delayed
		var delayed func() (*http.Response, error)
		first := behindProxy(t, c, acquireProxy{acquire: func(body string, forward func() (*http.Response, error)) (*http.Response, error) {
			if !strings.Contains(body, `"reclaim":true`) {
				return forward()
			}
			mu.Lock()
			defer mu.Unlock()
			delayed = forward
			return nil, io.ErrUnexpectedEOF
		}})
		if _, err := first.Acquire(t.Context(), "x", client.AcquireOptions{Reclaim: true}); !errors.Is(err, client.ErrUnknown) {
			t.Fatalf("the first process got %v, want ErrUnknown", err)
		}
		_ = first.Close()
		l, err := holder(t, c, "a").Acquire(t.Context(), "x", client.AcquireOptions{Reclaim: true})
		if err != nil {
			t.Fatal(err)
		}
		resp, err := delayed()
		if err != nil {
			t.Fatal(err)
		}
		resp.Body.Close()
		if err := l.Release(); err != nil || resp.StatusCode != http.StatusConflict {
			t.Errorf("the late copy got %d and the successor's release %v, want 409 and no error", resp.StatusCode, err)
		}
	})
}

func TestClient_Reclaim_FailsIfTheLeaderRejectsTheToken(t *testing.T) {
	for _, wait := range []time.Duration{0, time.Second} {
		synctest.Test(t, func(t *testing.T) {
			c, api := newCluster(t)
			leaveGrant(t, api, "a")
			rejected := 0
			a := behindProxy(t, c, acquireProxy{acquire: func(body string, forward func() (*http.Response, error)) (*http.Response, error) {
				if !strings.Contains(body, "reclaim_token") {
					return forward()
				}
				rejected++
				problem := `{"code":"invalid_argument","field":"reclaim_token","detail":"reclaim_token is not a field"}`
				return &http.Response{StatusCode: http.StatusBadRequest, Body: io.NopCloser(strings.NewReader(problem))}, nil
			}})
			_, err := a.Acquire(t.Context(), "x", client.AcquireOptions{Reclaim: true, Wait: wait})
			if err == nil || !strings.Contains(err.Error(), "reclaim_token is not a field") || rejected != 1 {
				t.Errorf("with a wait of %v, Acquire returned %v after %d rejections, want the first rejection", wait, err, rejected)
			}
		})
	}
}

func TestClient_Reclaim_WaitsForAnotherHolder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, api := newCluster(t)
		leaveGrant(t, api, "b")
		a := holder(t, c, "a")
		for wait, want := range map[time.Duration]error{0: client.ErrHeld, time.Second: client.ErrWaitTimeout} {
			if _, err := a.Acquire(t.Context(), "x", client.AcquireOptions{Reclaim: true, Wait: wait}); !errors.Is(err, want) {
				t.Errorf("with a wait of %v, Acquire returned %v, want %v", wait, err, want)
			}
		}
		if _, err := a.Acquire(t.Context(), "x", client.AcquireOptions{Reclaim: true, Wait: client.Forever}); err != nil {
			t.Error(err)
		}
	})
}

// A client reclaims its own lease with a shorter TTL, and is cut off before the response. The
// older lease must be lost by the time the new grant expires.
func TestClient_Reclaim_OwnLeaseCountsByTheNewTTL(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := newCluster(t)
		a := behindProxy(t, c, acquireProxy{acquire: func(body string, forward func() (*http.Response, error)) (*http.Response, error) {
			resp, err := forward()
			if err == nil && strings.Contains(body, `"reclaim":true`) {
				resp.Body.Close()
				c.Net.Crash("a:1")
				return nil, io.ErrUnexpectedEOF
			}
			return resp, err
		}})
		older, err := a.Acquire(t.Context(), "x", client.AcquireOptions{TTL: time.Hour})
		if err != nil {
			t.Fatal(err)
		}
		go func() { _, _ = a.Acquire(t.Context(), "x", client.AcquireOptions{Reclaim: true, TTL: time.Second}) }()
		_, err = holder(t, c, "b").Acquire(t.Context(), "x", client.AcquireOptions{Wait: time.Minute})
		if err != nil || older.State() != client.Lost {
			t.Errorf("the next holder got %v while the older lease is %v, want a grant and lost", err, older.State())
		}
	})
}

// A reclaim with a wait is repeated after a failover. The client must not begin the repetition with an
// acquire without a wait, because that would take the request out of the queue.
func TestAPI_Reclaim_RepeatedRequestKeepsItsPosition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, api := newCluster(t)
		held := leaveGrant(t, api, "h")
		first := wire.AcquireRequest{Name: "x", Holder: "a", TTLMillis: 60_000, WaitMillis: 30_000, RequestID: "1", Reclaim: true}
		second := wire.AcquireRequest{Name: "x", Holder: "b", TTLMillis: 60_000, WaitMillis: 30_000}
		var calls sync.WaitGroup
		defer calls.Wait()
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		interrupted, interrupt := context.WithCancel(ctx)
		defer interrupt()
		calls.Go(func() { _, _ = api.Acquire(interrupted, first) })
		time.Sleep(time.Second)
		calls.Go(func() { _, _ = api.Acquire(ctx, second) })
		time.Sleep(time.Second)

		// The first call must end before it reaches the next leader. A disconnect from that leader
		// would give up the queue position.
		leader := c.Leader().ID()
		c.Net.Crash(clustertest.AddressOf(leader))
		interrupt()
		c.Crash(leader)
		calls.Go(func() { _, _ = api.Acquire(ctx, first) })
		time.Sleep(10 * time.Second)
		if _, err := api.Release(ctx, wire.ReleaseRequest{Name: "x", Holder: "h", Token: held.Token}); err != nil {
			t.Fatal(err)
		}
		if l, err := api.Lease(ctx, "x", client.Linearizable); err != nil || l.Holder != "a" {
			t.Errorf("the lease went to %q (%v), want the first waiter", l.Holder, err)
		}
	})
}
