package main

import (
	"encoding/json"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
)

// newTestApp starts a copy of the application that has no cluster and knows no leader.
func newTestApp(t *testing.T, name string) (*app, *httptest.Server) {
	t.Helper()
	j, err := copySettings{data: t.TempDir(), lease: "test"}.openJournal(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	server := httptest.NewUnstartedServer(nil)
	a := newApp(copySettings{name: name, address: server.Listener.Addr().String()}, j, json.NewEncoder(io.Discard))
	server.Config.Handler = a.routes()
	server.Start()
	t.Cleanup(func() {
		server.Close()
		if err := j.close(); err != nil {
			t.Error(err)
		}
	})
	return a, server
}

// activate makes a copy the active copy, with the given token.
func activate(t *testing.T, a *app, token uint64) {
	t.Helper()
	term, err := newTerm(t.Context(), grant{token, "c"}, a.name, a.journal)
	if err != nil {
		t.Fatal(err)
	}
	a.setTerm(term)
}

// post sends a request for a new entry, and returns the response and its decoded body.
func post(t *testing.T, server *httptest.Server, query, key string, header ...string) (*http.Response, answer) {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, server.URL+"/entries"+query, nil)
	if err != nil {
		t.Fatal(err)
	}
	r.Header.Set(keyHeader, key)
	for i := 0; i+1 < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}
	response, err := server.Client().Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	var a answer
	if err := json.NewDecoder(response.Body).Decode(&a); err != nil {
		t.Fatal(err)
	}
	return response, a
}

// expectRefusal checks that a request fails with the given status, and that the response's field
// Happened has the given value.
func expectRefusal(t *testing.T, server *httptest.Server, status int, happened string, header ...string) {
	t.Helper()
	response, a := post(t, server, "?amount=1", "key", header...)
	if response.StatusCode != status || a.Happened != happened || a.Error == "" || response.Header.Get("Retry-After") == "" {
		t.Errorf("status %d, Retry-After %q, %+v; want %d and %q", response.StatusCode, response.Header.Get("Retry-After"), a, status, happened)
	}
}

// A copy responds with 503 if it cannot forward a request. That happens if it knows no leader, or if it
// is the leader itself but its term has not begun or has ended.
func TestApp_RefusesWithoutAnActiveCopy(t *testing.T) {
	a, server := newTestApp(t, "a")
	expectRefusal(t, server, http.StatusServiceUnavailable, "no")
	a.leader = a.url
	expectRefusal(t, server, http.StatusServiceUnavailable, "no")
}

// A follower forwards a request to the active copy. A retry with the same key counts only once, even if
// it takes another route. A different request with that key is refused.
func TestApp_ForwardsAndDeduplicatesRequests(t *testing.T) {
	active, direct := newTestApp(t, "a")
	activate(t, active, 7)
	follower, other := newTestApp(t, "b")
	follower.leader = active.url
	_, first := post(t, other, "?amount=3", "key")
	if want := (answer{Entry: Entry{1, "key", 3, 3, 7, "a"}}); first != want {
		t.Errorf("the forwarded request returned %+v, want %+v", first, want)
	}
	_, again := post(t, direct, "?amount=3", "key")
	if want := (answer{Entry: first.Entry, Repeated: true}); again != want {
		t.Errorf("the retry returned %+v, want %+v", again, want)
	}
	if response, a := post(t, direct, "?amount=4", "key"); response.StatusCode != http.StatusConflict {
		t.Errorf("a different request with the same key returned %d, %+v; want 409", response.StatusCode, a)
	}
	if _, next := post(t, other, "?amount=4", "next"); next.Total != 7 {
		t.Errorf("the next request returned %+v, want the total 7", next)
	}
	if response, _ := post(t, other, "?amount=x", "bad"); response.StatusCode != http.StatusBadRequest {
		t.Errorf("an invalid amount returned %d, want 400", response.StatusCode)
	}
}

// Two copies that each consider the other the leader do not forward a request in a loop.
func TestApp_ForwardsARequestOnlyOnce(t *testing.T) {
	a, server := newTestApp(t, "a")
	b, _ := newTestApp(t, "b")
	a.leader, b.leader = b.url, a.url
	expectRefusal(t, server, http.StatusServiceUnavailable, "no")
	expectRefusal(t, server, http.StatusServiceUnavailable, "no", passedOnBy, "b")
}

// When forwarding fails, the response says whether the request may have been applied. It was not
// applied if the leader was unreachable. The outcome is unknown if the leader closed the connection or
// did not respond.
func TestApp_LeaderGone_ReportsTheOutcome(t *testing.T) {
	a, server := newTestApp(t, "a")
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	a.leader = "http://" + l.Addr().String()
	closing := make(chan struct{})
	go func() {
		defer close(closing)
		for { // close each connection as soon as a request arrives
			connection, err := l.Accept()
			if err != nil {
				return
			}
			_, _ = connection.Read(make([]byte, 1))
			connection.Close()
		}
	}()
	expectRefusal(t, server, http.StatusGatewayTimeout, "unknown")
	l.Close()
	<-closing
	expectRefusal(t, server, http.StatusServiceUnavailable, "no")

	silent, err := net.Listen("tcp", "127.0.0.1:0") // never responds, like a paused process
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	a.leader = "http://" + silent.Addr().String()
	expectRefusal(t, server, http.StatusGatewayTimeout, "unknown")
}

// After another copy has taken over, a copy that still considers itself active can neither write nor
// read, even if its successor has not written anything yet.
func TestApp_ReplacedCopyCannotWriteOrRead(t *testing.T) {
	a, server := newTestApp(t, "a")
	activate(t, a, 7)
	if _, first := post(t, server, "?amount=3", "first"); first.Total != 3 {
		t.Fatalf("the first request returned %+v, want the total 3", first)
	}
	if total, err := a.journal.takeOver(t.Context(), grant{9, "c"}); total != 3 || err != nil {
		t.Fatalf("takeOver = %d, %v; want 3", total, err)
	}
	response, err := server.Client().Get(server.URL + "/total")
	if err != nil {
		t.Fatal(err)
	}
	response.Body.Close()
	if response.StatusCode != http.StatusServiceUnavailable {
		t.Errorf("GET /total returned %d, want 503", response.StatusCode)
	}
	expectRefusal(t, server, http.StatusServiceUnavailable, "no")
	entries, err := a.journal.entries(t.Context())
	if err != nil || len(entries) != 1 {
		t.Errorf("the journal is %v (error %v), want only the first entry", entries, err)
	}
}
