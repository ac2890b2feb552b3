package scripts_test

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"leasehold/internal/plain"
	"leasehold/internal/process"
)

// response is the status and the body of an HTTP response. If there was no response, the status is
// 0 and the body is the error.
type response struct {
	status int
	body   string
}

// address returns the address of a node, or of the "gateway".
func (c *cluster) address(node string) string {
	base, _ := strconv.Atoi(c.port)
	if node == "gateway" {
		return process.Address(base + 100)
	}
	return process.Address(base + int(node[1]-'0'))
}

// send sends a request to a node or to the "gateway". headers are pairs of a name and a value.
func (c *cluster) send(t *testing.T, node, method, path, body string, headers ...string) response {
	t.Helper()
	r, err := http.NewRequest(method, "http://"+c.address(node)+path, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	client := http.Client{Timeout: time.Minute, Transport: &http.Transport{DisableKeepAlives: true}}
	resp, err := client.Do(r)
	if err != nil {
		return response{body: err.Error()}
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		return response{body: err.Error()}
	}
	return response{resp.StatusCode, string(text)}
}

func (r response) expect(t *testing.T, status int, texts ...string) {
	t.Helper()
	result{r.body, r.status}.expect(t, status, texts...)
}

// control sends a request to the node via, which performs an action on the given node.
func (c *cluster) control(t *testing.T, via, action, node string, headers ...string) response {
	t.Helper()
	return c.send(t, via, "POST", "/v1/control", fmt.Sprintf(`{"node":%q,"action":%q}`, node, action), headers...)
}

// awaitState waits until the node via reports this state for a node.
func (c *cluster) awaitState(t *testing.T, via, node, state string) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); {
		if strings.Contains(c.control(t, via, "status", node).body, `"state":"`+state+`"`) {
			return
		}
	}
	t.Fatalf("%s is not %s after a minute", node, state)
}

// commandLine returns the arguments of a node's process.
func (c *cluster) commandLine(t *testing.T, node string) string {
	t.Helper()
	pid, _ := strconv.Atoi(strings.TrimSpace(c.pid(t, node)))
	info, found := process.Find(pid)
	if !found {
		t.Fatalf("the process %d of %s does not exist", pid, node)
	}
	return strings.Join(info.Args, " ")
}

func TestControl_KillsPausesAndStartsNodes(t *testing.T) {
	c := newCluster(t)
	c.do(t, "start").expect(t, 0)
	c.send(t, "n1", "GET", "/v1/status", "").expect(t, 200, `"lab":true`, `"control":true`)
	c.control(t, "n1", "status", "n2").expect(t, 200, `{"node":"n2","action":"status","state":"running","output":""}`)

	c.control(t, "n1", "pause", "n3").expect(t, 200, `"state":"paused"`, "after 600 s")
	c.do(t, "status").expect(t, 0, " paused ")
	c.control(t, "n1", "kill", "n2").expect(t, 200, `"state":"dead"`, "killed n2")
	c.send(t, "n2", "GET", "/livez", "").expect(t, 0)
	c.control(t, "n1", "status", "n2").expect(t, 200, `"state":"dead"`)
	c.control(t, "n1", "kill", "n2").expect(t, 409, "control_failed", "n2 is not running")
	c.control(t, "n1", "resume", "n3").expect(t, 200, `"state":"running"`)
	c.send(t, "n3", "GET", "/livez", "").expect(t, 200)

	// n1 is isolated and n3 is dead, so no leader can be elected when n2 starts.
	c.send(t, "n1", "POST", "/v1/faults", `{"fault":"cut","duration_ms":600000}`).expect(t, 200)
	c.control(t, "n1", "kill", "n3").expect(t, 200)
	c.control(t, "n1", "start", "n2").expect(t, 200, `"state":"running"`, "started n2 at")
	c.send(t, "n2", "GET", "/readyz", "").expect(t, 503)
	c.control(t, "n1", "start", "n2").expect(t, 200, `"state":"running"`, "already running")

	// The new process outlives the node that started it, and can control that node.
	c.control(t, "n2", "kill", "n1").expect(t, 200, `"state":"dead"`)
	c.control(t, "n2", "start", "n1").expect(t, 200, `"state":"running"`)
	c.control(t, "n2", "status", "n1").expect(t, 200, `"state":"running"`)

	trace := c.send(t, "n2", "GET", "/v1/trace?limit=20000", "")
	trace.expect(t, 200, `"type":"control"`, `"action":"kill"`, `"action":"start"`)
	if strings.Contains(trace.body, `"action":"status"`) {
		t.Error("the trace records status requests")
	}

	log, err := os.ReadFile(filepath.Join(c.folder, "n1.log"))
	if text := string(log); err != nil || !strings.Contains(text, "action=kill node=n2") || strings.Contains(text, "action=status") {
		t.Errorf("the log must have the kill but no status request: %v\n%s", err, log)
	}
	c.do(t, "kill", "n2").expect(t, 0)
	c.do(t, "kill", "n1").expect(t, 0)
	c.do(t, "wipe").expect(t, 0)
	c.holdsOnly(t)
}

