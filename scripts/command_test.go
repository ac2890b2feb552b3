package scripts_test

import (
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"leasehold/internal/plain"
)

// The command must find its nodes although ps would escape the name of their directory, and although the
// environment has no usable locale and no PATH.
func TestInstalledProgram_RunsAndBreaksAClusterAlone(t *testing.T) {
	c := newCluster(t)
	home := shell{dir: filepath.Join(t.TempDir(), "Übung [3]")}
	if err := os.Mkdir(home.dir, 0o755); err != nil {
		t.Fatal(err)
	}
	c.folder = filepath.Join(home.dir, "data", "cluster")
	c.env = append(c.env, "LEASEHOLD_CLUSTER_DIR="+c.folder)
	leasehold := func(line string, env ...string) result {
		t.Helper()
		return home.run(t, "env", append(append([]string{"-i", "LC_CTYPE=UTF-8"}, append(env, program)...), strings.Fields(line)...)...)
	}
	leasehold("cluster start 5", "LEASEHOLD_BASE_PORT="+c.port).expect(t, 0, " leads at ", "with curl, use ")

	// The other commands find the cluster's ports without any variable.
	leasehold("acquire --holder bob --ttl 1h jobs/weekly").expect(t, 0)
	c.send(t, "n1", "GET", "/v1/status", "").expect(t, 200, `"control":true`, `"cluster_command":"leasehold cluster"`)
	leasehold("cluster kill leader").expect(t, 0, "start it again with: leasehold cluster start n")
	leasehold("get jobs/weekly").expect(t, 0, "bob")
	leasehold("cluster start").expect(t, 0, " leads at ")

	c.control(t, "n1", "kill", "n2").expect(t, 200, `"state":"dead"`)
	c.control(t, "n1", "start", "n2").expect(t, 200, `"state":"running"`)
	c.send(t, "n2", "GET", "/v1/status", "").expect(t, 200, `"cluster_command":"leasehold cluster"`)
	leasehold("cluster logs n2").expect(t, 0, "serving")
	leasehold("cluster nosuch").expect(t, 2, "to list the commands: leasehold cluster help")
	leasehold("cluster stop").expect(t, 0, "stopped n1 n2 n3 n4 n5")
	leasehold("cluster wipe").expect(t, 0)
	c.holdsOnly(t)
}

func TestCluster_NodesReportTheCommandThatStartedTheCluster(t *testing.T) {
	c := newCluster(t)
	expect := func(node, command string) {
		t.Helper()
		got := c.status(t, node).ClusterCommand
		dir, err := filepath.EvalSymlinks(c.folder)
		if err != nil {
			t.Fatal(err)
		}
		if want := "LEASEHOLD_CLUSTER_DIR=" + plain.Word(dir) + " " + command; got != want {
			t.Errorf("%s reports the command %q, want %q", node, got, want)
		}
	}
	c.do(t, "start").expect(t, 0)
	c.run(t, program, "cluster", "add").expect(t, 0)
	expect("n4", "scripts/cluster.sh")
	c.control(t, "n4", "manual", "n4").expect(t, 200)
	c.awaitMode(t, true)
	expect("n1", "scripts/cluster.sh")
	c.run(t, program, "cluster", "restart").expect(t, 0)
	expect("n1", "leasehold cluster")
}

func TestCluster_ActsOnSeveralNodes(t *testing.T) {
	c := newCluster(t)
	c.do(t, "start", "5").expect(t, 0)
	c.do(t, "kill", "n1", "n9").expect(t, 1, "has no node n9")
	c.do(t, "kill", "n1", "#", "comment").expect(t, 2, `"#" is not a node ID`)
	c.do(t, "pause", "n1", "soon").expect(t, 2, "SECONDS must be a number")
	c.do(t, "kill", "n2,n3").expect(t, 0, "killed n2", "killed n3")
	c.do(t, "kill", "n1", "n2").expect(t, 1, "n2 is not running")
	if got := c.running(t); got != 3 {
		t.Fatalf("%d nodes are running, want 3", got)
	}
	c.do(t, "start", "n2", "n3").expect(t, 0, "n2 starts at ", "n3 starts at ", " leads at ")

	c.do(t, "pause", "n4", "n5", "0.5").expect(t, 0, "paused n4; it resumes", "paused n5; it resumes")
	c.awaitState(t, "n1", "n4", "running")
	c.awaitState(t, "n1", "n5", "running")
	if r := c.do(t, "kill", "follower", "leader"); r.code != 0 || c.running(t) != 3 {
		t.Errorf("want two dead nodes:\n%s", r.text)
	}
}

func TestCluster_TimedPauseDoesNotEndALaterPause(t *testing.T) {
	c := newCluster(t)
	c.do(t, "start").expect(t, 0)
	c.do(t, "pause", "n2", "1").expect(t, 0)
	c.do(t, "resume", "n2").expect(t, 0)
	c.do(t, "pause", "n2").expect(t, 0)
	c.do(t, "pause", "n3", "1.5").expect(t, 0)
	c.awaitState(t, "n1", "n3", "running")
	c.control(t, "n1", "status", "n2").expect(t, 200, `"state":"paused"`)
}

