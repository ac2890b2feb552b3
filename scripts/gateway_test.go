package scripts_test

import (
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"leasehold/internal/process"
)

// gatewayPID returns the process ID of the cluster's gateway, or 0 if it has none.
func (c *cluster) gatewayPID() int {
	dir, _ := filepath.EvalSymlinks(filepath.Dir(c.folder))
	all, _ := process.All()
	for _, p := range all {
		if len(p.Args) > 3 && slices.Equal(p.Args[1:4], []string{"cluster", "--gateway", filepath.Join(dir, filepath.Base(c.folder))}) {
			return p.PID
		}
	}
	return 0
}

func (c *cluster) awaitNoGateway(t *testing.T) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); c.send(t, "gateway", "GET", "/livez", "").status != 0; {
		if time.Now().After(deadline) {
			t.Fatal("the gateway still responds after a minute")
		}
	}
}

func TestGateway_LastsAsLongAsTheCluster(t *testing.T) {
	c := newCluster(t)
	c.env = append(c.env, "LEASEHOLD_CA=of-another-cluster.pem")
	announcement := "the web UI is at http://" + c.address("gateway") + "/\n"
	c.do(t, "start").expect(t, 0, announcement)
	first := c.gatewayPID()
	c.do(t, "kill", "n1").expect(t, 0, "still available at http://"+c.address("gateway")+"/")
	c.send(t, "gateway", "GET", "/nodes/n2/v1/status", "").expect(t, 200, `"id":"n2"`)
	c.do(t, "start").expect(t, 0, announcement)
	c.do(t, "control", "manual", "n2").expect(t, 0)
	c.send(t, "gateway", "GET", "/nodes/n1/livez", "").expect(t, 200)

	copied := filepath.Join(t.TempDir(), "copy")
	if err := os.CopyFS(copied, os.DirFS(c.folder)); err != nil {
		t.Fatal(err)
	}
	c.run(t, "env", "LEASEHOLD_CLUSTER_DIR="+copied, "./cluster.sh", "stop").expect(t, 0)
	if now := c.gatewayPID(); now != first || first == 0 {
		t.Fatalf("the gateway was process %d, and is now process %d", first, now)
	}

	c.run(t, "kill", "-9", strconv.Itoa(first)).expect(t, 0)
	c.awaitNoGateway(t)
	c.do(t, "start").expect(t, 0, "already running", announcement)
	c.send(t, "gateway", "GET", "/v1/status", "").expect(t, 200)
}

func TestGateway_OutlivesTheInitialMembers(t *testing.T) {
	if testing.Short() {
		t.Skip("changes the membership five times")
	}
	c := newCluster(t)
	for _, command := range []string{"start", "add", "add", "remove n1", "remove n2", "remove n3"} {
		c.do(t, strings.Fields(command)...).expect(t, 0)
	}
	c.send(t, "gateway", "GET", "/nodes/n5/v1/status", "").expect(t, 200, `"id":"n5"`)
}

// The gateway is paused in these tests, so that it cannot exit by itself.
func TestGateway_EndsWithItsClusterAfterAllNodesHaveDied(t *testing.T) {
	for _, command := range []string{"stop", "wipe", "start"} {
		t.Run(command, func(t *testing.T) {
			c := newCluster(t)
			c.do(t, "start", "--manual").expect(t, 0)
			c.do(t, "kill", "n1,n2,n3").expect(t, 0)
			c.loseData(t, "n1", "n2", "n3")
			old := c.gatewayPID()
			if old == 0 || process.Pause(old) != nil {
				t.Fatal("cannot pause the gateway")
			}
			c.do(t, command).expect(t, 0)
			if c.gatewayPID() == old {
				_ = process.Kill(old)
				t.Errorf("the old gateway still exists after %q", command)
			}
		})
	}
}

// A user may delete the cluster directory without stopping the gateway.
func TestGateway_ExitsWithoutThePIDFiles(t *testing.T) {
	c := newCluster(t)
	c.do(t, "start", "--manual").expect(t, 0)
	c.do(t, "kill", "n1,n2,n3").expect(t, 0)
	c.send(t, "gateway", "GET", "/livez", "").expect(t, 200)
	c.run(t, "bash", "-c", `rm "$0"/n?.pid`, c.folder).expect(t, 0)
	c.awaitNoGateway(t)
}

func TestGateway_IsReplacedIfItIsPaused(t *testing.T) {
	c := newCluster(t)
	c.do(t, "start", "--manual").expect(t, 0)
	if pid := c.gatewayPID(); pid == 0 || process.Pause(pid) != nil {
		t.Fatal("cannot pause the gateway")
	}
	c.do(t, "start").expect(t, 0, "already running")
	c.send(t, "gateway", "GET", "/livez", "").expect(t, 200)
}

func TestGateway_IsLeftOutIfItCannotWork(t *testing.T) {
	expectNone := func(t *testing.T, c *cluster, reason string) {
		c.do(t, "start").expect(t, 0, "runs without a gateway, because "+reason, "the web UI is at http://"+c.address("n1")+"/")
		if pid := c.gatewayPID(); pid != 0 {
			t.Errorf("the gateway runs as process %d", pid)
		}
	}
	t.Run("port in use", func(t *testing.T) {
		c := newCluster(t)
		l, err := net.Listen("tcp", c.address("gateway"))
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		expectNone(t, c, c.address("gateway")+" is in use")
	})
	t.Run("port of another cluster's gateway", func(t *testing.T) {
		c := newCluster(t)
		c.do(t, "start", "--manual").expect(t, 0)
		c.do(t, "kill", "n1,n2,n3").expect(t, 0)
		other := "LEASEHOLD_CLUSTER_DIR=" + filepath.Join(t.TempDir(), "other")
		defer c.run(t, "env", other, "./cluster.sh", "stop")
		c.run(t, "env", other, "./cluster.sh", "start", "--manual").expect(t, 0, "is in use by the gateway of the cluster in", "stop that cluster with")
	})
}

// With --no-discovery, the client refuses to contact the members' own addresses.
func TestGateway_CommandsReachEachNode(t *testing.T) {
	c := newCluster(t)
	c.do(t, "start").expect(t, 0)
	through := func(path, command string) result {
		t.Helper()
		return c.run(t, program, append(strings.Fields(command), "--no-discovery", "--server", c.address("gateway")+path)...)
	}
	through("/nodes/n2", "fault delay --delay 1ms --for 1m").expect(t, 0)
	through("/nodes/n3", "log-level debug").expect(t, 0, "n3: debug")
	c.do(t, "kill", "n1").expect(t, 0)
	status := through("", "status")
	status.expect(t, 0, "n1  "+c.address("n1")+"  unreachable", "n2 is in lab mode (--lab) and has the fault")
	if strings.Count(status.text, "  unreachable") != 1 {
		t.Errorf("want only n1 to be unreachable:\n%s", status.text)
	}
	through("/nodes/n2", "fault heal").expect(t, 0, "n2: healed")

	c.do(t, "start").expect(t, 0)
	for _, node := range []string{"n1", "n2", "n3"} {
		through("/nodes/"+node, "fault delay --delay 1ms --for 1m").expect(t, 0)
	}
	through("", "fault heal").expect(t, 0, "n1: healed", "n2: healed", "n3: healed")
}
