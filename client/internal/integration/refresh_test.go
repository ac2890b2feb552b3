package integration

import (
	"context"
	"net"
	"net/http"
	"net/http/httptrace"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/client"
	"leasehold/cluster/clustertest"
)

// The latest value and TTL stay in effect, even if a delayed attempt of an earlier change arrives
// afterwards.
func TestLease_SetValueAndRefresh_DelayedAttemptUndoesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, api := newCluster(t)
		a := holder(t, c, "a")
		l, err := a.Acquire(t.Context(), "x", client.AcquireOptions{TTL: time.Minute, Value: "0"})
		if err != nil {
			t.Fatal(err)
		}
		leader := clustertest.AddressOf(c.Leader().ID())
		delayFirstAttempt := func(change func(context.Context) error) {
			t.Helper()
			delay := sync.OnceFunc(func() {
				c.Net.Delay("a:1", leader, 8*time.Second)
				time.AfterFunc(100*time.Millisecond, func() { c.Net.Delay("a:1", leader, 0) })
			})
			// The attempt must have its connection first, or the delay may hit a dial instead of the request.
			ctx := httptrace.WithClientTrace(t.Context(), &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { delay() }})
			begun := time.Now()
			if err := change(ctx); err != nil || time.Since(begun) < time.Second {
				t.Errorf("inconclusive: the change returned %v after %v, want success after a delay of at least 1s", err, time.Since(begun))
			}
		}
		delayFirstAttempt(func(ctx context.Context) error { return l.SetValue(ctx, "old") })
		if err := l.SetValue(t.Context(), "new"); err != nil {
			t.Error(err)
		}
		delayFirstAttempt(func(ctx context.Context) error { return l.Refresh(ctx, 2*time.Second) })
		if err := l.Refresh(t.Context(), 30*time.Second); err != nil {
			t.Error(err)
		}
		time.Sleep(20 * time.Second) // the delayed attempts arrive
		seen, err := api.Lease(t.Context(), "x", client.Linearizable)
		if err != nil || seen.Value != "new" || l.Value() != "new" || seen.TTLMillis != 30_000 || l.TTL() != 30*time.Second {
			t.Errorf("the server has %q and %d ms, and the client has %q and %v (error %v); want new and 30s on both", seen.Value, seen.TTLMillis, l.Value(), l.TTL(), err)
		}
		_ = l.Release()
	})
}

// An attempt that a proxy delays does not undo a later change either. The proxy keeps its own
// connection open, so the server cannot see that the client has abandoned the attempt.
func TestLease_SetValue_AttemptDelayedByAProxyUndoesNothing(t *testing.T) {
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
			t.Error("inconclusive: the first attempt has already arrived")
		}
		time.Sleep(10 * time.Second)
		if seen, err := api.Lease(t.Context(), "x", client.Linearizable); err != nil || seen.Value != "new" || !proxy.late.Load() {
			t.Errorf("the value is %q (error %v), and the first attempt has arrived: %v; want new and true", seen.Value, err, proxy.late.Load())
		}
	})
}

// slowProxy forwards the first renewal after 8 s, and all other requests immediately.
type slowProxy struct {
	http.RoundTripper
	heldUp, late atomic.Bool // the first renewal has been received, and has been forwarded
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

// While the outcome of a request for a shorter TTL is unknown, the lease computes its deadline from the
// shorter TTL.
func TestLease_Refresh_UnknownOutcome_UsesTheShorterTTL(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := newCluster(t)
		a := holder(t, c, "a")
		l, err := a.Acquire(t.Context(), "x", client.AcquireOptions{TTL: time.Minute})
		if err != nil {
			t.Fatal(err)
		}
		for _, id := range []string{"n1", "n2", "n3"} { // the nodes receive requests, but their responses are lost
			c.Net.Cut(clustertest.AddressOf(id), "a:1")
		}
		go func() { _ = l.Refresh(t.Context(), 2*time.Second) }()
		b, err := holder(t, c, "b").Acquire(t.Context(), "x", client.AcquireOptions{Wait: 30 * time.Second})
		if err != nil || l.State() != client.Lost {
			t.Errorf("the next holder got %v while the first lease is %v with %v left, want a grant and lost", err, l.State(), time.Until(l.Deadline()))
		}
		c.Net.HealAll()
		_ = b.Release()
		time.Sleep(15 * time.Second)
	})
}
