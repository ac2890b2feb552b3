package scripts_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"leasehold/httpapi/wire"
)

// elect triggers the election timeout of the node leader, and waits until it leads and the given
// nodes have applied its whole log.
func (c *cluster) elect(t *testing.T, leader string, nodes ...string) {
	t.Helper()
	c.do(t, "timeout", leader).expect(t, 0, leader+" has timed out")
	await(t, leader+" to lead", func() bool { return c.send(t, leader, "GET", "/readyz", "").status == 200 })
	c.awaitCommit(t, c.status(t, leader).LastIndex, nodes...)
}

func (c *cluster) awaitCommit(t *testing.T, index uint64, nodes ...string) {
	t.Helper()
	for _, node := range nodes {
		await(t, fmt.Sprint(node, " to apply entry ", index), func() bool { return c.status(t, node).AppliedIndex >= index })
	}
}

func TestManual_CommandsDriveTheClusterAndNeverWaitForAnElection(t *testing.T) {
	c := newCluster(t)
	c.do(t, "start", "--manual", "--slow").expect(t, 0, "manual mode is on", "slow mode takes effect when", "scripts/cluster.sh timeout n1")
	for _, command := range []string{"kill leader", "isolate leader", "add", "remove n3", "replace n3"} {
		c.do(t, strings.Fields(command)...).expect(t, 1, "has no leader", "scripts/cluster.sh timeout n1")
	}
	c.do(t, "compact", "n1").expect(t, 1, "cannot compact the log of n1")

	c.do(t, "isolate", "n3").expect(t, 0)
	c.do(t, "timeout", "n3").expect(t, 0, "in term 2", "votes: granted by n3; no response from n1 n2", "remains a candidate")
	c.elect(t, "n1", "n1", "n2")
	c.do(t, "timeout", "leader").expect(t, 1, "cannot time out n1")
	c.do(t, "replace", "n1").expect(t, 1, "n1 is the leader", "timeout follower")

	// The newest limit applies, a new partition keeps the limits, and an overridden limit is removed.
	c.do(t, "limit", "n1", "1", "n3").expect(t, 0)
	c.do(t, "limit", "n1", "2").expect(t, 0, "n1 sends no entry above index 2 to n2 n3")
	c.do(t, "limit", "leader", "3", "n2").expect(t, 0)
	c.do(t, "isolate", "n2").expect(t, 0, "these cuts have ended: n1-n3\n")
	status := c.do(t, "status")
	status.expect(t, 0, "manual mode is on", "above index 2 to n3\n", "above index 3 to n2\n")
	if active := c.status(t, "n1").Faults; len(active) != 3 || strings.Contains(status.text, "injected faults") {
		t.Errorf("want two limits and a cut, got %v and:\n%s", active, status.text)
	}
	await(t, "n3 to store entry 2", func() bool { return c.status(t, "n3").LastIndex == 2 })
	c.do(t, "heal").expect(t, 0)
	c.awaitCommit(t, 3, "n2", "n3")
	c.do(t, "compact", "n3").expect(t, 0, "up to index 3")

	c.do(t, "kill", "leader").expect(t, 0, "no active node leads", "timeout n2")
	c.do(t, "timeout", "n1").expect(t, 1, "scripts/cluster.sh start n1")
	c.do(t, "pause", "n2").expect(t, 0)
	c.do(t, "limit", "n2", "3").expect(t, 1, "scripts/cluster.sh resume n2")
	c.do(t, "start", "n1").expect(t, 0, "no active node leads")
	c.do(t, "start", "--no-manual").expect(t, 1, "scripts/cluster.sh restart --no-manual")

	c.do(t, "restart", "--no-slow").expect(t, 0, "manual mode is on", "no active node leads")
	c.do(t, "stop").expect(t, 0)
	c.do(t, "wipe").expect(t, 0)
	c.holdsOnly(t)
}

func TestManual_CommandsSayWhyTheClusterDoesNotServe(t *testing.T) {
	c := newCluster(t)
	get := func() result { return c.run(t, program, "get", "--timeout", "1s", "jobs/a") }
	c.do(t, "start", "--manual").expect(t, 0)
	c.do(t, "kill", "n1").expect(t, 0)
	r := get()
	r.expect(t, 125, `only "leasehold cluster timeout NODE" starts an election`, "leasehold cluster status")
	if strings.Contains(r.text, "start them") {
		t.Errorf("get advises starting nodes that have responded:\n%s", r.text)
	}
	c.do(t, "limit", "n3", "1").expect(t, 0)
	for _, command := range []string{"start", "start", "status"} { // only the first starts a node
		c.do(t, command).expect(t, 0, "n3 sends no entry above index 1", "scripts/cluster.sh heal")
	}
	c.do(t, "stop").expect(t, 0)
	get().expect(t, 125, "start them with")
}

func TestManual_AdviceCountsVotersAndNamesAMissingQuorum(t *testing.T) {
	if testing.Short() {
		t.Skip("it takes seconds of real time; make check runs it")
	}
	c := newCluster(t)
	c.do(t, "start", "--manual").expect(t, 0)
	c.elect(t, "n1", "n2", "n3")
	c.do(t, "add").expect(t, 0)
	c.do(t, "timeout", "n2").expect(t, 0, "; n4 is not a voter")
	c.do(t, "isolate", "n2").expect(t, 0)
	c.do(t, "status").expect(t, 0, "n2 leads, but cannot reach a majority; start an election")
	c.do(t, "heal").expect(t, 0)
	c.do(t, "pause", "n1").expect(t, 0)
	const noQuorum = "there is no quorum: the active nodes include 1 of 3 voters, and a majority is 2 (n4 is not a voter)"
	for _, command := range []string{"kill n2", "status", "timeout n3"} {
		r := c.do(t, strings.Fields(command)...)
		r.expect(t, 0, noQuorum, "cluster.sh resume n1", "cluster.sh start n2")
		if strings.Contains(r.text, "cluster.sh timeout") {
			t.Errorf("%q advises an election that nobody can win:\n%s", command, r.text)
		}
	}
	await(t, "n3 to report that it has no quorum", func() bool {
		r := c.run(t, program, "get", "--server", c.status(t, "n3").Address, "--no-discovery", "--timeout", "1s", "jobs/a")
		return strings.Contains(r.text, "no_quorum") && !strings.Contains(r.text, "starts an election")
	})
}

