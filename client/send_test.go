package client

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/httpapi/wire"
	"leasehold/lease"
)

// The client follows a redirect with the same method and body, and sends later requests directly to the
// leader.
func TestAPI_Acquire_FollowsARedirectAndRemembersTheLeader(t *testing.T) {
	leader := serve(t, func(_ int, w http.ResponseWriter, _ *http.Request) { respondGrant(w) })
	follower := serve(t, redirectTo(leader))
	c := dial(t, follower.URL)
	for range 2 {
		if _, err := c.Acquire(t.Context(), acquireA); err != nil {
			t.Fatal(err)
		}
	}
	if n := len(follower.got()); n != 1 {
		t.Errorf("the follower got %d requests, want 1", n)
	}
	got := leader.got()
	if len(got) != 2 || got[0].method != "POST" || got[0].uri != "/v1/acquire?via=n2" || got[1].uri != "/v1/acquire" {
		t.Fatalf("the leader got %v, want a redirected acquire and a direct acquire", got)
	}
	if got[0].body != follower.got()[0].body {
		t.Errorf("body %q at the leader, %q at the follower", got[0].body, follower.got()[0].body)
	}
}

// Two followers that redirect to each other do not cause a loop. In one round, each follower gets one
// request, and the call fails with ErrUnavailable.
func TestAPI_Acquire_FollowsOneRedirectAtMost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hops := 0
		to := func(host string) func(*http.Request) (*http.Response, error) {
			return func(r *http.Request) (*http.Response, error) {
				hops++
				resp, err := respond(http.StatusTemporaryRedirect, `{"code":"not_leader"}`)(r)
				resp.Header = http.Header{"Location": {"http://" + host + "/v1/acquire?via=n1"}}
				return resp, err
			}
		}
		// The timeout is shorter than the first pause can be, so there is one round.
		c := network{"a:1": to("b:2"), "b:2": to("a:1")}.client(t, Config{Servers: []string{"a:1"}, Timeout: minBackoff / 2})
		_, err := c.Acquire(t.Context(), acquireA)
		if !errors.Is(err, ErrUnavailable) || errors.Is(err, ErrUnknown) {
			t.Errorf("err = %v; want ErrUnavailable", err)
		}
		if hops != 2 {
			t.Errorf("%d requests, want one and its redirect", hops)
		}
	})
}

// When the remembered leader is gone, the client finds the new leader and remembers it instead.
func TestAPI_Acquire_LeaderGone_FindsTheNext(t *testing.T) {
	old := serve(t, func(_ int, w http.ResponseWriter, _ *http.Request) { respondGrant(w) })
	var leader *fake
	var mu sync.Mutex
	leading := old
	leader = serve(t, func(_ int, w http.ResponseWriter, _ *http.Request) { respondGrant(w) })
	follower := serve(t, func(n int, w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		redirectTo(leading)(n, w, r)
	})
	c := dial(t, follower.URL)
	if _, err := c.Acquire(t.Context(), acquireA); err != nil {
		t.Fatal(err)
	}
	old.Close()
	mu.Lock()
	leading = leader
	mu.Unlock()
	if _, err := c.Acquire(t.Context(), acquireA); err != nil {
		t.Fatal(err)
	}
	if c.Leader() != leader.URL {
		t.Errorf("leader %q, want %q", c.Leader(), leader.URL)
	}
}

// An attempt whose context ends before it has a connection has sent nothing, so its outcome is known.
func TestAPI_Dispatch_CancelledBeforeConnecting_HasNoEffect(t *testing.T) {
	f := serve(t, func(_ int, w http.ResponseWriter, _ *http.Request) { respondGrant(w) })
	c := dial(t, f.URL)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	o := c.dispatch(ctx, f.URL, f.URL+"/v1/acquire", request{method: "POST", body: []byte("{}")})
	if o.verdict != noEffect || !errors.Is(o.err, ErrUnavailable) {
		t.Errorf("the verdict is %v with the error %v, want noEffect and ErrUnavailable", o.verdict, o.err)
	}
}

