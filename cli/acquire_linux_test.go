package cli

import (
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"syscall"
	"testing"
	"time"
)

// withholdGrants starts a proxy that forwards acquires but never returns their responses. The
// function that it returns waits until the node has responded to an acquire.
func withholdGrants(t *testing.T, s *server) (proxy string, awaitGrant func()) {
	t.Helper()
	node := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: s.address})
	granted := make(chan struct{}, 100)
	proxy = fakeServer(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/v1/acquire" {
			node.ServeHTTP(w, r)
			return
		}
		node.ServeHTTP(httptest.NewRecorder(), r)
		granted <- struct{}{}
		<-r.Context().Done()
	})
	return proxy, func() {
		select {
		case <-granted:
		case <-time.After(testTimeout):
			t.Fatal("no acquire arrived")
		}
	}
}

// The server does not end a grant when the client disconnects. A command that is interrupted
// between the grant and the response must therefore release the grant itself.
func TestInterruptedWait_ReleasesItsGrant(t *testing.T) {
	t.Parallel()
	s := startSingleNode(t)
	for command, rest := range map[string][]string{"acquire": nil, "hold": nil, "exec": {"--", "true"}, "elect": {"--", "true"}} {
		proxy, awaitGrant := withholdGrants(t, s)
		p := launch(t, proxy, append([]string{command, "--ttl", "1h", "--wait", "1m", command}, rest...)...)
		awaitGrant()
		p.signal(t, syscall.SIGINT)
		if code, want := p.code(t), exitSignal+int(syscall.SIGINT); code != want {
			t.Errorf("%s exited with %d, want %d", command, code, want)
		}
		s.wasReleased(t, command)
	}
}

// Another process may have repeated a request ID that the user chose, and may be using its grant.
func TestInterruptedWait_KeepsTheGrantOfAGivenRequestID(t *testing.T) {
	t.Parallel()
	s := startSingleNode(t)
	proxy, awaitGrant := withholdGrants(t, s)
	p := launch(t, proxy, "acquire", "--ttl", "1h", "--wait", "1m", "--request-id", "r1", "a")
	awaitGrant()
	p.signal(t, syscall.SIGINT)
	p.code(t)
	if l := s.lease(t, "a"); l.RequestID != "r1" {
		t.Errorf("the lease is %+v, want it held by request r1", l)
	}
}