// A node that was started by hand stands in for a node on another machine: it locks its data, but the
// command cannot find its process.
func TestCluster_RefusesAClusterThatRunsOnAnotherMachine(t *testing.T) {
	c := newCluster(t)
	c.do(t, "start").expect(t, 0)
	c.do(t, "kill", "n1,n2,n3").expect(t, 0)
	if err := os.WriteFile(filepath.Join(c.folder, ".cluster.host"), []byte("login2\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	stop := c.serveByHand(t, "n2")
	await(t, "n2 to respond", func() bool { return c.running(t) == 1 })
	for _, command := range []string{"status", "start", "stop", "wipe"} {
		c.do(t, command).expect(t, 1, `is running on the machine "login2"`)
	}
	if err := os.Remove(filepath.Join(c.folder, ".cluster.host")); err != nil {
		t.Fatal(err)
	}
	c.do(t, "stop").expect(t, 1, "cannot stop n2")
	stop()
	c.do(t, "status").expect(t, 0, " dead ")
}

func TestCluster_SignalsReachANodeBehindAScript(t *testing.T) {
	c := newCluster(t)
	c.env = append(c.env, "LEASEHOLD="+c.executable(t, filepath.Join(t.TempDir(), "parent"), "#!/bin/sh\n"+plain.Word(program)+" \"$@\"\n[ $1 != serve ] || [ x$3 != xn3 ] || sleep 7\n"))
	c.do(t, "start").expect(t, 0)
	c.do(t, "kill", "n3").expect(t, 0)
	if got := c.running(t); got != 2 {
		t.Errorf("%d nodes are running after the kill, want 2", got)
	}
	c.do(t, "stop").expect(t, 0, "stopped n1 n2")
	if got := c.running(t); got != 0 {
		t.Errorf("%d nodes are running after the stop", got)
	}
}

func TestCluster_KeepsFilesAndLinksWhoseNamesResembleANodes(t *testing.T) {
	c := newCluster(t)
	c.do(t, "start").expect(t, 0)
	files := []string{"n1/snapshots/2026-12-27.tar", "n2/snapshots/2026-12-27/notes"}
	c.write(t, files...)
	c.do(t, "replace", "n1").expect(t, 1, "n1 was not replaced", files[0])
	c.do(t, "replace", "n2").expect(t, 1, "n2 was not replaced", files[1])
	c.do(t, "stop").expect(t, 0)
	link := filepath.Join(c.folder, "n3", "snapshots", "1-2-3")
	if err := os.Symlink(t.TempDir(), link); err != nil {
		t.Fatal(err)
	}
	c.do(t, "wipe").expect(t, 0, "(see n1, n2, n3)")
	if err := os.Remove(link); err != nil {
		t.Error(err)
	}
	c.holdsOnly(t, files...)
}

// Piping the command into `true` closes its output, which interrupts it while it is starting the node.
func TestCluster_InterruptedStartDoesNotRestoreAHealedPartition(t *testing.T) {
	c := newCluster(t)
	c.do(t, "start").expect(t, 0)
	c.do(t, "isolate", "n3").expect(t, 0)
	for _, node := range []string{"n1", "n2", "n3"} {
		c.send(t, node, "DELETE", "/v1/faults", "").expect(t, 200)
	}
	c.run(t, "sh", "-c", "./cluster.sh restart n2 | true")
	c.do(t, "start").expect(t, 0)
	await(t, "n2 to respond", func() bool { return c.running(t) == 3 })
	c.expectCuts(t, "n2:")
	if runtime.GOOS == "linux" { // elsewhere, only the next write notices the closed pipe
		c.run(t, "sh", "-c", "./cluster.sh logs n1 -f | grep -q serving").expect(t, 0)
	}
}

func TestCluster_LitterDoesNotBreakANewNode(t *testing.T) {
	c := newCluster(t)
	c.do(t, "start").expect(t, 0)
	c.write(t, "n1/.notes", "n1/log/.DS_Store", "n1/snapshots/.DS_Store", "n1/snapshots/1-2-3/.DS_Store", "n2/snapshots/.DS_Store")
	c.do(t, "replace", "n2").expect(t, 0)
	kept := []string{"n1/desktop.ini", "n2/snapshots/Thumbs.db", "n3/log/.env", "n3/snapshots/.backup/notes"}
	c.write(t, kept...)
	c.write(t, "n2/snapshots/2-9-1767225600000/desktop.ini")
	c.do(t, "stop").expect(t, 0)
	c.do(t, "wipe").expect(t, 0)
	c.holdsOnly(t, append([]string{"n1/.notes"}, kept...)...)
	c.do(t, "start").expect(t, 0)
}

func TestCluster_StopsAPausedNodeOfAMovedDirectory(t *testing.T) {
	c := newCluster(t)
	c.do(t, "start").expect(t, 0)
	c.do(t, "kill", "n1,n3").expect(t, 0)
	c.do(t, "pause", "n2").expect(t, 0)
	moved := c.folder + "-moved"
	if err := os.Rename(c.folder, moved); err != nil {
		t.Fatal(err)
	}
	c.run(t, "env", "LEASEHOLD_CLUSTER_DIR="+moved, "./cluster.sh", "stop").expect(t, 0, "stopped n2")
}
