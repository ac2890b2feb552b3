package httpapi

import (
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"

	"leasehold/cluster"
)

// askPage sends a request that openapi.yaml says nothing about: the page and its browser are
// the only ones to ask so.
func askPage(s *Server, method, target, body string, headers ...string) *httptest.ResponseRecorder {
	r := httptest.NewRequest(method, target, strings.NewReader(body))
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	w := httptest.NewRecorder()
	s.ServeHTTP(w, r)
	return w
}

// Browsers get the page, with all that it names; terminals and programs get the list of calls.
func TestServer_Page(t *testing.T) {
	s := newServer(t, newFake())
	for _, accept := range []string{"", "*/*", "application/json"} {
		w := askPage(s, http.MethodGet, "/", "", "Accept", accept)
		if got := w.Header().Get("Content-Type"); got != "text/plain; charset=utf-8" || !strings.Contains(w.Body.String(), "/v1/acquire") {
			t.Errorf("Accept: %s: got %s %.80s", accept, got, w.Body)
		}
	}
	w := askPage(s, http.MethodGet, "/", "", "Accept", "text/html,application/xhtml+xml,*/*;q=0.8")
	if got := w.Header().Get("Content-Type"); got != "text/html; charset=utf-8" {
		t.Fatalf("a browser gets %s", got)
	}
	if got := w.Header().Get("Content-Security-Policy"); got != "frame-ancestors 'none'" {
		t.Errorf("other sites may frame the page: its policy header is %q", got)
	}
	parts := regexp.MustCompile(`(?:src|href)="([^"]+)"`).FindAllStringSubmatch(w.Body.String(), -1)
	if len(parts) < 3 {
		t.Errorf("the page names %d parts, want a style, a script and an icon", len(parts))
	}
	for _, part := range parts {
		if strings.HasPrefix(part[1], "/") {
			t.Errorf("%s is an absolute path, which fails under a path prefix", part[1])
		}
		if w := askPage(s, http.MethodGet, "/"+part[1], ""); w.Code != 200 || w.Header().Get("Content-Type") == "" {
			t.Errorf("%s: got %d %s", part[1], w.Code, w.Header().Get("Content-Type"))
		}
	}
	if w := askPage(s, http.MethodGet, "/web/web.go", ""); w.Code != 404 {
		t.Errorf("a file that is no part of the page: got %d", w.Code)
	}
}

// The page of one member may ask the others, also for writes and with a key. No other may.
func TestServer_PageOfAnotherMember(t *testing.T) {
	b := newFake()
	b.members.Members = []cluster.MemberStatus{
		{Member: cluster.Member{Peer: cluster.Peer{ID: "n2", Address: "n2.example:8001"}}},
		{Member: cluster.Member{Peer: cluster.Peer{ID: "n3", Address: "n3.example:80"}}},
	}
	s := newServer(t, b)
	ask := func(method, origin string) *httptest.ResponseRecorder {
		return askPage(s, method, "http://127.0.0.1:1/v1/acquire", acquireBody, "Origin", origin, "Access-Control-Request-Method", "POST")
	}
	for origin, allowed := range map[string]bool{
		"http://n2.example:8001": true, "http://n3.example": true,
		"http://n2.example": false, "http://n2.example:8002": false, "https://n2.example:8001": false,
		"http://evil.example": false, "http://n2.example:8001.evil.example": false, "null": false,
	} {
		want, question, status := "", 405, 403
		if allowed {
			want, question, status = origin, 204, 200
		}
		for method, code := range map[string]int{http.MethodOptions: question, http.MethodPost: status} {
			w := ask(method, origin)
			if got := w.Header().Get("Access-Control-Allow-Origin"); w.Code != code || got != want {
				t.Errorf("%s from %s: got %d, allowed %q; want %d, %q", method, origin, w.Code, got, code, want)
			}
		}
	}
}

// The page of a first member may ask a node that knows no members yet, and no longer once it was removed.
func TestServer_PageOfFounder(t *testing.T) {
	const founder = "http://n2.example:8001"
	others := []cluster.MemberStatus{{Member: cluster.Member{Peer: cluster.Peer{ID: "n3", Address: "n3.example:8001"}}}}
	for _, c := range []struct {
		members      []cluster.MemberStatus
		origin, want string
	}{{nil, founder, founder}, {nil, "http://n2.example:8002", ""}, {others, founder, ""}} {
		b := newFake()
		b.members.Members = c.members
		cfg := DefaultConfig()
		cfg.Backend, cfg.Founders = b, []cluster.Peer{{ID: "n2", Address: "n2.example:8001"}}
		s, err := New(cfg)
		if err != nil {
			t.Fatal(err)
		}
		w := askPage(s, http.MethodGet, "http://127.0.0.1:1/v1/status", "", "Origin", c.origin)
		if got := w.Header().Get("Access-Control-Allow-Origin"); got != c.want {
			t.Errorf("from %s, with %d members: got %q allowed, want %q", c.origin, len(c.members), got, c.want)
		}
	}
}
