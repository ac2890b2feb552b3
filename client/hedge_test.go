package client

import (
	"context"
	"crypto/rand"
	"errors"
	"io"
	"net/http"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/httpapi/wire"
)

// follows returns a follower that names the leader in its status, and redirects all other requests to
// the leader.
func follows(leader string) endpoint {
	return func(r *http.Request) (*http.Response, error) {
		if r.URL.Path == "/v1/status" {
			return reply(wire.Status{Role: "follower", Term: 1, Leader: &wire.Node{Address: leader}})
		}
		resp, err := reply(wire.Problem{Status: 307, Code: "not_leader"})
		resp.Header = http.Header{"Location": {"http://" + leader + r.URL.Path + "?via=x"}}
		return resp, err
	}
}

// If the first server is paused, a call moves to the leader after a short delay instead of waiting for
// the attempt to time out. A write to a register must not be sent twice, so it is never sent to the
// paused server.
func TestAPI_FirstServerPaused_DelaysACallOnlyBriefly(t *testing.T) {
	calls := map[string]func(context.Context, *API) error{
		"acquire": func(ctx context.Context, api *API) error {
			a := acquireA
			a.Name = rand.Text()
			_, err := api.Acquire(ctx, a)
			return err
		},
		"acquire with a wait": func(ctx context.Context, api *API) error {
			a := acquireA
			a.Name, a.WaitMillis = rand.Text(), 60_000
			_, err := api.Acquire(ctx, a)
			return err
		},
		"read": func(ctx context.Context, api *API) error { _, err := api.Lease(ctx, "x", ""); return err },
		"stale read": func(ctx context.Context, api *API) error {
			_, err := api.Lease(ctx, "x", Stale)
			return err
		},
		"write": func(ctx context.Context, api *API) error {
			_, err := api.PutRegister(ctx, "x", wire.WriteRequest{})
			return err
		},
	}
	for name, call := range calls {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				g, paused := newGrants(), new(atomic.Int64)
				api := network{"a:1": func(r *http.Request) (*http.Response, error) {
					if r.URL.Path != "/v1/status" && !isWaitCheck(r) {
						paused.Add(1)
					}
					return hang(r)
				}, "b:2": follows("c:3"), "c:3": g.RoundTrip}.client(t, Config{Servers: []string{"a:1", "b:2", "c:3"}})
				begun := time.Now()
				if err := call(t.Context(), api); err != nil {
					t.Fatal(err)
				}
				if took := time.Since(begun); took > hedgeAfter+minQueryPause+voteGrace {
					t.Errorf("the first call took %v, want at most %v", took, hedgeAfter+minQueryPause+voteGrace)
				}
				if wrote := name == "write" && paused.Load() > 0; wrote || name != "write" && paused.Load() != 1 {
					t.Errorf("the paused server got %d requests, want 0 for a write and 1 for any other call", paused.Load())
				}
				begun = time.Now()
				if err := call(t.Context(), api); err != nil {
					t.Fatal(err)
				}
				if took := time.Since(begun); name != "stale read" && took > 0 {
					t.Errorf("the second call took %v, want it to go directly to the leader", took)
				}
			})
		})
	}
}

// A call that waits at a paused leader moves to the next leader soon after the election.
func TestAPI_LeaderPaused_WaitsForTheNext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGrants()
		var elected, paused atomic.Bool
		next := func(r *http.Request) (*http.Response, error) {
			if elected.Load() {
				return g.RoundTrip(r)
			}
			return follows("a:1")(r)
		}
		api := network{"a:1": func(r *http.Request) (*http.Response, error) {
			if paused.Load() {
				return hang(r)
			}
			return g.RoundTrip(r)
		}, "b:2": next}.client(t, Config{Servers: []string{"a:1", "b:2"}})
		if _, err := api.Lease(t.Context(), "x", ""); err != nil {
			t.Fatal(err)
		}
		paused.Store(true)
		begun := time.Now()
		time.AfterFunc(900*time.Millisecond, func() { elected.Store(true) })
		if _, err := api.Acquire(t.Context(), acquireA); err != nil {
			t.Fatal(err)
		}
		if took := time.Since(begun); took < 900*time.Millisecond || took > 1100*time.Millisecond {
			t.Errorf("Acquire took %v, want 900ms to 1.1s", took)
		}
		if api.Leader() != "http://b:2" {
			t.Errorf("the leader is %s, want http://b:2", api.Leader())
		}
	})
}

