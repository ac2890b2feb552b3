package cluster_test

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/cluster"
	"leasehold/cluster/clustertest"
	"leasehold/faults"
)

// Disks that are slow, and serve under a leader, get another leader soon after that one
// has died. A vote is on disk before it counts, so an election takes many flushes.
func TestCluster_SlowDisks_ElectALeader(t *testing.T) {
	rounds := 5
	if testing.Short() {
		rounds = 1
	}
	for _, flush := range []time.Duration{50 * time.Millisecond, 300 * time.Millisecond, time.Second} {
		t.Run(flush.String(), func(t *testing.T) {
			for range rounds { // what is drawn at random differs
				synctest.Test(t, func(t *testing.T) {
					c := clustertest.New(t, 3, clustertest.Options{Lab: true})
					leader := c.Leader()
					for _, id := range c.Running() {
						begin(t, c, id, faults.Fault{Kind: faults.SlowFsync, DelayMillis: flush.Milliseconds()})
					}
					time.Sleep(20 * time.Second)
					c.Crash(leader.ID())
					killed := time.Now()
					c.Leader()
					if took, bound := time.Since(killed), cluster.DefaultConfig().FailoverBound()+20*flush; took > bound {
						t.Errorf("the failover took %v, more than %v", took, bound)
					}
				})
			}
		})
	}
}

// A heartbeat comes at most H/5 and a round trip after the one before, H being the
// heartbeat timeout. So nobody takes a living leader for dead if a round trip is no
// longer than 4/5 of H. If it is longer than H, leaders hardly last.
func TestCluster_SlowLinks_FalseElections(t *testing.T) {
	const oneWay = 60 * time.Millisecond
	elections := func(heartbeat time.Duration) (n uint64) {
		synctest.Test(t, func(t *testing.T) {
			c := clustertest.New(t, 3, clustertest.Options{Configure: func(cfg *cluster.Config) {
				cfg.HeartbeatTimeout, cfg.ElectionTimeout = heartbeat, 4*oneWay
			}})
			c.Leader()
			c.DelayAll(oneWay)
			time.Sleep(time.Second)
			before := c.Node("n1").Status().Term
			time.Sleep(time.Minute)
			n = c.Node("n1").Status().Term - before
			c.DelayAll(0)
			c.Leader()
		})
		return n
	}
	if n := elections(2 * oneWay * 5 / 4); n != 0 {
		t.Errorf("%d elections in a minute with the shortest safe heartbeat timeout", n)
	}
	if n := elections(2 * oneWay * 3 / 4); n < 10 {
		t.Errorf("%d elections in a minute with a heartbeat timeout below a round trip, want many", n)
	}
}

// A node has heard of a term and ends before it votes in it. Later it does vote: that is no sign
// of a slow disk, for which it would have to wait longer in its next election.
func TestCluster_VoteInKnownTerm_IsNotSlow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		patient := ""
		c := clustertest.New(t, 3, clustertest.Options{Configure: func(cfg *cluster.Config) {
			if cfg.ID == patient {
				cfg.HeartbeatTimeout, cfg.ElectionTimeout = 5*time.Second, 5*time.Second // the other one asks it
			}
		}})
		first := transfer(t, c, "n1")
		term := first.Status().Term
		time.Sleep(time.Second)
		c.Crash("n2")
		c.Disk("n2").Before = func(w clustertest.Write) error {
			if w == clustertest.WriteVote {
				return errNoPower
			}
			return nil
		}
		n2 := c.Start("n2")
		c.Until("n2 knows the leader", func() bool { return n2.Ready() == nil })
		c.Crash("n1")
		_ = failure(t, n2)
		c.Crash("n2")
		c.Crash("n3")
		c.Disk("n2").Before, patient = nil, "n2"
		c.Start("n1")
		n2 = c.Start("n2")
		if leader := c.Leader(); leader.ID() != "n1" || leader.Status().Term != term+1 {
			t.Fatalf("%s leads in term %d, want n1 in term %d", leader.ID(), leader.Status().Term, term+1)
		}
		if got := n2.Raft().ReloadableConfig().ElectionTimeout; got != 5*time.Second {
			t.Errorf("its next election may take %v", got)
		}
	})
}

// A leader asks a node for its vote that is down just then, and gets it when it no longer needs
// it. That is no sign of a slow disk either.
func TestCluster_VoteOfRestartedNode_IsNotSlow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		for range 5 {
			dead := c.Leader().ID()
			c.Crash(dead)
			leader := c.Leader()
			time.Sleep(3 * time.Second)
			c.Start(dead)
			time.Sleep(3 * time.Second)
			if got := leader.Raft().ReloadableConfig().ElectionTimeout; got != cluster.DefaultConfig().ElectionTimeout {
				t.Errorf("the next election of %s may take %v", leader.ID(), got)
			}
		}
	})
}

// One write of a candidate takes 7 s, and the only other voter is down meanwhile. When that voter
// returns, all disks are fast. Only the candidate has the latest entry.
func TestCluster_OneSlowVote_DoesNotDelayALaterElection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		n3 := transfer(t, c, "n3")
		time.Sleep(time.Second)
		c.Cut("n3", "n2")
		mustAcquire(t, n3, acquire("job", "h", "1", time.Hour))
		var paused atomic.Bool
		c.Disk("n1").SetBefore(func(w clustertest.Write) error {
			if w == clustertest.WriteVote && !paused.Swap(true) {
				time.Sleep(7 * time.Second)
			}
			return nil
		})
		c.Crash("n3")
		c.Until("n1 saves its vote", paused.Load)
		c.Crash("n2")
		time.Sleep(12500 * time.Millisecond) // The dials to n2 have timed out by then.
		c.Start("n2")
		started := time.Now()
		c.Leader()
		if took := time.Since(started); took > cluster.DefaultConfig().FailoverBound() {
			t.Errorf("the majority served after %v", took)
		}
	})
}
