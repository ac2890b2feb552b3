package httpapi

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/cluster"
	"leasehold/cluster/clustertest"
	"leasehold/httpapi/wire/decode"
	"leasehold/lease"
)

// A renew-many reaches the backend unchanged, and each renewal has its own result at the same
// position.
func TestServer_RenewMany(t *testing.T) {
	b := newFake()
	refused := refusal(fakeEnded, nil, lease.Event{Cause: lease.ErrLost, Token: 9, Other: 11})
	b.answers = []cluster.Answer{{Outcome: b.outcome}, {Err: refused}}
	checkResponse(t, newServer(t, b), "POST", "/v1/renew-many",
		` { "renewals" : [ {"name":"jobs/a","token":12} , {"token":9,"name":"jobs/b"} ] , "holder":"h" } `,
		`{"results":[{"name":"jobs/a","token":12,"renewed":true,"ttl_ms":10000,"remaining_ms":4500},`+
			`{"name":"jobs/b","token":9,"renewed":false,"code":"lease_lost","detail":"lease is lost: the grant of token 9 ended at index 11 (g did not renew it within its TTL; it expired at index 11); stop the work that the lease protected, and acquire it again to get a new token","how":"expired","index":11}],`+
			`"term":3,"index":20}`, "20")
	want := lease.RenewMany{Holder: "h", Renewals: []lease.Renewal{{Name: "jobs/a", Token: 12}, {Name: "jobs/b", Token: 9}}}
	if len(b.calls) != 1 || !reflect.DeepEqual(b.calls[0], want) {
		t.Errorf("the backend received %+v, want %+v", b.calls, want)
	}
}

// The response to a revoke has the index of the entry that ended the grant. For a repeated revoke,
// that is the entry of the first revoke.
func TestServer_Revoke(t *testing.T) {
	b := newFake()
	s := newServer(t, b)
	const body = `{"name":"jobs/a","token":12,"reason":"stuck since noon"}`
	b.outcome.Result.Lease, b.outcome.Result.Ended = nil, &lease.Ended{Index: 20}
	checkResponse(t, s, "POST", "/v1/revoke", body, `{"name":"jobs/a","token":12,"index":20,"already":false}`, "20")
	b.outcome.Result.Ended, b.outcome.Result.Already = &lease.Ended{Index: 18}, true
	checkResponse(t, s, "POST", "/v1/revoke?via=n2", body, `{"name":"jobs/a","token":12,"index":18,"already":true}`, "20")
	cmd := lease.Revoke{Name: "jobs/a", Token: 12, Reason: "stuck since noon"}
	if want := []any{cmd, cmd}; !reflect.DeepEqual(b.calls, want) {
		t.Errorf("the backend received %+v, want %+v", b.calls, want)
	}
}

// A revoke that comes too late reports who holds the lease now. The former holder of a revoked
// lease receives the operator's reason.
func TestServer_Revoke_Explains(t *testing.T) {
	b := newFake()
	s := newServer(t, b)
	b.err = refusal(nil, fakeLease, lease.Event{Cause: lease.ErrLost, Token: 9})
	p := problemIn(t, do(t, s, "POST", "/v1/revoke", `{"name":"jobs/a","token":9,"reason":"r"}`))
	if p.Status != 410 || p.Code != "lease_lost" || p.Lease == nil || p.Lease.Token != 12 ||
		!strings.Contains(p.Detail, "no such grant") || !strings.Contains(p.Detail, "nothing was revoked") || strings.Contains(p.Detail, "acquire") {
		t.Errorf("a late revoke: got %+v, want 410 with the current lease and no advice to acquire", p)
	}
	revoked := &lease.Ended{Name: "jobs/a", Token: 12, Holder: "h", How: lease.Revoked, Reason: "stuck since noon", Index: 18}
	e := refusal(revoked, nil, lease.Event{Cause: lease.ErrLost, Token: 12, Other: 18})
	e.Last, b.err = revoked, e
	for call, body := range map[string]string{
		"/v1/renew":   `{"name":"jobs/a","holder":"h","token":12}`,
		"/v1/release": `{"name":"jobs/a","holder":"h","token":12}`,
	} {
		p := problemIn(t, do(t, s, "POST", call, body))
		if p.Status != 410 || p.Code != "lease_lost" || p.How != "revoked" || p.Index != 18 || p.Token != 12 ||
			!strings.Contains(p.Detail, "an operator revoked it at index 18: stuck since noon") {
			t.Errorf("%s: got %+v, want 410 with the operator's reason", call, p)
		}
		if last := p.Lease.Last; last == nil || last.How != "revoked" || last.Reason != "stuck since noon" {
			t.Errorf("%s: the last grant is %+v, want it revoked with the reason", call, last)
		}
	}
}

