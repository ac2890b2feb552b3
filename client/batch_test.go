package client

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/httpapi/wire"
	"leasehold/lease"
)

// takes is a server behind a link that takes d there, and as long back.
func takes(d time.Duration, g *grants) endpoint {
	return func(r *http.Request) (*http.Response, error) {
		time.Sleep(d)
		defer time.Sleep(d)
		return g.RoundTrip(r)
	}
}

func acquireOf(i int) wire.AcquireRequest {
	return wire.AcquireRequest{Name: fmt.Sprint("l/", i), Holder: fmt.Sprint("h", i), TTLMillis: 60_000, RequestID: fmt.Sprint("r", i)}
}

// acquireMany makes n calls at the same time. Each must get its own lease. The first call is sent before
// the others begin, because otherwise the scheduler would decide how many of them share its request.
func acquireMany(t *testing.T, api *API, n int) {
	t.Helper()
	var calls sync.WaitGroup
	for i := range n {
		calls.Go(func() {
			a := acquireOf(i)
			if g, err := api.Acquire(t.Context(), a); err != nil || g.Name != a.Name || g.Holder != a.Holder || g.RequestID != a.RequestID {
				t.Errorf("%s: got %+v, %v", a.Name, g, err)
			}
		})
		if i == 0 {
			synctest.Wait()
		}
	}
	calls.Wait()
}

// Calls that are made at the same time share requests, in which each is refused or served for
// itself. One that comes alone is sent by itself.
func TestAPI_SharesRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGrants()
		api := network{"a:1": takes(5*time.Millisecond, g)}.client(t, Config{Servers: []string{"a:1"}})
		for i := range 3 {
			if _, err := api.Acquire(t.Context(), acquireOf(1000+i)); err != nil {
				t.Fatal(err)
			}
		}
		if g.count("/v1/batch") != 0 {
			t.Error("calls that came alone were sent as batches")
		}
		acquireMany(t, api, 400)
		if !slices.Equal(slices.Sorted(slices.Values(g.shared)), []int{143, 256}) { // the first went at once
			t.Errorf("the requests had %v calls", g.shared)
		}
		var calls sync.WaitGroup
		for i := range 100 {
			a := acquireOf(i)
			calls.Go(func() {
				other := a
				other.Holder, other.RequestID = "other", fmt.Sprint("o", i)
				_, err := api.Acquire(t.Context(), other)
				if refused, ok := errors.AsType[*Error](err); !ok || !errors.Is(err, lease.ErrHeld) || refused.RequestID != other.RequestID {
					t.Errorf("%s is held: got %v", a.Name, err)
				}
			})
			calls.Go(func() {
				renewed, err := api.Renew(t.Context(), wire.RenewRequest{Name: a.Name, Holder: a.Holder, Token: g.token + 1})
				if !errors.Is(err, lease.ErrLost) {
					t.Errorf("a renewal with a wrong token: got %+v, %v", renewed, err)
				}
			})
		}
		calls.Wait()
		if n := len(g.shared); n > 4 { // what comes while the first is under way goes together
			t.Errorf("200 more calls were sent in %v", g.shared[2:])
		}
	})
}

// A caller whose context ends leaves, and the others get their answers. What was not sent had
// no effect, and what was may have had one.
func TestAPI_SharedRequest_CallerLeaves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGrants()
		api := network{"a:1": takes(20*time.Millisecond, g)}.client(t, Config{Servers: []string{"a:1"}})
		leaves := func(i int, after time.Duration) error {
			ctx, cancel := context.WithCancel(t.Context())
			time.AfterFunc(after, cancel)
			_, err := api.Acquire(ctx, acquireOf(i))
			return err
		}
		var calls sync.WaitGroup
		calls.Go(func() { acquireMany(t, api, 10) }) // the first is under way for 40 ms, the others for 40 ms more
		calls.Go(func() {
			time.Sleep(time.Millisecond)
			if err := leaves(20, 10*time.Millisecond); errors.Is(err, ErrUnknown) || !errors.Is(err, context.Canceled) {
				t.Errorf("it left before it was sent: got %v", err)
			}
		})
		calls.Go(func() {
			time.Sleep(time.Millisecond)
			if err := leaves(21, 50*time.Millisecond); !errors.Is(err, ErrUnknown) || !errors.Is(err, context.Canceled) {
				t.Errorf("it left when it had been sent: got %v", err)
			}
		})
		calls.Wait()
		if g.live("l/20") != nil || g.live("l/21") == nil {
			t.Errorf("held: %v and %v", g.live("l/20"), g.live("l/21"))
		}
	})
}

