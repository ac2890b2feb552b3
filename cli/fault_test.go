package cli

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"leasehold/httpapi/wire"
)

// labNodes is a cluster of three nodes that run with --lab, on real TCP ports and real data
// directories.
type labNodes struct {
	t     *testing.T
	nodes map[string]*server // by id
	all   string             // the addresses of all nodes, separated by commas
}

// startLab starts a cluster that elects its own leaders. A busy machine can cause an election at any
// time, so a test that needs the same leader throughout uses startManualLab.
func startLab(t *testing.T) *labNodes {
	t.Helper()
	x := launchLab(t)
	x.leader()
	return x
}

// startManualLab starts a cluster in manual mode, whose leader stays until the test calls elect.
func startManualLab(t *testing.T) *labNodes {
	t.Helper()
	x := launchLab(t, "--lab-manual")
	x.elect("n1")
	return x
}

func launchLab(t *testing.T, flags ...string) *labNodes {
	t.Helper()
	x := &labNodes{t: t, nodes: make(map[string]*server)}
	members, dir := reserveMembers(t, 3), t.TempDir()
	for _, m := range members {
		x.nodes[m.ID] = startAsync(t, filepath.Join(dir, m.ID), m.Address, append([]string{
			"--id", m.ID, "--cluster", members.String(),
			"--heartbeat-timeout", "1s", "--election-timeout", "1s", "--lab",
		}, flags...)...)
	}
	x.all = strings.Join(members.Addresses(), ",")
	return x
}

// elect fires the election timers of the candidates in turn, one per second, until one of them is the
// leader. It returns the ID of that node.
func (x *labNodes) elect(candidates ...string) (leader string) {
	x.t.Helper()
	c := http.Client{Timeout: testTimeout}
	elections, due := 0, time.Now()
	var latestTerm uint64 // of these elections; the winner of an earlier term is about to step down
	x.nodes[candidates[0]].until(x.t, "a candidate is elected", func() bool {
		for _, leader = range candidates {
			if st := x.status(leader); st.Role == "leader" && st.Term >= latestTerm {
				return st.AppliedIndex > 0
			}
		}
		if time.Now().Before(due) {
			return false
		}
		next := x.nodes[candidates[elections%len(candidates)]]
		if r, err := c.Post("http://"+next.address+"/v1/timeout", "", nil); err == nil {
			defer r.Body.Close()
			if r.StatusCode == http.StatusOK { // a node refuses until its cluster has formed
				var election wire.Timeout
				if err := json.NewDecoder(r.Body).Decode(&election); err != nil {
					x.t.Fatal(err)
				}
				latestTerm = max(latestTerm, election.Term)
				elections, due = elections+1, time.Now().Add(time.Second)
			}
		}
		return false
	})
	return leader
}

// status returns the status of a node, or the zero value if the node does not respond.
func (x *labNodes) status(id string) (st wire.Status) {
	c := http.Client{Timeout: testTimeout}
	defer c.CloseIdleConnections()
	r, err := c.Get("http://" + x.nodes[id].address + "/v1/status")
	if err != nil {
		return st
	}
	defer r.Body.Close()
	_ = json.NewDecoder(r.Body).Decode(&st)
	return st
}

// leader waits until a node is the leader, and returns its ID. It ignores the node in except, if
// one is given.
func (x *labNodes) leader(except ...string) (leader string) {
	x.t.Helper()
	other := x.nodes["n1"] // until fails if its node exits, so use a node that keeps running
	if len(except) > 0 && except[0] == "n1" {
		other = x.nodes["n2"]
	}
	other.until(x.t, "a node is the leader", func() bool {
		for id := range x.nodes {
			if len(except) > 0 && id == except[0] {
				continue
			}
			if st := x.status(id); st.Role == "leader" && st.AppliedIndex > 0 {
				leader = id
				return true
			}
		}
		return false
	})
	return leader
}

func (x *labNodes) follower() string {
	leader := x.leader()
	for _, id := range []string{"n1", "n2"} {
		if id != leader {
			return id
		}
	}
	return "n2"
}

// fault runs "leasehold fault" against a node, and fails the test unless the command succeeds.
func (x *labNodes) fault(id string, args ...string) result {
	x.t.Helper()
	r := run(x.t, x.nodes[id].address, append([]string{"fault"}, args...)...)
	r.expect(x.t, exitDone, "", "")
	return r
}

// awaitLog waits until the log of a node contains the text.
func (x *labNodes) awaitLog(id, what string) {
	x.t.Helper()
	n := x.nodes[id]
	n.until(x.t, "the log contains "+what, func() bool { return strings.Contains(n.stderr.String(), what) })
}