// A cooling lease has no grant, but shows the start and length of its lock delay and the number of
// waiters. A held lease shows the lock delay of its grant.
func TestServer_CoolingLease(t *testing.T) {
	b := newFake()
	s := newServer(t, b)
	const place = `,"cluster_id":"c1","term":3,"index":30`
	revoked := &lease.Ended{Name: "jobs/a", Token: 12, Holder: "h", How: lease.Revoked, Reason: "stuck", Index: 18, At: 1_700_000_000_123}
	b.view = cluster.LeaseView{
		Name: "jobs/a", Last: revoked, Remaining: 2500*time.Millisecond + 1,
		Lease: &lease.Lease{Name: "jobs/a", Waiters: 2, Cooldown: &lease.Cooldown{Token: 12, Since: 18, Delay: 5 * time.Second, At: 1_700_000_000_123}},
	}
	const head, tail = `{"name":"jobs/a","state":"cooling","lock_delay_ms":5000,"cooling_since":18,`, `"renewals":0,"waiters":2,`
	const last = `"last":{"token":12,"holder":"h","how":"revoked","reason":"stuck","index":18,"at":"2023-11-14T22:13:20.123Z","why":"an operator revoked it at index 18: stuck"}`
	checkResponse(t, s, "GET", "/v1/leases/jobs/a", "", head+`"remaining_ms":2501,`+tail+last+place+`}`, "30") // rounded up, because clients wait this long
	b.view.Remaining = -1
	checkResponse(t, s, "GET", "/v1/leases/jobs/a", "", head+tail+last+place+`}`, "30")
	b.view.Last = nil // the ended grant has been evicted from the ring
	checkResponse(t, s, "GET", "/v1/leases/jobs/a", "", head+tail+
		`"last":{"token":12,"holder":"","how":"","index":18,"at":"2023-11-14T22:13:20.123Z","why":"the grant expired or was revoked at index 18; the details are no longer kept"}`+place+`}`, "30")

	g := *fakeGrant
	g.LockDelay = 3 * time.Second
	b.view = cluster.LeaseView{Name: "jobs/a", Lease: &lease.Lease{Name: "jobs/a", Grant: &g, Waiters: 7}, Remaining: -1}
	if got := do(t, s, "GET", "/v1/leases/jobs/a", "").Body.String(); !strings.Contains(got, `"ttl_ms":10000,"lock_delay_ms":3000,`) || !strings.Contains(got, `"waiters":7`) {
		t.Errorf("got %s, want the lock delay and 7 waiters", got)
	}
}

// A queued request shows the index at which it was queued. A request whose grant was revoked shows
// the reason.
func TestServer_Requests_QueuedAndRevoked(t *testing.T) {
	b := newFake()
	b.views = []cluster.RequestView{
		{Name: "jobs/a", Holder: "h", Waiter: &lease.Waiter{Name: "jobs/a", Holder: "h", RequestID: "r1", Place: 17}},
		{Name: "jobs/b", Holder: "g", Ended: &lease.Ended{Name: "jobs/b", Token: 9, Holder: "g", How: lease.Revoked, Reason: "stuck", Index: 11}},
	}
	checkResponse(t, newServer(t, b), "GET", "/v1/requests/r1", "",
		`[{"name":"jobs/a","holder":"h","state":"queued","token":0,"index":17},`+
			`{"name":"jobs/b","holder":"g","state":"ended","token":9,"how":"revoked","reason":"stuck","index":11}]`, "30")
}