func TestControl_NodeCanPauseAndKillItself(t *testing.T) {
	c := newCluster(t)
	c.do(t, "start").expect(t, 0)
	paused := make(chan response, 1)
	go func() { paused <- c.control(t, "n1", "pause", "n1") }()
	c.awaitState(t, "n2", "n1", "paused")
	c.control(t, "n2", "resume", "n1").expect(t, 200, `"state":"running"`)
	(<-paused).expect(t, 200, `"state":"running"`, "paused n1")

	c.control(t, "n1", "kill", "n1").expect(t, 0)
	c.awaitState(t, "n2", "n1", "dead")
	c.control(t, "n2", "start", "n1").expect(t, 200, `"state":"running"`)
}

func TestControl_ScriptOutlivesTheNodeThatRunsIt(t *testing.T) {
	c := newCluster(t)
	dir := t.TempDir()
	// The script writes output after the node has died, and only then reports to the test.
	c.executable(t, filepath.Join(dir, "script"), `#!/usr/bin/env bash
set -e
"$CLUSTER_SH" "$@"
echo more output
echo survived >"${0%/*}/pipe"
`)
	real, err := filepath.Abs("cluster.sh")
	if err != nil {
		t.Fatal(err)
	}
	c.run(t, "mkfifo", filepath.Join(dir, "pipe")).expect(t, 0)
	c.dir = dir // the flags are split at spaces, so the script's path must not include TMPDIR
	c.env = append(c.env, "CLUSTER_SH="+real, "LEASEHOLD_SERVE_FLAGS=--lab-control script")
	c.run(t, real, "start").expect(t, 0)
	c.control(t, "n1", "kill", "n1").expect(t, 0)
	c.run(t, "cat", filepath.Join(dir, "pipe")).expect(t, 0, "survived")
}

func TestControl_ReportsANodeThatFailsToStart(t *testing.T) {
	c := newCluster(t)
	c.do(t, "start").expect(t, 0)
	c.control(t, "n1", "kill", "n2").expect(t, 200)
	c.write(t, "n2/node.json")
	c.control(t, "n1", "start", "n2").expect(t, 409, "n2 exited during startup", "node.json")
	c.control(t, "n1", "status", "n2").expect(t, 200, `"state":"dead"`)

	// A start request may be blocked until a concurrent `stop` has finished, and must then fail. Running
	// the request after `stop` simulates that.
	c.do(t, "stop").expect(t, 0)
	c.do(t, "control", "start", "n1").expect(t, 1, "the cluster has been stopped")
	c.do(t, "control", "kill", "leader").expect(t, 1, "has no node leader")
	c.do(t, "control", "start", "3").expect(t, 1, "has no node 3")
	c.do(t, "control", "wipe", "n1").expect(t, 2, "invalid action")
}

