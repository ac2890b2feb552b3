package httpapi

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"leasehold/cluster"
	"leasehold/cluster/clustertest"
	"leasehold/faults"
	"leasehold/faults/lab"
	"leasehold/httpapi/wire/decode"
	"leasehold/lease"
)

// scene is a cluster of real nodes, each with a server. It records every response.
type scene struct {
	t       *testing.T
	cluster *clustertest.Cluster
	servers map[string]*Server // by node

	mu      sync.Mutex // guards answers
	answers []recordedResponse
}

func newScene(t *testing.T, size int, configure func(*cluster.Config)) *scene {
	x := &scene{t: t, cluster: clustertest.New(t, size, clustertest.Options{Configure: configure}), servers: make(map[string]*Server)}
	for _, id := range x.cluster.Running() {
		x.servers[id] = newServer(t, x.cluster.Node(id))
	}
	return x
}

// record sends a request to a server, and records the response.
func (x *scene) record(s *Server, r *http.Request) recordedResponse {
	w := httptest.NewRecorder()
	s.ServeHTTP(w, r)
	a := recordedResponse{method: r.Method, path: r.URL.EscapedPath(), status: w.Code, header: w.Header(), body: w.Body.Bytes()}
	x.mu.Lock()
	defer x.mu.Unlock()
	x.answers = append(x.answers, a)
	return a
}

// expect sends a request to a node, records the response, and checks its status.
func (x *scene) expect(node, call, body string, status int) {
	x.t.Helper()
	if a := x.record(x.servers[node], request(call, body)); a.status != status {
		x.t.Errorf("node %s, %s %s: got %d %s, want %d", node, call, body, a.status, a.body, status)
	}
}

// request builds a request from a call such as "GET /v1/status" and a body.
func request(call, body string) *http.Request {
	head := call + " HTTP/1.1\r\nHost: h\r\nContent-Length: " + strconv.Itoa(len(body)) + "\r\n\r\n"
	r, err := http.ReadRequest(bufio.NewReader(strings.NewReader(head + body)))
	if err != nil {
		panic(err) // a mistake in the test
	}
	return r
}

// These variables have a valid request for each route. Only the leader serves writeCalls,
// memberCalls and readCalls. Every node serves nodeCalls.
var (
	writeCalls = map[string]string{
		"POST /v1/acquire":         `{"name":"x","holder":"h","ttl_ms":1000}`,
		"POST /v1/renew":           `{"name":"x","holder":"h","token":1}`,
		"POST /v1/renew-many":      `{"holder":"h","renewals":[{"name":"x","token":1}]}`,
		"POST /v1/release":         `{"name":"x","holder":"h","token":1}`,
		"POST /v1/revoke":          `{"name":"x","token":1,"reason":"r"}`,
		"PUT /v1/registers/jobs/a": `{"value":"v"}`,
	}
	// The bodies name an unknown node, so they do not change the membership.
	memberCalls = map[string]string{
		"POST /v1/remove-node": `{"id":"n9"}`,
		"POST /v1/transfer":    `{"to":"n9"}`,
	}
	readCalls = []string{"GET /v1/leases/jobs/a", "GET /v1/leases", "GET /v1/requests/r1", "GET /v1/registers/jobs/a", "GET /v1/snapshot"}
	nodeCalls = []string{"GET /v1/status", "GET /v1/cluster", "GET /v1/log", "GET /metrics", "GET /livez", "GET /readyz", "GET /version", "GET /openapi.yaml", "GET /"}
)

// logLevelCall is a write that each node handles itself, without a redirect to the leader.
const logLevelCall, logLevelBody = "POST /v1/log-level", `{"level":"debug","for_ms":1000}`

// batchCall differs from other writes in how it reports an unknown outcome: for each call, and not
// with a 504 for the whole request.
const batchCall, batchBody = "POST /v1/batch", `{"calls":[{"acquire":{"name":"x","holder":"h","ttl_ms":1000}}]}`

