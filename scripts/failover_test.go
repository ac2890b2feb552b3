package scripts_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// earlyElections counts the elections that fast failover has started, according to the logs.
func (c *cluster) earlyElections(t *testing.T) (count int) {
	t.Helper()
	logs, err := filepath.Glob(filepath.Join(c.folder, "n?.log"))
	if err != nil || len(logs) == 0 {
		t.Fatalf("found no logs: %v", err)
	}
	for _, name := range logs {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		count += strings.Count(string(text), "starting an election early")
	}
	return count
}

func TestCluster_FastFailoverIsOffByDefault(t *testing.T) {
	c := newCluster(t)
	c.do(t, "start").expect(t, 0, "fast failover is off, as in the Raft paper; see: scripts/cluster.sh help\n")
	c.do(t, "kill", "leader").expect(t, 0)
	// The notice must not disturb scripts that parse the standard output.
	if r := c.run(t, "bash", "-c", "./cluster.sh start 2>/dev/null"); r.code != 0 || strings.Contains(r.text, "failover") {
		t.Errorf("got exit code %d, want 0 and no notice about failover in the standard output:\n%s", r.code, r.text)
	}
	if got := c.earlyElections(t); got != 0 {
		t.Errorf("%d elections started early, want 0", got)
	}

	// A running cluster refuses other flags, and the suggested command contains all of them.
	c.run(t, "env", "LEASEHOLD_SERVE_FLAGS=--lab --fast-failover", "./cluster.sh", "start").
		expect(t, 1, "already running with other flags", "='--lab --fast-failover' scripts/cluster.sh restart")
}

func TestCluster_LaterNodesInheritFastFailover(t *testing.T) {
	if testing.Short() {
		t.Skip("it takes seconds of real time; make check runs it")
	}
	c := newCluster(t)
	c.run(t, "env", "LEASEHOLD_SERVE_FLAGS=--fast-failover", "./cluster.sh", "start").expect(t, 0, "fast failover is on: ")
	c.do(t, "kill", "n2").expect(t, 0)
	c.do(t, "start", "n2").expect(t, 0, "fast failover is on: ")
	c.do(t, "add").expect(t, 0, "fast failover is on: ")

	c.do(t, "kill", "n3").expect(t, 0)
	c.run(t, "env", "LEASEHOLD_SERVE_FLAGS=-fast-failover=0", "./cluster.sh", "start", "n3").
		expect(t, 0, "fast failover is on for n1 n2 n4 and off for n3")
	c.do(t, "restart").expect(t, 0, "fast failover is off, ")
}

// Two of four nodes are running, but they are two of three voters, so they elect a leader. In slow mode,
// that takes seconds, so the last command starts during the election.
func TestCluster_KillLeader_WaitsForAnElectionAlthoughANonvoterIsDown(t *testing.T) {
	if testing.Short() {
		t.Skip("it takes seconds of real time; make check runs it")
	}
	c := newCluster(t)
	c.do(t, "start", "--slow").expect(t, 0)
	c.do(t, "add").expect(t, 0, "nonvoter")
	c.do(t, "kill", "n4").expect(t, 0, "killed n4")
	c.do(t, "pause", "leader").expect(t, 0, "paused n")
	c.do(t, "kill", "leader").expect(t, 0, "killed n")
}
