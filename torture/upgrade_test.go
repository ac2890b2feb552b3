package torture

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"leasehold/httpapi/wire"
	"leasehold/internal/localcluster"
	"leasehold/torture/work"
)

var upgrade = flag.Bool("upgrade", false, "run the rolling upgrade from each released commit")

// firstWithSlots is the oldest release that supports slots.
const firstWithSlots = "ff365442"

// releasesVariable has the absolute path of a directory with prebuilt binaries, called leasehold-COMMIT.
const releasesVariable = "LEASEHOLD_RELEASES"

const (
	// mixedPhase is how long a mixed cluster runs under load, and then again without load. Nodes
	// that wrongly conclude that their states differ have this long to stop.
	mixedPhase = 3 * time.Second
	// upgradeTimeout bounds every wait. It is generous because the machine may be busy.
	upgradeTimeout = 45 * time.Second
)

// TestUpgrade_NodeByNode_LosesNothing replaces the nodes of a released version under load. Each
// version leads the mixed cluster for a while, both under load and while idle, and each installs a
// snapshot of the other. If the release has slots, the clients hold slots too.
//
// The test fails if an acknowledged grant or write is lost, if a token does not increase, if a node exits by
// itself, or if state hashes differ. The flag -artifacts keeps the logs of the nodes.
//
// The releases are built from the git history, unless releasesVariable is set. Without that history, the
// test is skipped, or fails if the variable CI is set.
func TestUpgrade_NodeByNode_LosesNothing(t *testing.T) {
	if !*upgrade {
		t.Skip("needs -upgrade, because it builds the released commits and takes most of a minute")
	}
	list, err := os.ReadFile("../scripts/releases.txt")
	if err != nil {
		t.Fatal(err)
	}
	releases := strings.Fields(string(list))
	current := buildProgram(t, "..")
	for i, commit := range releases {
		t.Run(commit, func(t *testing.T) {
			released := releasedProgram(t, commit)
			c := startUpgradeCluster(t, released)
			t.Parallel()
			c.load = startLoad(t, c.Members.Addresses())
			if slices.Contains(releases[i:], firstWithSlots) { // the list begins with the newest release
				c.load.startSlots()
			}
			c.awaitProgress()

			first := c.follower(released)
			c.restartBySnapshot(first, current)
			c.runMixed(released)

			// The second node crashes, so the current version opens a log that was not closed.
			second := c.follower(released)
			c.stopNode(second, (*node).Kill)
			c.startAs(second, current)
			c.awaitProgress()

			last := c.Nodes[slices.IndexFunc(c.Nodes, func(n *node) bool { return n.Program == released })]
			c.restartBySnapshot(last, released)
			c.runMixed(current)

			c.stopNode(last, stopGracefully)
			c.startAs(last, current)
			c.awaitProgress()

			c.load.stop()
			c.load.verify()
			c.awaitEqualStates()
		})
	}
}

// releasedProgram returns the binary of a released commit.
func releasedProgram(t *testing.T, commit string) string {
	if dir := os.Getenv(releasesVariable); dir != "" {
		path, err := exec.LookPath(filepath.Join(dir, "leasehold-"+commit))
		if err != nil {
			t.Fatalf("%s: %v", releasesVariable, err)
		}
		return path
	}
	source := t.TempDir()
	archive := filepath.Join(source, "source.tar")
	if out, err := exec.Command("git", "-C", "..", "archive", "-o", archive, commit).CombinedOutput(); err != nil {
		report := t.Skipf
		if os.Getenv("CI") != "" {
			report = t.Fatalf
		}
		report("NOT TESTED: cannot read commit %s from the git history. Run git fetch --unshallow, or set %s to a directory that contains leasehold-%[1]s.\n%[3]v: %s",
			commit, releasesVariable, err, out)
	}
	if out, err := exec.Command("tar", "-xf", archive, "-C", source).CombinedOutput(); err != nil {
		t.Fatalf("unpack %s: %v\n%s", commit, err, out)
	}
	return buildProgram(t, source)
}

