package cli

import (
	"bytes"
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/httpapi"
	"leasehold/httpapi/wire"
	"leasehold/lease"
)

// result is the outcome of one command line.
type result struct {
	code           int
	stdout, stderr string
}

// run runs a command line against the server, in this process.
func run(t *testing.T, server string, args ...string) result {
	t.Helper()
	return runWith(t.Context(), server, args...)
}

func runWith(ctx context.Context, server string, args ...string) result {
	var stdout, stderr bytes.Buffer
	code := Run(ctx, append([]string{"leasehold"}, args...), &stdout, &stderr, onlyServers(server))
	return result{code, stdout.String(), stderr.String()}
}

// runUntilTimeout runs a command line that retries against the handler until its --timeout expires.
// The command runs in virtual time, which stands still while a connection is open. The timeout
// therefore never expires before a response, however busy the machine is.
func runUntilTimeout(t *testing.T, f http.HandlerFunc, args ...string) (r result) {
	t.Helper()
	server := fakeServer(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Connection", "close") // an idle connection would stop the time permanently
		f(w, r)
	})
	synctest.Test(t, func(t *testing.T) { r = run(t, server, args...) })
	return r
}

// onlyServers returns a getenv function for an environment that contains only LEASEHOLD_SERVER.
func onlyServers(servers string) func(string) string {
	return func(name string) string { return map[string]string{serversVariable: servers}[name] }
}

func (r result) expect(t *testing.T, code int, stdout, stderr string) {
	t.Helper()
	if r.code != code {
		t.Errorf("exit code %d, want %d", r.code, code)
	}
	if !strings.Contains(r.stdout, stdout) {
		t.Errorf("stdout lacks %q", stdout)
	}
	if !strings.Contains(r.stderr, stderr) {
		t.Errorf("stderr lacks %q", stderr)
	}
	if t.Failed() {
		t.Logf("stdout:\n%sstderr:\n%s", r.stdout, r.stderr)
	}
}

var lineWord = regexp.MustCompile(`"(\\.|[^"\\])*"|\S+`)

// splitLine splits a command line at spaces, except inside a word that [strconv.Quote] has quoted. A
// temporary path must be quoted, because TMPDIR can contain spaces.
func splitLine(line string) []string {
	words := lineWord.FindAllString(line, -1)
	for i, word := range words {
		if unquoted, err := strconv.Unquote(word); err == nil {
			words[i] = unquoted
		}
	}
	return words
}

// expectLine runs a command line and checks its result. The word TIME in the line stands for how
// long the command runs. It is first replaced by 1s. If the result is then unexpected, as it can be
// on a busy machine, the line runs again with 10s.
func expectLine(t *testing.T, server, line string, code int, stdout, stderr string) result {
	t.Helper()
	runFor := func(d string) result {
		return run(t, server, splitLine(strings.Replace(line, " TIME", " "+d, 1))...)
	}
	r := runFor("1s")
	expected := r.code == code && strings.Contains(r.stdout, stdout) && strings.Contains(r.stderr, stderr)
	if !expected && strings.Contains(line, " TIME") {
		r = runFor("10s")
	}
	r.expect(t, code, stdout, stderr)
	return r
}

// fakeServer starts an HTTP server with the given handler, and returns its URL. The handler must
// tolerate additional requests: on a busy machine, a client may also request the leader and the
// members.
func fakeServer(t *testing.T, f http.HandlerFunc) string {
	t.Helper()
	s := httptest.NewServer(f)
	t.Cleanup(s.Close)
	return s.URL
}

func respond(w http.ResponseWriter, status int, body any) {
	w.WriteHeader(status)
	json.NewEncoder(w).Encode(body)
}

// fakeNode serves the HTTP API of a single node. It uses the real lease table, but has no Raft and
// no expiry.
type fakeNode struct {
	mu    sync.Mutex // guards table and index
	table lease.Table
	index uint64
}

func newFakeNode() *fakeNode { return &fakeNode{} }

func (n *fakeNode) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	n.mu.Lock()
	defer n.mu.Unlock()
	switch r.URL.Path {
	case "/v1/acquire":
		var a wire.AcquireRequest
		json.NewDecoder(r.Body).Decode(&a)
		if a.Reclaim && a.ReclaimToken == 0 {
			respond(w, 400, wire.Problem{Code: "invalid_argument", Detail: "reclaim_token is missing"})
			return
		}
		n.applyAndRespond(w, lease.Acquire{
			Name: a.Name, Holder: a.Holder, RequestID: a.RequestID, Value: a.Value, Reclaim: a.Reclaim, ReclaimToken: a.ReclaimToken,
			TTL: time.Duration(a.TTLMillis) * time.Millisecond,
		})
	case "/v1/renew":
		var a wire.RenewRequest
		json.NewDecoder(r.Body).Decode(&a)
		n.applyAndRespond(w, lease.Renew{
			Name: a.Name, Holder: a.Holder, Token: a.Token, Value: a.Value,
			TTL: time.Duration(a.TTLMillis) * time.Millisecond,
		})
	case "/v1/release":
		var a wire.ReleaseRequest
		json.NewDecoder(r.Body).Decode(&a)
		n.applyAndRespond(w, lease.Release{Name: a.Name, Holder: a.Holder, Token: a.Token})
	case "/v1/revoke":
		n.revoke(w, r)
	case "/v1/batch": // act as a node without this route, so that clients send single requests
		respond(w, 404, wire.Problem{Code: "not_found"})
	default:
		if strings.HasPrefix(r.URL.Path, "/v1/registers/") {
			if r.Method == http.MethodPut {
				n.putRegister(w, r)
			} else {
				n.getRegister(w, r)
			}
			return
		}
		name := strings.TrimPrefix(r.URL.Path, "/v1/leases/")
		respond(w, http.StatusOK, leaseView(name, n.table.Get(name)))
	}
}