// The request ends with the last of its callers.
func TestAPI_SharedRequest_AllLeave(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var ended atomic.Int32
		api := network{"a:1": func(r *http.Request) (*http.Response, error) {
			defer ended.Add(1)
			return hang(r)
		}}.client(t, Config{Servers: []string{"a:1"}})
		ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
		defer cancel()
		var calls sync.WaitGroup
		for i := range 10 {
			calls.Go(func() {
				if _, err := api.Acquire(ctx, acquireOf(i)); !errors.Is(err, ErrUnknown) || !errors.Is(err, context.DeadlineExceeded) {
					t.Errorf("got %v", err)
				}
			})
			if i == 0 {
				synctest.Wait() // the first call is sent alone
			}
		}
		calls.Wait()
		synctest.Wait()
		if n := ended.Load(); n != 2 {
			t.Errorf("%d requests have ended, want the first and the one of the others", n)
		}
	})
}

// A request without an answer keeps others waiting for a moment only.
func TestAPI_SharedRequest_SilentOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGrants()
		api := network{"a:1": func(r *http.Request) (*http.Response, error) {
			body, _ := io.ReadAll(r.Body)
			if bytes.Contains(body, []byte(`"silent"`)) {
				return hang(r)
			}
			r.Body = io.NopCloser(bytes.NewReader(body))
			return g.RoundTrip(r)
		}}.client(t, Config{Servers: []string{"a:1"}})
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		silent := acquireOf(1000)
		silent.Name = "silent"
		go api.Acquire(ctx, silent)
		synctest.Wait()
		begun := time.Now()
		acquireMany(t, api, 10)
		if took := time.Since(begun); took != maxBlocking {
			t.Errorf("the others waited %v, want %v", took, maxBlocking)
		}
		begun = time.Now()
		acquireMany(t, api, 10)
		if took := time.Since(begun); took != 0 {
			t.Errorf("the next ones waited %v, want none", took)
		}
	})
}

// Whatever goes wrong with a shared request, each call is tried again by itself or with
// others, and makes one grant.
func TestAPI_SharedRequest_TriedAgain(t *testing.T) {
	const problem = `{"problem":{"status":%d,"code":"%s","leader":{"id":"n2","address":"b:2"}}}`
	each := func(status int, code string) func(*grants, *http.Request, int) (*http.Response, error) {
		return func(g *grants, r *http.Request, calls int) (*http.Response, error) {
			result := fmt.Sprintf(problem, status, code)
			return respond(200, `{"results":[`+strings.TrimSuffix(strings.Repeat(result+",", calls), ",")+`]}`)(r)
		}
	}
	for name, first := range map[string]func(*grants, *http.Request, int) (*http.Response, error){
		"the answer is lost": func(g *grants, r *http.Request, _ int) (*http.Response, error) {
			_, _ = g.RoundTrip(r)
			return nil, io.ErrUnexpectedEOF
		},
		"the server is gone": func(_ *grants, r *http.Request, _ int) (*http.Response, error) { return refuse(r) },
		"a silent server":    func(_ *grants, r *http.Request, _ int) (*http.Response, error) { return hang(r) },
		"another leads": func(_ *grants, r *http.Request, _ int) (*http.Response, error) {
			resp, err := reply(wire.Problem{Status: 307, Code: "not_leader"})
			resp.Header = http.Header{"Location": {"http://b:2" + r.URL.Path + "?via=n1"}}
			return resp, err
		},
		"no leader": func(*grants, *http.Request, int) (*http.Response, error) {
			return reply(wire.Problem{Status: 503, Code: "no_leader"})
		},
		"a proxy":                     func(_ *grants, r *http.Request, _ int) (*http.Response, error) { return respond(502, "bad gateway")(r) },
		"another service":             func(_ *grants, r *http.Request, _ int) (*http.Response, error) { return respond(200, "hello")(r) },
		"of each, another leads":      each(307, "not_leader"),
		"of each, no leader":          each(503, "no_leader"),
		"of each, an unknown outcome": each(504, "outcome_unknown"),
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				g := newGrants()
				var failed atomic.Int32
				troubled := func(r *http.Request) (*http.Response, error) {
					if r.URL.Path != batchPath {
						time.Sleep(time.Millisecond)
						return g.RoundTrip(r)
					}
					failed.Add(1)
					body, _ := io.ReadAll(r.Body)
					r.Body = io.NopCloser(bytes.NewReader(body))
					return first(g, r, bytes.Count(body, []byte(`"acquire"`)))
				}
				api := network{"a:1": troubled, "b:2": takes(time.Millisecond, g)}.client(t, Config{Servers: []string{"a:1", "b:2"}})
				acquireMany(t, api, 50)
				if failed.Load() == 0 || g.token != 50 {
					t.Errorf("%d requests failed, there were %d grants for 50 calls", failed.Load(), g.token)
				}
			})
		})
	}
}