// slowCondition is a node that delays conditional renewals by a second, as a busy machine may.
type slowCondition struct{ *cluster.Node }

func (b slowCondition) Renew(ctx context.Context, c lease.Renew) (cluster.Outcome, error) {
	if c.Value != nil && *c.Value == "old" {
		time.Sleep(time.Second)
	}
	return b.Node.Renew(ctx, c)
}

func conditional(method, target, body string, since ...string) *http.Request {
	r := httptest.NewRequest(method, target, strings.NewReader(body))
	r.Header[decode.UnrenewedHeader] = since
	return r
}

func TestUnrenewedSince_HoldsAgainstEveryKindOfRenewal(t *testing.T) {
	for _, other := range []struct{ method, target, body string }{
		{"POST", "/v1/renew", `{"name":"ns/a","holder":"h","token":%d}`},
		{"POST", "/v1/renew-many", `{"holder":"h","renewals":[{"name":"ns/a","token":%d}]}`},
		{"POST", "/v1/batch", `{"calls":[{"renew":{"name":"ns/a","holder":"h","token":%d}}]}`},
		{
			"PUT", "/apis/coordination.k8s.io/v1/namespaces/ns/leases/a",
			`{"metadata":{"name":"a","uid":"%d"},"spec":{"holderIdentity":"h","leaseDurationSeconds":60}}`,
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			node := clustertest.New(t, 1, clustertest.Options{}).Leader()
			s := newServer(t, slowCondition{node})
			out, err := node.Acquire(t.Context(), lease.Acquire{Name: "ns/a", Holder: "h", TTL: time.Minute, RequestID: "r"})
			if err != nil {
				t.Fatal(err)
			}
			token := out.Result.Entry.Index
			late := make(chan *httptest.ResponseRecorder, 1)
			go func() {
				body := fmt.Sprintf(`{"name":"ns/a","holder":"h","token":%d,"value":"old"}`, token)
				late <- recorded(s, conditional("POST", "/v1/renew", body, fmt.Sprint(token)))
			}()
			time.Sleep(time.Second / 2)
			if w := doUnchecked(s, other.method, other.target, fmt.Sprintf(other.body, token)); w.Code != 200 {
				t.Errorf("%s: got %d %s, want 200", other.target, w.Code, w.Body)
			}
			if w := <-late; w.Code != 412 || !strings.Contains(w.Body.String(), fmt.Sprintf(`"index":%d`, token+1)) {
				t.Errorf("after %s: got %d %s, want 412 with index %d", other.target, w.Code, w.Body, token+1)
			}
		})
	}
}

func TestUnrenewedSince_IsNeverIgnored(t *testing.T) {
	b := newFake()
	s := newServerWithEveryRoute(t, b)
	refused := func(r *http.Request) {
		t.Helper()
		ctx, cancel := context.WithCancel(r.Context())
		cancel() // a stream that is not refused would never end
		w := httptest.NewRecorder()
		if s.ServeHTTP(w, r.WithContext(ctx)); w.Code != 400 || !strings.Contains(w.Body.String(), decode.UnrenewedHeader) {
			t.Errorf("%s %s with %q: got %d %.200s, want a 400 that names the header", r.Method, r.URL, r.Header[decode.UnrenewedHeader], w.Code, w.Body)
		}
	}
	for _, rt := range slices.Concat(routes, kubeRoutes()) {
		if rt.pattern != renewPath {
			refused(conditional(rt.method, strings.NewReplacer("{$}", "", "{", "", "}", "", "...", "").Replace(rt.pattern), "", "1"))
		}
	}
	for _, values := range [][]string{{""}, {"-1"}, {"1, 2"}, {"1", "2"}} {
		refused(conditional("POST", renewPath, `{"name":"a","holder":"h","token":1}`, values...))
	}
	if len(b.calls) != 0 {
		t.Errorf("the backend was called: %v", b.calls)
	}
}
