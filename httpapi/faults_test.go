package httpapi

import (
	"context"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/cluster/clustertest"
	"leasehold/faults"
	"leasehold/faults/lab"
	"leasehold/httpapi/wire"
)

// labNodes is a three-node cluster with fault injection and HTTP servers in a synctest bubble, and
// a client for it.
type labNodes struct {
	*clustertest.Cluster
	t    *testing.T
	http *http.Client
}

func checkLab(t *testing.T, f func(t *testing.T, x *labNodes)) {
	synctest.Test(t, func(t *testing.T) {
		x := &labNodes{t: t, Cluster: clustertest.New(t, 3, clustertest.Options{Lab: true, Seed: 1})}
		for _, id := range x.Running() {
			s := newServer(t, x.Node(id))
			s.enableLab(x.Lab(id))
			go s.Serve(x.Node(id).HTTP())
			t.Cleanup(func() { s.Close() })
		}
		network := x.Net.Host("client")
		transport := &http.Transport{DialContext: func(ctx context.Context, _, address string) (net.Conn, error) { return network.Dial(ctx, address) }}
		t.Cleanup(transport.CloseIdleConnections)
		x.http = &http.Client{Transport: transport}
		f(t, x)
	})
}

// send sends a request to the node with that ID.
func (x *labNodes) send(id, method, path, body string) (status int, answer string, err error) {
	r, err := http.NewRequest(method, "http://"+clustertest.AddressOf(id)+path, strings.NewReader(body))
	if err != nil {
		x.t.Fatal(err)
	}
	if method == "POST" {
		r.GetBody = nil // prevents net/http from following a redirect or retrying
	}
	resp, err := x.http.Do(r)
	if err != nil {
		return 0, "", err
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	return resp.StatusCode, string(b), err
}

// must is like send, but fails the test unless the status is 200.
func (x *labNodes) must(id, method, path, body string) string {
	x.t.Helper()
	status, answer, err := x.send(id, method, path, body)
	if err != nil || status != 200 {
		x.t.Fatalf("node %s, %s %s %s: got %d %s, %v, want 200", id, method, path, body, status, answer, err)
	}
	return answer
}

const labAcquire = `{"name":"jobs/a","holder":"h","ttl_ms":60000,"request_id":"r1"}`

func unmarshal(t *testing.T, text string, into any) {
	t.Helper()
	if err := json.Unmarshal([]byte(text), into); err != nil {
		t.Fatalf("%s: %v", text, err)
	}
}

// A cut to clients stalls all requests until it expires, on existing and new connections, and even
// for /v1/faults. Only the response to the request that injected it gets through. Raft is not
// affected.
func TestFaults_Cut_Clients(t *testing.T) {
	checkLab(t, func(t *testing.T, x *labNodes) {
		leader := x.Leader()
		start := time.Now()
		x.must(leader.ID(), "POST", "/v1/faults", `{"fault":"cut","peers":["clients"],"duration_ms":3000}`)
		if took := time.Since(start); took > 0 {
			t.Errorf("the response to the injecting request took %v, want no delay", took)
		}
		term := leader.Status().Term
		done := make(chan time.Duration, 3)
		for _, path := range []string{"/v1/status", "/v1/faults", "/v1/leases"} {
			go func() {
				x.must(leader.ID(), "GET", path, "")
				done <- time.Since(start)
			}()
		}
		for range 3 {
			if took := <-done; took != 3*time.Second {
				t.Errorf("a request took %v, want 3s", took)
			}
		}
		if leader.Status().Term != term {
			t.Error("the term changed, although only clients were cut off")
		}
	})
}

// If only the outgoing direction to clients is jammed, a request is executed and its response
// stalls. If the incoming direction is jammed, the request is not executed until the jam ends.
func TestFaults_Cut_Clients_OneWay(t *testing.T) {
	for direction, executed := range map[string]bool{"out": true, "in": false} {
		checkLab(t, func(t *testing.T, x *labNodes) {
			leader := x.Leader()
			x.must(leader.ID(), "GET", "/livez", "") // opens the connection
			x.must(leader.ID(), "POST", "/v1/faults", `{"fault":"jam","peers":["clients"],"direction":"`+direction+`","duration_ms":3000}`)
			done := make(chan string, 1)
			go func() { done <- x.must(leader.ID(), "POST", "/v1/acquire", labAcquire) }()
			time.Sleep(time.Second)
			if made := leader.Status().Leases == 1; made != executed {
				t.Errorf("%s: the request was executed during the jam: %v, want %v", direction, made, executed)
			}
			start := time.Now()
			var g wire.Grant
			if unmarshal(t, <-done, &g); time.Since(start) != 2*time.Second || g.Token == 0 {
				t.Errorf("%s: got the response after another %v: %+v, want a grant after 2s", direction, time.Since(start), g)
			}
		})
	}
}

// Any node, even a follower, lists its own faults, shows them in its status, and heals them on
// request.
func TestFaults_ListAndHeal(t *testing.T) {
	checkLab(t, func(t *testing.T, x *labNodes) {
		follower := x.Follower().ID()
		var begun wire.Fault
		unmarshal(t, x.must(follower, "POST", "/v1/faults", ` {"fault":"delay","peers":["n9"],"delay_ms":5,"duration_ms":60000}`), &begun)
		x.must(follower, "POST", "/v1/faults", `{"fault":"clock_stall","duration_ms":1000}`)
		time.Sleep(1500 * time.Millisecond)
		var list, healed wire.Faults
		var st wire.Status
		unmarshal(t, x.must(follower, "GET", "/v1/faults", ""), &list)
		unmarshal(t, x.must(follower, "GET", "/v1/status", ""), &st)
		if len(list.Faults) != 1 || list.Node != follower || list.Faults[0].ID != begun.ID || list.Faults[0].RemainingMillis != 58_500 || list.Faults[0].Kind != faults.Delay {
			t.Errorf("the active faults are %+v, want only the delay, with 58.5s left", list)
		}
		if !st.Lab || len(st.Faults) != 1 || st.Faults[0].ID != begun.ID {
			t.Errorf("the status has lab %v and the faults %+v, want true and the delay", st.Lab, st.Faults)
		}
		unmarshal(t, x.must(follower, "DELETE", "/v1/faults/"+begun.ID, ""), &healed)
		if len(healed.Faults) != 1 || !x.Lab(follower).Empty() {
			t.Errorf("DELETE healed %+v, want the one remaining fault", healed)
		}
		for i, id := range x.Running() {
			if on := !x.Lab(id).Empty(); on {
				t.Errorf("node %d (%s) still has active faults", i, id)
			}
		}
	})
}

// A node rejects a fault that names the node itself as a peer.
func TestFaults_LinkToItself(t *testing.T) {
	s := newServer(t, newFake())
	s.enableLab(lab.New(nil, 1))
	defer s.lab.Close()
	p := problemIn(t, do(t, s, "POST", "/v1/faults", `{"fault":"cut","peers":["n2","n1"],"duration_ms":1000}`))
	if p.Status != 400 || p.Field != "peers" || !strings.Contains(p.Detail, "contains n1") || !s.lab.Empty() {
		t.Errorf("got %+v, want 400 about peers and no active fault", p)
	}
}

// Without --lab, every request for /v1/faults gets 403 with an explanation, whatever its body is.
func TestFaults_NoLab(t *testing.T) {
	s := newServer(t, newFake())
	for _, call := range []string{"GET /v1/faults", "POST /v1/faults", "DELETE /v1/faults", "DELETE /v1/faults/f1"} {
		method, path, _ := strings.Cut(call, " ")
		for _, body := range []string{"", `{"fault":"cut","duration_ms":1000}`, "rubbish"} {
			p := problemIn(t, do(t, s, method, path, body))
			if p.Status != 403 || p.Code != "forbidden" || !strings.Contains(p.Detail, "n1 was not started with --lab") {
				t.Errorf("%s %s: got %+v, want 403 with a mention of --lab", call, body, p)
			}
		}
	}
	if w := do(t, s, "GET", "/v1/status", ""); strings.Contains(w.Body.String(), `"faults"`) || !strings.Contains(w.Body.String(), `"lab":false`) {
		t.Errorf("the status is %s, want lab false and no faults", w.Body)
	}
}

// A web page of another origin cannot inject a fault.
func TestFaults_OtherOrigin(t *testing.T) {
	s := newServer(t, newFake())
	s.enableLab(lab.New(nil, 1))
	r := request("POST /v1/faults", `{"fault":"clock_stall","duration_ms":60000}`)
	r.Header.Set("Origin", "http://evil.example")
	if p := problemIn(t, recorded(s, r)); p.Status != 403 || !s.lab.Empty() {
		t.Errorf("got %+v, want 403 and no active fault", p)
	}
}
