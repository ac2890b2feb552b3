package scripts_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// make runs a target of the Makefile without building bin/leasehold.
func (c *cluster) make(t *testing.T, args ...string) result {
	t.Helper()
	return c.run(t, "env", append([]string{"MAKEFLAGS=", "make", "-C", "..", "--assume-old=build"}, args...)...)
}

func TestMake_KeepsTheSizeAndTheSpeedOfTheCluster(t *testing.T) {
	if testing.Short() {
		t.Skip("waits for two elections in slow mode")
	}
	c := newCluster(t)
	expectTimeout := func(node string, want int64) {
		t.Helper()
		if got := c.status(t, node).HeartbeatTimeoutMillis; got != want {
			t.Errorf("the heartbeat timeout of %s is %d ms, want %d", node, got, want)
		}
	}
	c.make(t, "cluster", "NODES=5", "SLOW=1").expect(t, 0, "slow mode is on")
	c.make(t, "cluster", "SLOW=0").expect(t, 2, "scripts/cluster.sh restart --no-slow")
	c.withFlags(t, "--heartbeat-timeout 1s", "restart").expect(t, 1, "both set the election timeouts")
	c.do(t, "kill", "n1").expect(t, 0, "still available at http://"+c.address("gateway")+"/")
	c.make(t, "status").expect(t, 0, " dead ", "slow mode is on")
	c.control(t, "n2", "start", "n1").expect(t, 200)
	expectTimeout("n1", 3000)

	c.make(t, "stop").expect(t, 0)
	c.make(t, "cluster").expect(t, 0)
	expectTimeout("n5", 3000)
	c.do(t, "restart", "--no-slow").expect(t, 0)
	expectTimeout("n5", 500)
	c.do(t, "start", "--slow").expect(t, 1, "scripts/cluster.sh restart --slow")
	c.make(t, "wipe").expect(t, 0, "deleted the cluster")
	if got := c.running(t); got != 0 {
		t.Errorf("%d nodes are running after make wipe", got)
	}
	c.holdsOnly(t)
}

func TestStart_ExplainsOtherFlagsAndLostData(t *testing.T) {
	if testing.Short() {
		t.Skip("starts the cluster several times")
	}
	c := newCluster(t)
	c.withFlags(t, "--max-waiters 7", "start", "5").expect(t, 0)
	c.withFlags(t, "--lab  --max-waiters 7", "start").expect(t, 0, "already running")
	c.withFlags(t, "--max-waiters 8", "start").expect(t, 1, "='--max-waiters 8' scripts/cluster.sh restart")

	line, before := c.commandLine(t, "n2"), c.pid(t, "n2")
	c.do(t, "restart", "n2").expect(t, 0, "stopped n2", "n2 starts at ")
	if got := c.commandLine(t, "n2"); got != line || c.pid(t, "n2") == before {
		t.Errorf("want a new process with the same flags:\n got %s\nwant %s", got, line)
	}
	c.do(t, "stop").expect(t, 0, "previous flags back: LEASEHOLD_SERVE_FLAGS='--max-waiters 7'")

	c.loseData(t, "n1", "n2", "n3")
	c.do(t, "start").expect(t, 1, "The data of n1 n2 n3 is lost", "scripts/cluster.sh wipe")
	c.do(t, "status").expect(t, 0, "The data of n1 n2 n3 is lost")
	c.do(t, "stop").expect(t, 0)
	c.loseData(t, "n1", "n2", "n3", "n4", "n5")
	c.do(t, "start").expect(t, 0, "the cluster starts empty")
}

func TestStart_WarnsIfCommandsWouldUseAnotherCluster(t *testing.T) {
	if testing.Short() {
		t.Skip("starts a cluster")
	}
	c := newCluster(t)
	c.env = append(c.env, "LEASEHOLD_SERVER=127.0.0.1:1")
	c.do(t, "start").expect(t, 0, "leads at", "unset LEASEHOLD_SERVER")
	c.do(t, "start").expect(t, 0, "already running", "unset LEASEHOLD_SERVER")
}

