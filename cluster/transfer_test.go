package cluster_test

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/cluster"
	"leasehold/cluster/clustertest"
	"leasehold/faults"
	"leasehold/lease"
)

// Transfer returns the new leader even if the election takes longer than the Raft library waits for
// it. A client that was told that the transfer had failed would retry, and leadership would move
// twice. If the election takes even longer, Transfer reports an unknown outcome.
func TestTransfer_SlowDisks(t *testing.T) {
	for write, isKnown := range map[time.Duration]bool{100 * time.Millisecond: true, 250 * time.Millisecond: true, 700 * time.Millisecond: false} {
		t.Run(write.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := clustertest.New(t, 3, clustertest.Options{Lab: true, Seed: 1})
				old := c.Leader()
				time.Sleep(time.Second) // Wait until all nodes have saved the cluster ID.
				for _, id := range c.Running() {
					injectFault(t, c, id, faults.Fault{Kind: faults.SlowFsync, DelayMillis: write.Milliseconds()})
				}
				start := time.Now()
				next, err := old.Transfer(ctx, "")
				if took := time.Since(start); took > 4*time.Second || isUnknown(err) == isKnown || isKnown && err != nil {
					t.Fatalf("after %v, Transfer returned %v, %v; want a result within 4s whose outcome is known: %v", took, next, err, isKnown)
				}
				if leader := c.Leader(others(c, old.ID())...).ID(); isKnown && leader != next.ID {
					t.Errorf("%s is the leader, but Transfer returned %s", leader, next.ID)
				}
			})
		})
	}
}

// slowWrites starts three nodes with n1 as the leader. Writes of the given kind on n3 take as many
// nanoseconds as the test stores in the returned variable.
func slowWrites(t *testing.T, kind clustertest.Write) (*clustertest.Cluster, *cluster.Node, *atomic.Int64) {
	c := clustertest.Prepare(t, 3, clustertest.Options{})
	delay := new(atomic.Int64)
	c.Disk("n3").SetBefore(func(w clustertest.Write) error {
		if w == kind {
			time.Sleep(time.Duration(delay.Load()))
		}
		return nil
	})
	for _, id := range []string{"n1", "n2", "n3"} {
		c.Start(id)
	}
	n1 := transfer(t, c, "n1")
	time.Sleep(time.Second)
	return c, n1, delay
}

// keepRenewing renews a grant at the given interval until total has passed. It returns the longest
// time between two successful renewals, and fails the test if the grant is lost.
func keepRenewing(t *testing.T, leader *cluster.Node, name string, g *lease.Grant, every, total time.Duration) (longest time.Duration) {
	t.Helper()
	for last, end := time.Now(), time.Now().Add(total); time.Now().Before(end); time.Sleep(every) {
		_, err := leader.Renew(ctx, lease.Renew{Name: name, Holder: g.Holder, Token: g.Token})
		if longest = max(longest, time.Since(last)); err == nil {
			last = time.Now()
		} else if !isUnavailable(err, cluster.Transferring) {
			t.Errorf("%v after the last successful renewal, a renewal returned %v", time.Since(last), err)
			break
		}
	}
	return longest
}

// n3 responds to probes and heartbeats, but its disk is busy. The leader must refuse a transfer to
// n3 without interrupting renewals.
func TestTransfer_OnlyToANodeThatConfirmsEntries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, n1, delay := slowWrites(t, clustertest.WriteLog)
		c.Delay("n2", "n1", time.Millisecond) // n3 responds first
		delay.Store(int64(8 * time.Second))
		g := mustAcquire(t, n1, acquire("job", "alice", "1", time.Second))
		delay.Store(0)
		var transfers sync.WaitGroup
		transfers.Go(func() {
			for range 2 {
				if _, err := n1.Transfer(ctx, "n3"); !asError(err, new(*cluster.Unsafe)) {
					t.Errorf("the transfer to n3 returned %v, want an Unsafe error", err)
				}
			}
		})
		if gap := keepRenewing(t, n1, "job", g, 100*time.Millisecond, 4*time.Second); gap > 150*time.Millisecond {
			t.Errorf("renewals were refused for %v, want at most 150ms between them", gap)
		}
		transfers.Wait()
		if next, err := n1.Transfer(ctx, ""); err != nil || next.ID != "n2" {
			t.Errorf("a transfer to any node returned %v, %v; want n2", next, err)
		}
	})
}