// A leader that is cut off is replaced, and "fault list" and "status" show its fault. After "fault
// heal", the old leader catches up with the grant that it missed.
func TestFault_CutLeader_IsReplacedAndCatchesUp(t *testing.T) {
	t.Parallel()
	x := startLab(t)
	old := x.leader()
	x.awaitLog(old, "LAB MODE: anyone")
	x.fault(old, "cut", "--for", "5m").expect(t, exitDone, "f1: cut to and from all nodes for 5m0s\n", "")
	next := x.leader(old)
	r := run(t, x.all, "acquire", "--holder", "h", "--ttl", "1h", "--json", "jobs/a")
	var g wire.Grant
	if err := json.Unmarshal([]byte(r.stdout), &g); r.code != exitDone || err != nil {
		t.Fatalf("no grant with the old leader cut off: %+v", r)
	}
	if st := x.status(old); st.Leases != 0 || !st.Lab || len(st.Faults) != 1 {
		t.Errorf("the old leader has the status %+v, want one fault and no lease", st)
	}
	run(t, x.all, "fault", "list").expect(t, exitDone, "f1  cut to and from all nodes for 5m0s", "")
	run(t, x.all, "fault", "list", "--json").expect(t, exitDone, `{"node":"`+next+`","faults":[]}`, "")
	run(t, x.all, "status").expect(t, exitDone, old+" is in lab mode (--lab) and has the fault f1: cut", "")
	run(t, x.all, "fault", "heal").expect(t, exitDone, old+": healed f1, cut to and from all nodes", "")
	x.nodes[old].until(t, "it has caught up", func() bool { return x.status(old).Leases == 1 })
	x.awaitLog(old, `FAULT healed: id=f1 what="cut to and from all nodes for 5m0s" why="by request"`)
}

// When a response is dropped, the command retries with the same request ID, and receives the grant
// that its first attempt created.
func TestFault_DropReply_RetryReturnsTheSameGrant(t *testing.T) {
	t.Parallel()
	x := startManualLab(t)
	leader := x.leader()
	x.fault(leader, "drop-reply", "--count", "1", "--path", "/v1/acquire", "--for", "1m").expect(t, exitDone, "f1: drop_reply 1 of /v1/acquire for 1m0s", "")
	run(t, x.nodes[leader].address, "acquire", "--holder", "h", "--ttl", "1h", "jobs/a").expect(t, exitDone, "replayed", "")
	x.awaitLog(leader, "it has dropped the requested number of responses")
}

func TestFault_SlowFsync_DelaysWrites(t *testing.T) {
	t.Parallel()
	x := startManualLab(t)
	leader := x.leader()
	x.fault(leader, "slow_fsync", "--delay", "300ms", "--for", "5m", "--json").expect(t, exitDone, `"fault":"slow_fsync","delay_ms":300,"duration_ms":300000}`, "")
	start := time.Now()
	x.nodes[leader].acquire(t, "slow")
	if took := time.Since(start); took < 300*time.Millisecond {
		t.Errorf("an acquire took %v, want at least the fsync delay of 300ms", took)
	}
	x.fault(leader, "heal", "f1").expect(t, exitDone, "healed f1, slow_fsync by 300ms", "")
	run(t, x.nodes[leader].address, "fault", "heal", "f1").expect(t, exitError, "", "not_found: fault f1 is not active on node "+leader)
	run(t, x.nodes[leader].address, "fault", "heal").expect(t, exitDone, leader+": nothing to heal", "")
}

// An injected full disk stops the node, as a real full disk does. The next leader still has the
// earlier grant.
func TestFault_DiskFull_StopsTheNode(t *testing.T) {
	t.Parallel()
	x := startManualLab(t)
	id := x.leader()
	n := x.nodes[id]
	g := n.acquire(t, "before")
	x.fault(id, "disk_full", "--for", "5m")
	running, cancel := context.WithCancel(t.Context())
	go func() {
		<-n.ended
		cancel()
	}()
	if r := runWith(running, n.address, "acquire", "--holder", "w1", "--ttl", "1h", "--request-id", "r1", "during"); r.code == exitDone {
		t.Error("a grant was made on a full disk")
	}
	n.expectFailure(t, exitError, "write the log: no space left on device (injected fault)")
	run(t, x.nodes[x.elect("n2", "n3")].address, "get", "--json", "before").expect(t, exitDone, fmt.Sprintf(`"token":%d`, g.Token), "")
}