// everyCall returns the calls that the scenarios share, each with its body.
func everyCall() map[string]string {
	all := maps.Clone(writeCalls)
	all[batchCall] = batchBody
	maps.Copy(all, memberCalls)
	for _, call := range slices.Concat(readCalls, nodeCalls, []string{"GET /v1/events"}) {
		all[call] = ""
	}
	return all
}

// Real nodes produce every response that openapi.yaml describes for each route, and no others. Only
// internal errors (500), overload, discarded events and the control route use a fake backend.
func TestOpenAPI_EveryResponse(t *testing.T) {
	answers := playControl(t)
	for _, play := range []func(*testing.T) []recordedResponse{playHealthyCluster, playMembers, playBadRequests, playLimits, playSlots, playFaults, playTrace, playManual, playIsolatedLeaders, playCutOffRemoval, playStepDown, playOverload, playBugs} {
		synctest.Test(t, func(t *testing.T) { answers = append(answers, play(t)...) })
	}
	for _, mismatch := range described(t).responseMismatches(answers) {
		t.Error(mismatch)
	}
}

// responseMismatches checks that every response is described, and that every described response occurred.
func (d *document) responseMismatches(answers []recordedResponse) (mismatches []string) {
	seen := make(map[string]bool)
	for _, a := range answers {
		key, bad := d.check(a)
		seen[key] = true
		for _, mismatch := range bad {
			mismatches = append(mismatches, key+": "+mismatch)
		}
	}
	for key, o := range d.operations {
		for status, r := range o.replies {
			for _, code := range append(r.codes, "")[:max(1, len(r.codes))] {
				if want := strings.TrimSpace(fmt.Sprint(key, " ", status, " ", code)); !seen[want] {
					mismatches = append(mismatches, "described but never returned: "+want)
				}
			}
		}
	}
	return mismatches
}

