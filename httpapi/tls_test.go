package httpapi

import (
	"net"
	"strings"
	"testing"

	"leasehold/cluster"
)

// A node with TLS uses https in redirects. It answers a plaintext request with tls_required, and
// not with a redirect.
func TestServer_TLS(t *testing.T) {
	b := newFake()
	b.err = &cluster.NotLeader{Leader: cluster.Peer{ID: "n2", Address: "h2:2"}}
	inBubble(t, b, func(t *testing.T, s *Server, l *pipeListener) {
		s.scheme = "https"
		conn, theirs := net.Pipe()
		defer conn.Close()
		l.conns <- theirs
		send(conn, rawAcquire)
		resp, body := receive(t, conn)
		if resp.StatusCode != 400 || resp.Header.Get("Location") != "" || !strings.Contains(body, `"code":"tls_required"`) {
			t.Errorf("without TLS: got %d %s, want 400 tls_required", resp.StatusCode, body)
		}
		if len(b.calls) > 0 {
			t.Errorf("the backend received %v, want no calls", b.calls)
		}
	})
	s := newServer(t, b)
	s.scheme = "https"
	if w := do(t, s, "GET", "/v1/leases/a", ""); w.Header().Get("Location") != "https://h2:2/v1/leases/a?via=n1" {
		t.Errorf("got %d to %s, want a redirect to the leader with https", w.Code, w.Header().Get("Location"))
	}
}