// Each error code maps to its sentinel error, and the Error keeps the fields of the response. A
// definite refusal is not retried.
func TestAPI_Errors_MapCodesToSentinels(t *testing.T) {
	for _, tt := range []struct {
		status int
		code   string
		want   error // nil: none of the sentinels
	}{
		{409, "held", lease.ErrHeld},
		{409, "not_holder", lease.ErrNotHolder},
		{410, "lease_lost", lease.ErrLost},
		{410, "request_ended", lease.ErrRequestEnded},
		{400, "invalid_argument", nil},
		{429, "too_many_leases", nil},
		{403, "forbidden", nil},
	} {
		f := serve(t, func(_ int, w http.ResponseWriter, _ *http.Request) {
			respondJSON(w, tt.status, wire.Problem{
				Status: tt.status, Code: tt.code, Detail: "why", Index: 12, Lease: &wire.Lease{Token: 9},
			})
		})
		_, err := dial(t, f.URL).Acquire(t.Context(), acquireA)
		var e *Error
		if !errors.As(err, &e) {
			t.Fatalf("%s: got %v, want an *Error", tt.code, err)
		}
		if e.Status != tt.status || e.Code != tt.code || e.Index != 12 || e.Lease.Token != 9 || e.RequestID == "" {
			t.Errorf("%s: the error is %+v, want the fields of the response and a request ID", tt.code, e)
		}
		if err.Error() != tt.code+": why" {
			t.Errorf("the message is %q, want %q", err, tt.code+": why")
		}
		for _, sentinel := range []error{
			lease.ErrHeld, lease.ErrNotHolder, lease.ErrLost, lease.ErrRequestEnded, ErrUnavailable, ErrUnknown,
		} {
			if got := errors.Is(err, sentinel); got != (sentinel == tt.want) {
				t.Errorf("%s: errors.Is(%v) = %v", tt.code, sentinel, got)
			}
		}
		if n := len(f.got()); n != 1 {
			t.Errorf("%s: the request was sent %d times, want once", tt.code, n)
		}
	}
}

// A response that is not JSON does not come from a leasehold server. If its status is a gateway error,
// a proxy may have forwarded the request, so the outcome is unknown.
func TestAPI_Acquire_GatewayErrorIsUnknown(t *testing.T) {
	for _, tt := range []struct {
		status int
		want   error
	}{
		{502, ErrUnknown}, {504, ErrUnknown}, {503, ErrUnknown}, {404, nil}, {200, nil},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := network{"a:1": respond(tt.status, "<html>not JSON</html>")}.client(t, Config{Servers: []string{"a:1"}})
			_, err := c.Acquire(t.Context(), acquireA)
			if err == nil {
				t.Errorf("status %d: Acquire returned no error", tt.status)
			}
			for _, sentinel := range []error{ErrUnknown, ErrUnavailable} {
				if got := errors.Is(err, sentinel); got != (sentinel == tt.want) {
					t.Errorf("%d: errors.Is(%v, %v) = %v", tt.status, err, sentinel, got)
				}
			}
		})
	}
}

// An unrelated service may have taken over the address of a server, and may even respond with 200. The
// client does not mistake that response for a success, and tries the other servers. If there are no
// other servers, the call fails immediately.
func TestAPI_UnrelatedService_IsSkippedByLeaseCalls(t *testing.T) {
	calls := map[string]func(context.Context, *API) error{
		"acquire": func(ctx context.Context, c *API) error { _, err := c.Acquire(ctx, acquireA); return err },
		"renew": func(ctx context.Context, c *API) error {
			_, err := c.Renew(ctx, wire.RenewRequest{Name: "jobs/a", Holder: "h", Token: 1})
			return err
		},
		"renew many": func(ctx context.Context, c *API) error {
			_, err := c.RenewMany(ctx, wire.RenewManyRequest{Holder: "h", Renewals: []wire.Renewal{{Name: "jobs/a", Token: 1}}})
			return err
		},
		"read": func(ctx context.Context, c *API) error { _, err := c.Lease(ctx, "jobs/a", Linearizable); return err },
		"release": func(ctx context.Context, c *API) error {
			_, err := c.Release(ctx, wire.ReleaseRequest{Name: "jobs/a", Holder: "h", Token: 1})
			return err
		},
	}
	for _, service := range []struct {
		status int
		body   string
	}{
		{200, "{}"},
		{200, `{"name":"jobs/b","holder":"x","token":9,"results":[{"name":"jobs/b","token":9,"renewed":true}]}`},
		{200, "<html>"},
		{204, ""},
		{401, "who are you?"},
		{404, "<html>"},
		{500, "oops"},
	} {
		synctest.Test(t, func(t *testing.T) {
			g := newGrants()
			n := network{"a:1": respond(service.status, service.body), "b:2": g.RoundTrip}
			for _, what := range []string{"acquire", "renew", "renew many", "read", "release"} {
				c := n.client(t, Config{Servers: []string{"a:1", "b:2"}})
				if err := calls[what](t.Context(), c); err != nil {
					t.Errorf("%s with one server and the service %v failed: %v", what, service, err)
				}
				begun := time.Now()
				alone := n.client(t, Config{Servers: []string{"a:1"}})
				if err := calls[what](t.Context(), alone); err == nil || !strings.Contains(err.Error(), fmt.Sprint("responded with ", service.status)) || time.Since(begun) != 0 {
					t.Errorf("%s with only the service %v returned %v after %v, want an immediate error with the status", what, service, err, time.Since(begun))
				}
			}
		})
	}
}

