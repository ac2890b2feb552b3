package cluster_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/cluster"
	"leasehold/cluster/clustertest"
	"leasehold/lease"
)

// untilVotes returns how long it takes until a member is a voter.
func untilVotes(c *clustertest.Cluster, leader *cluster.Node, id string) time.Duration {
	begun := time.Now()
	c.Until(id+" votes", func() bool { return strings.Contains(suffrages(leader), id+" voter") })
	return time.Since(begun)
}

// Four voters need a larger majority than three, so nonvoters must keep up with the log for 3 s
// before they are promoted. A partition restarts that period.
func TestPromote_AfterAbsence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		leader := c.Leader()
		c.Add("n4")
		c.Start("n4")
		time.Sleep(10 * time.Second)
		c.Isolate("n4")
		c.Add("n5")
		time.Sleep(time.Second)
		c.Start("n5")
		time.Sleep(10 * time.Second)
		mustAcquire(t, leader, acquire("a", "h", "1", time.Hour))
		c.Heal()
		if took := untilVotes(c, leader, "n4"); took < 3*time.Second {
			t.Errorf("n4 is a voter %v after its return, before it has kept up for 3 s", took)
		}
	})
}

// A nonvoter that restarts with an empty disk must not be promoted in place of the earlier nonvoter
// with the same ID and address.
func TestPromote_WipedNonvoter_IsNotMistakenForItsPredecessor(t *testing.T) {
	step := 50 * time.Millisecond
	if testing.Short() {
		step = 250 * time.Millisecond
	}
	for moment := time.Duration(0); moment < 500*time.Millisecond; moment += step {
		synctest.Test(t, func(t *testing.T) {
			c := clustertest.New(t, 3, clustertest.Options{})
			leader := c.Leader()
			c.Add("n4")
			c.Start("n4")
			time.Sleep(10*time.Second + moment)
			c.Crash("n4")
			c.Wipe("n4")
			n4 := c.Start("n4")
			mustRemove(t, leader, others(c, leader.ID())[0])
			untilVotes(c, leader, "n4")
			c.Until("the new n4 is ready", func() bool { return n4.Ready() == nil })
		})
	}
}

// writeOften proposes 50 commands per second until stop is called.
func writeOften(leader *cluster.Node) (stop func()) {
	var stopped atomic.Bool
	var writes sync.WaitGroup
	writes.Go(func() {
		for ; !stopped.Load(); time.Sleep(20 * time.Millisecond) {
			leader.Propose(lease.Release{Name: "absent", Holder: "h", Token: 1})
		}
	})
	return func() { stopped.Store(true); writes.Wait() }
}

// In a busy cluster, a node with a slow disk always lacks the latest entries. It must still be
// promoted.
func TestPromote_SlowNode_BecomesTheThirdVoter(t *testing.T) {
	for _, flush := range []time.Duration{170 * time.Millisecond, 600 * time.Millisecond} {
		synctest.Test(t, func(t *testing.T) {
			c := clustertest.New(t, 3, clustertest.Options{})
			n1 := transfer(t, c, "n1")
			defer writeOften(n1)()
			c.Crash("n3")
			mustRemove(t, n1, "n3")
			c.Add("n4")
			slowDisks(c, flush, "n4")
			defer slowDisks(c, 0, "n4")
			c.Start("n4")
			time.Sleep(10 * flush)
			untilVotes(c, n1, "n4")
		})
	}
}

func TestPromote_SlowNodes_JoinASingleVoter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 1, clustertest.Options{})
		defer writeOften(c.Leader())()
		for _, id := range []string{"n2", "n3"} {
			c.Add(id)
			slowDisks(c, 170*time.Millisecond, id)
			c.Start(id)
		}
		untilVotes(c, c.Node("n1"), "n2")
		untilVotes(c, c.Node("n1"), "n3")
	})
}

// Nodes with very slow disks are not promoted. If a quorum depended on them, requests would time
// out.
func TestPromote_VerySlowNodes_StaySpares(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		n1 := transfer(t, c, "n1")
		defer writeOften(n1)()
		for _, id := range []string{"n4", "n5"} {
			c.Add(id)
			slowDisks(c, 1200*time.Millisecond, id)
			defer slowDisks(c, 0, id)
			c.Start(id)
		}
		time.Sleep(30 * time.Second)
		c.Crash("n3")
		mustRemove(t, n1, "n3")
		time.Sleep(10 * time.Second)
		if got := suffrages(n1); got != "n1 voter, n2 voter, n4 nonvoter, n5 nonvoter" {
			t.Errorf("the members are %s, want no slow voter", got)
		}
	})
}

// An operator may stop the next node as soon as a new node is ready, so a node that is due for
// promotion is ready only when it is a voter.
func TestReady_NewNode_WaitsForItsVote(t *testing.T) {
	for _, size := range []int{1, 3} {
		synctest.Test(t, func(t *testing.T) {
			c := clustertest.New(t, size, clustertest.Options{})
			n1 := transfer(t, c, "n1")
			if size == 3 {
				c.Crash("n3")
				mustRemove(t, n1, "n3")
			} else {
				c.Add("n2")
				n2 := c.Start("n2")
				c.Until("the only nonvoter is ready", func() bool { return n2.Ready() == nil })
			}
			c.Add("n4")
			c.Delay("n1", "n4", 100*time.Millisecond)
			n4 := c.Start("n4")
			c.Until("n4 is ready", func() bool { return n4.Ready() == nil })
			if got := suffrages(n1); got != "n1 voter, n2 voter, n4 voter" {
				t.Errorf("n4 is ready while the members are %s, want three voters", got)
			}
		})
	}
}

// The first probe response after a partition shows how far a node is behind, so the leader refuses
// to transfer its leadership to that node.
func TestTransfer_AfterAbsence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		leader := c.Leader()
		away := others(c, leader.ID())[0]
		c.Disk(away).Before = func(w clustertest.Write) error {
			if w == clustertest.WriteLog {
				time.Sleep(300 * time.Millisecond)
			}
			return nil
		}
		c.Isolate(away)
		time.Sleep(5 * time.Second)
		errs, _ := runConcurrently(3000, func(i int) error {
			_, err := leader.Acquire(ctx, acquire(fmt.Sprint(i), "h", "1", time.Hour))
			return err
		})
		if err := errors.Join(errs...); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second) // Probes from before the writes time out.
		c.Heal()
		c.Until("the leader reaches the follower again", func() bool {
			return slices.ContainsFunc(leader.Members().Members, func(m cluster.MemberStatus) bool { return m.ID == away && m.Reachable })
		})
		if _, err := leader.Transfer(ctx, away); !asError(err, new(*cluster.Unsafe)) || !strings.Contains(err.Error(), "entries behind") {
			t.Errorf("Transfer returned %v, want an Unsafe error that says how far the node is behind", err)
		}
	})
}

// The leader crashes just after it has promoted n2, and n3 has not received that change. n2 and n3
// are still a majority, and must elect a leader.
func TestPromote_UnknownToTheOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		transfer(t, c, "n1")
		c.Crash("n2")
		c.Wipe("n2")
		c.Start("n2")
		mustRemove(t, c.Node("n1"), "n2")
		const before = "n1 voter, n2 nonvoter, n3 voter"
		untilMembers(c, before)
		c.Delay("n1", "n3", 300*time.Millisecond)
		untilVotes(c, c.Node("n2"), "n2")
		c.Isolate("n3")
		c.Crash("n1")
		c.Heal()
		if knows := suffrages(c.Node("n3")); knows != before {
			t.Fatalf("n3 lists the members %s, want the members from before the promotion", knows)
		}
		c.Leader()
	})
}