// Every cluster has a node n2, and the environment of a node may name any cluster directory. Without
// a check, a node could therefore kill the n2 of another cluster.
func TestControl_RefusesANodeOfAnotherCluster(t *testing.T) {
	c := newCluster(t)
	c.do(t, "start").expect(t, 0)
	other := anotherCluster(t)
	misled := c.executable(t, filepath.Join(t.TempDir(), "misled"), `#!/usr/bin/env bash
LEASEHOLD_CLUSTER_DIR=`+plain.Word(c.folder)+` LEASEHOLD_BASE_PORT=`+c.port+` exec `+plain.Word(program)+` "$@"
`)
	other.run(t, "env", "LEASEHOLD="+misled, "./cluster.sh", "start").expect(t, 0)

	for _, action := range []string{"kill", "pause", "resume", "start", "status"} {
		other.control(t, "n1", action, "n2").expect(t, 409, "control_failed", "does not belong to the cluster in")
	}
	c.control(t, "n1", "status", "n2").expect(t, 200, `"state":"running"`)
}

// The cluster is started with relative paths that contain spaces, and with API keys.
func TestControl_WorksWithKeysAndRefusesInvalidRequests(t *testing.T) {
	c := newCluster(t)
	home := shell{dir: t.TempDir()}
	scripts, err := filepath.Abs(".")
	if err != nil {
		t.Fatal(err)
	}
	home.run(t, "bash", "-c", `mkdir -p "my repo/scripts" && cp "$0"/*.sh "my repo/scripts" && ln -s "$1" "my binary"`, scripts, program).expect(t, 0)
	key := func(name, role string) []string {
		r := home.run(t, program, "key", "--keys", "keys", name, role)
		r.expect(t, 0)
		return []string{"X-Leasehold-Key", strings.TrimSpace(r.text)}
	}
	admin, writer := key("boss", "admin"), key("worker", "write")
	c.folder = filepath.Join(home.dir, "my cluster")
	c.env = append(c.env, "LEASEHOLD_CLUSTER_DIR="+c.folder, "LEASEHOLD="+filepath.Join(home.dir, "my binary"), "LEASEHOLD_KEY="+admin[1])
	home.env = append(c.env[:len(c.env):len(c.env)], "LEASEHOLD_CLUSTER_DIR=my cluster", "LEASEHOLD=my binary", "LEASEHOLD_SERVE_FLAGS=--keys keys")
	home.run(t, "my repo/scripts/cluster.sh", "start").expect(t, 0)

	c.control(t, "n1", "kill", "n2").expect(t, 401)
	c.control(t, "n1", "kill", "n2", writer...).expect(t, 403, "forbidden")
	c.control(t, "n1", "kill", "n2", append(admin, "Origin", "http://other.example")...).expect(t, 403, "another origin")
	for _, node := range []string{"n4", "leader", "3", "", "n2 n3"} {
		c.control(t, "n1", "kill", node, admin...).expect(t, 400, `"field":"node"`)
	}
	for _, action := range []string{"stop", "wipe", "KILL", ""} {
		c.control(t, "n1", action, "n2", admin...).expect(t, 400, `"field":"action"`)
	}
	if got := c.running(t); got != 3 {
		t.Fatalf("%d nodes are running after the refusals, want 3", got)
	}

	// A terminal in another directory restarts n1 without an API key in its environment.
	c.do(t, "kill", "n1").expect(t, 0)
	c.run(t, "env", "LEASEHOLD_KEY=", "./cluster.sh", "control", "start", "n1").expect(t, 0, "started n1 at")
	c.control(t, "n1", "kill", "n2", admin...).expect(t, 200)
	c.control(t, "n1", "start", "n2", admin...).expect(t, 200, `"state":"running"`, "started n2 at")
	c.send(t, "n2", "GET", "/v1/status", "").expect(t, 401)
	var status struct{ Control bool }
	if r := c.send(t, "n2", "GET", "/v1/status", "", admin...); json.Unmarshal([]byte(r.body), &status) != nil || !status.Control {
		t.Errorf("the status of the restarted node is %s", r.body)
	}
}
