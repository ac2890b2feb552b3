package cluster_test

import (
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"leasehold/cluster"
	"leasehold/cluster/clustertest"
)

// growAndMove lets the original directory of n1 help to add two voters without n3, and then lets the
// copy move. The copy receives no entry, and ends up alone with n3: two of the three voters that
// these two know. It returns the copy.
func (c *copyable) growAndMove(copied string) *cluster.Node {
	c.Net.Isolate(movedAddress)
	moving, err := c.open(copied, movedAddress)
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(func() { moving.Close() })
	c.Start("n1")
	c.Leader("n1", "n2")
	for _, id := range []string{"n4", "n5"} {
		c.Add(id)
		c.Start(id)
	}
	c.Until("there are five voters", func() bool {
		n5 := c.Node("n5")
		return n5.Status().Role == cluster.Follower && votersAt(n5) == 5
	})
	transfer(c.t, c.Cluster, "n2")
	c.Crash("n1")

	majority := []string{"n2:8000", "n4:8000", "n5:8000"}
	c.Heal()
	c.Net.Partition(majority, []string{"n3:8000"})
	c.Net.Delay("n2:8000", movedAddress, 20*time.Millisecond)
	c.Until("the copy runs", func() bool { return moving.Status().Role != cluster.Starting })
	c.Net.Partition(majority, []string{movedAddress})
	return moving
}

func votersAt(n *cluster.Node) (voters int) {
	for _, s := range n.Raft().GetConfiguration().Configuration().Servers {
		if s.Suffrage == raft.Voter {
			voters++
		}
	}
	return voters
}

// expectOneHolder checks that only the majority around n2 grants a lease.
func (c *copyable) expectOneHolder(minority ...*cluster.Node) {
	c.t.Helper()
	mustAcquire(c.t, c.Leader("n2"), acquire("a", "first", "1", time.Hour))
	time.Sleep(10 * time.Second)
	for _, n := range minority {
		if _, err := n.Acquire(ctx, acquire("a", "second", "2", time.Hour)); err == nil {
			c.t.Errorf("%s has granted the lease to a second holder", n.ID())
		}
	}
}

// The original has helped to change the voters, so the copy must not be elected by the earlier ones.
func TestMove_Copy_IsNotElectedByEarlierVoters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCopyable(t, 3)
		transfer(t, c.Cluster, "n2")
		time.Sleep(time.Second)
		c.Stop("n1")
		c.Crash("n3")
		moving := c.growAndMove(c.copy())
		c.expectOneHolder(moving, c.Start("n3"))
	})
}

// Nor must the copy elect one of the earlier voters, which knows the new address from an attempt to
// move that was never committed.
func TestMove_Copy_DoesNotElectAnEarlierVoter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCopyable(t, 3)
		n3 := transfer(t, c.Cluster, "n3")
		time.Sleep(time.Second)
		c.Stop("n1")
		copied := c.copy()
		cut := sync.OnceFunc(func() { c.Cut("n3", "n2") })
		c.Disk("n3").SetBefore(func(w clustertest.Write) error {
			if w == clustertest.WriteLog {
				cut()
			}
			return nil
		})
		attempt, err := c.open(copied, movedAddress)
		if err != nil {
			t.Fatal(err)
		}
		c.Until("n3 has the move", func() bool { return addressOf(n3, "n1") == movedAddress })
		attempt.Close()
		c.Crash("n2")
		c.Crash("n3")
		c.Start("n2")
		moving := c.growAndMove(copied)
		c.expectOneHolder(moving, c.Start("n3"))
	})
}

// The original has been the only voter for a while. A copy that catches up only that far would need
// no other vote to be elected.
func TestMove_Copy_DoesNotElectItself(t *testing.T) {
	for _, by := range []string{"entries", "snapshot"} {
		t.Run(by, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCopyable(t, 3)
				c.Stop("n1")
				c.Net.Isolate(movedAddress)
				moving, err := c.open(c.copy(), movedAddress)
				if err != nil {
					t.Fatal(err)
				}
				defer moving.Close()
				c.Start("n1")
				c.replaceOthers(by == "snapshot")
				if _, err := c.Node("n1").Transfer(ctx, "n2"); err != nil {
					t.Fatal(err)
				}
				c.Leader("n2")
				c.Crash("n1")

				c.Heal()
				c.Net.Delay("n2:8000", movedAddress, 20*time.Millisecond)
				c.Until("the copy runs", func() bool { return moving.Status().Role != cluster.Starting })
				for end := time.Now().Add(5 * time.Second); votersAt(moving) != 1 && time.Now().Before(end); {
					time.Sleep(time.Millisecond)
				}
				c.Net.Isolate(movedAddress)
				c.expectOneHolder(moving)
			})
		})
	}
}

// replaceOthers removes n2 and n3, lets n1 append more entries than one request carries, and lets
// n2 and n3 join on empty directories.
func (c *copyable) replaceOthers(compact bool) {
	n1 := transfer(c.t, c.Cluster, "n1")
	for _, id := range []string{"n2", "n3"} {
		if _, err := n1.Remove(ctx, id); err != nil {
			c.t.Fatal(err)
		}
		c.Crash(id)
		c.Wipe(id)
	}
	var barriers []raft.Future
	for range 600 {
		barriers = append(barriers, n1.Raft().Barrier(0))
	}
	for _, b := range barriers {
		if err := b.Error(); err != nil {
			c.t.Fatal(err)
		}
	}
	if compact {
		mustAcquire(c.t, n1, acquire("other", "first", "0", time.Hour))
		settings := n1.Raft().ReloadableConfig()
		settings.TrailingLogs = 0
		if err := errors.Join(n1.Raft().ReloadConfig(settings), n1.Raft().Snapshot().Error()); err != nil {
			c.t.Fatal(err)
		}
	}
	n2, n3 := c.Start("n2"), c.Start("n3")
	c.Until("there are three voters", func() bool {
		return n2.Ready() == nil && n3.Ready() == nil && votersAt(n2) == 3 && votersAt(n3) == 3
	})
}
