package httpapi

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"leasehold/cluster"
	"leasehold/cluster/keys"
	"leasehold/httpapi/wire"
	"leasehold/lease"
)

// keyring is a key file that a server watches, and the secrets of its keys.
type keyring struct {
	path    string
	secrets map[string]string // by name
}

// requireKeys makes a server require API keys, and creates three: reader (read), writer (write to
// jobs/) and boss (admin).
func requireKeys(t *testing.T, s *Server) keyring {
	t.Helper()
	k := keyring{filepath.Join(t.TempDir(), "keys"), make(map[string]string)}
	for _, line := range [][]string{{"reader", "read"}, {"writer", "write", "jobs/"}, {"boss", "admin"}} {
		_, secret, err := keys.Add(k.path, line[0], line[1:]...)
		if err != nil {
			t.Fatal(err)
		}
		k.secrets[line[0]] = secret
	}
	file, err := keys.Open(k.path, hclog.NewNullLogger())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(file.Close)
	s.keys = file
	return k
}

// removeKey removes a key from the file.
func (k keyring) removeKey(t *testing.T, name string) {
	t.Helper()
	text, err := os.ReadFile(k.path)
	if err != nil {
		t.Fatal(err)
	}
	var left strings.Builder
	for line := range strings.Lines(string(text)) {
		if !strings.HasPrefix(line, name) {
			left.WriteString(line)
		}
	}
	if err := os.WriteFile(k.path, []byte(left.String()), 0o600); err != nil {
		t.Fatal(err)
	}
}

// doWithHeaders sends a request with headers, which are given as alternating names and values.
func doWithHeaders(s *Server, method, target, body string, headers ...string) *httptest.ResponseRecorder {
	r := httptest.NewRequest(method, target, strings.NewReader(body))
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	return recorded(s, r)
}

// writesTo has a body for each route on which a key's prefix restricts the names.
var writesTo = map[string]string{
	"POST /v1/acquire":         `{"name":"NAME","holder":"h","ttl_ms":10000}`,
	"POST /v1/renew":           `{"name":"NAME","holder":"h","token":12}`,
	"POST /v1/renew-many":      `{"holder":"h","renewals":[{"name":"jobs/first","token":1},{"name":"NAME","token":12}]}`,
	"POST /v1/batch":           `{"calls":[{"release":{"name":"NAME","holder":"h","token":12}}]}`,
	"POST /v1/release":         `{"name":"NAME","holder":"h","token":12}`,
	"PUT /v1/registers/{name}": `{"value":"v"}`,
}

// Every route enforces its role. Each is requested without a key, with an unknown key and with a
// key of each role, and with names inside and outside the writer's prefix.
func TestServer_Keys_EveryRoute(t *testing.T) {
	b := newFake()
	b.reg = &lease.Register{Name: "jobs/a"}
	b.outcome.Result.Register, b.outcome.Result.Ended = b.reg, fakeEnded
	s := newServerWithEveryRoute(t, b)
	k := requireKeys(t, s)
	for _, rt := range routes {
		body, known := writesTo[keyOf(rt)]
		if rt.role == keys.Write && !known {
			t.Errorf("%s needs a line in writesTo", keyOf(rt))
		}
		method := rt.method
		if method == "GET" {
			method = "HEAD" // so that streams end after their headers
		}
		for _, c := range []struct {
			key, name string
			most      keys.Role // the highest role of the routes that are allowed
			status    int       // the status of the other routes
		}{
			{"", "jobs/a", keys.Public, 401},
			{"stranger.K3", "jobs/a", keys.Public, 401},
			{k.secrets["reader"], "jobs/a", keys.Read, 403},
			{k.secrets["writer"], "jobs/a", keys.Write, 403},
			{k.secrets["writer"], "other/a", keys.Read, 403},
			{k.secrets["boss"], "other/a", keys.Admin, 0},
		} {
			target := strings.NewReplacer("{name...}", c.name, "{request_id...}", "r1", "{id...}", "f1", "{$}", "").Replace(rt.pattern)
			w := doWithHeaders(s, method, target, strings.ReplaceAll(body, "NAME", c.name), wire.KeyHeader, c.key)
			status := w.Code
			var batch wire.Batch // a batch has a separate status for each call
			if json.Unmarshal(w.Body.Bytes(), &batch) == nil && len(batch.Results) == 1 && batch.Results[0].Problem != nil {
				status = batch.Results[0].Problem.Status
			}
			refused, want := status == 401 || status == 403, rt.role > c.most
			if refused != want || refused && status != c.status {
				t.Errorf("%s with the key %q for %s: got %d %s, want refused: %v", keyOf(rt), c.key, c.name, w.Code, w.Body, want)
			}
		}
	}
}