// playHealthyCluster collects the responses of a healthy cluster.
func playHealthyCluster(t *testing.T) []recordedResponse {
	x := newScene(t, 3, nil)
	leader, follower := x.cluster.Leader().ID(), x.cluster.Follower().ID()
	acquire := func(more string, status int) {
		x.expect(leader, "POST /v1/acquire", `{"name":"jobs/a","holder":"h","ttl_ms":60000`+more+`}`, status)
	}
	token := func() uint64 {
		view, _, err := x.cluster.Leader().Lease(t.Context(), "jobs/a", cluster.Linearizable)
		if err != nil || view.Lease.State() != lease.Held {
			t.Fatalf("reading the lease: got %+v, %v, want it held", view, err)
		}
		return view.Lease.Grant.Token
	}
	by := func(holder string, token uint64) string {
		return fmt.Sprintf(`{"name":"jobs/a","holder":%q,"token":%d}`, holder, token)
	}
	write := func(more string, status int) {
		x.expect(leader, "PUT /v1/registers/jobs/a", `{"value":"v"`+more+`}`, status)
	}

	acquire(`,"request_id":"r1","value":"v"`, 200)
	acquire(`,"request_id":"r1"`, 200)
	acquire(``, 409)
	acquire(`,"wait_ms":1000`, 409)
	first := token()
	x.expect(leader, "POST /v1/renew", by("h", first), 200)
	x.expect(leader, "POST /v1/renew", by("g", first), 409)
	late := request("POST /v1/renew", by("h", first))
	late.Header.Set(decode.UnrenewedHeader, strconv.FormatUint(first, 10))
	if a := x.record(x.servers[leader], late); a.status != 412 {
		x.t.Errorf("a conditional renewal after a newer renewal: got %d %s, want 412", a.status, a.body)
	}
	for _, holder := range []string{"h", "g"} {
		x.expect(leader, "POST /v1/renew-many", fmt.Sprintf(`{"holder":%q,"renewals":[{"name":"jobs/a","token":%d},{"name":"jobs/b","token":1}]}`, holder, first), 200)
	}
	x.expect(leader, "POST /v1/release", by("g", first), 409)
	x.expect(leader, "GET /v1/leases/jobs/a", "", 200)
	x.expect(follower, "GET /v1/leases/jobs/a?consistency=stale", "", 200)
	var waiting sync.WaitGroup
	waiting.Go(func() { acquire(`,"request_id":"r2","wait_ms":60000`, 200) })
	synctest.Wait()
	time.Sleep(10 * time.Millisecond)
	x.expect(leader, "GET /v1/requests/r2", "", 200)
	x.expect(follower, "GET /v1/leases?consistency=stale", "", 200)
	write(fmt.Sprintf(`,"token":%d,"lease":"jobs/a"`, first), 200)
	x.expect(leader, "POST /v1/release", by("h", first), 200)
	x.expect(leader, "POST /v1/release", by("h", first), 200)
	waiting.Wait()
	second := token()
	x.expect(leader, "POST /v1/renew", by("h", first), 410)
	x.expect(leader, "POST /v1/release", by("h", second+100), 410)
	acquire(`,"request_id":"r1"`, 410)
	acquire(`,"request_id":"r3","reclaim":true`, 400)
	acquire(fmt.Sprintf(`,"request_id":"r3","reclaim":true,"reclaim_token":%d,"lock_delay_ms":60000`, second), 200)
	write(fmt.Sprintf(`,"token":%d,"lease":"jobs/a"`, second), 412)
	write(fmt.Sprintf(`,"token":%d`, token()), 200)
	write(fmt.Sprintf(`,"token":%d`, first), 412)
	write(``, 428)
	write(`,"unfenced":false`, 428)
	write(`,"unfenced":true`, 200)
	revoke := fmt.Sprintf(`{"name":"jobs/a","token":%d,"reason":"r"}`, token())
	x.expect(leader, "POST /v1/revoke", revoke, 200)
	x.expect(leader, "POST /v1/revoke", revoke, 200)
	x.expect(leader, "POST /v1/revoke", fmt.Sprintf(`{"name":"jobs/a","token":%d,"reason":"r"}`, first), 410)
	acquire(``, 409) // it is cooling
	x.expect(leader, batchCall, `{"calls":[{"acquire":{"name":"b","holder":"h","ttl_ms":1000}},`+
		`{"renew":{"name":"b","holder":"h","token":1}},{"release":{"name":"jobs/a","holder":"h","token":1}},{}]}`, 200)
	x.expect(follower, batchCall, batchBody, 307)
	x.expect(follower, batchCall+"?via=n9", batchBody, 503)
	for _, node := range []string{leader, follower} {
		for _, call := range nodeCalls {
			x.expect(node, call, "", 200)
		}
		for _, call := range readCalls {
			x.expect(node, call+"?consistency=stale", "", 200)
		}
		ctx, disconnect := context.WithTimeout(t.Context(), 2500*time.Millisecond)
		x.record(x.servers[node], request("GET /v1/events?since=0", "").WithContext(ctx))
		disconnect()
	}
	for _, call := range readCalls {
		x.expect(leader, call, "", 200)
		x.expect(follower, call, "", 307)
		x.expect(follower, call+"?via=n9", "", 503)
	}
	for call, body := range writeCalls {
		x.expect(follower, call, body, 307)
		x.expect(follower, call+"?via=n9", body, 503)
	}
	return x.answers
}

// playMembers collects the responses to leadership transfers and member removals.
func playMembers(t *testing.T) []recordedResponse {
	x := newScene(t, 3, nil)
	leader, follower := x.cluster.Leader().ID(), x.cluster.Follower().ID()
	for call, body := range memberCalls {
		x.expect(follower, call, body, 307)
		x.expect(follower, call+"?via=n9", body, 503)
		x.expect(leader, call, body, 404)
	}
	x.expect(leader, "POST /v1/transfer", `{}`, 200)
	x.expect(leader, "POST /v1/transfer", `{}`, 307)
	leader = x.cluster.Leader().ID()
	others := slices.DeleteFunc([]string{"n1", "n2", "n3"}, func(id string) bool { return id == leader })
	x.cluster.Isolate(others[0])
	time.Sleep(2 * time.Second)
	x.expect(leader, "POST /v1/transfer", `{"to":"`+others[0]+`"}`, 409)
	x.expect(leader, "POST /v1/remove-node", `{"id":"`+others[1]+`"}`, 409)
	x.expect(leader, "POST /v1/remove-node", `{"id":"`+others[0]+`"}`, 200)
	x.cluster.Close(others[0])
	return x.answers
}

