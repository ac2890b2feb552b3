package client

import (
	"context"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"leasehold/httpapi/wire"
)

// fake is an HTTP server that records its requests and passes them to a handler of the test.
type fake struct {
	*httptest.Server

	handlesStatus bool // status requests also go to the test's handler

	mu       sync.Mutex // guards requests
	requests []sent
}

type sent struct{ method, uri, body string }

// serve starts a fake. The handler also receives the number of the request, counted from 1.
func serve(t *testing.T, handle func(n int, w http.ResponseWriter, r *http.Request)) *fake {
	t.Helper()
	f := &fake{}
	f.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if r.URL.Path == "/v1/status" && !f.handlesStatus {
			respondJSON(w, http.StatusOK, wire.Status{}) // a leader query finds a live node that knows no leader
			return
		}
		f.mu.Lock()
		f.requests = append(f.requests, sent{r.Method, r.RequestURI, string(body)})
		n := len(f.requests)
		f.mu.Unlock()
		handle(n, w, r)
	}))
	t.Cleanup(f.Close)
	return f
}

func (f *fake) got() []sent {
	f.mu.Lock()
	defer f.mu.Unlock()
	return append([]sent(nil), f.requests...)
}

// unusedAddress returns a loopback address on which nothing listens. It is the local address of an open
// connection, because a port that is merely free could be given to another server during the test.
func unusedAddress(t *testing.T) string {
	t.Helper()
	conn, err := net.Dial("tcp", serve(t, nil).Listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return conn.LocalAddr().String()
}

func respondJSON(w http.ResponseWriter, status int, body any) {
	kind := "application/json"
	if status >= 300 {
		kind = "application/problem+json"
	}
	w.Header().Set("Content-Type", kind)
	w.WriteHeader(status)
	json.NewEncoder(w).Encode(body)
}

func respondProblem(w http.ResponseWriter, status int, code string) {
	respondJSON(w, status, wire.Problem{Status: status, Code: code, Detail: "because of the test"})
}

func respondGrant(w http.ResponseWriter) {
	respondJSON(w, http.StatusOK, wire.Grant{Name: "jobs/a", Holder: "h", Token: 7, Generation: 7})
}

// redirectTo returns a handler that redirects every request to the leader, as a follower does.
func redirectTo(leader *fake) func(int, http.ResponseWriter, *http.Request) {
	return func(_ int, w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Location", leader.URL+r.RequestURI+"?via=n2")
		respondProblem(w, http.StatusTemporaryRedirect, "not_leader")
	}
}

// closeConnection closes the connection of a request without sending a response.
func closeConnection(w http.ResponseWriter) {
	conn, _, err := w.(http.Hijacker).Hijack()
	if err == nil {
		conn.Close()
	}
}

// dial returns a client with real connections, whose timeouts outlast the stalls of a busy machine. A
// test that depends on a timer of the client, such as the hedge timer, uses a [network] in a bubble.
func dial(t *testing.T, servers ...string) *API {
	t.Helper()
	c, err := NewAPI(Config{Servers: servers, Timeout: time.Minute, TryTimeout: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c
}

// within returns a context that ends after d of virtual time.
func within(t *testing.T, d time.Duration) context.Context {
	t.Helper()
	if time.Now().UTC().Year() != 2000 { // the year in which the clock of a bubble starts
		t.Fatal("within was called outside a synctest bubble, where a busy machine can miss any deadline")
	}
	ctx, cancel := context.WithTimeout(t.Context(), d)
	t.Cleanup(cancel)
	return ctx
}

// network is an HTTP transport that maps each host to a function. It uses no sockets, so it works
// inside a synctest bubble.
type network map[string]func(*http.Request) (*http.Response, error)

func (n network) RoundTrip(r *http.Request) (*http.Response, error) {
	if n[r.URL.Host] == nil {
		return refuse(r)
	}
	return n[r.URL.Host](r)
}

func (n network) client(t *testing.T, config Config) *API {
	t.Helper()
	config.HTTPClient = &http.Client{Transport: n}
	c, err := NewAPI(config)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c
}

func refuse(*http.Request) (*http.Response, error) {
	return nil, &net.OpError{Op: "dial", Net: "tcp", Err: syscall.ECONNREFUSED}
}

// hang accepts the request and never responds, like a paused process.
func hang(r *http.Request) (*http.Response, error) {
	<-r.Context().Done()
	return nil, r.Context().Err()
}

// slowBy delays each response of an endpoint, and ends early if the request is cancelled. An endpoint
// that delays all paths must use it instead of time.Sleep: Close cancels the client's background
// requests without waiting for them, and a bubble fails if it ends while a goroutine sleeps.
func slowBy(d time.Duration, e endpoint) endpoint {
	return func(r *http.Request) (*http.Response, error) {
		if !sleep(r.Context(), d) {
			return nil, r.Context().Err()
		}
		return e(r)
	}
}

func respond(status int, body string) func(*http.Request) (*http.Response, error) {
	return func(*http.Request) (*http.Response, error) {
		return &http.Response{StatusCode: status, Body: io.NopCloser(strings.NewReader(body))}, nil
	}
}