// buildProgram builds the module in source. With -trimpath, the build cache also serves a source
// directory whose name differs in each run.
func buildProgram(t *testing.T, source string) string {
	path := filepath.Join(t.TempDir(), "leasehold")
	if out, err := exec.Command("go", "-C", source, "build", "-trimpath", "-buildvcs=false", "-o", path, ".").CombinedOutput(); err != nil {
		t.Fatalf("build %s: %v\n%s", source, err, out)
	}
	return path
}

// upgradeCluster is a cluster whose nodes run different programs. Only the goroutine of the test
// uses it.
type upgradeCluster struct {
	*cluster
	t       *testing.T
	load    *upgradeLoad
	stopped *node // the node that the test has stopped, or nil
}

func startUpgradeCluster(t *testing.T, program string) *upgradeCluster {
	cfg := DefaultConfig()
	cfg.Program, cfg.Out = program, t.ArtifactDir()
	prepared, err := prepare(&cfg)
	if err != nil {
		t.Fatal(err)
	}
	c := &upgradeCluster{cluster: prepared, t: t}
	t.Cleanup(func() {
		c.close()
		if t.Failed() {
			t.Log("run the test with -artifacts to keep the logs of the nodes")
		}
	})
	for _, n := range c.Nodes {
		n.Args[slices.Index(n.Args, "--max-ttl")+1] = longTTL.String()
		// A node that restarts immediately should catch up from the log, not from a snapshot.
		n.Args[slices.Index(n.Args, "--trailing-logs")+1] = "256"
	}
	if err := c.open(t.Context()); err != nil {
		t.Fatal(err)
	}
	return c
}

// await polls until pending returns nil. It ends the test if the load has found a violation or a
// node has exited by itself.
func (c *upgradeCluster) await(pending func() error) {
	c.t.Helper()
	for deadline := time.Now().Add(upgradeTimeout); ; work.Sleep(c.t.Context(), 50*time.Millisecond) {
		err := pending()
		c.requireRunning()
		switch {
		case c.t.Failed():
			c.t.FailNow()
		case err == nil:
			return
		case time.Now().After(deadline):
			c.t.Fatalf("after %v: %v\nnodes: %+v", upgradeTimeout, err, c.Statuses(c.t.Context()))
		}
	}
}

func (c *upgradeCluster) requireRunning() {
	c.t.Helper()
	for _, n := range c.Nodes {
		if !n.Running() && n != c.stopped {
			c.t.Fatalf("%s exited by itself: %s", n.ID, n.LastLine())
		}
	}
}

// leader waits for a leader.
func (c *upgradeCluster) leader() (leader *node) {
	c.t.Helper()
	c.await(func() error {
		if leader = c.Node(localcluster.LeaderOf(c.Statuses(c.t.Context()))); leader == nil {
			return errors.New("there is no leader")
		}
		return nil
	})
	return leader
}

// follower returns a follower that runs the program. At least two nodes must run it.
func (c *upgradeCluster) follower(program string) *node {
	leader := c.leader()
	return c.Nodes[slices.IndexFunc(c.Nodes, func(n *node) bool { return n != leader && n.Program == program })]
}

func stopGracefully(n *node) { n.Stop(stopTimeout) }

func (c *upgradeCluster) stopNode(n *node, stop func(*node)) {
	c.t.Helper()
	c.requireRunning()
	c.stopped = n
	stop(n)
}

// startAs starts the stopped node with the program, and waits until it has caught up.
func (c *upgradeCluster) startAs(n *node, program string) {
	c.t.Helper()
	committed := c.load.highestToken()
	n.Program, c.stopped = program, nil
	if err := c.startNode(c.t.Context(), n); err != nil {
		c.t.Fatal(err)
	}
	c.await(func() error {
		s, err := c.API.Status(c.t.Context(), n.Address)
		if err == nil && (s.Leader == nil || s.AppliedIndex < committed) {
			err = fmt.Errorf("%s has not caught up with entry %d", n.ID, committed)
		}
		return err
	})
}

