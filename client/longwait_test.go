package client

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/httpapi/wire"
	"leasehold/lease"
)

func isWaitCheck(r *http.Request) bool {
	return strings.HasPrefix(r.URL.Path, "/v1/requests/") && r.URL.Query().Get("consistency") == "stale"
}

// waitServer records the connections of a waiting request, and lets a test decide their responses.
type waitServer struct {
	// respond returns the body for connection n, counted from 1, and its delay. A nil body means
	// that the connection waits until the client closes it.
	respond func(n int, a wire.AcquireRequest) (body any, after time.Duration)

	mu         sync.Mutex // guards what follows
	requests   []wire.AcquireRequest
	open, most int
	lookups    int
}

func (s *waitServer) serve(r *http.Request) (*http.Response, error) {
	if r.URL.Path != "/v1/acquire" {
		if isWaitCheck(r) {
			return reply(stillQueued)
		}
		if r.URL.Query().Has("name") {
			s.mu.Lock()
			defer s.mu.Unlock()
			s.lookups++
			return reply([]wire.Request{})
		}
		return reply(longGrant)
	}
	var a wire.AcquireRequest
	_ = json.NewDecoder(r.Body).Decode(&a)
	s.mu.Lock()
	s.requests = append(s.requests, a)
	s.open++
	s.most = max(s.most, s.open)
	body, after := s.respond(len(s.requests), a)
	s.mu.Unlock()
	defer func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.open--
	}()
	if body == nil || !sleep(r.Context(), after) {
		return hang(r)
	}
	return reply(body)
}

var (
	longGrant   = wire.Grant{Name: "x", Holder: "h", Token: 7, Generation: 7}
	stillQueued = []wire.Request{{Name: "x", Holder: "h", State: "queued"}}
	waitTimeout = wire.Problem{Status: 409, Code: "wait_timeout"}
)

// A wait that is longer than the server's limit uses a series of connections, and each overlaps with
// the next. Whichever connection fails or gets the grant, the client repeats the same request and
// closes all connections.
func TestClient_Acquire_LongWait_Races(t *testing.T) {
	const inOverlap = lease.MaxWait - overlap/2
	noLeader := wire.Problem{Status: 503, Code: "no_leader"}
	type response struct {
		body  any
		after time.Duration
	}
	for name, script := range map[string][]response{
		"granted on the first connection":  {{longGrant, inOverlap}, {}},
		"granted on the second connection": {{}, {longGrant, time.Second}},
		"granted after three overlaps":     {{}, {}, {}, {longGrant, time.Minute}},
		"the second connection is refused": {{}, {wire.Problem{Status: 429, Code: "too_many_connections"}, 0}, {noLeader, 0}, {longGrant, time.Minute}},
		"the first connection fails":       {{noLeader, inOverlap}, {longGrant, time.Minute}},
		"both connections fail":            {{noLeader, inOverlap}, {noLeader, overlap * 3 / 4}, {longGrant, time.Minute}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := &waitServer{respond: func(n int, _ wire.AcquireRequest) (any, time.Duration) {
					r := script[min(n, len(script))-1]
					return r.body, r.after
				}}
				c := clientOf(t, map[string]endpoint{"a:1": s.serve}, "a:1")
				defer c.Close()
				if _, err := c.Acquire(within(t, 2*time.Hour), "x", AcquireOptions{Wait: Forever}); err != nil {
					t.Fatal(err)
				}
				if len(s.requests) != len(script) || s.most != 2 || s.open != 0 {
					t.Errorf("%d connections, %d at a time, %d still open; want %d, 2, 0", len(s.requests), s.most, s.open, len(script))
				}
				for _, a := range s.requests {
					if a != s.requests[0] {
						t.Errorf("sent %+v after %+v", a, s.requests[0])
					}
				}
			})
		})
	}
}

func TestClient_Acquire_MaxRequestWait_LimitsEachRequest(t *testing.T) {
	for limit, want := range map[time.Duration][]int64{
		4 * time.Second: {4000, 4000, 4000, 3000},
		time.Minute:     {9000},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := &waitServer{respond: func(_ int, a wire.AcquireRequest) (any, time.Duration) {
				return waitTimeout, time.Duration(a.WaitMillis) * time.Millisecond
			}}
			c := clientOf(t, map[string]endpoint{"a:1": s.serve}, "a:1")
			defer c.Close()
			c.api.maxRequestWait = limit
			begun := time.Now()
			if _, err := c.Acquire(t.Context(), "x", AcquireOptions{Wait: 9 * time.Second}); !errors.Is(err, ErrWaitTimeout) || time.Since(begun) != 9*time.Second {
				t.Errorf("limit %v: Acquire returned after %v with %v, want ErrWaitTimeout after 9s", limit, time.Since(begun), err)
			}
			var waits []int64
			for _, a := range s.requests {
				waits = append(waits, a.WaitMillis)
			}
			if !slices.Equal(waits, want) {
				t.Errorf("limit %v: the requests waited for %v ms, want %v", limit, waits, want)
			}
		})
	}
}

