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

// follows answers a probe as a follower does, and everything else with a redirect
// to the leader.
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

// A paused first server costs a call a moment and not a try. A write to a register,
// which must not be sent twice, is not sent there at all.
func TestAPI_FirstServerPaused_CostsAMoment(t *testing.T) {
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
					if r.URL.Path != "/v1/status" && r.URL.Path != "/livez" {
						paused.Add(1)
					}
					return hang(r)
				}, "b:2": follows("c:3"), "c:3": g.RoundTrip}.client(t, Config{Servers: []string{"a:1", "b:2", "c:3"}})
				begun := time.Now()
				if err := call(t.Context(), api); err != nil {
					t.Fatal(err)
				}
				if took := time.Since(begun); took > hedgeAfter+minProbePause+voteGrace {
					t.Errorf("it took %v", took)
				}
				if wrote := name == "write" && paused.Load() > 0; wrote || name != "write" && paused.Load() != 1 {
					t.Errorf("the paused server got %d requests", paused.Load())
				}
				begun = time.Now()
				if err := call(t.Context(), api); err != nil {
					t.Fatal(err)
				}
				if took := time.Since(begun); name != "stale read" && took > 0 {
					t.Errorf("the second one took %v", took)
				}
			})
		})
	}
}

// A leader that is paused is left for the next one as soon as there is one.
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
			t.Errorf("it took %v", took)
		}
		if api.Leader() != "http://b:2" {
			t.Errorf("leader %s", api.Leader())
		}
	})
}

// A server that is slow and lives is left in peace.
func TestAPI_ServerBusy_IsWaitedFor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, asked := newGrants(), new(atomic.Int64)
		api := network{"a:1": func(r *http.Request) (*http.Response, error) {
			if r.URL.Path == "/v1/acquire" {
				asked.Add(1)
				time.Sleep(1900 * time.Millisecond)
			}
			return g.RoundTrip(r)
		}, "b:2": follows("a:1")}.client(t, Config{Servers: []string{"a:1", "b:2"}})
		if _, err := api.Acquire(t.Context(), acquireA); err != nil || asked.Load() != 1 {
			t.Errorf("%v after %d requests", err, asked.Load())
		}
	})
}

// Servers that are all slow are not made slower: each has at most one probe in flight.
func TestAPI_AllServersSlow_AreNotAskedOften(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, probes := newGrants(), new(atomic.Int64)
		slow := func(r *http.Request) (*http.Response, error) {
			if r.URL.Path == "/v1/status" {
				probes.Add(1)
				return hang(r)
			}
			time.Sleep(2500 * time.Millisecond)
			return g.RoundTrip(r)
		}
		api := network{"a:1": slow, "b:2": slow, "c:3": slow}.client(t, Config{Servers: []string{"a:1", "b:2", "c:3"}})
		if _, err := api.Acquire(t.Context(), acquireA); err != nil {
			t.Error(err)
		}
		if n := probes.Load(); n == 0 || n > 2*2+3 { // two probes of each other server, and the vote
			t.Errorf("%d status requests", n)
		}
	})
}

// A write whose outcome is unknown is not hedged.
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
			t.Errorf("%v after %d requests", err, sent.Load())
		}
	})
}

// An acquire whose outcome is unknown names its request, whichever of its tries it was.
func TestAPI_Acquire_HedgedAndUnknown_NamesItsRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		at := func(status wire.Status, answer endpoint) endpoint {
			return func(r *http.Request) (*http.Response, error) {
				if r.URL.Path == "/v1/status" {
					return reply(status)
				}
				time.Sleep(hedgeAfter + 200*time.Millisecond)
				return answer(r)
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
			t.Errorf("got %+v", err)
		}
	})
}

// A client that was given one server asks those that it has learned of, too, when that one is
// paused.
func TestAPI_OnlyGivenServerPaused_AsksTheLearned(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		api := network{"a:1": hang, "b:2": newGrants().RoundTrip}.client(t, Config{Servers: []string{"a:1"}})
		api.servers.setMembers("http://a:1", []wire.Member{{Node: wire.Node{Address: "a:1"}}, {Node: wire.Node{Address: "b:2"}}})
		begun := time.Now()
		if _, err := api.Acquire(t.Context(), acquireA); err != nil || time.Since(begun) > 400*time.Millisecond {
			t.Errorf("%v after %v", err, time.Since(begun))
		}
	})
}
