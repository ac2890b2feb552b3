package main

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
)

// The test of three nodes under faults is in grading/exercise/leaseserver.
func TestOneNodeGrantsRefusesAndExpires(t *testing.T) {
	n, err := start(config{http: "n1", raft: "127.0.0.1:0", peers: "n1=127.0.0.1:0", data: t.TempDir(), electionTimeout: 50 * time.Millisecond})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = n.raft.Shutdown().Error() })

	// call sends a request, and repeats it for as long as the response has the status retry.
	call := func(method, path, body string, retry, want int) (m message) {
		t.Helper()
		for deadline, tick := time.Now().Add(time.Minute), time.Tick(10*time.Millisecond); ; <-tick {
			w := httptest.NewRecorder()
			n.routes().ServeHTTP(w, httptest.NewRequest(method, path, strings.NewReader(body)))
			if w.Code == retry && time.Now().Before(deadline) {
				continue
			}
			if err := json.Unmarshal(w.Body.Bytes(), &m); err != nil || w.Code != want {
				t.Fatalf("%s %s: got %d %s, want status %d", path, body, w.Code, w.Body, want)
			}
			return m
		}
	}
	acquire := func(holder string, ttl, retry, want int) message {
		t.Helper()
		return call("POST", "/v1/acquire", fmt.Sprintf(`{"name":"jobs","holder":%q,"ttl_ms":%d}`, holder, ttl), retry, want)
	}

	alice := acquire("alice", 100, http.StatusServiceUnavailable, http.StatusOK) // waits for the election
	bob := acquire("bob", 3_600_000, http.StatusConflict, http.StatusOK)         // waits for the expiry
	if bob.Token <= alice.Token {
		t.Errorf("bob got token %d after alice got %d", bob.Token, alice.Token)
	}
	acquire("carol", 1000, 0, http.StatusConflict)
	acquire("carol", 0, 0, http.StatusBadRequest)
	acquire("", 1000, 0, http.StatusBadRequest)
	call("POST", "/v1/renew", fmt.Sprintf(`{"name":"jobs","holder":"alice","token":%d}`, alice.Token), 0, http.StatusGone)
	bob.State = "held"
	if got := call("GET", "/v1/leases/jobs", "", 0, http.StatusOK); got != bob {
		t.Errorf("got %+v, want %+v", got, bob)
	}
}