// A key can be sent in X-Leasehold-Key or as a bearer token. A refusal explains what to do.
func TestServer_Keys_Headers(t *testing.T) {
	b := newFake()
	s := newServer(t, b)
	k := requireKeys(t, s)
	for _, c := range []struct {
		target, header, value string
		status                int
		says                  string
	}{
		{"/v1/acquire", wire.KeyHeader, k.secrets["writer"], 200, ""},
		{"/v1/acquire", "Authorization", "Bearer " + k.secrets["writer"], 200, ""},
		{"/v1/acquire", "Authorization", "bearer  " + k.secrets["writer"], 200, ""},
		{"/v1/acquire", "Authorization", "Basic " + k.secrets["writer"], 401, "send the key in the header X-Leasehold-Key"},
		{"/v1/acquire", "X-Other", "x", 401, "this node requires an API key; send the key in the header X-Leasehold-Key"},
		{"/v1/acquire?via=n2", "X-Other", "x", 401, "the key was lost in the redirect from n2; send the key in the header X-Leasehold-Key"},
		{"/v1/acquire", wire.KeyHeader, k.secrets["writer"] + "x", 401, "the key that was sent is unknown"},
		{"/v1/acquire", wire.KeyHeader, k.secrets["reader"], 403, "key reader has the permission \"read\", but this endpoint needs the role write"},
		{"/v1/revoke", wire.KeyHeader, k.secrets["writer"], 403, "key writer has the permission \"write jobs/\", but this endpoint needs the role admin"},
	} {
		w := doWithHeaders(s, "POST", c.target, `{"name":"jobs/a","holder":"h","ttl_ms":10000}`, c.header, c.value)
		if w.Code != c.status || c.says != "" && !strings.Contains(problemIn(t, w).Detail, c.says) {
			t.Errorf("%s with %s %q: got %d %s, want %d %q", c.target, c.header, c.value, w.Code, w.Body, c.status, c.says)
		}
	}
}

// Removing a key from the file ends the requests that use it: a waiting acquire and an event
// stream.
func TestServer_Keys_RemovedKeyEndsItsRequests(t *testing.T) {
	streaming(t, func(t *testing.T, b *eventBackend, s *Server, l *pipeListener) {
		k := requireKeys(t, s)
		defer s.keys.Close()
		b.before = func(ctx context.Context) { <-ctx.Done() }
		b.err = context.Canceled
		stream := follow(t, l, "", wire.KeyHeader+": "+k.secrets["writer"])
		waiter := l.dial()
		defer waiter.Close()
		send(waiter, fmt.Sprintf("POST /v1/acquire HTTP/1.1\r\nHost: h1\r\n%s: %s\r\nContent-Length: %d\r\n\r\n%s", wire.KeyHeader, k.secrets["writer"], len(waitBody), waitBody))
		synctest.Wait()
		k.removeKey(t, "writer")
		begun := time.Now()
		resp, body := receive(t, waiter)
		if resp.StatusCode != 401 || !strings.Contains(body, "key was removed") {
			t.Errorf("the waiting acquire got %d %s, want 401 because the key was removed", resp.StatusCode, body)
		}
		if text, err := s.meter.Text(b.Gauges(), 0); err != nil || strings.Contains(text, `leasehold_request_seconds_count{call="acquire"}`) {
			t.Errorf("the wait was counted in leasehold_request_seconds, or the metrics failed: %v", err)
		}
		if _, err := io.Copy(io.Discard, stream.resp.Body); err != nil {
			t.Error(err)
		}
		if took := time.Since(begun); took > 2*time.Second {
			t.Errorf("the key worked for another %v, want at most 2s", took)
		}
	})
}

