package client

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/httpapi/wire"
)

// A wait that its context ends is ErrNotAcquired only if a server was serving it.
func TestClient_Acquire_Interrupted_KeepsTheReason(t *testing.T) {
	queues := func(readTime time.Duration) endpoint {
		return func(r *http.Request) (*http.Response, error) {
			switch {
			case r.URL.Path == "/livez":
				return reply(wire.Live{Live: true})
			case strings.HasPrefix(r.URL.Path, "/v1/leases/") && sleep(r.Context(), readTime):
				return reply(wire.Lease{Name: "x", State: wire.StateHeld, Holder: "other", Token: 3})
			}
			return hang(r)
		}
	}
	noLeader := func(*http.Request) (*http.Response, error) {
		return reply(wire.Problem{Status: 503, Code: "no_leader"})
	}
	for name, tt := range map[string]struct {
		server  endpoint
		timeout time.Duration
		want    error
	}{
		"no server":              {refuse, time.Minute, ErrUnavailable},
		"no leader":              {noLeader, time.Minute, ErrUnavailable},
		"frozen, short wait":     {hang, time.Second, ErrUnknown},
		"frozen, long wait":      {hang, time.Hour, ErrUnknown},
		"queued":                 {queues(0), time.Second, ErrNotAcquired},
		"queued, distant server": {queues(300 * time.Millisecond), time.Second, ErrNotAcquired},
		"queued, the read fails": {queues(time.Hour), time.Minute, ErrNotAcquired},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := holding(t, map[string]endpoint{"a:1": tt.server}, "a:1")
				defer c.Close()
				_, err := c.Acquire(within(t, tt.timeout), "x", AcquireOptions{Wait: Forever})
				for _, sentinel := range []error{ErrUnavailable, ErrUnknown, ErrNotAcquired} {
					if is := errors.Is(err, sentinel); is != (sentinel == tt.want) {
						t.Errorf("errors.Is(%q, %q) = %v", err, sentinel, is)
					}
				}
				if !errors.Is(err, context.DeadlineExceeded) {
					t.Errorf("%v does not wrap the error of the context", err)
				}
			})
		})
	}
}

func TestClient_Acquire_Forever_OutlastsAFullQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, begun := newGrants(), time.Now()
		c := holding(t, map[string]endpoint{"a:1": func(r *http.Request) (*http.Response, error) {
			if time.Since(begun) < time.Minute {
				return reply(wire.Problem{Status: 429, Code: "too_many_waiters"})
			}
			return g.RoundTrip(r)
		}}, "a:1")
		defer c.Close()
		if _, err := c.Acquire(t.Context(), "x", AcquireOptions{Wait: time.Hour}); !isOverLimit(err) {
			t.Errorf("a bounded wait returned %v, want the refusal", err)
		}
		_, err := c.Acquire(within(t, time.Second), "x", AcquireOptions{Wait: Forever})
		if !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), "too_many_waiters") {
			t.Errorf("an interrupted wait returned %v, want the deadline and the refusal", err)
		}
		reports := 0
		_, err = c.Acquire(WithTrouble(t.Context(), func(error) { reports++ }), "x", AcquireOptions{Wait: Forever})
		if err != nil || reports < 10 || reports > 12 {
			t.Errorf("%v after %d reports, want a lease and a report every 5 s", err, reports)
		}
	})
}
