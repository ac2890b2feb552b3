package httpapi

import (
	"io"
	"os"
	"strings"
	"testing"

	"leasehold/cluster"
	"leasehold/faults/lab"
)

// withControl enables POST /v1/control, with a script that touches no process.
func withControl(cfg *Config) { cfg.Lab, cfg.LabControl = lab.New(nil, 1), "testdata/control.sh" }

func controlBody(action, node string) string {
	return `{"node":"` + node + `","action":"` + action + `"}`
}

// fakeWithMembers returns the backend of n1 in a cluster with these other members.
func fakeWithMembers(ids ...string) *fakeBackend {
	b := newFake()
	for _, id := range append(ids, "n1") {
		m := cluster.MemberStatus{}
		m.ID, m.Address = id, id+":1"
		b.members.Members = append(b.members.Members, m)
	}
	return b
}

func TestServer_Control_ReportsTheResultOfTheScript(t *testing.T) {
	s := newServer(t, fakeWithMembers("n2"), withControl)
	checkResponse(t, s, "POST", controlPath, controlBody("pause", "n2"), `{"node":"n2","action":"pause","state":"paused","output":"paused n2"}`, "40")
	// A node that responds is not paused any more.
	checkResponse(t, s, "POST", controlPath, controlBody("pause", "n1"), `{"node":"n1","action":"pause","state":"running","output":"paused n1"}`, "40")
	if w := do(t, s, "POST", controlPath, controlBody("start", "n2")); w.Code != 409 || !strings.Contains(w.Body.String(), `"code":"control_failed","detail":"cannot start n2"`) {
		t.Errorf("a failing script: got %d %s, want 409 with control_failed", w.Code, w.Body)
	}
}

func TestServer_Control_RefusesMembersWhoseIDsMeanSomethingElse(t *testing.T) {
	ids := []string{"leader", "3", "-f"}
	s := newServer(t, fakeWithMembers(ids...), withControl)
	for _, id := range ids {
		if w := do(t, s, "POST", controlPath, controlBody("kill", id)); w.Code != 400 || !strings.Contains(w.Body.String(), "would not understand") {
			t.Errorf("%s: got %d %s, want 400", id, w.Code, w.Body)
		}
	}
}

func TestServer_Control_AcceptsInitialMembersUntilTheClusterHasFormed(t *testing.T) {
	for b, want := range map[*fakeBackend]int{newFake(): 200, fakeWithMembers("n3"): 400} {
		s := newServer(t, b, withControl, func(cfg *Config) { cfg.Founders = []cluster.Peer{{ID: "n2", Address: "h2:2"}} })
		if w := do(t, s, "POST", controlPath, controlBody("kill", "n2")); w.Code != want {
			t.Errorf("got %d %s, want %d", w.Code, w.Body, want)
		}
	}
}

func TestServer_Control_AcceptsOnlyPagesOfMembers(t *testing.T) {
	s := newServer(t, fakeWithMembers("n2"), withControl)
	for _, c := range []struct {
		host, origin string
		want         int
	}{
		{"n1:1", "http://n2:1", 200},
		{"n1:1", "http://other.example", 403},
		{"other.example", "http://other.example", 403},
	} {
		if w := doWithHeaders(s, "POST", "http://"+c.host+controlPath, controlBody("kill", "n2"), "Origin", c.origin); w.Code != c.want {
			t.Errorf("%+v: got %d %s", c, w.Code, w.Body)
		}
	}
}

func TestServer_Control_IsExemptFromDroppedReplies(t *testing.T) {
	s := newServer(t, fakeWithMembers("n2"), withControl)
	defer s.lab.HealAll()
	if w := do(t, s, "POST", faultsPath, `{"fault":"drop_reply","count":1,"duration_ms":600000}`); w.Code != 200 {
		t.Fatalf("injecting drop_reply: got %d %s, want 200", w.Code, w.Body)
	}
	if w := do(t, s, "POST", controlPath, controlBody("status", "n2")); w.Code != 200 || s.lab.Empty() {
		t.Errorf("got %d %s and the faults %v, want 200 and the fault still active", w.Code, w.Body, s.lab.List())
	}
}

// playControl collects every response of POST /v1/control. It starts processes, so it cannot run in
// a synctest bubble.
func playControl(t *testing.T) []recordedResponse {
	const call = "POST " + controlPath
	b := fakeWithMembers("n2")
	x := &scene{t: t, servers: map[string]*Server{"on": newServer(t, b, withControl), "off": newServer(t, b)}}
	body := controlBody("status", "n2")
	x.expect("on", call, body, 200)
	x.expect("on", call, controlBody("status", "n9"), 400)
	x.expect("off", call, body, 404)
	x.expect("on", call, controlBody("start", "n2"), 409)
	x.expect("on", call, strings.Repeat(" ", maxBody+1), 413)
	r := request(call, body)
	r.Header.Set("Origin", "http://other.example")
	x.record(x.servers["on"], r)
	r = request(call, body)
	r.Body = io.NopCloser(failingReader{os.ErrDeadlineExceeded})
	x.record(x.servers["on"], r)
	return x.answers
}