func TestConfig_MaxRequestWait_IsBounded(t *testing.T) {
	for limit, valid := range map[time.Duration]bool{0: true, -1: false, time.Second: false, minRequestWait: true, lease.MaxWait: true, lease.MaxWait + 1: false} {
		if err := (Config{Servers: []string{"n1:1"}, MaxRequestWait: limit}).Validate(); (err == nil) != valid {
			t.Errorf("MaxRequestWait %v: Validate returned %v, want valid: %v", limit, err, valid)
		}
	}
}

func TestClient_Acquire_LongWait_EndsOnTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &waitServer{respond: func(_ int, a wire.AcquireRequest) (any, time.Duration) {
			return waitTimeout, time.Duration(a.WaitMillis) * time.Millisecond
		}}
		c := clientOf(t, map[string]endpoint{"a:1": s.serve}, "a:1")
		defer c.Close()
		begun := time.Now()
		if _, err := c.Acquire(t.Context(), "x", AcquireOptions{Wait: 21 * time.Minute}); !errors.Is(err, ErrWaitTimeout) || time.Since(begun) != 21*time.Minute {
			t.Errorf("Acquire returned after %v with %v, want ErrWaitTimeout after 21m", time.Since(begun), err)
		}
		var waits []int64
		for _, a := range s.requests {
			waits = append(waits, a.WaitMillis)
		}
		if !slices.Equal(waits, []int64{600_000, 600_000, 70_000}) {
			t.Errorf("the requests waited for %v ms, want 600000, 600000 and 70000", waits)
		}
	})
}

// A call that is cancelled while the client replaces its connection closes all connections and opens no
// new connection.
func TestClient_Acquire_LongWait_SendsNothingAfterReturning(t *testing.T) {
	for _, after := range []time.Duration{lease.MaxWait - overlap, lease.MaxWait - time.Second, lease.MaxWait} {
		synctest.Test(t, func(t *testing.T) {
			s := &waitServer{respond: func(int, wire.AcquireRequest) (any, time.Duration) { return nil, 0 }}
			c := clientOf(t, map[string]endpoint{"a:1": s.serve}, "a:1")
			defer c.Close()
			ctx, cancel := context.WithCancel(t.Context())
			time.AfterFunc(after, cancel)
			if _, err := c.Acquire(ctx, "x", AcquireOptions{Wait: Forever}); !errors.Is(err, ErrNotAcquired) || s.open != 0 {
				t.Errorf("cancelled after %v: got %v with %d open connections, want ErrNotAcquired and 0", after, err, s.open)
			}
			sent := len(s.requests)
			time.Sleep(time.Hour)
			s.mu.Lock()
			defer s.mu.Unlock()
			if len(s.requests) != sent || s.lookups == 0 {
				t.Errorf("cancelled after %v: the client sent %d more acquires and %d lookups, want only lookups", after, len(s.requests)-sent, s.lookups)
			}
		})
	}
}

// If no second connection is accepted, the wait continues at the end of the queue.
func TestClient_Acquire_LongWait_RejoinsIfItCannotExtend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := new(waitServer)
		s.respond = func(n int, a wire.AcquireRequest) (any, time.Duration) {
			switch {
			case n == 1:
				return waitTimeout, lease.MaxWait
			case a.RequestID == s.requests[0].RequestID:
				return wire.Problem{Status: 429, Code: "too_many_connections"}, 0
			}
			return longGrant, 0
		}
		c := clientOf(t, map[string]endpoint{"a:1": s.serve}, "a:1")
		defer c.Close()
		mustAcquire(t, c, "x", AcquireOptions{Wait: time.Hour})
	})
}

// With the lowest limit, a new connection is due at the very moment when a health check fails. It
// must not prolong the wait at the paused server, because the next leader keeps the position for
// only 5 s. The order of the two events is random, so the test repeats them.
func TestClient_Acquire_LongWait_LeavesAPausedServerInTime(t *testing.T) {
	for range 50 {
		synctest.Test(t, func(t *testing.T) {
			const pausedAfter = 5 * time.Second
			begun := time.Now()
			paused := func() bool { return time.Since(begun) > pausedAfter }
			c := clientOf(t, map[string]endpoint{
				"a:1": func(r *http.Request) (*http.Response, error) {
					if r.URL.Path == "/v1/acquire" || paused() {
						return hang(r)
					}
					return reply(stillQueued)
				},
				"b:1": func(r *http.Request) (*http.Response, error) {
					if r.URL.Path == "/v1/status" || !paused() {
						return reply(wire.Problem{Status: 503, Code: "no_leader"})
					}
					return reply(longGrant)
				},
			}, "a:1", "b:1")
			defer c.Close()
			c.api.maxRequestWait = minRequestWait
			mustAcquire(t, c, "x", AcquireOptions{Wait: time.Minute})
			if took := time.Since(begun) - pausedAfter; took < 0 || took > healthInterval+healthTimeout {
				t.Fatalf("the client reached the next server %v after the pause, want at most %v", took, healthInterval+healthTimeout)
			}
		})
	}
}

