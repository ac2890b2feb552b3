package httpapi

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/cluster"
	"leasehold/cluster/clustertest"
	"leasehold/lease"
)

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
	r.Header[unrenewedHeader] = since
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
			if w := askPage(s, other.method, other.target, fmt.Sprintf(other.body, token)); w.Code != 200 {
				t.Errorf("%s: got %d %s", other.target, w.Code, w.Body)
			}
			if w := <-late; w.Code != 412 || !strings.Contains(w.Body.String(), fmt.Sprintf(`"index":%d`, token+1)) {
				t.Errorf("after %s: got %d %s, want 412 with index %d", other.target, w.Code, w.Body, token+1)
			}
		})
	}
}

func TestUnrenewedSince_IsNeverIgnored(t *testing.T) {
	b := newFake()
	s := newServer(t, b)
	refused := func(r *http.Request) {
		t.Helper()
		ctx, cancel := context.WithCancel(r.Context())
		cancel() // a stream that is not refused would never end
		w := httptest.NewRecorder()
		if s.ServeHTTP(w, r.WithContext(ctx)); w.Code != 400 || !strings.Contains(w.Body.String(), unrenewedHeader) {
			t.Errorf("%s %s with %q: got %d %.200s", r.Method, r.URL, r.Header[unrenewedHeader], w.Code, w.Body)
		}
	}
	for _, rt := range slices.Concat(routes, kubeRoutes) {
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