// playBadRequests collects the responses to requests that are rejected before they reach the node.
func playBadRequests(t *testing.T) []recordedResponse {
	x := newScene(t, 1, nil)
	node := x.cluster.Leader().ID()
	x.expect(node, logLevelCall, logLevelBody, 200)
	calls := everyCall()
	calls[logLevelCall] = logLevelBody
	for call, body := range calls {
		x.expect(node, call+"?unknown=1", body, 400)
		method, path, _ := strings.Cut(call, " ")
		x.expect(node, "DELETE "+path, "", 405)
		x.expect(node, method+" /v2"+path, body, 404)
		x.expect(node, method+" //"+path, body, 400)
		if body == "" {
			continue
		}
		r := request(call, body)
		r.Header.Set("Origin", "http://evil.example")
		x.record(x.servers[node], r)
		x.expect(node, call, strings.Repeat(" ", maxBody+1), 413)
		r = request(call, body)
		r.Body = io.NopCloser(failingReader{os.ErrDeadlineExceeded}) // see TestServer_SlowBody
		x.record(x.servers[node], r)
	}
	return x.answers
}

type failingReader struct{ err error }

func (r failingReader) Read([]byte) (int, error) { return 0, r.err }

// playLimits collects the responses of a node that has reached its limits.
func playLimits(t *testing.T) []recordedResponse {
	x := newScene(t, 1, func(c *cluster.Config) { c.MaxLeases, c.MaxWaiters, c.MaxRegisters = 1, 0, 1 })
	node := x.cluster.Leader().ID()
	x.expect(node, "POST /v1/acquire", `{"name":"a","holder":"h","ttl_ms":60000}`, 200)
	x.expect(node, "POST /v1/acquire", `{"name":"b","holder":"h","ttl_ms":60000}`, 429)
	x.expect(node, "POST /v1/acquire", `{"name":"a","holder":"h","ttl_ms":60000,"wait_ms":1000}`, 429)
	x.expect(node, "PUT /v1/registers/a", `{"value":"v"}`, 200)
	x.expect(node, "PUT /v1/registers/b", `{"value":"v"}`, 429)
	return append(x.answers, playQuota(t)...)
}

// playQuota collects the responses of a node whose quota has room for one small lease.
func playQuota(t *testing.T) []recordedResponse {
	x := newScene(t, 1, func(c *cluster.Config) { c.MaxStateBytes = 600 })
	node := x.cluster.Leader().ID()
	x.expect(node, "POST /v1/acquire", `{"name":"a","holder":"h","ttl_ms":60000}`, 200)
	renew := fmt.Sprintf(`{"name":"a","holder":"h","token":%d,"value":%q}`, x.cluster.Leader().Applied().Index, strings.Repeat("v", 100))
	x.expect(node, "POST /v1/acquire", `{"name":"b","holder":"h","ttl_ms":60000}`, 429)
	x.expect(node, "POST /v1/renew", renew, 429)
	x.expect(node, "POST /v1/batch", `{"calls":[{"renew":`+renew+`}]}`, 200)
	x.expect(node, "PUT /v1/registers/a", `{"value":"v"}`, 429)
	return x.answers
}