// The TimeoutNow request, which tells n3 to start an election, is lost. The leader refuses renewals
// during the transfer, so it must not expire leases during that time.
func TestTransfer_Failed_KeepsLeasesAndResumesWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const timeoutNow = 3 // the first byte of that request in the library's protocol
		var faulty atomic.Bool
		c := clustertest.New(t, 3, dropsWrites(func(p []byte) bool { return faulty.Load() && p[0] == timeoutNow }))
		n1 := transfer(t, c, "n1")
		time.Sleep(time.Second)
		faulty.Store(true)
		g := mustAcquire(t, n1, acquire("job", "alice", "1", 400*time.Millisecond))
		var transfers sync.WaitGroup
		transfers.Go(func() {
			if _, err := n1.Transfer(ctx, "n3"); !isUnknown(err) {
				t.Errorf("the transfer returned %v, want an unknown outcome", err)
			}
		})
		gap := keepRenewing(t, n1, "job", g, 300*time.Millisecond, 8*time.Second)
		if gap <= g.TTL || gap > cluster.DefaultConfig().FailoverBound() {
			t.Errorf("renewals were refused for %v, want longer than the TTL and no longer than a failover", gap)
		}
		transfers.Wait()
		c.Until("the lease expires once it is no longer renewed", func() bool { return token(n1, "job") == 0 })
	})
}

// n3 takes longer to save its term than the leader waits for it. The leader must not try a second
// successor, which would depose n3.
func TestTransfer_SlowCandidate_GetsNoRival(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, n1, delay := slowWrites(t, clustertest.WriteTerm)
		c.Delay("n2", "n1", 150*time.Millisecond) // n3 confirms first
		delay.Store(int64(1200 * time.Millisecond))
		term := n1.Status().Term
		n1.Propose(lease.Release{Name: "absent", Holder: "h", Token: 1})
		time.Sleep(time.Millisecond)
		if next, err := n1.Transfer(ctx, ""); err == nil && next.ID != "n3" {
			t.Errorf("the transfer went to %s, want n3", next.ID)
		}
		if s := c.Leader().Status(); s.ID != "n3" || s.Term != term+1 {
			t.Errorf("%s leads in term %d, want n3 in term %d", s.ID, s.Term, term+1)
		}
	})
}

func TestTransfer_UnderLoad_LeavesNoWriteInDoubt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		n1 := transfer(t, c, "n1")
		time.Sleep(time.Second)
		c.DelayAll(5 * time.Millisecond)
		var clients sync.WaitGroup
		for i := range 200 {
			clients.Go(func() {
				time.Sleep(time.Duration(i) * time.Millisecond)
				_, err := n1.Acquire(ctx, acquire(fmt.Sprint("job/", i), "h", "1", time.Hour))
				if err != nil && !isUnavailable(err) && !isNotLeader(err) {
					t.Errorf("request %d returned %v, want a grant, Unavailable or NotLeader", i, err)
				}
			})
		}
		time.Sleep(50 * time.Millisecond)
		if next, err := n1.Transfer(ctx, "n3"); err != nil || next.ID != "n3" {
			t.Errorf("the transfer returned %v, %v; want n3", next, err)
		}
		clients.Wait()
	})
}

// Without our workaround, the Raft library blocks permanently in a second transfer to a node that
// lacks entries, and refuses all entries when the same leader is elected again.
func TestTransfer_ToALaggingNode_DoesNotBlockLaterTerms(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		n1 := transfer(t, c, "n1")
		c.Crash("n3")
		mustAcquire(t, n1, acquire("job", "alice", "1", time.Hour))
		time.Sleep(time.Second)
		for range 2 {
			if err := n1.TransferUnchecked("n3"); err == nil {
				t.Fatal("leadership was transferred to a crashed node")
			}
			time.Sleep(time.Second)
		}
		mustAcquire(t, n1, acquire("same-term", "alice", "1", time.Hour))
		c.Isolate("n1")
		c.Start("n3")
		c.Leader("n2", "n3")
		c.Heal()
		time.Sleep(5 * time.Second)
		mustAcquire(t, transfer(t, c, "n1"), acquire("later-term", "alice", "1", time.Hour))
	})
}

