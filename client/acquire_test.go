package client

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/httpapi/wire"
	"leasehold/lease"
)

// Acquire and Elect reject a negative duration with a FieldError that names the option, without sending
// a request. In particular, a wait that has just become negative is not mistaken for Forever.
func TestClient_Acquire_RejectsNegativeDurations(t *testing.T) {
	c, err := New(Config{Servers: []string{unusedAddress(t)}})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	for _, tt := range []struct {
		field   string
		options AcquireOptions
	}{
		{"Wait", AcquireOptions{Wait: -time.Second}},
		{"Wait", AcquireOptions{Wait: -2}},
		{"TTL", AcquireOptions{TTL: -time.Second}},
		{"LockDelay", AcquireOptions{LockDelay: -1}},
	} {
		_, err := c.Acquire(t.Context(), "a", tt.options)
		if refused, ok := err.(*lease.FieldError); !ok || refused.Field != tt.field {
			t.Errorf("Acquire with %+v returned %v, want a FieldError for %s", tt.options, err, tt.field)
		}
		err = c.Elect(t.Context(), "a", ElectOptions{AcquireOptions: tt.options}, func(context.Context, *Lease) error { return nil })
		if refused, ok := err.(*lease.FieldError); !ok || refused.Field != tt.field {
			t.Errorf("Elect with %+v returned %v, want a FieldError for %s", tt.options, err, tt.field)
		}
	}
	if err := c.Elect(t.Context(), "a", ElectOptions{}, nil); err == nil {
		t.Error("Elect with a nil function returned no error")
	}
}

func TestClient_Durations_AreRoundedUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var sent wire.AcquireRequest
		c := clientOf(t, map[string]endpoint{"a:1": func(r *http.Request) (*http.Response, error) {
			if r.Method == http.MethodPost {
				_ = json.NewDecoder(r.Body).Decode(&sent)
			}
			return reply(wire.Grant{Name: "x", Holder: "h", Token: 1, Generation: 1, TTLMillis: sent.TTLMillis})
		}}, "a:1")
		defer c.Close()
		l := mustAcquire(t, c, "x", AcquireOptions{TTL: time.Second / 3, Wait: time.Second + 1, LockDelay: 1})
		if sent.TTLMillis != 334 || sent.WaitMillis != 1001 || sent.LockDelayMillis != 1 || l.TTL() != 334*time.Millisecond {
			t.Errorf("Acquire sent %+v and the lease has a TTL of %v, want all durations rounded up to milliseconds", sent, l.TTL())
		}
		if err := l.Refresh(t.Context(), 2*time.Second/3); err != nil || sent.TTLMillis != 667 || l.TTL() != 667*time.Millisecond {
			t.Errorf("Refresh returned %v and sent %d ms, and the lease has a TTL of %v; want 667 ms", err, sent.TTLMillis, l.TTL())
		}
		if longest := roundUp(math.MaxInt64); longest < maxWaitPerID {
			t.Errorf("the longest duration is rounded to %v, want no overflow", longest)
		}
	})
}

func TestLease_Refresh_ImpossibleTTL_KeepsTheLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _, _ := outage(t, nil)
		l := mustAcquire(t, c, "x", AcquireOptions{})
		for _, ttl := range []time.Duration{-time.Second, 10 * time.Millisecond, 11 * time.Millisecond} {
			_, viaAPI := c.API().Renew(t.Context(), wire.RenewRequest{Name: "x", Holder: "h", Token: l.Token(), TTLMillis: ttl.Milliseconds()})
			for _, err := range []error{viaAPI, l.Refresh(t.Context(), ttl)} {
				if _, refused := errors.AsType[*FieldError](err); !refused || l.State() != Held || l.TTL() != DefaultTTL {
					t.Fatalf("changing the TTL to %v returned %v, and the lease is %v with a TTL of %v; want a FieldError and an unchanged lease", ttl, err, l.State(), l.TTL())
				}
			}
		}
	})
}

