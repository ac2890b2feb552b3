package httpapi

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/cluster"
	"leasehold/cluster/clustertest"
	"leasehold/httpapi/wire"
)

func enableTrace(cfg *cluster.Config) { cfg.Trace = true }

func withTrace(trace *cluster.Trace) func(*Config) {
	return func(cfg *Config) { cfg.Trace = trace }
}

// newServerWithEveryRoute is newServer with the routes that need a flag. Those routes use a node
// that has run in a bubble, so the caller must not be in a bubble itself.
func newServerWithEveryRoute(t *testing.T, b Backend) *Server {
	var trace *cluster.Trace
	var manual *cluster.Manual
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 1, manualMode)
		trace, manual = c.Node("n1").Trace(), c.Node("n1").Manual()
		c.Stop("n1")
	})
	return newServer(t, b, withControl, withTrace(trace), func(cfg *Config) { cfg.Manual = manual })
}

// playTrace collects every response of GET /v1/trace, with the records of an election, a transfer
// and a control action.
func playTrace(t *testing.T) []recordedResponse {
	const call = "GET " + tracePath
	x := newScene(t, 3, enableTrace)
	leader := x.cluster.Leader()
	x.expect(leader.ID(), "POST /v1/transfer", "{}", 200)
	leader.Trace().Control("pause", "n2", time.Now(), true)
	x.expect(leader.ID(), call, "", 404)
	for _, id := range x.cluster.Running() {
		node := x.cluster.Node(id)
		x.servers[id] = newServer(t, node, withTrace(node.Trace()))
		x.expect(id, call, "", 200)
	}
	x.expect(leader.ID(), call+"?limit=0", "", 400)
	return x.answers
}

func readTrace(t *testing.T, s *Server, query string) (page wire.Trace) {
	t.Helper()
	w := do(t, s, "GET", tracePath+query, "")
	if w.Code != 200 {
		t.Fatalf("%s: got %d %s", query, w.Code, w.Body)
	}
	unmarshal(t, w.Body.String(), &page)
	return page
}

func TestTrace_FollowerServesItsOwnRecordsInPages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{Configure: enableTrace})
		leader, follower := c.Leader(), c.Follower()
		s := newServer(t, follower, withTrace(follower.Trace()))
		time.Sleep(2 * time.Minute)
		synctest.Wait()

		all := readTrace(t, s, "?limit=20000")
		if all.Node != follower.ID() || all.More || all.Dropped != 0 || all.NowMicros != follower.Status().Uptime.Microseconds() {
			t.Errorf("got node %s, more %v, dropped %d, now_us %d; want the follower's complete trace and its uptime", all.Node, all.More, all.Dropped, all.NowMicros)
		}
		if page := readTrace(t, s, ""); !page.More || !slices.Equal(page.Records, all.Records[:defaultTraceLimit]) {
			t.Errorf("the default page has %d records and more = %v, want the first defaultTraceLimit records and true", len(page.Records), page.More)
		}
		if page := readTrace(t, s, "?after=5&limit=3"); !page.More || !slices.Equal(page.Records, all.Records[5:8]) {
			t.Errorf("the page after record 5 is %+v, want records 6 to 8", page)
		}
		if page := readTrace(t, s, "?after=1000000"); page.Records == nil || len(page.Records) > 0 || page.More || page.BootID != all.BootID {
			t.Errorf("the page beyond the last record is %+v, want an empty list", page)
		}

		heartbeats := slices.DeleteFunc(all.Records, func(r wire.TraceRecord) bool { return r.RPC != "heartbeat" })
		got, st := heartbeats[len(heartbeats)-1], leader.Status()
		want := wire.TraceRecord{
			Seq: got.Seq, AtMicros: got.AtMicros, Type: "received", Term: st.Term, Role: "follower", CommitIndex: st.CommitIndex,
			LastIndex: st.LastIndex, Peer: st.ID, RPC: "heartbeat", RequestTerm: st.Term, Leader: st.ID, LastTerm: st.Term,
		}
		if got != want || all.NowMicros-got.AtMicros > st.HeartbeatTimeout.Microseconds() {
			t.Errorf("at %d the last heartbeat is %+v, want %+v", all.NowMicros, got, want)
		}
	})
}

func TestTrace_ReportsOverwrittenRecords(t *testing.T) {
	s := newServerWithEveryRoute(t, newFake())
	s.trace.Control("kill", "n2", time.Now(), true) // The trace first records that its node has stopped.
	last := uint64(len(readTrace(t, s, "").Records))
	for range 1024 + 7 {
		s.trace.Control("kill", "n2", time.Now(), true)
	}
	if page := readTrace(t, s, fmt.Sprint("?after=", last)); page.Dropped != 7 || len(page.Records) != 1024 || page.Records[0].Seq != last+8 {
		t.Errorf("got %d records and dropped = %d, want 1024 and 7", len(page.Records), page.Dropped)
	}
}

func TestTrace_WithoutLab_DoesNotExist(t *testing.T) {
	off, on := newServer(t, newFake()), newServerWithEveryRoute(t, newFake())
	if p := problemIn(t, do(t, off, "GET", tracePath, "")); p.Status != 404 || p.Code != "not_found" || !strings.Contains(p.Detail, "--lab") {
		t.Errorf("got %+v, want a 404 that mentions --lab", p)
	}
	for s, want := range map[*Server]bool{off: false, on: true} {
		if listed := strings.Contains(do(t, s, "GET", "/", "").Body.String(), tracePath); listed != want {
			t.Errorf("GET / lists the trace: got %v, want %v", listed, want)
		}
	}
}

func TestTrace_NeedsAKeyThatMayRead(t *testing.T) {
	s := newServerWithEveryRoute(t, newFake())
	k := requireKeys(t, s)
	for key, want := range map[string]int{"": 401, "stranger.K3": 401, k.secrets["reader"]: 200} {
		if w := doWithHeaders(s, "GET", tracePath, "", wire.KeyHeader, key); w.Code != want {
			t.Errorf("with the key %q: got %d, want %d", key, w.Code, want)
		}
	}
}

func TestTrace_BadQuery_NamesTheParameter(t *testing.T) {
	s := newServerWithEveryRoute(t, newFake())
	for query, field := range map[string]string{
		"after=-1": "after", "after=x": "after", "after=": "after", "after=18446744073709551616": "after", "after=1&after=2": "after",
		"limit=0": "limit", "limit=20001": "limit", "limit=1.5": "limit", "since=1": "since",
	} {
		if p := problemIn(t, do(t, s, "GET", tracePath+"?"+query, "")); p.Status != 400 || p.Code != "invalid_argument" || p.Field != field {
			t.Errorf("%s: got %+v, want invalid_argument for %s", query, p, field)
		}
	}
}

func TestStatus_ReportsTheHeartbeatTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 1, clustertest.Options{Configure: func(cfg *cluster.Config) { cfg.HeartbeatTimeout = 300 * time.Millisecond }})
		var status wire.Status
		unmarshal(t, do(t, newServer(t, c.Leader()), "GET", "/v1/status", "").Body.String(), &status)
		if status.HeartbeatTimeoutMillis != 300 {
			t.Errorf("heartbeat_timeout_ms is %d, want 300", status.HeartbeatTimeoutMillis)
		}
	})
}
