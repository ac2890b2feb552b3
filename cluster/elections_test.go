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

// A cluster with slow disks still replaces a crashed leader in bounded time. Terms and votes must be
// on disk before they count, so an election takes many fsyncs.
func TestCluster_SlowDisks_ElectALeader(t *testing.T) {
	rounds := 5
	if testing.Short() {
		rounds = 1
	}
	for _, flush := range []time.Duration{50 * time.Millisecond, 300 * time.Millisecond, time.Second} {
		t.Run(flush.String(), func(t *testing.T) {
			for range rounds { // Each round has different random timeouts.
				synctest.Test(t, func(t *testing.T) {
					c := clustertest.New(t, 3, clustertest.Options{Lab: true})
					leader := c.Leader()
					for _, id := range c.Running() {
						injectFault(t, c, id, faults.Fault{Kind: faults.SlowFsync, DelayMillis: flush.Milliseconds()})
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

// Let H be the heartbeat timeout. A heartbeat arrives at most H/5 plus one round trip after the
// previous heartbeat. So no follower starts an election against a healthy leader if a round trip
// takes at most 4/5 of H. If a round trip takes longer than H, elections are frequent.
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
		t.Errorf("%d elections in a minute with the shortest safe heartbeat timeout, want none", n)
	}
	if n := elections(2 * oneWay * 3 / 4); n < 10 {
		t.Errorf("%d elections in a minute with a heartbeat timeout below a round trip, want many", n)
	}
}

// A node raises its election timeout if saving a vote was slow. Here n2 saves a new term, crashes
// before it saves its vote, and votes in that term after a restart. The long time between the two
// writes must not be mistaken for a slow disk.
func TestCluster_VoteInKnownTerm_IsNotSlow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slowToCampaign := ""
		c := clustertest.New(t, 3, clustertest.Options{Configure: func(cfg *cluster.Config) {
			if cfg.ID == slowToCampaign {
				cfg.HeartbeatTimeout, cfg.ElectionTimeout = 5*time.Second, 5*time.Second // so that n1 becomes the candidate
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
		_ = awaitFailure(t, n2)
		c.Crash("n2")
		c.Crash("n3")
		c.Disk("n2").Before, slowToCampaign = nil, "n2"
		c.Start("n1")
		n2 = c.Start("n2")
		if leader := c.Leader(); leader.ID() != "n1" || leader.Status().Term != term+1 {
			t.Fatalf("%s leads in term %d, want n1 in term %d", leader.ID(), leader.Status().Term, term+1)
		}
		if got := n2.Raft().ReloadableConfig().ElectionTimeout; got != 5*time.Second {
			t.Errorf("n2 has an election timeout of %v, want the configured 5s", got)
		}
	})
}

// A candidate requests the vote of a node that is down, and receives it only after that node has
// restarted. The late vote must not be mistaken for a slow disk, which would raise the election
// timeout.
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
				t.Errorf("%s has an election timeout of %v, want the default", leader.ID(), got)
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
			t.Errorf("the majority served after %v, want at most the failover bound", took)
		}
	})
}