// A server that refuses batches, as a proxy may do, gets single calls. It gets a batch again after a while.
func TestAPI_SharedRequest_FallsBackToSingleCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGrants()
		g.refusesBatches = true
		api := network{"a:1": takes(time.Millisecond, g)}.client(t, Config{Servers: []string{"a:1"}})
		for range 5 {
			acquireMany(t, api, 50)
		}
		if g.count(batchPath) != 1 || g.count("/v1/acquire") != 250 {
			t.Errorf("%d batches and %d single calls", g.count(batchPath), g.count("/v1/acquire"))
		}
		g.refusesBatches = false
		time.Sleep(unbatchedFor)
		acquireMany(t, api, 50)
		if len(g.shared) == 0 { // how many there are is up to the scheduler
			t.Error("the server accepts batches again, but got only single calls")
		}
	})
}

// Renewals that share a request are hedged like single renewals.
func TestAPI_SharedRequest_HedgesRenewals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGrants()
		quiet := false // a:1 is silent
		at := func(answers bool) endpoint {
			return func(r *http.Request) (*http.Response, error) {
				if quiet && !answers {
					return hang(r)
				}
				return g.RoundTrip(r)
			}
		}
		api := network{"a:1": at(false), "b:2": at(true)}.client(t, Config{Servers: []string{"a:1", "b:2"}})
		acquireMany(t, api, 20)
		quiet = true
		begun := time.Now()
		var calls sync.WaitGroup
		for i := range 20 {
			a := acquireOf(i)
			token := g.live(a.Name).Token
			calls.Go(func() {
				if _, err := api.Renew(t.Context(), wire.RenewRequest{Name: a.Name, Holder: a.Holder, Token: token}); err != nil {
					t.Error(err)
				}
			})
		}
		calls.Wait()
		if took := time.Since(begun); took > hedgeAfter+2*maxBlocking {
			t.Errorf("it took %v", took)
		}
	})
}

// A call waits at most maxBlocking for its turn, however many full requests are ahead of it.
func TestAPI_SharedRequest_BacklogDoesNotDelayACall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const roundTrip = 60 * time.Millisecond
		api := network{"a:1": takes(roundTrip/2, newGrants())}.client(t, Config{Servers: []string{"a:1"}})
		var backlog sync.WaitGroup
		defer backlog.Wait()
		for i := range 300 {
			backlog.Go(func() {
				a := acquireOf(i)
				a.Value = strings.Repeat("v", 4000)
				if _, err := api.Acquire(t.Context(), a); err != nil {
					t.Error(err)
				}
			})
		}
		time.Sleep(time.Millisecond)
		begun := time.Now()
		if _, err := api.Acquire(t.Context(), acquireOf(300)); err != nil || time.Since(begun) > maxBlocking+roundTrip {
			t.Errorf("the call took %v: %v", time.Since(begun), err)
		}
	})
}

func TestDecodeResults_IgnoresTheFieldsOfANewerServer(t *testing.T) {
	const refusal = `{"status":410,"code":"lease_lost"}`
	body := `{"results":[{"renew":{"name":"a","token":7,"newer":[1]}},{"problem":` + refusal + `}],"newer":3}`
	got := decodeResults([]byte(body), 2)
	if len(got) != 2 || *got[0].Renew != (wire.Grant{Name: "a", Token: 7}) || string(got[1].Problem) != refusal {
		t.Errorf("%s was decoded as %+v, want a grant and a problem", body, got)
	}
	if got := decodeResults([]byte(body[:len(body)-1]), 2); got != nil {
		t.Errorf("a truncated response was decoded as %+v, want no results", got)
	}
}