// restartBySnapshot keeps a node down until both other nodes have compacted the entries that it
// needs, and then starts it with the program.
func (c *upgradeCluster) restartBySnapshot(n *node, program string) {
	c.t.Helper()
	c.stopNode(n, stopGracefully)
	// After the first compaction the leader cannot build another request with entries for the node,
	// but an earlier request may still wait for its connection. The second compaction removes the
	// entries that follow that request.
	c.awaitCompaction()
	c.awaitCompaction()
	_, _, before := c.outputs[n].snapshots(0)
	c.startAs(n, program)
	c.await(func() error {
		if _, _, installed := c.outputs[n].snapshots(0); installed == before {
			return fmt.Errorf("%s has not installed a snapshot", n.ID)
		}
		return nil
	})
}

// awaitCompaction waits until the running nodes have compacted an entry that is not yet written.
func (c *upgradeCluster) awaitCompaction() {
	c.t.Helper()
	c.awaitProgress()
	index := c.load.highestToken()
	c.await(func() error {
		for _, n := range c.Nodes {
			if n == c.stopped {
				continue
			}
			if log, err := c.API.Log(c.t.Context(), n.Address, index, 1); err != nil || log.First <= index {
				return errors.Join(fmt.Errorf("%s has not compacted entry %d", n.ID, index), err)
			}
		}
		return nil
	})
}

// runMixed runs the cluster under load and then idle, with a leader that runs the program. If a
// stall of the machine has given the leadership to the other version, it restarts that leader and
// tries again. The first release cannot transfer the leadership on request.
func (c *upgradeCluster) runMixed(program string) {
	c.t.Helper()
	for range 5 {
		leader := c.leader()
		if leader.Program != program {
			c.stopNode(leader, stopGracefully)
			c.awaitProgress()
			c.startAs(leader, leader.Program)
			continue
		}
		c.runFor(mixedPhase)
		c.awaitProgress()
		c.load.whilePaused(func() {
			c.runFor(mixedPhase)
			c.awaitEqualStates()
		})
		if c.leader().Program == program {
			return
		}
	}
	c.t.Fatalf("no node that runs %s stayed the leader", program)
}

func (c *upgradeCluster) runFor(d time.Duration) {
	c.t.Helper()
	end := time.Now().Add(d)
	c.await(func() error {
		if time.Now().Before(end) {
			return errors.New("the phase has not ended")
		}
		return nil
	})
}

// awaitProgress waits until every worker of the load has begun and completed another round.
func (c *upgradeCluster) awaitProgress() {
	c.t.Helper()
	before := c.load.rounds()
	c.await(func() error {
		for worker, rounds := range c.load.rounds() {
			if rounds < before[worker]+2 {
				return fmt.Errorf("worker %s makes no progress", worker)
			}
		}
		return nil
	})
}

// awaitEqualStates waits until all nodes have applied the same entries, and compares their hashes.
func (c *upgradeCluster) awaitEqualStates() {
	c.t.Helper()
	all := make([]wire.Status, len(c.Nodes))
	c.await(func() (err error) {
		for i, n := range c.Nodes {
			if all[i], err = c.API.Status(c.t.Context(), n.Address); err != nil {
				return err
			}
			if all[i].AppliedIndex != all[0].AppliedIndex {
				return errors.New("the nodes have applied different entries")
			}
		}
		return nil
	})
	for _, s := range all {
		if strings.Trim(s.StateHash, "0") == "" || s.StateHash != all[0].StateHash {
			c.t.Fatalf("at index %d, %s has state hash %q and %s has %q", s.AppliedIndex, all[0].ID, all[0].StateHash, s.ID, s.StateHash)
		}
	}
}