// playSlots uses slots in every call that can name one, after the upgrade gate has refused them.
func playSlots(t *testing.T) []recordedResponse {
	x := newScene(t, 3, nil)
	x.cluster.Leader()
	x.cluster.Crash("n3")
	for _, id := range []string{"n1", "n2"} {
		x.cluster.Crash(id)
		x.servers[id] = newServer(t, x.cluster.Start(id))
	}
	n := x.cluster.Leader()
	acquire := func(fields string, status int) {
		t.Helper()
		x.expect(n.ID(), "POST /v1/acquire", `{"name":"db","holder":"h","ttl_ms":60000`+fields+`}`, status)
	}
	acquire(`,"slots":2`, 409)
	x.cluster.Start("n3")
	time.Sleep(time.Second)
	acquire(`,"slots":2,"request_id":"r"`, 200)
	grant := fmt.Sprintf(`{"name":"db~1","holder":"h","token":%d}`, n.Applied().Index)
	acquire(`,"slots":1`, 409)
	acquire(`,"wait_ms":100`, 409)
	acquire(`,"request_id":"r"`, 400)
	x.expect(n.ID(), "POST /v1/acquire", `{"name":"`+strings.Repeat("a", 251)+`","holder":"h","ttl_ms":60000,"slots":2}`, 400)
	x.expect(n.ID(), "POST /v1/renew", grant, 200)
	for _, path := range []string{"leases/db", "leases/db~1", "leases?prefix=db~&after=db~1", "leases", "requests/r?name=db", "log"} {
		x.expect(n.ID(), "GET /v1/"+path, "", 200)
	}
	x.expect(n.ID(), "GET /v1/leases/db~0", "", 400)
	x.expect(n.ID(), "GET /v1/registers/db~1", "", 400)
	x.expect(n.ID(), "POST /v1/release", grant, 200)
	return x.answers
}

// playFaults collects the responses of the fault routes, from servers with and without fault
// injection.
func playFaults(t *testing.T) []recordedResponse {
	x := newScene(t, 1, nil)
	node := x.cluster.Leader()
	x.servers["lab"] = newServer(t, node)
	x.servers["lab"].enableLab(lab.New(nil, 1))
	x.expect("lab", "GET /v1/faults", "", 200)
	for _, kind := range faults.NodeKinds() {
		body := `{"fault":"` + string(kind) + `","duration_ms":600000`
		fields, required := kind.Fields()
		for _, name := range fields[:required] {
			body += `,"` + name + `":50`
		}
		status := 200
		if kind == faults.EntryLimit {
			status = 400 // The node is not in manual mode.
		}
		x.expect("lab", "POST /v1/faults", body+"}", status)
	}
	x.expect("lab", "GET /v1/faults", "", 200)
	x.expect("lab", "GET /v1/status", "", 200)
	x.expect("lab", "DELETE /v1/faults/f1", "", 200)
	x.expect("lab", "DELETE /v1/faults/f1", "", 404)
	x.expect("lab", "DELETE /v1/faults/", "", 400)
	x.expect("lab", "DELETE /v1/faults/f2", "{}", 400)
	x.expect("lab", "DELETE /v1/faults", "", 200)
	for _, call := range []string{"GET /v1/faults", "POST /v1/faults", "DELETE /v1/faults", "DELETE /v1/faults/f1"} {
		x.expect(node.ID(), call, "", 403)
		x.expect("lab", call+"?unknown=1", "", 400)
		if strings.HasPrefix(call, "GET") {
			continue
		}
		r := request(call, "")
		r.Header.Set("Origin", "http://evil.example")
		x.record(x.servers["lab"], r)
		x.expect("lab", call, strings.Repeat(" ", maxBody+1), 413)
		r = request(call, " ")
		r.Body = io.NopCloser(failingReader{os.ErrDeadlineExceeded}) // see TestServer_SlowBody
		x.record(x.servers["lab"], r)
	}
	return x.answers
}