// When the context ends a wait, the error is ErrNotAcquired only if a server had queued the request.
// Otherwise the error says that no server was available, or that the outcome is unknown.
func TestClient_Acquire_Interrupted_KeepsTheReason(t *testing.T) {
	queues := func(readTime time.Duration) endpoint {
		return func(r *http.Request) (*http.Response, error) {
			switch {
			case isWaitCheck(r):
				return reply(stillQueued)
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
				c := clientOf(t, map[string]endpoint{"a:1": tt.server}, "a:1")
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
		c := clientOf(t, map[string]endpoint{"a:1": func(r *http.Request) (*http.Response, error) {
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
			t.Errorf("Acquire returned %v after %d reports, want a lease and a report every 5 s", err, reports)
		}
	})
}

// After a failed Acquire has returned, the client sends no more acquire requests, not even as part of
// its cleanup.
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
					c := clientOf(t, map[string]endpoint{"a:1": node, "b:2": node}, "a:1", "b:2")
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
			return dropsResponses(g)(r)
		}
		return g.RoundTrip(r)
	}
}

func TestClient_Acquire_IsNotBlockedByItsOwnAbandonedGrant(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGrants()
		c := clientOf(t, map[string]endpoint{"a:1": losesFirstGrant(g)}, "a:1")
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
		c := clientOf(t, map[string]endpoint{"a:1": former, "b:2": next}, "a:1")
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

// A restarted server gives each grant its full TTL again, so Keep may succeed later than a TTL.
func TestClient_Keep_OutlastsAnOutageLongerThanTheTTL(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		begun := time.Now()
		c := clientOf(t, map[string]endpoint{"a:1": func(r *http.Request) (*http.Response, error) {
			if time.Since(begun) < 3*time.Second {
				return refuse(r)
			}
			return reply(wire.Grant{Name: "x", Holder: "h", Token: 7, Generation: 7, TTLMillis: 2000})
		}}, "a:1")
		defer c.Close()
		l, err := c.Keep(t.Context(), "x", 7)
		if err != nil || l.State() != Held {
			t.Errorf("Keep returned %v, and the lease is %v", err, l.State())
		}
	})
}

// A holder that passed the generation 0 to a register would write without fencing.
func TestClient_RefusesAGrantWithoutAGeneration(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clientOf(t, map[string]endpoint{"a:1": func(*http.Request) (*http.Response, error) {
			return reply(wire.Grant{Name: "x", Holder: "h", Token: 7, TTLMillis: 2000})
		}}, "a:1")
		defer c.Close()
		if l, err := c.Keep(t.Context(), "x", 7); l != nil || !strings.Contains(fmt.Sprint(err), "without a generation") {
			t.Errorf("Keep returned %v and %v, want an error about the generation", l, err)
		}
		begun := time.Now()
		l, err := c.Acquire(t.Context(), "x", AcquireOptions{Wait: time.Minute})
		if took := time.Since(begun); l != nil || !strings.Contains(fmt.Sprint(err), "without a generation") || took > 0 {
			t.Errorf("Acquire returned %v and %v after %v, want an immediate error about the generation", l, err, took)
		}
	})
}

// A wait of Forever survives an outage that is longer than the longest wait of one request. The client
// reports the outage within seconds, and repeatedly.
func TestClient_Acquire_Forever_SurvivesALongOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, begun := newGrants(), time.Now()
		c := clientOf(t, map[string]endpoint{"a:1": func(r *http.Request) (*http.Response, error) {
			if time.Since(begun) < 25*time.Minute {
				return refuse(r)
			}
			return g.RoundTrip(r)
		}}, "a:1")
		defer c.Close()
		var reportTimes []time.Duration
		ctx := WithTrouble(t.Context(), func(err error) {
			if !errors.Is(err, ErrUnavailable) {
				t.Errorf("the client reported %v, want ErrUnavailable", err)
			}
			reportTimes = append(reportTimes, time.Since(begun))
		})
		if _, err := c.Acquire(ctx, "x", AcquireOptions{Wait: Forever}); err != nil {
			t.Errorf("Acquire returned after %v with %v, want a lease", time.Since(begun), err)
		}
		if len(reportTimes) < 100 || reportTimes[0] > 10*time.Second {
			t.Errorf("the outage was reported %d times, first after %v; want at least 100 reports, the first within 10s", len(reportTimes), reportTimes[:min(1, len(reportTimes))])
		}
	})
}