// A proxy refuses lookups itself, so only a request that it passes on shows that its node has frozen.
func TestClient_Waiter_ProxyBlocksLookups_StillLeavesAFrozenNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		proxy := func(r *http.Request) (*http.Response, error) {
			if isWaitCheck(r) {
				return respond(http.StatusForbidden, "forbidden by the proxy")(r)
			}
			return hang(r)
		}
		c := clientOf(t, map[string]endpoint{"a:1": proxy, "b:1": leaderOf("c1", 1)}, "a:1", "b:1")
		defer c.Close()
		if _, err := c.Acquire(within(t, 5*time.Second), "x", AcquireOptions{Wait: Forever}); err != nil {
			t.Errorf("Acquire returned %v, want a grant from the second server", err)
		}
	})
}

// The lookup shows the grant while its response is still in flight, so the client sends the request again.
func TestClient_Waiter_SlowResponse_CountsAfterADoubt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGrants()
		slow := func(r *http.Request) (*http.Response, error) {
			resp, err := g.RoundTrip(r)
			if r.URL.Path == "/v1/acquire" && !sleep(r.Context(), 2500*time.Millisecond) {
				return nil, r.Context().Err()
			}
			return resp, err
		}
		api := network{"a:1": slow}.client(t, Config{Servers: []string{"a:1"}})
		a := acquireA
		a.WaitMillis = 60_000
		if _, err := api.Acquire(within(t, 3*time.Second), a); err != nil || g.count("/v1/acquire") != 2 {
			t.Errorf("Acquire returned %v after %d requests, want the grant of the first of 2", err, g.count("/v1/acquire"))
		}
	})
}

// The grant arrives from the first server while the call already waits at the second.
func TestClient_Waiter_LateGrant_MakesItsServerTheLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, movedOn := newGrants(), make(chan struct{})
		slow := func(r *http.Request) (*http.Response, error) {
			resp, err := g.RoundTrip(r)
			if r.URL.Path == "/v1/acquire" {
				select {
				case <-movedOn:
				case <-r.Context().Done():
					return nil, r.Context().Err()
				}
			}
			return resp, err
		}
		silent := func(r *http.Request) (*http.Response, error) {
			if r.URL.Path == "/v1/acquire" {
				close(movedOn)
			}
			return hang(r)
		}
		api := network{"a:1": slow, "b:2": silent}.client(t, Config{Servers: []string{"a:1", "b:2"}})
		a := acquireA
		a.WaitMillis = 60_000
		if _, err := api.Acquire(within(t, 10*time.Second), a); err != nil || api.Leader() != "http://a:1" {
			t.Errorf("Acquire returned %v, and the leader is %q; want a grant and http://a:1", err, api.Leader())
		}
	})
}

func TestClient_Waiter_NodeThatIsNotReady_RaisesNoDoubt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, spent := counted(t, Config{}, func(r *http.Request) (*http.Response, error) {
			switch {
			case isWaitCheck(r):
				return reply([]wire.Request{})
			case r.URL.Path == "/readyz":
				return reply(wire.Problem{Status: http.StatusServiceUnavailable, Code: "no_leader"})
			}
			return hang(r)
		})
		go c.Acquire(t.Context(), "x", AcquireOptions{Wait: Forever})
		time.Sleep(time.Minute)
		if got := spent.take(); got["/v1/acquire 1"] != 1 || got["/readyz 1"] == 0 {
			t.Errorf("the client caused %v, want one acquire and checks of the readiness", got)
		}
	})
}

func TestAPI_StatusRequestsHang_VoteLeavesTheCallTime(t *testing.T) {
	for _, wait := range []int64{0, 60_000} {
		synctest.Test(t, func(t *testing.T) {
			leader := leaderOf("c1", 1)
			proxy := func(r *http.Request) (*http.Response, error) {
				if r.URL.Path == "/v1/status" {
					return hang(r)
				}
				return leader(r)
			}
			api := network{"a:1": proxy, "b:1": proxy}.client(t, Config{Servers: []string{"a:1", "b:1"}})
			defer api.Close()
			a := acquireA
			a.WaitMillis = wait
			if _, err := api.Acquire(within(t, 2*time.Second), a); err != nil {
				t.Errorf("with a wait of %d ms, Acquire returned %v, want a grant", wait, err)
			}
		})
	}
}

func TestClient_Waiter_NodesBehindAGatewayAreSilent_KeepsItsConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		begun := time.Now()
		c, spent := counted(t, Config{}, func(r *http.Request) (*http.Response, error) {
			if r.URL.Path != "/livez" && (!isWaitCheck(r) || time.Since(begun) > time.Second) {
				return hang(r)
			}
			resp, err := reply(stillQueued)
			resp.Header = http.Header{gatewayHeader: {"true"}}
			return resp, err
		})
		go c.Acquire(t.Context(), "x", AcquireOptions{Wait: Forever})
		time.Sleep(time.Minute)
		if got := spent.take(); got["/v1/acquire 1"] != 1 {
			t.Errorf("the client caused %v, want one acquire", got)
		}
	})
}