// playIsolatedLeaders isolates one leader after another, each with a write in flight. The last one stays
// isolated.
func playIsolatedLeaders(t *testing.T) []recordedResponse {
	x := newScene(t, 3, nil)
	for call, body := range writeCalls {
		node := x.cluster.Leader().ID()
		x.cluster.Isolate(node)
		x.expect(node, call, body, 504)
		x.cluster.Heal()
	}
	node := x.cluster.Leader().ID()
	x.cluster.Isolate(node)
	if a := x.record(x.servers[node], request(batchCall, batchBody)); a.status != 200 || !strings.Contains(string(a.body), `"outcome_unknown"`) {
		t.Errorf("a batch: got %d %s, want 200 with outcome_unknown", a.status, a.body)
	}
	x.cluster.Heal()
	time.Sleep(5 * time.Second)
	node = x.cluster.Leader().ID()
	next := x.cluster.Follower().ID()
	synctest.Wait()
	x.cluster.Disk(next).Before = func(w clustertest.Write) error {
		if w == clustertest.WriteTerm {
			x.cluster.Isolate(node) // the leader does not learn that the election has begun
		}
		return nil
	}
	x.expect(node, "POST /v1/transfer", `{"to":"`+next+`"}`, 504)
	synctest.Wait()
	x.cluster.Disk(next).Before = nil
	x.cluster.Heal()
	time.Sleep(5 * time.Second)
	node = x.cluster.Leader().ID()
	x.cluster.Isolate(node)
	time.Sleep(5 * time.Second)
	for call, body := range everyCall() {
		switch {
		case call == "GET /readyz", body != "", slices.Contains(readCalls, call):
			x.expect(node, call, body, 503)
		case call != "GET /v1/events":
			x.expect(node, call, body, 200)
		}
	}
	return x.answers
}

// playCutOffRemoval isolates a leader when it has begun to remove a member.
func playCutOffRemoval(t *testing.T) []recordedResponse {
	c := clustertest.Prepare(t, 3, clustertest.Options{})
	var leader atomic.Value // the ID of the node to isolate at its next log write
	for _, id := range []string{"n1", "n2", "n3"} {
		c.Disk(id).Before = func(w clustertest.Write) error {
			if w == clustertest.WriteLog && leader.Load() == id {
				c.Isolate(id)
			}
			return nil
		}
	}
	x := &scene{t: t, cluster: c, servers: make(map[string]*Server)}
	for _, id := range []string{"n1", "n2", "n3"} {
		x.servers[id] = newServer(t, c.Start(id))
	}
	node, other := c.Leader().ID(), c.Follower().ID()
	leader.Store(node)
	x.expect(node, "POST /v1/remove-node", `{"id":"`+other+`"}`, 504)
	leader.Store("")
	c.Close(other) // it may have been removed
	return x.answers
}

// playStepDown collects the responses of an isolated leader that is trying to transfer its
// leadership.
func playStepDown(t *testing.T) []recordedResponse {
	x := newScene(t, 3, nil)
	leader := x.cluster.Leader()
	x.cluster.Isolate(leader.ID())
	done := make(chan error, 1)
	go func() { done <- leader.StepDown(context.Background()) }()
	synctest.Wait()
	x.expect(leader.ID(), batchCall, batchBody, 503)
	for _, calls := range []map[string]string{writeCalls, memberCalls} {
		for call, body := range calls {
			x.expect(leader.ID(), call, body, 503)
		}
	}
	if err := <-done; err == nil {
		t.Error("StepDown succeeded, although no other node was reachable")
	}
	x.cluster.Close(leader.ID())
	return x.answers
}

// brokenNode panics in almost every method, because its embedded Backend is nil.
type brokenNode struct{ Backend }

func (brokenNode) ID() string           { return "n1" }
func (brokenNode) Applied() lease.Entry { return lease.Entry{Index: 1, Term: 1} }

// playBugs collects the responses of a server whose backend panics, and of a server that has
// discarded events.
func playBugs(t *testing.T) []recordedResponse {
	x := &scene{t: t}
	broken := newServer(t, brokenNode{})
	broken.log = hclog.NewNullLogger() // the stacks are of no interest
	broken.cachedClusterIDs.Store(&clusterIDs{cluster: []string{"c1"}})
	for call, body := range everyCall() {
		if slices.Contains([]string{"GET /livez", "GET /openapi.yaml"}, call) {
			continue // these routes do not use the backend
		}
		if a := x.record(broken, request(call, body)); a.status != 500 {
			t.Errorf("%s on a broken node: got %d, want 500", call, a.status)
		}
	}
	b := newEventBackend(t)
	b.restore(t, 100)
	x.record(newServer(t, b), request("GET /v1/events?since=0", ""))
	return x.answers
}
