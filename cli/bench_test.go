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

// runBench runs one, and a longer one if few operations fell into the time measured, as on a
// machine that is busy with other things.
func runBench(t *testing.T, server string, args ...string) (r result, b bench.Result) {
	t.Helper()
	for duration := 600 * time.Millisecond; duration < 10*time.Second && b.Operations < 30; duration *= 3 {
		r = run(t, server, append([]string{"bench", "--duration", duration.String(), "--warmup", "20ms", "--clients", "4", "--json"}, args...)...)
		if r.stdout == "" {
			break
		}
		b = bench.Result{}
		if err := json.Unmarshal([]byte(r.stdout), &b); err != nil {
			t.Fatalf("%v in %q", err, r.stdout)
		}
	}
	return r, b
}

// Both kinds of work are counted, and leave nothing held behind, whoever makes the calls.
func TestBench_CountsOperationsAndCleansUp(t *testing.T) {
	t.Parallel()
	for _, by := range []struct {
		work     string
		programs int
	}{{"cycle", 0}, {"renew", 0}, {"cycle", 1}, {"renew", 3}} {
		work, node := by.work, newFakeNode()
		r, b := runBench(t, handle(t, node.ServeHTTP), "--work", work, "--programs", fmt.Sprint(by.programs))
		if b.Programs != by.programs {
			t.Errorf("%s: by %d programs", work, b.Programs)
		}
		r.expect(t, exitDone, "", "")
		if b.Operations == 0 || b.PerSecond != float64(b.Operations)/(float64(b.DurationMillis)/1000) || len(b.Errors) != 0 || b.Work != work {
			t.Errorf("%s: %+v", work, b)
		}
		if b.P50 <= 0 || b.P50 > b.P99 || b.P99 > b.P999 || b.P999 > b.Max {
			t.Errorf("%s: latencies %+v are out of order", work, b)
		}
		if n := node.held(); n != 0 {
			t.Errorf("%s: %d leases are still held", work, n)
		}
	}
}

// The text form names each figure.
func TestBench_Text(t *testing.T) {
	t.Parallel()
	server := handle(t, newFakeNode().ServeHTTP)
	r := expectLine(t, server, "bench --duration TIME --warmup 0s --clients 1", exitDone, "errors      none\n", "")
	r.expect(t, exitDone, "ops/s ", "")
}

// When leadership moves the load follows, the failed tries are counted by their
// code, and operations go on.
func TestBench_LeaderMoves_FollowsIt(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("it takes seconds of real time; make check runs it")
	}
	node := newFakeNode()
	next := handle(t, node.ServeHTTP)
	var calls atomic.Int64
	old := handle(t, func(w http.ResponseWriter, r *http.Request) {
		if calls.Add(1) > 8 {
			w.Header().Set("Location", next+r.RequestURI)
			answer(w, 307, wire.Problem{Code: "not_leader", Detail: "n2 leads"})
			return
		}
		node.ServeHTTP(w, r)
	})
	for _, work := range []string{"cycle", "renew", "poll"} {
		calls.Store(0)
		r, b := runBench(t, old, "--work", work, "--warmup", "0s", "--duration", "1500ms")
		r.expect(t, exitDone, "", "")
		if b.Leader != strings.TrimPrefix(next, "http://") || b.Operations <= 8 || b.Errors["not_leader"] == 0 {
			t.Errorf("%s: %+v; want operations at %s after failures", work, b, next)
		}
	}
}

// Answers that are lost do not stop a client: the grant it may have is
// reclaimed, and the tries count as failed.
func TestBench_AnswersLost_Reclaims(t *testing.T) {
	t.Parallel()
	for _, work := range []string{"cycle", "renew", "poll"} {
		node := newFakeNode()
		var calls atomic.Int64
		server := handle(t, func(w http.ResponseWriter, r *http.Request) {
			if calls.Add(1)%20 == 0 {
				node.ServeHTTP(discard{}, r) // it happens, but nobody hears of it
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

// A lease that all want goes from one to the next. In the queue everybody has a turn in
// turn, for two requests each; who polls asks more often than that.
func TestBench_OneLease(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("it takes seconds of real time; make check runs it")
	}
	node := start(t, filepath.Join(t.TempDir(), "data"), dead(t))
	for _, work := range []string{"queue", "poll"} {
		r, b := runBench(t, node.address, "--work", work, "--hold", "5ms", "--poll-every", "4ms", "--duration", "2s")
		r.expect(t, exitDone, "", "")
		h := b.Handovers
		if b.Operations == 0 || b.Operations > 2000/5 || len(b.Errors) != 0 || h == nil {
			t.Fatalf("%s: %+v; want some turns of at least 5 ms in 2 s", work, b)
		}
		if h.P50 <= 0 || h.P99 < h.P50 || h.Most*4 < b.Operations || h.Fewest*4 > b.Operations {
			t.Errorf("%s: %d turns, and %+v", work, b.Operations, *h)
		}
		if work == "queue" && (h.InQueue == 0 || h.OutOfTurn != 0 || h.Requests > 4) {
			t.Errorf("the queue was not fair: %+v", *h)
		}
		if work == "poll" && (h.Requests <= 2 || h.InQueue != 0) {
			t.Errorf("polling takes more than 2 requests a turn: %+v", *h)
		}
	}
	if r := run(t, node.address, "list"); strings.Contains(r.stdout, "bench") {
		t.Errorf("still held:\n%s", r.stdout)
	}
}

type discard struct{}

func (discard) Header() http.Header         { return http.Header{} }
func (discard) Write(b []byte) (int, error) { return len(b), nil }
func (discard) WriteHeader(int)             {}

// A request that is wrong stays wrong: the bench ends with it. During the warm-up there
// are no figures yet.
func TestBench_BadRequest_EndsTheBench(t *testing.T) {
	t.Parallel()
	server := handle(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost {
			answer(w, 400, wire.Problem{Code: "invalid_argument", Detail: "ttl_ms is above its bound"})
			return
		}
		answer(w, 200, wire.Lease{Name: strings.TrimPrefix(r.URL.Path, "/v1/leases/")})
	})
	for _, work := range []string{"cycle", "renew"} {
		r, _ := runBench(t, server, "--work", work, "--duration", "1m", "--warmup", "1m")
		r.expect(t, exitError, "", "invalid_argument: ttl_ms is above its bound")
		if r.stdout != "" {
			t.Errorf("%s: nothing was measured, and it printed\n%s", work, r.stdout)
		}
	}
}