func TestManual_MembersCanChangeWhileThereIsALeader(t *testing.T) {
	if testing.Short() {
		t.Skip("it takes seconds of real time; make check runs it")
	}
	c := newCluster(t)
	c.do(t, "start", "--manual").expect(t, 0)
	c.elect(t, "n1", "n2", "n3")
	c.do(t, "replace", "n3").expect(t, 0, "3 voters, 3 reachable") // the command has waited for the new n3
	c.do(t, "add").expect(t, 0, "nonvoter")
	if s := c.status(t, "n4"); !s.Manual {
		t.Errorf("the added node is not in manual mode: %+v", s)
	}
	c.do(t, "remove", "n4").expect(t, 0)
	c.elect(t, "n3", "n1", "n2") // only a voter can win
}

func TestManual_RefusesInvalidRequestsBeforeItStopsAnything(t *testing.T) {
	c := newCluster(t)
	c.do(t, "start").expect(t, 0)
	before := c.pid(t, "n1")
	for _, command := range []string{"timeout n1", "limit n1 4", "compact n1"} {
		c.do(t, strings.Fields(command)...).expect(t, 1, "only in manual mode", "restart --manual")
	}
	for _, command := range []string{"timeout", "timeout n1,n2", "limit n1", "limit n1 0", "limit n1 n2 4", "compact n1 n2", "restart n1 --manual"} {
		c.do(t, strings.Fields(command)...).expect(t, 2)
	}
	c.withFlags(t, "--lab=false", "restart", "--manual").expect(t, 1, "needs lab mode")
	c.withFlags(t, "--lab-manual", "restart").expect(t, 1, "add --manual")

	c.withFlags(t, "--lab=false", "restart", "n3").expect(t, 0)
	c.control(t, "n1", "manual", "n1").expect(t, 409, "because of n3", "needs lab mode")
	c.control(t, "n1", "automatic", "n1").expect(t, 200, `"state":"running"`, "already in automatic mode")
	if after := c.pid(t, "n1"); after != before || c.running(t) != 3 {
		t.Errorf("a refused command has stopped a node; n1 was process %s and is %s", before, after)
	}
}

// awaitMode waits until three nodes respond in this mode.
func (c *cluster) awaitMode(t *testing.T, manual bool) {
	t.Helper()
	for _, node := range []string{"n1", "n2", "n3"} {
		await(t, fmt.Sprintf("%s to report manual=%v", node, manual), func() bool {
			var s wire.Status
			r := c.send(t, node, "GET", "/v1/status", "")
			return r.status == 200 && json.Unmarshal([]byte(r.body), &s) == nil && s.Manual == manual
		})
	}
	c.do(t, "control", "start", "n1").expect(t, 0, "already running") // this command blocks until the mode switch has released the cluster's lock
}

func TestControl_SwitchesTheModeAndKeepsDataProgramsAndFlags(t *testing.T) {
	c := newCluster(t)
	c.withFlags(t, "--max-waiters 7", "start").expect(t, 0)
	link := t.TempDir() + "/other"
	c.run(t, "ln", "-s", program, link).expect(t, 0)
	c.run(t, "env", "LEASEHOLD="+link, "LEASEHOLD_SERVE_FLAGS=--max-waiters 9", "./cluster.sh", "restart", "n3").expect(t, 0)
	c.commit(t, "kept", "n1", "n2", "n3")
	want := map[string]string{"n1": c.commandLine(t, "n1"), "n2": c.commandLine(t, "n2"), "n3": c.commandLine(t, "n3")}
	c.do(t, "isolate", "n2").expect(t, 0)
	c.do(t, "kill", "n3").expect(t, 0)

	// A request that arrives second may be refused, or find its node gone.
	statuses := make([]int, 3)
	var requests sync.WaitGroup
	for i, node := range []string{"n1", "n1", "n2"} {
		requests.Go(func() { statuses[i] = c.control(t, node, "manual", node).status })
	}
	requests.Wait()
	if !slices.Contains(statuses, 200) {
		t.Fatalf("the responses have the statuses %v", statuses)
	}
	c.awaitMode(t, true)
	c.expectCuts(t, "n1:", "n2:", "n3:")
	for node, line := range want {
		if got := c.commandLine(t, node); got != line+" --lab-manual" {
			t.Errorf("in manual mode:\n got %s\nwant %s --lab-manual", got, line)
		}
	}

	c.control(t, "n3", "automatic", "n3").expect(t, 200, `"state":"stopped"`)
	c.awaitMode(t, false)
	for node, line := range want {
		if got := c.commandLine(t, node); got != line {
			t.Errorf("in automatic mode:\n got %s\nwant %s", got, line)
		}
	}
	await(t, "the lease", func() bool { return strings.Contains(c.send(t, "n1", "GET", "/v1/leases/kept", "").body, "alice") })

	// A switch to manual mode may be blocked until a concurrent `stop` has finished, and must then not
	// start the nodes again. Running the switch after `stop` simulates that.
	c.do(t, "stop").expect(t, 0)
	c.do(t, "control", "manual", "n1").expect(t, 1, "the cluster has been stopped")
}
