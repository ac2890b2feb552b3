package cluster_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"leasehold/cluster"
	"leasehold/cluster/clustertest"
	"leasehold/fsm"
	"leasehold/lease"
)

// corrupt grants a lease on one node only, without an entry in the log.
func corrupt(n *cluster.Node) {
	synctest.Wait() // Wait until Raft is not applying an entry.
	last := n.Applied()
	n.Machine().Apply(&raft.Log{
		Index: last.Index, Term: last.Term, AppendedAt: time.UnixMilli(last.At),
		Data: fsm.EncodeCommand(acquire("phantom", "nobody", "1", time.Hour)),
	})
}

// flood proposes 10,000 entries per second for the duration d, or until stop returns true.
func flood(leader *cluster.Node, d time.Duration, stop func() bool) {
	for end := time.Now().Add(d); time.Now().Before(end) && !stop(); time.Sleep(10 * time.Millisecond) {
		for range 100 {
			leader.Propose(lease.Release{Name: "absent", Holder: "h", Token: 1})
		}
	}
}

func TestDivergence_StopsTheNode(t *testing.T) {
	for _, role := range []cluster.Role{cluster.Leader, cluster.Follower} {
		for _, loaded := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, under load %v", role, loaded), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { testDivergence(t, role, loaded) })
			})
		}
	}
}

func testDivergence(t *testing.T, role cluster.Role, loaded bool) {
	c := clustertest.New(t, 3, clustertest.Options{})
	leader, victim := c.Leader(), c.Follower()
	if role == cluster.Leader {
		victim = leader
	}
	c.DelayAll(7 * time.Millisecond)
	g := mustAcquire(t, leader, acquire("job", "alice", "1", time.Hour))
	time.Sleep(time.Second)
	refuses := func() bool { _, _, err := victim.Lease(ctx, "job", cluster.Stale); return err != nil }
	if loaded {
		flood(leader, 300*time.Millisecond, refuses)
	}
	corrupt(victim)
	begun := time.Now()
	if loaded {
		flood(leader, 5*time.Second, refuses)
	}
	c.Until("the node refuses reads", refuses)
	if _, err := victim.Acquire(ctx, acquire("other", "bob", "1", time.Hour)); !isUnavailable(err) && !isNotLeader(err) {
		t.Errorf("an acquire at the diverged node returned %v, want Unavailable or NotLeader", err)
	}
	if victim.Ready() == nil {
		t.Error("the diverged node is ready")
	}
	if err := awaitFailure(t, victim); !asError(err, new(*cluster.DivergedError)) || time.Since(begun) > 5*time.Second {
		t.Fatalf("after %v the node stopped with %v, want a DivergedError within 5s", time.Since(begun), err)
	}

	// The others take over even if the process of the diverged node does not exit.
	rest := others(c, victim.ID())
	mustRenew(t, c.Leader(rest...), "job", g)
	c.Close(victim.ID())
	time.Sleep(10 * time.Second)
	for _, id := range rest {
		if n := c.Node(id); n.Err() != nil || n.Gauges().DivergedPeers != 1 {
			t.Errorf("%s counts %d diverged peers, want 1; its error is %v", id, n.Gauges().DivergedPeers, n.Err())
		}
	}
	if _, err := c.TryStart(victim.ID()); !asError(err, new(*cluster.DivergedError)) {
		t.Errorf("a restart returned %v, want a DivergedError", err)
	}
}

// With one of three voters down, nobody can tell which of the other two is wrong.
func TestDivergence_WithoutAMajority_IsOnlyReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		leader := transfer(t, c, "n1")
		time.Sleep(time.Second)
		c.Crash("n3")
		mustAcquire(t, leader, acquire("job", "alice", "1", time.Hour))
		time.Sleep(time.Second)
		corrupt(c.Node("n2"))
		time.Sleep(time.Minute)
		for _, id := range c.Running() {
			if n := c.Node(id); n.Err() != nil || n.Gauges().DivergedPeers != 1 {
				t.Errorf("%s counts %d diverged peers, want 1; its error is %v", id, n.Gauges().DivergedPeers, n.Err())
			}
		}
		c.Start("n3")
		if err := awaitFailure(t, c.Node("n2")); !asError(err, new(*cluster.DivergedError)) {
			t.Errorf("n2 stopped with %v, want a DivergedError", err)
		}
		c.Close("n2")
		if _, err := leader.Remove(ctx, "n2"); err != nil {
			t.Fatal(err)
		}
		c.Until("the removed node is no longer counted", func() bool { return leader.Gauges().DivergedPeers == 0 })
	})
}

// One voter and a nonvoter are not a majority against another voter.
func TestDivergence_CountsOnlyVoters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		leader := transfer(t, c, "n1")
		addNonvoter(c)
		c.Crash("n3")
		mustAcquire(t, leader, acquire("job", "alice", "1", time.Hour))
		time.Sleep(time.Second)
		n2 := c.Node("n2")
		corrupt(n2)
		c.Until("n2 differs from n1 and n4", func() bool { return n2.Gauges().DivergedPeers == 2 })
		time.Sleep(5 * time.Second)
		if err := n2.Err(); err != nil {
			t.Errorf("n2 has stopped with %v, want it to keep running", err)
		}
		c.Close("n2")
	})
}

// n3 diverges and stops, and then n2 diverges. The two must not count as a majority against n1,
// whose state is correct.
func TestDivergence_OneAfterTheOther_SparesTheCorrectNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		leader := transfer(t, c, "n1")
		time.Sleep(time.Second)
		corrupt(c.Node("n3"))
		awaitFailure(t, c.Node("n3"))
		c.Close("n3")
		time.Sleep(time.Second)
		corrupt(c.Node("n2"))
		time.Sleep(10 * time.Second)
		if leader.Err() != nil || leader.Gauges().DivergedPeers != 2 {
			t.Errorf("n1 counts %d diverged peers, want 2; its error is %v", leader.Gauges().DivergedPeers, leader.Err())
		}
		c.Close("n2")
	})
}