// The leader's own pending writes take longer than a successor is given to confirm the log. That
// time must not count against the successor.
func TestTransfer_FromSlowLeader_Succeeds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		n1 := transfer(t, c, "n1")
		time.Sleep(time.Second)
		slowDisks(c, 700*time.Millisecond, "n1")
		defer slowDisks(c, 0, "n1")
		for range 2 {
			n1.Propose(lease.Release{Name: "absent", Holder: "h", Token: 1})
			synctest.Wait() // Each command gets its own write.
		}
		if _, err := n1.Transfer(ctx, "n2"); err != nil && !isUnknown(err) {
			t.Fatalf("the transfer returned %v, want success or an unknown outcome", err)
		}
		c.Leader("n2")
	})
}

// n3 is so far away that it would never have the last entry if the leader kept accepting writes.
func TestTransfer_UnderSustainedLoad_ReachesDistantSuccessor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		n1 := transfer(t, c, "n1")
		time.Sleep(time.Second)
		c.Delay("n1", "n3", 50*time.Millisecond)
		var clients sync.WaitGroup
		defer clients.Wait()
		for i := range 200 {
			clients.Go(func() {
				time.Sleep(time.Duration(i) * 10 * time.Millisecond)
				if _, err := n1.Acquire(ctx, acquire(fmt.Sprint("job/", i), "h", "1", time.Hour)); isUnknown(err) {
					t.Errorf("request %d has an unknown outcome: %v", i, err)
				}
			})
		}
		time.Sleep(100 * time.Millisecond)
		if next, err := n1.Transfer(ctx, "n3"); err != nil || next.ID != "n3" {
			t.Errorf("the transfer returned %v, %v; want n3", next, err)
		}
	})
}

// The second transfer must not overtake the first, although its successor responds sooner.
func TestTransfer_DuringAnotherTransfer_IsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		n1 := transfer(t, c, "n1")
		time.Sleep(time.Second)
		c.Delay("n3", "n1", 100*time.Millisecond)
		n1.Propose(lease.Release{Name: "absent", Holder: "h", Token: 1}) // n3 confirms this entry late.
		synctest.Wait()
		var first sync.WaitGroup
		defer first.Wait()
		first.Go(func() {
			if next, err := n1.Transfer(ctx, "n3"); err != nil || next.ID != "n3" {
				t.Errorf("the first transfer returned %v, %v; want n3", next, err)
			}
		})
		synctest.Wait()
		if next, err := n1.Transfer(ctx, "n2"); !isUnavailable(err, cluster.Transferring) {
			t.Errorf("the second transfer returned %v, %v; want a refusal", next, err)
		}
	})
}

// One follower cannot connect to the other because of an outdated DNS record, so the stopping leader
// must not choose it. That follower would win with the leader's vote, but could commit nothing after
// the leader has stopped, and its newer log would prevent the election of the other follower.
func TestStepDown_PrefersASuccessorThatReachesAMajority(t *testing.T) {
	for _, ids := range [][2]string{{"n2", "n3"}, {"n3", "n2"}} {
		synctest.Test(t, func(t *testing.T) {
			stale, current := ids[0], ids[1]
			var dns staleDNS
			c := clustertest.New(t, 3, clustertest.Options{Configure: func(cfg *cluster.Config) {
				if cfg.ID == stale {
					dns.configure(cfg)
				}
			}})
			transfer(t, c, "n1")
			dns.records.Store(clustertest.AddressOf(current), "gone:8000")
			c.Crash(current)
			c.Start(current)
			time.Sleep(3 * time.Second)
			c.Stop("n1")
			mustAcquire(t, c.Leader(current), acquire("a", "h", "1", time.Hour))
		})
	}
}

// n2 and n3 both reach the nonvoter, but that does not give either of them a majority.
func TestStepDown_WithoutASuccessorThatReachesAMajority_TransfersToNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		n1 := transfer(t, c, "n1")
		addNonvoter(c)
		term := n1.Status().Term
		c.Cut("n2", "n3")
		c.Cut("n3", "n2")
		time.Sleep(3 * time.Second)
		if err := n1.StepDown(ctx); err == nil || n1.Status().Term != term {
			t.Errorf("StepDown returns %v in term %d, want an error in term %d", err, n1.Status().Term, term)
		}
	})
}
