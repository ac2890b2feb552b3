package client

import (
	"bufio"
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestConnLimit_SilentRenewal_GivesUpTheOnlyConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLayout()
		var sent atomic.Pointer[time.Time]
		c := wrappedClient(t, 1, func(r *http.Request) (*http.Response, error) {
			if r.URL.Path == "/v1/renew" && sent.CompareAndSwap(nil, new(time.Now())) {
				return hang(r)
			}
			return l.node(r)
		})
		held := mustAcquire(t, c, "x", AcquireOptions{TTL: time.Minute})
		awaitConfirmation(held)
		if took, limit := time.Since(*sent.Load()), DefaultTryTimeout+hedgeAfter; took > limit {
			t.Errorf("the renewal took %v, want at most %v", took, limit)
		}
	})
}

func TestConnLimit_SilentRenewal_GivesUpTheOnlyStream(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLayout()
		var sent atomic.Pointer[time.Time]
		l.put(withStreams(1, func(r *http.Request) (*http.Response, error) {
			if r.URL.Path == "/v1/renew" && sent.CompareAndSwap(nil, new(time.Now())) {
				return hang(r)
			}
			return l.node(r)
		}), wholeLayout...)
		c := l.client(t, Config{Key: "secret", DisableDiscovery: true})
		awaitConfirmation(mustAcquire(t, c, "x", AcquireOptions{TTL: time.Minute}))
		if took, limit := time.Since(*sent.Load()), DefaultTryTimeout+hedgeAfter; took > limit {
			t.Errorf("the renewal took %v, want at most %v", took, limit)
		}
	})
}

func TestConnLimit_ClosedRenewal_KeepsTheRecoveredLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLayout()
		var renewals atomic.Int32
		l.put(withStreams(3, func(r *http.Request) (*http.Response, error) {
			if r.URL.Path == "/v1/renew" && renewals.Add(1) <= 2 { // a confirmation closes only the first
				return hang(r)
			}
			return l.node(r)
		}), wholeLayout...)
		c := l.client(t, Config{Key: "secret", DisableDiscovery: true})
		awaitConfirmation(mustAcquire(t, c, "x", AcquireOptions{TTL: time.Minute}))
		select {
		case c.api.connLimit.blocked <- struct{}{}:
		case <-time.After(time.Second):
			t.Fatal("no renewal has stayed open")
		}
		synctest.Wait()
		if c.API().Leader() == "" {
			t.Error("the client has forgotten the leader")
		}
	})
}

func TestConnLimit_UntracedTransport_KeepsTheLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLayout()
		c := l.client(t, Config{Key: "secret", TryTimeout: 500 * time.Millisecond})
		held := mustAcquire(t, c, "x", AcquireOptions{TTL: 3 * time.Second})
		var hasHung atomic.Bool
		busy := make(chan struct{}, 1) // the transport allows one request at a time
		l.put(func(r *http.Request) (*http.Response, error) {
			select {
			case busy <- struct{}{}:
				defer func() { <-busy }()
			case <-r.Context().Done():
				return nil, r.Context().Err()
			}
			if r.URL.Path == "/v1/renew" && !hasHung.Swap(true) {
				return hang(r)
			}
			return l.node(r)
		}, wholeLayout...)
		time.Sleep(2 * time.Minute)
		if err := held.Err(); err != nil {
			t.Errorf("Err = %v, want nil", err)
		}
	})
}

func TestConnLimit_WithoutALimit_LateRenewalsStayOpen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLayout()
		c := wrappedClient(t, 0, func(r *http.Request) (*http.Response, error) {
			if r.URL.Path == "/v1/renew" {
				return slowBy(2*DefaultTryTimeout, l.node)(r)
			}
			return l.node(r)
		})
		held := mustAcquire(t, c, "x", AcquireOptions{TTL: time.Minute})
		time.Sleep(2 * time.Minute)
		if err := held.Err(); err != nil {
			t.Errorf("Err = %v, want nil", err)
		}
	})
}

// withStreams behaves like HTTP/2: a request gets a connection immediately, and then waits for one of n streams.
func withStreams(n int, server endpoint) endpoint {
	streams := make(chan struct{}, n)
	return func(r *http.Request) (*http.Response, error) {
		trace := httptrace.ContextClientTrace(r.Context())
		if trace != nil && trace.GotConn != nil {
			trace.GotConn(httptrace.GotConnInfo{})
		}
		select {
		case streams <- struct{}{}:
			defer func() { <-streams }()
		case <-r.Context().Done():
			return nil, r.Context().Err()
		}
		if trace != nil && trace.WroteHeaders != nil {
			trace.WroteHeaders()
		}
		return server(r)
	}
}

// wrappedClient returns a client whose real transport is hidden in a wrapper, as tracing libraries do.
func wrappedClient(t *testing.T, maxConns int, server endpoint) *Client {
	t.Helper()
	transport := &http.Transport{MaxConnsPerHost: maxConns, DisableKeepAlives: true}
	transport.DialContext = func(context.Context, string, string) (net.Conn, error) {
		near, far := net.Pipe()
		go func() {
			defer far.Close()
			r, err := http.ReadRequest(bufio.NewReader(far))
			if err != nil {
				return
			}
			if response, err := server(r.WithContext(t.Context())); err == nil {
				_, _ = io.Copy(io.Discard, r.Body)
				_ = response.Write(far) // the client may have closed the connection
			}
		}()
		return near, nil
	}
	hc := &http.Client{Transport: struct{ http.RoundTripper }{transport}}
	c, err := New(Config{Servers: []string{"http://" + entry}, Key: "secret", Holder: "h", DisableDiscovery: true, HTTPClient: hc})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c
}