// The name of the key that revoked a lease is stored in the Raft log and reported to the former
// holder. The node logs each admin call, and no other call.
func TestServer_Keys_RecordWhoRevoked(t *testing.T) {
	var log bytes.Buffer
	b := newFake()
	b.outcome.Result.Ended = fakeEnded
	s := newServer(t, b)
	s.log = hclog.New(&hclog.LoggerOptions{Output: &log, Level: hclog.Trace})
	k := requireKeys(t, s)
	const body = `{"name":"jobs/a","token":12,"reason":"it hangs"}`
	if w := doWithHeaders(s, "POST", "/v1/revoke", body, wire.KeyHeader, k.secrets["boss"]); w.Code != 200 {
		t.Fatalf("revoke: got %d %s, want 200", w.Code, w.Body)
	}
	if got, want := b.calls[0], (lease.Revoke{Name: "jobs/a", Token: 12, Reason: "it hangs", By: "boss"}); got != want {
		t.Errorf("the backend received %+v, want %+v", got, want)
	}
	const line = `admin: call=revoke key=boss from=192.0.2.1 name=jobs/a token=12 reason="it hangs" index=20`
	if !strings.Contains(log.String(), line) {
		t.Errorf("the log has no line %s:\n%s", line, &log)
	}

	log.Reset()
	revoked := &lease.Ended{Name: "jobs/a", Token: 12, Holder: "h", How: lease.Revoked, Reason: lease.SignedReason("it hangs", "boss"), Index: 20}
	e := refusal(revoked, nil, lease.Event{Cause: lease.ErrLost, Token: 12, Other: 20})
	e.Last, b.err = revoked, e
	p := problemIn(t, doWithHeaders(s, "POST", "/v1/renew", `{"name":"jobs/a","holder":"h","token":12}`, wire.KeyHeader, k.secrets["writer"]))
	if p.Code != "lease_lost" || p.By != "boss" || p.Lease.Last.By != "boss" || p.Lease.Last.Reason != "it hangs" || !strings.Contains(p.Detail, "it hangs (by boss)") {
		t.Errorf("the former holder got %+v, want lease_lost with the reason and the name boss", p)
	}
	b.err = &cluster.NotLeader{Leader: cluster.Peer{ID: "n2", Address: "h2:2"}}
	doWithHeaders(s, "POST", "/v1/revoke", body, wire.KeyHeader, k.secrets["boss"])
	if log.Len() > 0 {
		t.Errorf("a renewal or a redirect was logged: %s", &log)
	}
}

// A node with --insecure serves programs at any host name, but a page only at a name that it knows. This
// prevents writes through DNS rebinding, in which a foreign site points its own name at the node.
func TestServer_RejectsBrowsersWithForeignHost(t *testing.T) {
	b := newFake()
	b.members.Members = []cluster.MemberStatus{{ID: "n2", Address: "n2.example:8001"}}
	s := newServer(t, b)
	for _, c := range []struct {
		host, header, value string
		status              int
	}{
		{"127.0.0.1:8001", "Sec-Fetch-Site", "same-origin", 200},
		{"[::1]:8001", "Sec-Fetch-Site", "same-origin", 200},
		{"localhost:8001", "Sec-Fetch-Site", "same-origin", 200},
		{"h1:1", "Origin", "http://h1:1", 200},
		{"N2.example", "Origin", "http://N2.example", 200},
		{"evil.example:8001", "Origin", "http://evil.example:8001", 403},
		{"evil.example:8001", "Sec-Fetch-Site", "same-origin", 403},
		{"evil.example:8001", "X-Other", "a program", 200},
	} {
		ask := func(method, target, body string) *httptest.ResponseRecorder {
			r := httptest.NewRequest(method, target, strings.NewReader(body))
			r.Host = c.host
			r.Header.Set(c.header, c.value)
			return recorded(s, r)
		}
		if w := ask(http.MethodPost, "/v1/acquire", acquireBody); w.Code != c.status {
			t.Errorf("a write to %s with %s: %s: got %d %s, want %d", c.host, c.header, c.value, w.Code, w.Body, c.status)
		}
		if w := ask(http.MethodGet, "/v1/status", ""); w.Code != c.status {
			t.Errorf("a read of %s with %s: %s: got %d %s, want %d", c.host, c.header, c.value, w.Code, w.Body, c.status)
		}
	}
	script, served := httptest.NewRequest(http.MethodGet, "http://lease.example/web/main.mjs", nil), httptest.NewRecorder()
	script.Header.Set("Origin", "http://lease.example")
	if s.ServeHTTP(served, script); served.Code != 200 {
		t.Errorf("a script under another name: got %d %s, want 200, because the page would stay blank", served.Code, served.Body)
	}
	requireKeys(t, s)
	if w := doWithHeaders(s, http.MethodPost, "http://lease.example/v1/acquire", acquireBody, "Origin", "http://lease.example"); w.Code != 401 {
		t.Errorf("with keys, under another name: got %d %s, want 401", w.Code, w.Body)
	}
}