// The response of an unrelated service is not mistaken for an empty list or for a backup either.
func TestAPI_UnrelatedService_IsSkippedByOtherCalls(t *testing.T) {
	for name, tt := range map[string]struct {
		body string
		read func(context.Context, *API) (any, error)
	}{
		"leases":   {`{"leases":[]}`, func(ctx context.Context, c *API) (any, error) { return c.Leases(ctx, LeasesQuery{}) }},
		"requests": {`[]`, func(ctx context.Context, c *API) (any, error) { return c.Requests(ctx, "r", "") }},
		"cluster":  {`{"members":[]}`, func(ctx context.Context, c *API) (any, error) { return c.Cluster(ctx) }},
		"log":      {`{"entries":[]}`, func(ctx context.Context, c *API) (any, error) { return c.Log(ctx, "", 0, 0) }},
		"version":  {`{"version":"v1"}`, func(ctx context.Context, c *API) (any, error) { return c.Version(ctx, "") }},
		"transfer": {`{"leader":{"id":"n2"}}`, func(ctx context.Context, c *API) (any, error) { return c.Transfer(ctx, "n2") }},
		"backup": {"state", func(ctx context.Context, c *API) (any, error) {
			file, err := c.Snapshot(ctx, Linearizable)
			if err == nil {
				defer file.Close()
			}
			return file, err
		}},
	} {
		for _, unrelated := range []string{"{}", "<html>", ""} {
			t.Run(name+" after "+unrelated, func(t *testing.T) {
				reachedServer := false
				n := network{"a:1": respond(200, unrelated), "b:2": func(r *http.Request) (*http.Response, error) {
					reachedServer = true
					resp, err := respond(200, tt.body)(r)
					resp.Header = http.Header{"Content-Type": {"application/octet-stream"}}
					return resp, err
				}}
				if got, err := tt.read(t.Context(), n.client(t, Config{Servers: []string{"a:1", "b:2"}})); err != nil || !reachedServer {
					t.Errorf("the call returned %+v, %v; want the response of the second server", got, err)
				}
			})
		}
	}
}

