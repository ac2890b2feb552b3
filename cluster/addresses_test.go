package cluster_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/cluster"
	"leasehold/cluster/clustertest"
	"leasehold/lease"
)

// A deposed leader with an uncommitted grant returns at another address, and an empty node gets its
// old address. The new leader must not mistake the responses of the empty node for responses of the
// deposed leader.
func TestCluster_AddressOfMovedLeaderReused_AppliesNothingUncommitted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		old, addresses := clustertest.AddressOf("n1"), map[string]string{}
		var c *clustertest.Cluster
		c = clustertest.New(t, 3, clustertest.Options{Configure: func(cfg *cluster.Config) {
			if at := addresses[cfg.ID]; at != "" {
				cfg.Address, cfg.Founders, cfg.Network = at, nil, c.Net.Host(at)
			}
		}})
		n1 := transfer(t, c, "n1")
		for i := range 1100 { // more than one AppendEntries carries
			mustAcquire(t, n1, acquire(fmt.Sprint("other/", i), "h", "1", time.Hour))
		}
		c.Isolate("n1")
		time.Sleep(150 * time.Millisecond) // so that the next entry is not delivered when the cut heals
		alice := acquire("job", "alice", "a1", time.Hour)
		if _, err := n1.Acquire(ctx, alice); err == nil {
			t.Fatal("the isolated leader granted the lease without a majority")
		}
		c.Crash("n1")
		c.Heal()
		leader := c.Leader("n2", "n3")
		bob := mustAcquire(t, leader, acquire("job", "bob", "b1", time.Hour))

		addresses["n1"], addresses["n4"] = "moved:8000", old
		n1 = c.Start("n1")
		c.Until("n1 has moved", func() bool { return n1.Status().Role != cluster.Starting })
		c.Add("n4")
		c.Start("n4")
		time.Sleep(10 * time.Second)
		if got, want := n1.Status(), leader.Status(); got.AppliedIndex != want.AppliedIndex || got.StateHash != want.StateHash {
			t.Errorf("n1 has the state %016x at %d, the leader %016x at %d", got.StateHash, got.AppliedIndex, want.StateHash, want.AppliedIndex)
		}

		if _, err := leader.Transfer(ctx, "n1"); err != nil {
			t.Fatal(err)
		}
		c.Leader("n1")
		if out, err := n1.Acquire(ctx, alice); err == nil {
			t.Errorf("bob was granted the lease for an hour with token %d, and now alice with token %d", bob.Token, out.Result.Lease.Grant.Token)
		}
		if _, err := n1.Renew(ctx, lease.Renew{Name: "job", Holder: "bob", Token: bob.Token}); err != nil {
			t.Errorf("bob's renewal failed: %v", err)
		}
	})
}
