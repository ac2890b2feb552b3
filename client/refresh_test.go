package client

import (
	"context"
	"errors"
	"io"
	"net/http"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/httpapi/wire"
)

// A shorter TTL may have taken effect though its answer was lost, whatever is said of later
// tries. The lease then counts by it, or it would be believed in after the server has ended it.
func TestLease_Refresh_MayHaveTakenEffect(t *testing.T) {
	lost := func(*http.Request) (*http.Response, error) { return nil, io.ErrUnexpectedEOF }
	says := func(p wire.Problem) endpoint { return func(*http.Request) (*http.Response, error) { return reply(p) } }
	overtaken := says(wire.Problem{Status: 412, Code: codeRenewed, Index: 12})
	slowly := func(answer endpoint) endpoint {
		return func(r *http.Request) (*http.Response, error) {
			time.Sleep(time.Second)
			return answer(r)
		}
	}
	for name, tt := range map[string]struct {
		tries   []endpoint // the last one repeats
		unknown bool
		ttl     time.Duration
	}{
		"overtaken by itself, then no leader":  {[]endpoint{lost, overtaken, says(wire.Problem{Status: 503, Code: "no_leader"})}, true, 20 * time.Second},
		"overtaken by itself, then time is up": {[]endpoint{lost, slowly(overtaken)}, true, 20 * time.Second},
		"overtaken by another":                 {[]endpoint{slowly(overtaken)}, false, 20 * time.Second},
		"lost, then the key is refused":        {[]endpoint{lost, says(wire.Problem{Status: 401, Code: "unauthenticated"})}, true, 20 * time.Second},
		"the answer of a proxy":                {[]endpoint{respond(200, "<html>")}, false, 20 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				g, asked := newGrants(), 0
				var changing atomic.Bool
				c := holding(t, map[string]endpoint{"a:1": func(r *http.Request) (*http.Response, error) {
					if !changing.Load() || r.URL.Path != "/v1/renew" {
						return g.RoundTrip(r)
					}
					asked++
					return tt.tries[min(asked, len(tt.tries))-1](r)
				}}, "a:1")
				defer c.Close()
				l, err := c.Acquire(t.Context(), "x", AcquireOptions{TTL: time.Minute})
				if err != nil {
					t.Fatal(err)
				}
				changing.Store(true)
				ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
				defer cancel()
				err = l.Refresh(ctx, 20*time.Second)
				if err == nil || errors.Is(err, ErrUnavailable) || errors.Is(err, ErrUnknown) != tt.unknown || l.TTL() != tt.ttl {
					t.Errorf("%v; it counts by a TTL of %v, want %v", err, l.TTL(), tt.ttl)
				}
				changing.Store(false)
			})
		})
	}
}

// A proxy may deliver a request twice and report only the second response. So a shorter TTL
// counts even after "nothing happened", until a later change is confirmed.
func TestLease_Refresh_ShorterTTLCountsAfterRefusal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGrants()
		var refusing atomic.Bool
		c := holding(t, map[string]endpoint{"a:1": func(r *http.Request) (*http.Response, error) {
			if refusing.Load() {
				return reply(wire.Problem{Status: 503, Code: "no_leader"})
			}
			return g.RoundTrip(r)
		}}, "a:1")
		defer c.Close()
		l, err := c.Acquire(t.Context(), "x", AcquireOptions{TTL: 5 * time.Minute})
		if err != nil {
			t.Fatal(err)
		}
		refusing.Store(true)
		if err := l.Refresh(within(t, time.Second), 20*time.Second); !errors.Is(err, ErrUnavailable) {
			t.Fatalf("Refresh returned %v, want ErrUnavailable", err)
		}
		refusing.Store(false)
		time.Sleep(time.Minute)
		if left := time.Until(l.Deadline()); l.Err() != nil || left > 20*time.Second {
			t.Errorf("after the refusal the lease has %v left (%v), want at most 20s", left, l.Err())
		}
		if err := l.Refresh(t.Context(), 5*time.Minute); err != nil || l.TTL() != 5*time.Minute {
			t.Errorf("after a confirmed change the TTL is %v (%v), want 5m", l.TTL(), err)
		}
	})
}