// A leader that is slow but still responds to leader queries receives the request only once.
func TestAPI_ServerBusy_IsWaitedFor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, requests := newGrants(), new(atomic.Int64)
		api := network{"a:1": func(r *http.Request) (*http.Response, error) {
			if r.URL.Path == "/v1/acquire" {
				requests.Add(1)
				time.Sleep(1900 * time.Millisecond)
			}
			return g.RoundTrip(r)
		}, "b:2": follows("a:1")}.client(t, Config{Servers: []string{"a:1", "b:2"}})
		if _, err := api.Acquire(t.Context(), acquireA); err != nil || requests.Load() != 1 {
			t.Errorf("Acquire returned %v after %d requests, want a grant after 1", err, requests.Load())
		}
	})
}

// The timer of a late call can fire between the arrival of a response and the end of the call. The
// server may then get another attempt only if its response has not decided the call.
func TestHedge_ServerThatHasDecidedTheCall_GetsNoFurtherAttempt(t *testing.T) {
	for status, want := range map[int]bool{http.StatusOK: false, http.StatusConflict: false, http.StatusServiceUnavailable: true} {
		synctest.Test(t, func(t *testing.T) {
			const server = "http://a:1"
			api := network{"a:1": respond(status, `{"code":"any"}`)}.client(t, Config{Servers: []string{server}})
			h := &hedge{api: api, request: get("/v1/leases/x", nil), outcomes: make(chan outcome, 1), waitsAt: []string{server}}
			h.attempt(t.Context(), server)
			if started := h.start(t.Context(), server); started != want {
				t.Errorf("after a response with status %d, another attempt was started: %v, want %v", status, started, want)
			}
		})
	}
}

// The client adds little load to servers that are all slow: each server has at most one leader query in
// flight.
func TestAPI_AllServersSlow_ReceiveFewLeaderQueries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, statusRequests := newGrants(), new(atomic.Int64)
		slow := func(r *http.Request) (*http.Response, error) {
			if r.URL.Path == "/v1/status" {
				statusRequests.Add(1)
				return hang(r)
			}
			if !sleep(r.Context(), 2500*time.Millisecond) {
				return nil, r.Context().Err()
			}
			return g.RoundTrip(r)
		}
		api := network{"a:1": slow, "b:2": slow, "c:3": slow}.client(t, Config{Servers: []string{"a:1", "b:2", "c:3"}})
		if _, err := api.Acquire(t.Context(), acquireA); err != nil {
			t.Error(err)
		}
		// The client queries each of the two other servers twice. It also sends one status request to
		// each of the three servers in each of two votes, to learn which cluster they belong to.
		if n := statusRequests.Load(); n == 0 || n > 2*2+2*3 {
			t.Errorf("the client sent %d status requests, want 1 to 10", n)
		}
	})
}

// A write that gets no response is not also sent to a second server.
func TestAPI_PutRegister_Silence_IsNotSentTwice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var sent atomic.Int64
		slow := func(r *http.Request) (*http.Response, error) {
			if r.URL.Path == "/v1/status" {
				return reply(wire.Status{Role: "leader", Term: 1})
			}
			sent.Add(1)
			return hang(r)
		}
		api := network{"a:1": slow, "b:2": slow}.client(t, Config{Servers: []string{"a:1", "b:2"}})
		if _, err := api.PutRegister(t.Context(), "x", wire.WriteRequest{}); !errors.Is(err, ErrUnknown) || sent.Load() != 1 {
			t.Errorf("PutRegister returned %v after %d requests, want ErrUnknown after 1", err, sent.Load())
		}
	})
}

// If any of the concurrent attempts of an acquire has an unknown outcome, the error contains the
// request ID.
func TestAPI_Acquire_HedgedAndUnknown_NamesItsRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		at := func(status wire.Status, next endpoint) endpoint {
			return func(r *http.Request) (*http.Response, error) {
				if r.URL.Path == "/v1/status" {
					return reply(status)
				}
				time.Sleep(hedgeAfter + 200*time.Millisecond)
				return next(r)
			}
		}
		follower := at(wire.Status{}, func(*http.Request) (*http.Response, error) { return nil, io.ErrUnexpectedEOF })
		api := network{"a:1": func(r *http.Request) (*http.Response, error) {
			if r.URL.Path == "/v1/status" {
				return hang(r)
			}
			return follower(r)
		}, "b:2": at(wire.Status{Role: "leader", Term: 1}, func(*http.Request) (*http.Response, error) {
			return reply(wire.Problem{Status: 503, Code: "no_quorum"})
		})}.client(t, Config{Servers: []string{"a:1", "b:2"}, Timeout: 900 * time.Millisecond})
		a := acquireA
		a.RequestID = ""
		_, err := api.Acquire(t.Context(), a)
		if e, ok := errors.AsType[*Error](err); !ok || !errors.Is(err, ErrUnknown) || e.RequestID == "" {
			t.Errorf("Acquire returned %+v, want ErrUnknown with a request ID", err)
		}
	})
}
