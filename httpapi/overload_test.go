package httpapi

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/cluster"
	"leasehold/cluster/clustertest"
	"leasehold/internal/overload"
)

// occupyTurns overloads the server by queuing a few seconds of work in s.turns. The returned
// function waits until that queue is empty.
func occupyTurns(s *Server) (wait func()) {
	var work sync.WaitGroup
	for range 100 * runtime.GOMAXPROCS(0) {
		work.Go(func() { s.turns.Take(overload.LongTurn) })
	}
	time.Sleep(time.Second)
	return work.Wait
}

// playOverload collects the refusals of an overloaded node for TestOpenAPI_EveryResponse.
func playOverload(t *testing.T) []recordedResponse {
	x := &scene{t: t}
	b := newFake()
	b.err = &cluster.Unavailable{Reason: overload.Code, Detail: "too many requests"}
	s := newServer(t, b, func(cfg *Config) { cfg.Trace = new(cluster.Trace) })
	defer occupyTurns(s)()
	calls := everyCall()
	calls["GET /v1/trace"] = ""
	delete(calls, "GET /readyz")  // It fails with its own error code.
	delete(calls, "GET /metrics") // It would wait until the queue is empty.
	for call, body := range calls {
		x.record(s, request(call, body))
	}
	return x.answers
}

func TestOverload_BulkRoutesAreRefusedWhileHoldersAreServed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newServer(t, clustertest.New(t, 1, clustertest.Options{}).Leader())
		defer occupyTurns(s)()
		const kubeLeases = "/apis/coordination.k8s.io/v1/namespaces/default/leases"
		began := time.Now()
		for target, want := range map[string]int{
			"/v1/leases": 503, "/v1/events": 503, "/v1/log": 503, "/v1/snapshot": 503,
			kubeLeases: 503, kubeLeases + "?watch=true": 503,
			"/v1/status": 200, "/livez": 200, "/v1/leases/job": 200, kubeLeases + "/job": 404,
		} {
			w := doUnchecked(s, http.MethodGet, target, "")
			if retry := w.Header().Get("Retry-After"); w.Code != want || want == 503 && retry != "1" {
				t.Errorf("GET %s: got %d with Retry-After %q, want %d: %s", target, w.Code, retry, want, w.Body)
			}
		}
		if w := doUnchecked(s, http.MethodPost, "/v1/acquire", `{"name":"job","holder":"h","ttl_ms":5000}`); w.Code != 200 {
			t.Errorf("an acquire got %d: %s", w.Code, w.Body)
		}
		if took := time.Since(began); took >= overload.LongTurn {
			t.Errorf("the requests took %v, so some have waited for a turn", took)
		}
	})
}

// A response that was admitted just before the overload began still waits for its turn, so that it
// does not compete with the holders' requests.
func TestOverload_AdmittedResponsesWaitForTheirTurn(t *testing.T) {
	for _, target := range []string{"/v1/leases", "/v1/snapshot", "/metrics", "/apis/coordination.k8s.io/v1/leases"} {
		synctest.Test(t, func(t *testing.T) {
			s := newServer(t, clustertest.New(t, 1, clustertest.Options{}).Leader())
			for range max(runtime.GOMAXPROCS(0)-1, 1) {
				s.turns.Take(time.Second)
			}
			began := time.Now()
			doUnchecked(s, http.MethodGet, target, "")
			if took := time.Since(began); took != time.Second {
				t.Errorf("GET %s took %v, although the next turn was free after 1s", target, took)
			}
		})
	}
}

// slowWriter is the connection of a client that takes some time to accept each write.
type slowWriter struct {
	*httptest.ResponseRecorder
	delay time.Duration
}

func (w slowWriter) Write(p []byte) (int, error) {
	time.Sleep(w.delay)
	return len(p), nil
}

func TestOverload_SlowWatchersDoNotCauseOverload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newServer(t, clustertest.New(t, 1, clustertest.Options{}).Leader())
		var watchers sync.WaitGroup
		defer watchers.Wait()
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		for range 300 * max(runtime.GOMAXPROCS(0)-1, 1) {
			time.Sleep(2 * time.Millisecond)
			watchers.Go(func() {
				w := slowWriter{httptest.NewRecorder(), 5 * time.Millisecond}
				s.ServeHTTP(w, httptest.NewRequestWithContext(ctx, http.MethodGet, "/v1/events", nil))
			})
		}
		for i := range 50 {
			doUnchecked(s, http.MethodPost, "/v1/acquire", fmt.Sprintf(`{"name":"job%d","holder":"h","ttl_ms":5000}`, i))
			time.Sleep(20 * time.Millisecond)
			if w := doUnchecked(s, http.MethodGet, "/v1/leases", ""); w.Code != http.StatusOK {
				t.Fatalf("a list got %d after %d events: %s", w.Code, i+1, w.Body)
			}
		}
	})
}

func TestOverload_AStreamWaitsOnlyForOtherStreams(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newServer(t, clustertest.New(t, 1, clustertest.Options{}).Leader())
		for range max(runtime.GOMAXPROCS(0)-1, 1) {
			s.turns.Take(time.Hour)
			s.streamTurns.Take(time.Second)
		}
		began := time.Now()
		ctx, cancel := context.WithCancel(t.Context())
		cancel() // The stream ends after its first write.
		s.ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, http.MethodGet, "/v1/events", nil))
		if took := time.Since(began); took != time.Second {
			t.Errorf("the first write took %v, although the next turn for streams was free after 1s", took)
		}
	})
}

func TestOverload_OnlyUrgentRequestsPassTheYieldingRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newServer(t, clustertest.New(t, 1, clustertest.Options{}).Leader())
		s.yielder <- struct{}{} // Another request is yielding, and does so for a second.
		time.AfterFunc(time.Second, func() { <-s.yielder })
		var requests sync.WaitGroup
		for call, want := range map[string]time.Duration{
			"POST /v1/renew": 0, "POST /v1/renew-many": 0, "POST /v1/release": 0, "GET /v1/status": 0, "GET /livez": 0,
			"POST /v1/acquire": time.Second, "POST /v1/batch": time.Second, "PUT /v1/registers/jobs/a": time.Second,
			"GET /v1/leases/jobs/a": time.Second, "GET /v1/requests/r1": time.Second, "GET /v1/leases": time.Second,
		} {
			requests.Go(func() {
				began := time.Now()
				s.ServeHTTP(httptest.NewRecorder(), request(call, everyCall()[call]))
				if took := time.Since(began).Truncate(time.Second); took != want {
					t.Errorf("%s took %v, want %v", call, took, want)
				}
			})
		}
		requests.Wait()
	})
}