func (n *fakeNode) applyAndRespond(w http.ResponseWriter, c lease.Command) {
	n.index++
	res := n.table.Apply(lease.Entry{Index: n.index, Term: 1}, c)
	switch res.Err {
	case nil:
	case lease.ErrHeld:
		respond(w, 409, wire.Problem{Code: "held", Detail: "token is live", Lease: new(leaseView(res.Name, res.Lease)), RetryAfterMillis: new(int64(1500))})
		return
	case lease.ErrNotHolder:
		respond(w, 409, wire.Problem{Code: "not_holder", Detail: "another holds it"})
		return
	case lease.ErrRequestEnded:
		respond(w, 410, wire.Problem{Code: "request_ended", Detail: "that grant is over"})
		return
	default:
		respond(w, 410, wire.Problem{Code: "lease_lost", Detail: "no such grant"})
		return
	}
	if _, ok := c.(lease.Release); ok {
		respond(w, 200, wire.Release{Name: res.Name, Token: res.Ended.Token, Index: res.Ended.Index, Already: res.Already})
		return
	}
	g := res.Lease.Grant
	respond(w, 200, wire.Grant{
		Name: res.Name, Holder: g.Holder, Token: g.Token, Generation: g.Token, TTLMillis: g.TTL.Milliseconds(), RemainingMillis: g.TTL.Milliseconds(),
		Value: g.Value, RequestID: g.RequestID, Replayed: res.Replayed, ClusterID: "c1", Term: 1, Index: n.index,
	})
}

func leaseView(name string, l *lease.Lease) wire.Lease {
	if l == nil {
		return wire.Lease{Name: name, State: "free", Last: &wire.Last{Token: 3, Holder: "w0", How: "expired", Index: 9, Why: "no renewal of token 3"}}
	}
	g := l.Grant
	return wire.Lease{
		Name: name, State: "held", Holder: g.Holder, Token: g.Token, TTLMillis: g.TTL.Milliseconds(),
		RemainingMillis: new(int64(7200)), Value: g.Value, Renewals: g.Renewals,
		GrantedAt: time.Now().Add(-90 * time.Minute).Format(time.RFC3339),
		RenewedAt: time.Now().Add(-10 * time.Second).Format(time.RFC3339),
	}
}

func (n *fakeNode) held() int {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.table.Len()
}

// revoke handles /v1/revoke.
func (n *fakeNode) revoke(w http.ResponseWriter, r *http.Request) {
	var a wire.RevokeRequest
	json.NewDecoder(r.Body).Decode(&a)
	res := n.apply(lease.Revoke{Name: a.Name, Token: a.Token, Reason: a.Reason})
	if res.Err != nil {
		respond(w, 410, wire.Problem{Code: "lease_lost", Detail: "no such grant"})
		return
	}
	respond(w, 200, wire.Revoke{Name: a.Name, Token: a.Token, Index: res.Ended.Index, Already: res.Already})
}

func (n *fakeNode) putRegister(w http.ResponseWriter, r *http.Request) {
	var a wire.WriteRequest
	json.NewDecoder(r.Body).Decode(&a)
	name := strings.TrimPrefix(r.URL.Path, "/v1/registers/")
	write := lease.Write{Register: name, Value: a.Value, Token: a.Token, Lease: a.Lease, Unfenced: a.Unfenced}
	if err := n.table.RequireToken(write); err != nil {
		respond(w, 428, wire.Problem{Code: "token_required", Detail: "the write has no token"})
		return
	}
	res := n.apply(write)
	reg := res.Register
	if res.Err != nil {
		respond(w, 412, wire.Problem{Code: "stale_token", Detail: "token is stale", HighestToken: reg.HighestToken})
		return
	}
	respond(w, 200, wire.Write{
		Name: name, Value: a.Value, Index: n.index, Token: a.Token, Lease: a.Lease, Fenced: a.Token != 0, Verdict: "accepted",
		HighestToken: reg.HighestToken, Accepted: reg.Accepted, Refused: reg.Refused, ClusterID: "c1", Term: 1,
	})
}

func (n *fakeNode) getRegister(w http.ResponseWriter, r *http.Request) {
	name := strings.TrimPrefix(r.URL.Path, "/v1/registers/")
	reg := httpapi.RegisterOf(name, n.table.Register(name))
	reg.Index = n.index
	respond(w, 200, reg)
}

func (n *fakeNode) apply(c lease.Command) lease.Result {
	n.index++
	return n.table.Apply(lease.Entry{Index: n.index, Term: 1, At: time.Now().Add(-150 * time.Minute).UnixMilli()}, c)
}