// An attempt that got no response may reach the leader after another attempt was refused. If the late
// attempt is granted, the client releases that grant.
func TestClient_Acquire_Refused_ReleasesALateGrant(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGrants()
		silent := func(r *http.Request) (*http.Response, error) {
			if r.URL.Path == "/v1/acquire" { // the request reaches the leader when the lease is free again
				body, _ := io.ReadAll(r.Body)
				time.AfterFunc(400*time.Millisecond, func() {
					late, _ := http.NewRequest("POST", "http://b:2/v1/acquire", bytes.NewReader(body))
					_, _ = g.RoundTrip(late)
				})
			}
			return hang(r)
		}
		c := clientOf(t, map[string]endpoint{"a:1": silent, "b:2": g.RoundTrip}, "a:1", "b:2")
		defer c.Close()
		other, err := New(Config{Servers: []string{"b:2"}, Holder: "other", HTTPClient: &http.Client{Transport: network{"b:2": g.RoundTrip}}})
		if err != nil {
			t.Fatal(err)
		}
		defer other.Close()
		l, err := other.Acquire(t.Context(), "x", AcquireOptions{})
		if err != nil {
			t.Fatal(err)
		}
		time.AfterFunc(395*time.Millisecond, func() { _ = l.Release() })
		if _, err := c.Acquire(t.Context(), "x", AcquireOptions{TTL: time.Hour}); !errors.Is(err, ErrHeld) {
			t.Fatalf("Acquire returned %v, want ErrHeld", err)
		}
		time.Sleep(time.Second)
		if until := g.until("x"); time.Now().Before(until) {
			t.Errorf("the late grant was not released, and lasts for another %v", time.Until(until))
		}
	})
}

// A later process with the same holder reclaims the grant before the call can return it. The call
// continues under a new request ID, and must not take the lease back from that process.
func TestReclaim_IsNotRepeatedAfterTheGrantHasEnded(t *testing.T) {
	options := AcquireOptions{Reclaim: true, Wait: time.Minute}
	acquire := func(ctx context.Context, c *Client) { _, _ = c.Acquire(ctx, "x", options) }
	elect := func(ctx context.Context, c *Client) {
		o := ElectOptions{Reclaim: true, Wait: time.Second}
		_ = c.Elect(ctx, "x", o, func(context.Context, *Lease) error { return nil })
	}
	request := func(ctx context.Context, c *Client) {
		_, _ = c.API().Acquire(ctx, wire.AcquireRequest{Name: "x", Holder: "h", Reclaim: true, WaitMillis: 60_000})
	}
	ended := wire.Problem{Status: 410, Code: "request_ended"}
	for name, test := range map[string]struct {
		call     func(context.Context, *Client)
		response any // to the first reclaim
	}{
		"Acquire, ended before the response": {acquire, ended},
		"Acquire, lost before the renewal":   {acquire, longGrant},
		"Elect, after the wait has run out":  {elect, ended},
		"API.Acquire":                        {request, ended},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var reclaims, waits atomic.Uint64
				c := clientOf(t, map[string]endpoint{"a:1": func(r *http.Request) (*http.Response, error) {
					if r.URL.Path != "/v1/acquire" {
						return reply(wire.Problem{Status: 410, Code: "lease_lost"})
					}
					var a wire.AcquireRequest
					_ = json.NewDecoder(r.Body).Decode(&a)
					switch {
					case a.Reclaim:
						reclaims.Add(1)
						sleep(r.Context(), 2*time.Second)
						return reply(test.response)
					case a.WaitMillis > 0:
						waits.Add(1)
						return hang(r)
					}
					return reply(wire.Problem{Status: 409, Code: "held", Lease: &wire.Lease{Holder: "h", Token: 4 + 5*reclaims.Load()}})
				}}, "a:1")
				defer c.Close()
				test.call(within(t, 30*time.Second), c)
				if reclaims.Load() != 1 || waits.Load() == 0 {
					t.Errorf("the call reclaimed %d times and waited %d times, want one reclaim and then a wait", reclaims.Load(), waits.Load())
				}
			})
		})
	}
}

