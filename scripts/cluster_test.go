package scripts_test

import (
	"bufio"
	"context"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"
)

// If the directory contains a user's files under names that the nodes need, start refuses and lists
// these files. No command changes or deletes them.
func TestCluster_ForeignFiles_BeforeTheStart(t *testing.T) {
	c := newCluster(t)
	files := []string{"n1/thesis.txt", "n2.log", "n3.pid", "notes.txt"}
	c.write(t, files...)
	c.do(t, "start").expect(t, 1, "nothing was started", "n1/thesis.txt", "n2.log", "n3.pid")
	for _, command := range []string{
		"start n1", "stop", "restart", "status", "kill n1", "pause n1", "resume n1", "logs n1",
		"add", "remove n1", "replace n1", "wipe",
	} {
		c.do(t, strings.Fields(command)...)
		c.holdsOnly(t, files...)
	}
}

// A user adds files to the directory of a running cluster. Wipe keeps these files and deletes
// everything else.
func TestCluster_ForeignFiles_SurviveAWipe(t *testing.T) {
	if testing.Short() {
		t.Skip("it takes seconds of real time; make check runs it")
	}
	c := newCluster(t)
	c.env = append(c.env, "LEASEHOLD_SERVE_FLAGS=--snapshot-threshold 1 --snapshot-interval 5ms")
	c.do(t, "start").expect(t, 0, " leads at ")
	files := []string{"n1/snapshots/photo.jpg", "n1/thesis.txt", "n3/.hidden", "notes.txt"}
	c.write(t, files...)
	c.do(t, "wipe").expect(t, 1, "still running: n1 n2 n3")
	c.do(t, "kill", "n2").expect(t, 0)
	c.do(t, "start", "n2").expect(t, 0, " leads at ")
	c.do(t, "restart").expect(t, 0, " leads at ")
	c.do(t, "stop").expect(t, 0, "stopped n1 n2 n3")
	c.do(t, "wipe").expect(t, 0, "deleted the cluster", "contains other files (see n1, n3)")
	c.holdsOnly(t, files...)
}

// On a full disk, start fails and leaves no files behind. A file size limit of 0 simulates the full
// disk.
func TestCluster_FullDisk(t *testing.T) {
	c := newCluster(t)
	c.run(t, "bash", "-c", "trap '' XFSZ; ulimit -f 0; exec ./cluster.sh start").expect(t, 1, "write error")
	c.holdsOnly(t)
}

// A directory that the user may not open must not be reported as having no cluster.
func TestCluster_UnreadableDirectory_IsAnError(t *testing.T) {
	c := newCluster(t)
	if err := os.Mkdir(c.folder, 0o000); err != nil {
		t.Fatal(err)
	}
	var asUser []string
	if os.Geteuid() == 0 { // root can open every directory, so drop that capability
		if _, err := exec.LookPath("setpriv"); err != nil {
			t.Skip("SKIPPED: root can open every directory, and setpriv is not installed")
		}
		asUser = []string{"setpriv", "--bounding-set=-dac_override,-dac_read_search"}
	}
	for _, command := range []string{"status", "start", "stop", "wipe"} {
		line := append(asUser, "./cluster.sh", command)
		r := c.run(t, line[0], line[1:]...)
		r.expect(t, 1, "cannot open the directory "+c.folder)
		if strings.Contains(r.text, "there is no cluster") {
			t.Errorf("%s mistook the unreadable directory for a missing cluster:\n%s", command, r.text)
		}
	}
	if err := os.Remove(c.folder); err != nil { // otherwise the cleanup's stop command would fail
		t.Fatal(err)
	}
}