// A node that is stopped while faults are active heals them first, and then shuts down cleanly.
func TestFault_StoppingNodeHealsItsFaults(t *testing.T) {
	t.Parallel()
	x := startLab(t)
	id := x.leader()
	x.fault(id, "slow_fsync", "--delay", "1m", "--for", "10m")
	x.fault(id, "delay", "--delay", "200ms", "--for", "10m")
	x.fault(id, "cut", "--peers", "clients", "--for", "10m")
	x.awaitLog(id, `FAULT begins: id=f3 what="cut to and from clients for 10m0s"`) // the fault begins only after the response was sent
	x.nodes[id].stop(t)
	if log := x.nodes[id].stderr.String(); strings.Count(log, `why="this node is stopping"`) != 3 || strings.Contains(log, "deadline exceeded") {
		t.Errorf("the node must heal all three faults, so that no step of the shutdown times out:\n%s", log)
	}
	x.awaitLog(id, `FAULT healed: id=f3 what="cut to and from clients for 10m0s" why="this node is stopping"`)
	x.leader(id)
}

// The steps of a schedule run in order, at their times and on their nodes. A role such as "leader"
// is resolved to a node when its step is due.
func TestFault_Schedule_InjectsEachStepOnTime(t *testing.T) {
	t.Parallel()
	x := startManualLab(t)
	follower := x.follower()
	file := filepath.Join(t.TempDir(), "schedule.jsonl")
	schedule := fmt.Sprintf(`# a comment
{"at_ms":0,"node":%q,"fault":"delay","delay_ms":1,"peers":["n9"],"duration_ms":600000}
{"at_ms":200,"node":"all","fault":"clock_stall","duration_ms":600000}
{"at_ms":300,"node":"leader","fault":"wall_shift","shift_ms":-3600000,"duration_ms":600000}
{"at_ms":300,"node":"all","fault":"delay","delay_ms":1,"peers":[%q],"duration_ms":600000}
{"at_ms":300,"node":"all","fault":"delay","delay_ms":1,"peers":["n9",%q],"duration_ms":600000}
`, follower, follower, follower)
	if err := os.WriteFile(file, []byte(schedule), 0o600); err != nil {
		t.Fatal(err)
	}
	start := time.Now()
	r := run(t, x.all, "fault", "--schedule", file)
	r.expect(t, exitDone, follower+": f1 delay by 1ms to and from n9 for 10m0s", "")
	r.expect(t, exitDone, "300ms  "+x.leader()+": f", "")
	if took := time.Since(start); took < 300*time.Millisecond || strings.Count(r.stdout, "\n") != 10 {
		t.Errorf("the schedule took %v, want at least 300ms and 10 lines of output:\n%s", took, r.stdout)
	}
	for id := range x.nodes {
		want := 3 // the follower gets the first step, but skips the step whose only peer is itself
		if id == x.leader() {
			want++
		}
		if got := x.status(id).Faults; len(got) != want {
			t.Errorf("%s has the active faults %+v, want %d faults", id, got, want)
		}
	}
	run(t, x.all, "fault", "heal")
	bad := strings.Replace(schedule, `"all"`, `"n9"`, 1)
	if err := os.WriteFile(file, []byte(bad), 0o600); err != nil {
		t.Fatal(err)
	}
	run(t, x.all, "fault", "--schedule", file, "--json").expect(t, exitError, `{"at_ms":300,"node":"`, "at 200ms, clock_stall on n9: there is no node n9")
}

func TestFault_Schedule_IsValidatedBeforeItRuns(t *testing.T) {
	file := filepath.Join(t.TempDir(), "schedule.jsonl")
	server := unusedAddress(t)
	run(t, server, "fault", "--schedule", file).expect(t, exitUsage, "", "no such file")
	for text, want := range map[string]string{
		"":                                      "the schedule has no steps",
		`{"at_ms":0,"node":"n1","fault":"cut"}`: "line 1: duration_ms must be a whole number from 1 to 86400000",
		"\ufeff{}":                              "line 1: at_ms is missing",
		fromPowerShell("\n{}"):                  "line 2: at_ms is missing",
		"\n{}":                                  "line 2: at_ms is missing",
		`{"at_ms":0,"node":"n1","fault":"cut","duration_ms":1}` + "\n" + `{"at_ms":0,"node":"leader","fault":"kill"}`:     "step 2 (kill on leader) needs control of the node's process",
		`{"at_ms":0,"node":"n1","fault":"cut","duration_ms":1}` + "\n" + `{"at_ms":0,"node":"n1","fault":"no","peers":1}`: "line 2: peers must be a list of strings",
	} {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		run(t, server, "fault", "--schedule", file).expect(t, exitUsage, "", want)
	}
	if err := os.WriteFile(file, []byte(`{"at_ms":0,"node":"n1","fault":"cut","duration_ms":1}`), 0o600); err != nil {
		t.Fatal(err)
	}
	run(t, server, "fault", "--schedule", file).expect(t, exitUnavailable, "", "no node responded")
}

