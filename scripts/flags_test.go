package scripts_test

import (
	"path/filepath"
	"strconv"
	"strings"
	"testing"
)

// executable writes an executable file and returns its path. A child process writes the file: a
// descriptor of this process could leak into a concurrent fork, and executing the file would then
// fail with ETXTBSY.
func (c *cluster) executable(t *testing.T, path, text string) string {
	t.Helper()
	c.run(t, "bash", "-c", `printf %s "$1" >"$0" && chmod +x "$0"`, path, text).expect(t, 0)
	return path
}

// withFlags runs cluster.sh with LEASEHOLD_SERVE_FLAGS.
func (c *cluster) withFlags(t *testing.T, flags string, args ...string) result {
	t.Helper()
	return c.run(t, "env", append([]string{"LEASEHOLD_SERVE_FLAGS=" + flags, "./cluster.sh"}, args...)...)
}

func TestCluster_ListInTheFlagsReplacesTheDefaultList(t *testing.T) {
	c := newCluster(t)
	// Together with the default list, this list would name n2 twice.
	c.withFlags(t, "--cluster n2=127.0.0.1:1", "start").expect(t, 1, "the cluster list does not contain this node")
}

func TestCluster_KeepsTheFlagsOfEachNodeUntilItIsStopped(t *testing.T) {
	if testing.Short() {
		t.Skip("it takes seconds of real time; make check runs it")
	}
	c := newCluster(t)
	c.withFlags(t, "--max-waiters 7", "start").expect(t, 0)
	c.do(t, "kill", "n3").expect(t, 0)
	c.withFlags(t, "--max-waiters 9", "start", "n3").expect(t, 0)
	want := map[string]string{"n2": c.commandLine(t, "n2"), "n3": c.commandLine(t, "n3")}
	if !strings.HasSuffix(want["n2"], "cluster.sh --max-waiters 7") || !strings.HasSuffix(want["n3"], "cluster.sh --max-waiters 9") {
		t.Fatalf("the command lines are %q", want)
	}
	check := func(when string) {
		t.Helper()
		for node, line := range want {
			if got := c.commandLine(t, node); got != line {
				t.Errorf("%s:\n got %s\nwant %s", when, got, line)
			}
		}
	}

	for node := range want {
		c.control(t, "n1", "kill", node).expect(t, 200)
		c.control(t, "n1", "start", node).expect(t, 200)
	}
	check("after a start through the API")
	c.do(t, "kill", "n3").expect(t, 0)
	c.do(t, "start", "n3").expect(t, 0)
	check("after a start without the variable")

	c.do(t, "add").expect(t, 0)
	if got := c.commandLine(t, "n4"); !strings.HasSuffix(got, "--max-waiters 7") {
		t.Errorf("the added node runs as %s", got)
	}
	c.do(t, "restart").expect(t, 0)
	if got := c.commandLine(t, "n3"); strings.Contains(got, "--max-waiters") {
		t.Errorf("after a restart of the cluster, n3 runs as %s", got)
	}
}

func TestCluster_KeepsTheFlagsWhenAllNodesHaveCrashed(t *testing.T) {
	c := newCluster(t)
	c.withFlags(t, "--fast-failover --max-waiters 7", "start").expect(t, 0)
	for _, node := range []string{"n1", "n2", "n3"} {
		c.do(t, "kill", node).expect(t, 0)
	}
	c.do(t, "start").expect(t, 0, "fast failover is on: ")
	if got := c.commandLine(t, "n2"); !strings.HasSuffix(got, "--max-waiters 7") {
		t.Errorf("n2 runs as %s", got)
	}
}

func TestCluster_ForgetsTheFlagsOfAFailedStart(t *testing.T) {
	if testing.Short() {
		t.Skip("it takes seconds of real time; make check runs it")
	}
	c := newCluster(t)
	c.withFlags(t, "--misspelled", "start").expect(t, 1, "not defined: --misspelled")
	c.do(t, "start").expect(t, 0)

	// The backslashes must survive, although printf gives them a meaning.
	binary := filepath.Join(t.TempDir(), `a\0\c`)
	c.run(t, "ln", "-s", program, binary).expect(t, 0)
	c.do(t, "kill", "n2").expect(t, 0)
	c.run(t, "env", "LEASEHOLD="+binary, "LEASEHOLD_SERVE_FLAGS=--max-waiters 7", "./cluster.sh", "start", "n2").expect(t, 0)
	want := c.commandLine(t, "n2")
	c.do(t, "kill", "n2").expect(t, 0)
	c.withFlags(t, "--max-waiters many", "start", "n2").expect(t, 1, "n2 exited during startup")
	c.control(t, "n1", "start", "n2").expect(t, 200)
	if got := c.commandLine(t, "n2"); got != want {
		t.Errorf("after a failed start:\n got %s\nwant %s", got, want)
	}
}

func TestCluster_DoesNotGiveTheAddressOfOneNodeToAnother(t *testing.T) {
	if testing.Short() {
		t.Skip("it takes seconds of real time; make check runs it")
	}
	c := newCluster(t)
	c.do(t, "start").expect(t, 0)
	c.do(t, "kill", "n1").expect(t, 0)
	base, _ := strconv.Atoi(c.port)
	c.withFlags(t, "--address 127.0.0.1:"+strconv.Itoa(base+1), "start", "n1").expect(t, 0)
	c.do(t, "add").expect(t, 0)
}

func TestCluster_LabModeCanBeTurnedOff(t *testing.T) {
	c := newCluster(t)
	c.withFlags(t, "--lab=false", "start").expect(t, 0)
	c.do(t, "kill", "n1").expect(t, 0)
	c.do(t, "start", "n1").expect(t, 0)
	c.send(t, "n1", "GET", "/v1/status", "").expect(t, 200, `"lab":false`, `"control":false`)
	c.control(t, "n1", "kill", "n2").expect(t, 404, "not_found", "--lab-control")
	c.do(t, "isolate", "n2").expect(t, 1, "n1 cannot inject faults: fault injection is off")
	if r := c.send(t, "n1", "GET", "/", ""); r.status != 200 || strings.Contains(r.body, "/v1/control") {
		t.Errorf("GET / responds with %d:\n%s", r.status, r.body)
	}
}