func TestAPI_Calls_UseTheirPathsAndQueries(t *testing.T) {
	f := serve(t, func(_ int, w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/v1/requests/r 1?":
			respondJSON(w, 200, []wire.Request{{Name: "jobs/a"}})
		case "/version":
			respondJSON(w, 200, wire.Version{Version: "v1"})
		case "/v1/status":
			respondJSON(w, 200, wire.Status{})
		default:
			name, _ := strings.CutPrefix(r.URL.Path, "/v1/leases/")
			none := []string{}
			respondJSON(w, 200, map[string]any{"name": name, "leases": none, "members": none, "entries": none})
		}
	})
	f.handlesStatus = true
	c := dial(t, f.URL)
	ctx := t.Context()
	for _, tt := range []struct {
		want string
		call func() error
	}{
		{"GET /v1/leases/jobs/a", func() error { _, err := c.Lease(ctx, "jobs/a", ""); return err }},
		{"GET /v1/leases/a%3Fb%20c%25?consistency=stale", func() error { _, err := c.Lease(ctx, "a?b c%", Stale); return err }},
		{"GET /v1/leases/x:y@z=+-", func() error { _, err := c.Lease(ctx, "x:y@z=+-", ""); return err }},
		{"GET /v1/leases", func() error { _, err := c.Leases(ctx, LeasesQuery{}); return err }},
		{"GET /v1/leases?after=b%26&consistency=linearizable&limit=5&prefix=a%2F", func() error {
			_, err := c.Leases(ctx, LeasesQuery{Prefix: "a/", After: "b&", Limit: 5, Consistency: Linearizable})
			return err
		}},
		{"GET /v1/leases?prefix=a%20b%2B", func() error { _, err := c.Leases(ctx, LeasesQuery{Prefix: "a b+"}); return err }},
		{"GET /v1/requests/r%201%3F", func() error { _, err := c.Requests(ctx, "r 1?", ""); return err }},
		{"GET /v1/status", func() error { _, err := c.Status(ctx, f.URL); return err }},
		{"GET /v1/cluster", func() error { _, err := c.Cluster(ctx); return err }},
		{"GET /v1/log?from=3&limit=10", func() error { _, err := c.Log(ctx, f.URL, 3, 10); return err }},
		{"GET /v1/log", func() error { _, err := c.Log(ctx, "", 0, 0); return err }},
		{"GET /version", func() error { _, err := c.Version(ctx, ""); return err }},
	} {
		before := len(f.got())
		if err := tt.call(); err != nil {
			t.Errorf("%s: %v", tt.want, err)
		}
		got := f.got()[before:]
		if len(got) != 1 || got[0].method+" "+got[0].uri != tt.want {
			t.Errorf("sent %v, want %s", got, tt.want)
		}
	}
}

// Any node can serve a stale read, so the client does not remember that node as the leader.
func TestAPI_Lease_Stale_DoesNotSetTheLeader(t *testing.T) {
	f := serve(t, func(_ int, w http.ResponseWriter, _ *http.Request) { respondJSON(w, 200, wire.Lease{Name: "a"}) })
	c := dial(t, f.URL)
	if _, err := c.Lease(t.Context(), "a", Stale); err != nil || c.Leader() != "" {
		t.Errorf("leader %q, err %v; want none", c.Leader(), err)
	}
	if _, err := c.Lease(t.Context(), "a", Linearizable); err != nil || c.Leader() != f.URL {
		t.Errorf("leader %q, err %v; want %s", c.Leader(), err, f.URL)
	}
}

// A status describes one node, so Status does not fall back to another server.
func TestAPI_Status_ContactsOnlyTheNamedServer(t *testing.T) {
	other := serve(t, func(_ int, w http.ResponseWriter, _ *http.Request) { respondJSON(w, 200, wire.Status{ID: "n2"}) })
	other.handlesStatus = true
	c := dial(t, other.URL)
	_, err := c.Status(t.Context(), unusedAddress(t))
	if !errors.Is(err, ErrUnavailable) {
		t.Errorf("err = %v; want ErrUnavailable", err)
	}
	if n := len(other.got()); n != 0 {
		t.Errorf("another server got %d requests, want 0", n)
	}
	if st, err := c.Status(t.Context(), other.URL); err != nil || st.ID != "n2" {
		t.Errorf("Status = %+v, %v; want the ID n2", st, err)
	}
}

// JSON cannot represent invalid UTF-8, so the client rejects such text instead of silently changing it.
func TestAPI_Acquire_InvalidUTF8_IsRefused(t *testing.T) {
	f := serve(t, func(_ int, w http.ResponseWriter, _ *http.Request) { respondGrant(w) })
	a := acquireA
	a.Value = "\xff"
	if _, err := dial(t, f.URL).Acquire(t.Context(), a); err == nil || len(f.got()) != 0 {
		t.Errorf("err = %v after %d requests; want an error and none", err, len(f.got()))
	}
}

func TestAPI_IsSafeForConcurrentUse(t *testing.T) {
	leader := serve(t, func(_ int, w http.ResponseWriter, _ *http.Request) { respondGrant(w) })
	follower := serve(t, redirectTo(leader))
	c := dial(t, follower.URL, unusedAddress(t))
	var wg sync.WaitGroup
	for range 16 {
		wg.Go(func() {
			for range 5 {
				if _, err := c.Acquire(t.Context(), acquireA); err != nil {
					t.Error(err)
				}
			}
		})
	}
	wg.Wait()
}
