package httpapi

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"leasehold/httpapi/kube"
	"leasehold/lease"
)

// A disconnected client resumes its watch from the last resourceVersion that it received, so the
// versions must let it miss nothing. This holds even if a lease was renewed before its grant was
// sent, or if one entry both released and granted a lease.
func TestKube_Watch_Versions(t *testing.T) {
	streaming(t, func(t *testing.T, b *eventBackend, s *Server, _ *pipeListener) {
		b.apply(lease.Lead{Node: "n1"})
		first := b.acquire("a/b")
		b.acquire("a/c")
		b.apply(lease.Renew{Name: "a/b", Holder: "h", Token: first})
		handedOver := b.acquire("a/d")
		b.acquire("a/d")
		b.release("a/d", handedOver)
		w := httptest.NewRecorder()
		s.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/apis/coordination.k8s.io/v1/namespaces/a/leases?watch=true&resourceVersion=1&timeoutSeconds=1", nil))
		var got []string
		for d := json.NewDecoder(w.Body); d.More(); {
			var c struct {
				Type   string
				Object kube.Lease
			}
			if err := d.Decode(&c); err != nil {
				t.Fatal(err)
			}
			got = append(got, c.Type+" "+c.Object.Metadata.Name+" "+c.Object.Metadata.ResourceVersion)
		}
		if want := "ADDED b 2, ADDED c 3, MODIFIED b 4, DELETED d 6, ADDED d 7"; strings.Join(got, ", ") != want {
			t.Errorf("got %v, want %s", got, want)
		}
	})
}
