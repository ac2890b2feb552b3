package torture

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"leasehold/client/localcluster"
	"leasehold/httpapi/wire"
	"leasehold/internal/process"
	"leasehold/torture/work"
)

const (
	// mixedPhase is how long a mixed cluster runs under load, and then again without load. Nodes
	// that wrongly conclude that their states differ have this long to stop.
	mixedPhase = 3 * time.Second
	// upgradeTimeout bounds every wait. It is generous because the machine may be busy.
	upgradeTimeout = 45 * time.Second
)

// upgradeCluster is a cluster whose nodes run different programs. Only the goroutine of the test
// uses it.
type upgradeCluster struct {
	*cluster
	t       *testing.T
	release string // the commit with which the cluster has started
	load    *upgradeLoad
	stopped *node // the node that the test has stopped, or nil
}

func startUpgradeCluster(t *testing.T, release, program string) *upgradeCluster {
	cfg := DefaultConfig()
	cfg.Program, cfg.Out = program, t.ArtifactDir()
	prepared, err := prepare(&cfg)
	if err != nil {
		t.Fatal(err)
	}
	c := &upgradeCluster{cluster: prepared, t: t, release: release}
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

// running returns a node that runs the program.
func (c *upgradeCluster) running(program string) *node {
	return c.Nodes[slices.IndexFunc(c.Nodes, func(n *node) bool { return n.Program == program })]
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

// startAllAs starts all nodes, which must be stopped, with the program.
func (c *upgradeCluster) startAllAs(program string) {
	c.t.Helper()
	for _, n := range c.Nodes {
		n.Program = program
	}
	if err := c.open(c.t.Context()); err != nil {
		c.t.Fatal(err)
	}
}

// beginMove restarts a node with the program at a new address, and waits until it is a member there.
func (c *upgradeCluster) beginMove(n *node, program string) {
	c.t.Helper()
	c.stopNode(n, stopGracefully)
	address, err := process.FreeAddress()
	if err != nil {
		c.t.Fatal(err)
	}
	n.Program, n.Address, n.Args[slices.Index(n.Args, "--address")+1] = program, address, address
	founders := slices.Index(n.Args, "--cluster") // That list has the old address.
	n.Args, c.stopped = slices.Delete(n.Args, founders, founders+2), nil
	if err := c.startNode(c.t.Context(), n); err != nil {
		c.t.Fatal(err)
	}
	c.awaitMember(n, "nonvoter", "voter")
}

func (c *upgradeCluster) awaitVoter(n *node) {
	c.t.Helper()
	c.awaitMember(n, "voter")
	c.awaitProgress()
}

// awaitMember waits until a node is a member at its address, with one of the suffrages.
func (c *upgradeCluster) awaitMember(n *node, suffrages ...string) {
	c.t.Helper()
	isWanted := func(m wire.Member) bool { return m.Address == n.Address && slices.Contains(suffrages, m.Suffrage) }
	c.await(func() error {
		cluster, err := c.API.Cluster(c.t.Context())
		if err == nil && !slices.ContainsFunc(cluster.Members, isWanted) {
			err = fmt.Errorf("%s is not a %v at %s", n.ID, suffrages, n.Address)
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
// stall of the machine has given the leadership to the other version, it tries again.
func (c *upgradeCluster) runMixed(program string) {
	c.t.Helper()
	for range 5 {
		c.await(func() (err error) {
			if c.leader().Program != program {
				_, err = c.API.Transfer(c.t.Context(), c.running(program).ID)
			}
			return err
		})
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
// It returns the status of one node.
func (c *upgradeCluster) awaitEqualStates() wire.Status {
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
	return all[0]
}
