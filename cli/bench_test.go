package cli

import (
	"encoding/json"
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"leasehold/bench"
	"leasehold/httpapi/wire"
)

// runBench runs "leasehold bench". If the benchmark measured too few operations, which happens on a
// busy machine, runBench repeats it with a longer duration.
func runBench(t *testing.T, server string, args ...string) (result, bench.Result) {
	t.Helper()
	return runBenchAt(t, func() string { return server }, args...)
}

// runBenchAt is like runBench, but gets a new server for each repetition.
func runBenchAt(t *testing.T, newServer func() string, args ...string) (r result, b bench.Result) {
	t.Helper()
	for duration := 600 * time.Millisecond; duration < 10*time.Second && b.Operations < 30; duration *= 3 {
		r = run(t, newServer(), append([]string{"bench", "--duration", duration.String(), "--warmup", "20ms", "--clients", "4", "--json"}, args...)...)
		if r.stdout == "" {
			break
		}
		b = bench.Result{}
		if err := json.Unmarshal([]byte(r.stdout), &b); err != nil {
			t.Fatalf("decode the JSON output: %v in %q", err, r.stdout)
		}
	}
	return r, b
}

// The workloads "cycle" and "renew" report consistent figures and release all their leases, both
// with and without --programs.
func TestBench_CountsOperationsAndCleansUp(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		work     string
		programs int
	}{{"cycle", 0}, {"renew", 0}, {"cycle", 1}, {"renew", 3}} {
		work, node := tt.work, newFakeNode()
		r, b := runBench(t, fakeServer(t, node.ServeHTTP), "--work", work, "--programs", fmt.Sprint(tt.programs))
		if b.Programs != tt.programs {
			t.Errorf("%s: the result reports %d programs, want %d", work, b.Programs, tt.programs)
		}
		r.expect(t, exitDone, "", "")
		if b.Operations == 0 || b.PerSecond != float64(b.Operations)/(float64(b.DurationMillis)/1000) || len(b.Errors) != 0 || b.Work != work {
			t.Errorf("%s: got %+v, want this workload, some operations, a matching rate and no errors", work, b)
		}
		if b.P50 <= 0 || b.P50 > b.P99 || b.P99 > b.P999 || b.P999 > b.Max {
			t.Errorf("%s: latencies %+v are out of order", work, b)
		}
		if n := node.held(); n != 0 {
			t.Errorf("%s: %d leases are still held", work, n)
		}
	}
}

func TestBench_TextOutputLabelsTheFigures(t *testing.T) {
	t.Parallel()
	server := fakeServer(t, newFakeNode().ServeHTTP)
	r := expectLine(t, server, "bench --duration TIME --warmup 0s --clients 1", exitDone, "errors      none\n", "")
	r.expect(t, exitDone, "ops/s ", "")
}

// After a change of leader, the benchmark continues at the new leader, and counts the failed
// attempts by error code.
func TestBench_LeaderMoves_FollowsIt(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("it takes seconds of real time; make check runs it")
	}
	node := newFakeNode()
	next := fakeServer(t, node.ServeHTTP)
	startOldLeader := func() string {
		var calls atomic.Int64
		return fakeServer(t, func(w http.ResponseWriter, r *http.Request) {
			if calls.Add(1) > 8 {
				w.Header().Set("Location", next+r.RequestURI)
				respond(w, 307, wire.Problem{Code: "not_leader", Detail: "n2 leads"})
				return
			}
			node.ServeHTTP(w, r)
		})
	}
	for _, work := range []string{"cycle", "renew", "poll"} {
		r, b := runBenchAt(t, startOldLeader, "--work", work, "--warmup", "0s")
		r.expect(t, exitDone, "", "")
		if b.Leader != strings.TrimPrefix(next, "http://") || b.Operations <= 8 || b.Errors["not_leader"] == 0 {
			t.Errorf("%s: %+v; want operations at %s after failures", work, b, next)
		}
	}
}

// A lost response does not stop a client. The client counts the attempt as failed, and retries the
// request, which finds the grant that the attempt may have created.
func TestBench_LostResponses_RetriesTheRequest(t *testing.T) {
	t.Parallel()
	for _, work := range []string{"cycle", "renew", "poll"} {
		node := newFakeNode()
		var calls atomic.Int64
		server := fakeServer(t, func(w http.ResponseWriter, r *http.Request) {
			if calls.Add(1)%20 == 0 {
				node.ServeHTTP(discard{}, r) // the request is applied, but its response is lost
				if conn, _, err := w.(http.Hijacker).Hijack(); err == nil {
					conn.Close()
				}
				return
			}
			node.ServeHTTP(w, r)
		})
		r, b := runBench(t, server, "--work", work)
		r.expect(t, exitDone, "", "")
		if b.Errors["connection"] == 0 || b.Operations == 0 || b.Errors["held"] != 0 {
			t.Errorf("%s: %+v; want lost connections and operations nevertheless", work, b)
		}
	}
}

// All clients compete for one lease. Clients that wait in the queue get the lease in order, and
// need about two requests for each turn: an acquire and a release. Clients that poll need more
// requests.
func TestBench_ContendedLease_PassesBetweenClients(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("it takes seconds of real time; make check runs it")
	}
	node := start(t, filepath.Join(t.TempDir(), "data"), unusedAddress(t))
	for _, work := range []string{"queue", "poll"} {
		r, b := runBench(t, node.address, "--work", work, "--hold", "5ms", "--poll-every", "4ms", "--duration", "2s")
		r.expect(t, exitDone, "", "")
		h := b.Handovers
		if b.Operations == 0 || b.Operations > 2000/5 || len(b.Errors) != 0 || h == nil {
			t.Fatalf("%s: %+v; want some turns of at least 5 ms in 2 s", work, b)
		}
		if h.P50 <= 0 || h.P99 < h.P50 || h.Most*4 < b.Operations || h.Fewest*4 > b.Operations {
			t.Errorf("%s: the handover figures are inconsistent with %d turns: %+v", work, b.Operations, *h)
		}
		if work == "queue" && (h.InQueue == 0 || h.OutOfTurn != 0 || h.Requests > 4) {
			t.Errorf("the queue was not fair: %+v", *h)
		}
		if work == "poll" && (h.Requests <= 2 || h.InQueue != 0) {
			t.Errorf("got %+v, want more than 2 requests per turn and no queueing when clients poll", *h)
		}
	}
	if r := run(t, node.address, "list"); strings.Contains(r.stdout, "bench") {
		t.Errorf("the benchmark did not release its lease:\n%s", r.stdout)
	}
}

type discard struct{}

func (discard) Header() http.Header         { return http.Header{} }
func (discard) Write(b []byte) (int, error) { return len(b), nil }
func (discard) WriteHeader(int)             {}

// Retrying an invalid request cannot help, so the benchmark fails. It prints no figures, because it
// is still in its warm-up.
func TestBench_BadRequest_EndsTheBench(t *testing.T) {
	t.Parallel()
	server := fakeServer(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost {
			respond(w, 400, wire.Problem{Code: "invalid_argument", Detail: "ttl_ms is above its bound"})
			return
		}
		respond(w, 200, wire.Lease{Name: strings.TrimPrefix(r.URL.Path, "/v1/leases/")})
	})
	for _, work := range []string{"cycle", "renew"} {
		r, _ := runBench(t, server, "--work", work, "--duration", "1m", "--warmup", "1m")
		r.expect(t, exitError, "", "invalid_argument: ttl_ms is above its bound")
		if r.stdout != "" {
			t.Errorf("%s: nothing was measured, but the command printed\n%s", work, r.stdout)
		}
	}
}
