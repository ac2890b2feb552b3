package client

import (
	"context"
	"errors"
	"net/http"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/httpapi/wire"
)

// However an Acquire fails, no acquire is sent once it has returned, not even to clean up.
func TestClient_Acquire_SendsNoAcquireAfterReturning(t *testing.T) {
	noLeader := func(*http.Request) (*http.Response, error) {
		return reply(wire.Problem{Status: 503, Code: "no_leader"})
	}
	for failure, down := range map[string]endpoint{"refused": refuse, "no leader": noLeader, "silent": hang} {
		for kind, o := range map[string]AcquireOptions{"plain": {}, "reclaim": {Reclaim: true}, "wait": {Wait: time.Minute}} {
			t.Run(failure+"/"+kind, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					g := newGrants()
					var up atomic.Bool
					node := func(r *http.Request) (*http.Response, error) {
						if up.Load() {
							return g.RoundTrip(r)
						}
						return down(r)
					}
					c := holding(t, map[string]endpoint{"a:1": node, "b:2": node}, "a:1", "b:2")
					defer c.Close()
					if _, err := c.Acquire(within(t, time.Second), "x", o); err == nil {
						t.Fatal("acquired without a server")
					}
					up.Store(true)
					time.Sleep(time.Minute)
					if n := g.count("/v1/acquire"); n != 0 {
						t.Errorf("%d acquires were sent after the call had returned", n)
					}
				})
			})
		}
	}
}

// losesFirstGrant applies the first acquire and withholds its response.
func losesFirstGrant(g *grants) endpoint {
	var lost atomic.Bool
	return func(r *http.Request) (*http.Response, error) {
		if r.URL.Path == "/v1/acquire" && !lost.Swap(true) {
			return deaf(g)(r)
		}
		return g.RoundTrip(r)
	}
}

func TestClient_Acquire_IsNotRefusedByItsOwnLeftover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGrants()
		c := holding(t, map[string]endpoint{"a:1": losesFirstGrant(g)}, "a:1")
		defer c.Close()
		if _, err := c.Acquire(within(t, time.Second), "x", AcquireOptions{}); err == nil || g.until("x").IsZero() {
			t.Fatalf("the first Acquire returned %v, want an error and a grant at the server", err)
		}
		l, err := c.Acquire(t.Context(), "x", AcquireOptions{})
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		if err := l.Err(); err != nil {
			t.Errorf("the cleanup ended the later grant: %v", err)
		}
	})
}

// A leader that steps down redirects its waiters, which stay in the queue. If the wait is
// cancelled before the next leader is reached, that leader may still grant the lease.
func TestClient_Acquire_CancelledAfterRedirect_ReleasesGrant(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGrants()
		var redirected, up atomic.Bool
		next := func(r *http.Request) (*http.Response, error) {
			if up.Load() {
				return g.RoundTrip(r)
			}
			return refuse(r)
		}
		former := func(r *http.Request) (*http.Response, error) {
			if redirected.Swap(true) {
				return next(r)
			}
			resp, err := g.RoundTrip(r)
			resp.StatusCode, resp.Header = http.StatusTemporaryRedirect, http.Header{"Location": {"http://b:2/v1/acquire"}}
			return resp, err
		}
		c := holding(t, map[string]endpoint{"a:1": former, "b:2": next}, "a:1")
		defer c.Close()
		if _, err := c.Acquire(within(t, time.Second), "x", AcquireOptions{Wait: Forever, TTL: time.Hour}); err == nil || g.until("x").IsZero() {
			t.Fatalf("Acquire returned %v, want an error and a grant at the server", err)
		}
		up.Store(true)
		time.Sleep(time.Second)
		if !g.until("x").IsZero() {
			t.Error("the grant was not released")
		}
	})
}

func TestAPI_Withdraw_ReleasesOnlyTheGrantOfItsRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGrants()
		api := network{"a:1": losesFirstGrant(g)}.client(t, Config{Servers: []string{"a:1"}})
		request := wire.AcquireRequest{Name: "x", Holder: "h", TTLMillis: 60_000, WaitMillis: 60_000, RequestID: "mine"}
		if _, err := api.Acquire(within(t, time.Second), request); !errors.Is(err, context.DeadlineExceeded) {
			t.Fatalf("Acquire returned %v, want the end of its context", err)
		}
		other := request
		other.RequestID = "other"
		if err := api.Withdraw(t.Context(), other); err != nil || g.until("x").IsZero() {
			t.Errorf("withdrawing another request returned %v; the lease is held until %v", err, g.until("x"))
		}
		if err := api.Withdraw(t.Context(), request); err != nil || !g.until("x").IsZero() {
			t.Errorf("Withdraw returned %v; the lease is held until %v", err, g.until("x"))
		}
	})
}