// A client reclaims its own lease and gives up before the response. Withdrawing the new grant frees
// the name, so the older lease must be lost by then.
func TestReclaim_WithdrawalEndsTheReplacedLeaseFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var older atomic.Pointer[Lease]
		atRelease := make(chan State, 1)
		c := clientOf(t, map[string]endpoint{"a:1": func(r *http.Request) (*http.Response, error) {
			var a wire.AcquireRequest
			switch {
			case r.URL.Query().Has("name"):
				return reply([]wire.Request{{Holder: "h", Token: 9, State: "held"}})
			case r.URL.Path == "/v1/release":
				select {
				case atRelease <- older.Load().State():
				default:
				}
				return reply(wire.Problem{Status: 410, Code: "lease_lost"})
			case r.URL.Path != "/v1/acquire", json.NewDecoder(r.Body).Decode(&a) != nil, a.Reclaim:
				return hang(r)
			case older.Load() == nil:
				return reply(longGrant)
			}
			return reply(wire.Problem{Status: 409, Code: "held", Lease: &wire.Lease{Holder: "h", Token: longGrant.Token}})
		}}, "a:1")
		defer c.Close()
		older.Store(mustAcquire(t, c, "x", AcquireOptions{}))
		if _, err := c.Acquire(within(t, 100*time.Millisecond), "x", AcquireOptions{Reclaim: true}); err == nil {
			t.Fatal("the reclaim succeeded without a response")
		}
		if state := <-atRelease; state != Lost {
			t.Errorf("the older lease was %v when the name became free, want lost", state)
		}
	})
}

// One call reclaims and releases a grant whose response to another call is still in flight.
func TestReclaim_GrantThatArrivesLateIsNotReturned(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var first atomic.Pointer[wire.AcquireRequest]
		c := clientOf(t, map[string]endpoint{"a:1": func(r *http.Request) (*http.Response, error) {
			var a wire.AcquireRequest
			switch {
			case r.URL.Path != "/v1/acquire", json.NewDecoder(r.Body).Decode(&a) != nil, a.Reclaim:
				return reply(wire.Grant{Name: "x", Holder: "h", Token: 9, Generation: 9})
			case first.CompareAndSwap(nil, &a):
				time.Sleep(500 * time.Millisecond)
				return reply(longGrant)
			}
			held := wire.Lease{Holder: "h", Token: longGrant.Token, RequestID: first.Load().RequestID}
			return reply(wire.Problem{Status: 409, Code: "held", Lease: &held})
		}}, "a:1")
		defer c.Close()
		late := make(chan error, 1)
		go func() {
			_, err := c.Acquire(t.Context(), "x", AcquireOptions{})
			late <- err
		}()
		synctest.Wait()
		if err := mustAcquire(t, c, "x", AcquireOptions{Reclaim: true}).Release(); err != nil {
			t.Fatal(err)
		}
		if err := <-late; !errors.Is(err, ErrLost) {
			t.Errorf("the call whose grant was reclaimed returned %v, want ErrLost", err)
		}
	})
}