func TestStart_DamagedNode_IsReplacedOnlyBesideAnIntactMajority(t *testing.T) {
	if testing.Short() {
		t.Skip("starts the cluster several times")
	}
	c := newCluster(t)
	c.do(t, "start").expect(t, 0)
	for _, file := range []string{"raft.db", "node.json"} {
		c.do(t, "kill", "n2").expect(t, 0)
		c.write(t, "n2/"+file)
		c.do(t, "start", "n2").expect(t, 1, file+" is damaged", "scripts/cluster.sh replace n2\n")
		c.do(t, "status").expect(t, 0, "scripts/cluster.sh replace n2\n")
		c.do(t, "replace", "n2").expect(t, 0, "3 voters, 3 reachable")
	}

	c.do(t, "stop").expect(t, 0)
	c.write(t, "n1/raft.db", "n2/raft.db")
	refused := c.do(t, "start")
	refused.expect(t, 1, "The data of n1 n2 is damaged", "docs/operate/recovery.md\n")
	for _, advice := range []string{" replace ", " wipe", "remove the member"} {
		if strings.Contains(refused.text, advice) {
			t.Errorf("start suggests %q for a damaged majority:\n%s", advice, refused.text)
		}
	}
}

func (c *cluster) pid(t *testing.T, node string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(c.folder, node+".pid"))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func (c *cluster) loseData(t *testing.T, nodes ...string) {
	t.Helper()
	for _, node := range nodes {
		if err := os.RemoveAll(filepath.Join(c.folder, node)); err != nil {
			t.Fatal(err)
		}
	}
}

func TestStart_NoticesARebuiltProgram(t *testing.T) {
	c := newCluster(t)
	built := filepath.Join(t.TempDir(), "leasehold")
	build := func(change string) {
		c.run(t, "sh", "-c", `{ cat "$0"; echo "$2"; } >"$1.new" && chmod +x "$1.new" && mv "$1.new" "$1"`, program, built, change).expect(t, 0)
	}
	expectNoWarning := func(r result) {
		t.Helper()
		if r.code != 0 || strings.Contains(r.text, "differs") {
			t.Errorf("got exit code %d, want 0 and no warning:\n%s", r.code, r.text)
		}
	}
	c.env = append(c.env, "LEASEHOLD="+built)
	build("first")
	c.do(t, "start").expect(t, 0)
	gateway := c.gatewayPID()
	build("first")
	expectNoWarning(c.do(t, "start"))
	if got := c.gatewayPID(); got != gateway {
		t.Errorf("the gateway is process %d, want the unchanged process %d", got, gateway)
	}

	build("second")
	c.do(t, "start").expect(t, 0, "the program of n1 n2 n3 differs", "scripts/cluster.sh restart")
	if got := c.gatewayPID(); got == gateway || got == 0 {
		t.Errorf("the gateway is process %d, want a new process instead of %d", got, gateway)
	}
	c.do(t, "restart", "n2").expect(t, 0, "the program of n1 n3 differs")
	c.do(t, "kill", "n3").expect(t, 0)
	c.control(t, "n1", "start", "n3").expect(t, 200, "the program of n1 differs")
	expectNoWarning(c.do(t, "restart"))
}

// A paused node does not act on SIGTERM.
func TestScript_WithoutAProgram_AdvisesSIGKILL(t *testing.T) {
	sh := shell{dir: t.TempDir(), env: []string{"MAKEFLAGS=", "LEASEHOLD="}}
	script, err := filepath.Abs("cluster.sh")
	if err != nil {
		t.Fatal(err)
	}
	sh.run(t, "sh", "-c", `mkdir scripts && cp "$0" scripts`, script).expect(t, 0)
	sh.run(t, "bash", "scripts/cluster.sh", "stop").expect(t, 1, "cannot build leasehold", "run kill -9 with")
}

func TestMake_RestoresThePermissionToExecute(t *testing.T) {
	sh := shell{dir: t.TempDir(), env: []string{"MAKEFLAGS="}}
	repository, err := filepath.Abs("..")
	if err != nil {
		t.Fatal(err)
	}
	const unpack = `mkdir -p scripts docs/clients httpapi && cp "$0/Makefile" . && printf '#!/bin/sh\necho ran\n' >scripts/cluster.sh`
	sh.run(t, "sh", "-c", unpack, repository).expect(t, 0)
	sh.run(t, "make", "status").expect(t, 0, "ran")

	// The user may already have repaired some of the scripts.
	sh.run(t, "sh", "-c", "cat scripts/cluster.sh >scripts/submission.sh").expect(t, 0)
	sh.run(t, "make", "submission").expect(t, 0, "ran")
}