// Without a node.json, the files may belong to another program that uses Raft.
func TestCluster_Wipe_KeepsRaftFilesWithoutANodeIdentity(t *testing.T) {
	c := newCluster(t)
	c.write(t, "n1/raft.db", "n1/snapshots/2-9-1/state.bin", "size")
	if err := os.WriteFile(filepath.Join(c.folder, "size"), []byte("3 "+c.port+"\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	c.do(t, "wipe").expect(t, 0, "deleted the cluster")
	c.holdsOnly(t, "n1/raft.db", "n1/snapshots/2-9-1/state.bin")
}

func TestCluster_WithoutTheFileSize_ReportsTheDataThatItKeeps(t *testing.T) {
	c := newCluster(t)
	c.do(t, "start").expect(t, 0)
	size := filepath.Join(c.folder, "size")
	c.run(t, "rm", size).expect(t, 0)
	c.do(t, "wipe").expect(t, 1, "size is missing, but these nodes are still running")
	c.do(t, "stop").expect(t, 0, "size is missing, but these nodes are still running")
	c.do(t, "wipe").expect(t, 0, "the data of n1 n2 n3 was kept")

	// A smaller cluster in the same directory does not own the data of n3.
	if err := os.WriteFile(size, []byte("2 "+c.port+"\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	c.do(t, "wipe").expect(t, 0, "contains other files (see n3)")
}

func TestCluster_Start_RefusesTheBasePortOfSurvivingNodes(t *testing.T) {
	first, second := newCluster(t), anotherCluster(t)
	second.env = append(second.env, "LEASEHOLD_BASE_PORT="+first.port)
	first.do(t, "start", "4").expect(t, 0)
	first.do(t, "kill", "n1,n2,n3").expect(t, 0)
	second.do(t, "start", "3").expect(t, 1, "nothing was started", "node n4 of the cluster in "+first.folder)
	second.holdsOnly(t)
	first.do(t, "start").expect(t, 0, " leads at ")
}

// Concurrent starts have the effect of one start: each node runs once, stop finds all of them, and wipe
// leaves nothing.
func TestCluster_ConcurrentStarts_StartEachNodeOnce(t *testing.T) {
	c := newCluster(t)
	var all sync.WaitGroup
	for range 4 {
		all.Go(func() {
			if r := c.do(t, "start"); r.code != 0 {
				t.Errorf("exit code %d, want 0:\n%s", r.code, r.text)
			}
		})
	}
	all.Wait()
	if got := c.running(t); got != 3 {
		t.Errorf("%d nodes run, want 3", got)
	}
	c.do(t, "stop").expect(t, 0, "stopped n1 n2 n3")
	if got := c.running(t); got != 0 {
		t.Errorf("%d nodes run after stop", got)
	}
	c.do(t, "wipe").expect(t, 0)
	c.holdsOnly(t)
}

// serveByHand starts a node directly, without cluster.sh. It waits for the node's first log line,
// by which time the node has opened its data directory.
func (c *cluster) serveByHand(t *testing.T, node string) (stop func()) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	cmd := exec.CommandContext(ctx, program, "serve", "--data="+filepath.Join(c.folder, node), "--id="+node, "--address=127.0.0.1:"+c.port[:len(c.port)-1]+node[1:])
	cmd.Env = c.environment()
	stderr, err := cmd.StderrPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	stop = sync.OnceFunc(func() {
		cancel()
		_ = cmd.Wait() // it was killed
	})
	t.Cleanup(stop)
	if _, err := bufio.NewReader(stderr).ReadString('\n'); err != nil {
		t.Fatal(err)
	}
	return stop
}

// The commands find a running node even without its pid file. Wipe refuses to delete the data of a
// running node, including a node that was started by hand.
func TestCluster_NodesWithoutPidFiles(t *testing.T) {
	if testing.Short() {
		t.Skip("it takes seconds of real time; make check runs it")
	}
	c := newCluster(t)
	c.do(t, "start").expect(t, 0, " leads at ")
	for _, node := range []string{"n1", "n2", "n3"} {
		if err := os.Remove(filepath.Join(c.folder, node+".pid")); err != nil {
			t.Fatal(err)
		}
	}
	c.do(t, "wipe").expect(t, 1, "still running: n1 n2 n3")
	c.do(t, "start").expect(t, 0, "already running")
	c.do(t, "stop").expect(t, 0, "stopped n1 n2 n3")

	stop := c.serveByHand(t, "n2")
	c.do(t, "wipe").expect(t, 1, "still running: n2")
	stop()
	c.do(t, "wipe").expect(t, 0)
	c.holdsOnly(t)
}

// Nodes can be added, replaced and removed, even if the file "size" does not list the node IDs.
// The other commands then act on the current members. A user's files are kept.
func TestCluster_Members(t *testing.T) {
	c := newCluster(t)
	c.env = append(c.env, "LEASEHOLD_CA=of-another-cluster.pem")
	c.do(t, "start").expect(t, 0, " leads at ")
	if err := os.WriteFile(filepath.Join(c.folder, "size"), []byte("3 "+c.port+"\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	var both sync.WaitGroup
	for range 2 {
		both.Go(func() {
			if r := c.do(t, "add"); r.code != 0 {
				t.Errorf("exit code %d, want 0:\n%s", r.code, r.text)
			}
		})
	}
	both.Wait()
	if got := c.running(t); got != 5 {
		t.Errorf("%d nodes run, want 5", got)
	}

	c.write(t, "n2/thesis.txt")
	c.do(t, "replace", "n2").expect(t, 1, "n2 was not replaced", "n2/thesis.txt")
	c.do(t, "remove", "n2").expect(t, 0, "n2 was kept because it contains other files", "removed n2", "4 voters, 4 reachable")
	c.do(t, "remove", "leader").expect(t, 0, "3 voters, 3 reachable")
	c.do(t, "add").expect(t, 0, "  replaces the next voter", "3 voters, 3 reachable")
	c.do(t, "remove", "n2").expect(t, 1, "the nodes are n1 n3 n4 n5")
	c.do(t, "kill", "n5").expect(t, 0)
	c.do(t, "replace", "n5").expect(t, 0, "n5 starts at ", "3 voters, 3 reachable")
	c.do(t, "restart").expect(t, 0, " leads at ")
	c.do(t, "stop").expect(t, 0)
	c.do(t, "wipe").expect(t, 0, "deleted the cluster")
	c.holdsOnly(t, "n2/thesis.txt")
}

func TestCluster_Start_RefusesAnotherSizeForOneRemainingNode(t *testing.T) {
	if testing.Short() {
		t.Skip("it takes seconds of real time; make check runs it")
	}
	c := newCluster(t)
	c.do(t, "start").expect(t, 0)
	c.do(t, "remove", "follower").expect(t, 0)
	c.do(t, "remove", "follower").expect(t, 0, "1 voter, 1 reachable")
	c.do(t, "start", "3").expect(t, 1, "has size 1 and cannot be started with 3 nodes")
}

// If a membership change is refused, no node is stopped or started, and no data is deleted.
func TestCluster_Members_Refused(t *testing.T) {
	if testing.Short() {
		t.Skip("it takes seconds of real time; make check runs it")
	}
	c := newCluster(t)
	c.do(t, "remove", "n1").expect(t, 1, "there is no cluster")
	c.do(t, "start").expect(t, 0, " leads at ")
	c.do(t, "kill", "n3").expect(t, 0)
	for _, command := range []string{"remove", "replace"} {
		c.do(t, command, "n2").expect(t, 1, "nothing was deleted", "after this change, 1 of 2 voters would respond (n1)", "Down or behind: n3")
	}
	if got := c.running(t); got != 2 {
		t.Errorf("%d nodes run, want 2", got)
	}

	taken, err := net.Listen("tcp", "127.0.0.1:"+c.port[:len(c.port)-1]+"4")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	c.do(t, "add").expect(t, 1, "nothing was started", "a process that this script did not start")
	c.do(t, "start").expect(t, 0, "n3 starts at ")
	c.do(t, "remove", "n4").expect(t, 1, "the nodes are n1 n2 n3")
}

// A member that has lost its data cannot simply start again, and start explains how to replace it.
// Replace also works for a node that was already removed with "leasehold members remove".
func TestCluster_Members_LostDisk(t *testing.T) {
	if testing.Short() {
		t.Skip("it takes seconds of real time; make check runs it")
	}
	c := newCluster(t)
	c.do(t, "start").expect(t, 0, " leads at ")
	c.do(t, "kill", "n3").expect(t, 0)
	c.loseData(t, "n3")
	c.do(t, "start", "n3").expect(t, 1, "n3 is a member with another data directory", "members remove n3\n", "scripts/cluster.sh replace n3\n")
	c.do(t, "remove", "n3").expect(t, 0, "removed n3", "2 voters, 2 reachable")
	c.do(t, "add").expect(t, 0, "n3 starts at ", "3 voters, 3 reachable")
	servers := "127.0.0.1:" + c.port[:len(c.port)-1]
	c.run(t, program, "members", "remove", "n3", "--server", servers+"1,"+servers+"2").expect(t, 0)
	c.do(t, "replace", "n3").expect(t, 0, "n3 starts at ", "3 voters, 3 reachable")
}

// Desktops and synchronization programs put copies beside a node's files. No node has written them.
func TestCluster_Wipe_KeepsCopiesOfANodesFiles(t *testing.T) {
	c := newCluster(t)
	const segment = "n1/log/00000000000000000001-0000000000000000"
	copies := []string{
		"n1/.raft.db-1 2", segment + " 2.wal", segment + "-LAPTOP.wal", "n1/raft 2.db",
		"n1/snapshots/2-9-1 copy/state.bin", "n1/snapshots/2-9-1.bak/meta.json", "n1 2.pid", "n1 copy/raft.db", "n1.log.bak",
	}
	c.write(t, copies...)
	c.write(t, segment+".wal", "n1/raft.db", "n1/.raft.db-1", "n1/snapshots/2-9-1/state.bin", "n1/snapshots/2-10-1.tmp/state.bin", ".n1.pending")
	for name, text := range map[string]string{"size": "3 " + c.port, "n1/node.json": `{"id":"n1"}`} {
		if err := os.WriteFile(filepath.Join(c.folder, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	c.do(t, "wipe").expect(t, 0, "deleted the cluster")
	c.holdsOnly(t, copies...)
}