// An invalid command line is reported as a usage error before any server is contacted.
func TestFault_UsageErrors(t *testing.T) {
	server := unusedAddress(t)
	for _, tc := range []struct{ args, want string }{
		{"", "a command is missing"},
		{"burn", `unknown command "burn"`},
		{"cut", "--for is missing"},
		{"cut --for 25h", "--for is 25h0m0s, but must be from 1ms to 24h0m0s"},
		{"cut --for 5", "must be a duration such as"},
		{"cut --for 1s --direction up", "direction must be out, in or both"},
		{"cut --for 1s --peers n2,n2", "peers contains n2 twice"},
		{"cut --for 1s n2", "unexpected arguments"},
		{"cut --for 1s --delay 5ms", "flag provided but not defined: --delay"},
		{"delay --for 1s", "--delay is missing"},
		{"loss --for 1s", "--percent is missing"},
		{"loss --for 1s --percent 0", "percent is missing"},
		{"clock_rate --for 1s --percent 300", "percent must be a whole number from 50 to 200"},
		{"drop_reply --for 1s --count 1 --path x", "path must be"},
		{"wall_shift --for 1s --shift 25h", "--shift is 25h0m0s, but must be from -24h0m0s to 24h0m0s"},
		{"wall_shift --for 1s --shift -1us", "whole number of milliseconds"},
		{"heal f1 f2", "expected at most one fault ID"},
		{"heal f1 --server a:1,b:2", "a fault applies to one node"},
		{"cut --for 1s --server a:1,b:2", "a fault applies to one node"},
		{"list x", "unexpected arguments"},
	} {
		run(t, server, append([]string{"fault"}, strings.Fields(tc.args)...)...).expect(t, exitUsage, "", tc.want)
	}
	run(t, server, "fault", "cut", "--for", "1s").expect(t, exitUnavailable, "", "unreachable")
	run(t, server, "fault", "heal").expect(t, exitUnavailable, "", "unreachable")
	run(t, server, "fault", "list").expect(t, exitUnavailable, "unreachable", "no node responded")
}

func TestFault_IsRefusedWithoutLabMode(t *testing.T) {
	t.Parallel()
	address := unusedAddress(t)
	s := start(t, filepath.Join(t.TempDir(), "data"), address)
	run(t, address, "fault", "cut", "--for", "1s").expect(t, exitError, "", "forbidden: fault injection is off because node n1 was not started with --lab")
	run(t, address, "fault", "heal").expect(t, exitError, "", "was not started with --lab")
	run(t, address, "fault", "list").expect(t, exitDone, "none (not started with --lab)", "")
	if strings.Contains(s.stderr.String(), "LAB") {
		t.Error("the log mentions lab mode, although the node runs without --lab")
	}
}

// Lab mode wraps connections in order to inject faults. A node must still notice that a waiting
// client has disconnected, even if unread bytes precede the disconnect. The test checks a
// connection that never had a fault, and a connection whose delay was healed.
func TestFault_LabNodeDetectsADisconnectedWaiter(t *testing.T) {
	t.Parallel()
	x := startManualLab(t)
	leader := x.leader()
	n := x.nodes[leader]
	n.acquire(t, "held")
	for i, delayed := range []bool{false, true} {
		c, err := net.Dial("tcp", n.address)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		send := func(request string) {
			if _, err := fmt.Fprint(c, request); err != nil {
				t.Fatal(err)
			}
		}
		if delayed {
			x.fault(leader, "delay", "--delay", "50ms", "--peers", "clients", "--for", "5m")
			x.awaitLog(leader, "FAULT begins: id=f1") // the fault begins only after the response was sent
			start := time.Now()                       // the delay begins when the request is sent
			send("GET /livez HTTP/1.1\r\nHost: localhost\r\n\r\n")
			if line, err := bufio.NewReader(c).ReadString('\n'); err != nil || !strings.Contains(line, "200") || time.Since(start) < 100*time.Millisecond {
				t.Fatalf("GET /livez returned %q, %v after %v, want 200 after at least 100 ms", line, err, time.Since(start))
			}
			x.fault(leader, "heal", "f1")
		}
		body := fmt.Sprintf(`{"name":"held","holder":"w%d","ttl_ms":60000,"wait_ms":600000}`, i)
		send(fmt.Sprintf("POST /v1/acquire HTTP/1.1\r\nHost: localhost\r\nContent-Length: %d\r\n\r\n%s", len(body), body))
		n.until(t, "the request waits", func() bool { return x.status(leader).Waiters == 1 })
		if runtime.GOOS == "linux" { // other systems do not detect a disconnect behind unread bytes
			send("GET /livez HTTP/1.1\r\nHost: localhost\r\n\r\n") // the server does not read this while the acquire waits
		}
		c.Close()
		n.until(t, "the waiter is gone", func() bool { return x.status(leader).Waiters == 0 })
	}
}
