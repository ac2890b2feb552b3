package cluster_test

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/cluster"
	"leasehold/cluster/clustertest"
)

// While a removal waits for a voter that is down, a voter that has responded crashes.
func TestRemove_VoterCrashesMeanwhile_IsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 5, clustertest.Options{})
		n1 := transfer(t, c, "n1")
		c.Crash("n5")
		time.AfterFunc(250*time.Millisecond, func() { c.Crash("n4") })
		if _, err := n1.Remove(ctx, "n2"); !asError(err, new(*cluster.Unsafe)) {
			t.Errorf("the removal returned %v, want an Unsafe error", err)
		}
		mustAcquire(t, n1, acquire("a", "h", "1", time.Hour))
	})
}

// A voter that responds to probes, but cannot store entries, does not count for a removal.
func TestRemove_RemainingVoterIsBehind_IsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		n1 := transfer(t, c, "n1")
		time.Sleep(time.Second)
		c.Disk("n3").SetBefore(func(clustertest.Write) error {
			time.Sleep(4 * time.Second)
			return nil
		})
		mustAcquire(t, n1, acquire("a", "h", "1", time.Hour))
		if _, err := n1.Remove(ctx, "n2"); !asError(err, new(*cluster.Unsafe)) || !strings.Contains(err.Error(), "behind: n3") {
			t.Errorf("the removal returned %v, want an Unsafe error that reports n3 as behind", err)
		}
	})
}

// A nonvoter that confirms the log does not make up for a voter that is down.
func TestRemove_MajorityOnlyWithANonvoter_IsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		n1 := transfer(t, c, "n1")
		addNonvoter(c)
		c.Crash("n3")
		if _, err := n1.Remove(ctx, "n2"); !asError(err, new(*cluster.Unsafe)) || !strings.Contains(err.Error(), "1 of 2 voters") {
			t.Errorf("the removal returned %v, want an Unsafe error that counts 1 of 2 voters", err)
		}
	})
}

// A removal waits for an uncommitted change that no request is waiting for anymore. Otherwise it
// would report that n4 is not a member, although the leader already lists n4.
func TestRemove_MemberOfUncommittedChange_IsRemoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		n1 := transfer(t, c, "n1")
		time.Sleep(time.Second)
		c.DelayAll(20 * time.Millisecond)
		n1.Raft().AddNonvoter("n4~1", "n4:8000", 0, 0)
		synctest.Wait()
		if got := suffrages(n1); !strings.Contains(got, "n4") || n1.Raft().CommitIndex() == n1.Raft().LastIndex() {
			t.Fatalf("the addition of n4 is not in progress; the members are %s", got)
		}
		mustRemove(t, n1, "n4")
		untilMembers(c, "n1 voter, n2 voter, n3 voter")
	})
}

// The leader withdraws while the followers confirm a removal. That removal is committed, so its error must
// not say that nothing has happened.
func TestRemove_LeaderWithdrawsBeforeTheCommit_ReportsTheRemoval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		n1 := transfer(t, c, "n1")
		time.Sleep(time.Second)
		c.Disk("n2").SetBefore(func(clustertest.Write) error {
			if len(n1.Raft().GetConfiguration().Configuration().Servers) == 2 {
				n1.Withdraw()
			}
			return nil
		})
		index, err := n1.Remove(ctx, "n3")
		c.Disk("n2").SetBefore(nil)
		if err != nil || index == 0 {
			t.Errorf("the removal returned the index %d and %v, want success", index, err)
		}
		c.Stop("n3")
		untilMembers(c, "n1 voter, n2 voter")
	})
}

// One of three voters is down, and a nonvoter crashes just before its promotion. With four
// voters of which two are down, the cluster would lose its quorum.
func TestPromote_SpareHasJustCrashed_StaysNonvoter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		n1 := transfer(t, c, "n1")
		c.Add("n4")
		c.Start("n4")
		time.Sleep(time.Second)
		c.Crash("n3")
		time.Sleep(10 * time.Second)
		c.Add("n5")
		c.Start("n5")
		c.Until("n5 has caught up", func() bool {
			m := n1.Members().Members
			return len(m) == 5 && strings.HasPrefix(m[4].Waiting, "has caught up")
		})
		time.Sleep(2950 * time.Millisecond)
		c.Crash("n4")
		time.Sleep(5 * time.Second)
		if got := suffrages(n1); strings.Count(got, " voter") != 3 {
			t.Errorf("the members are %s, want 3 voters", got)
		}
		mustAcquire(t, n1, acquire("a", "h", "1", time.Hour))
	})
}

// The member list never says that a nonvoter waits for a removal if the leader is about to promote it,
// because "cluster add" would then stop waiting for the promotion.
func TestMembers_AboutToBePromoted_DoesNotWaitForARemoval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 1, clustertest.Options{})
		n1 := c.Leader()
		for _, id := range []string{"n2", "n3"} {
			c.Add(id)
			c.Start(id)
			time.Sleep(time.Second)
		}
		c.Until("three nodes vote", func() bool {
			m := n1.Members()
			if len(m.Members) == 3 && strings.Contains(m.Members[2].Waiting, "replaces the next voter") {
				t.Fatalf("n3 is said to wait for a removal: %+v", m.Members)
			}
			return m.Voters == 3
		})
	})
}

// A node that reports no level is too old to be a peer, whichever of the two nodes dials.
func TestMember_WithoutALevel_IsRefusedUntilItIsUpgraded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		isOld := false
		c := clustertest.New(t, 3, clustertest.Options{Configure: func(cfg *cluster.Config) {
			if cfg.ID == "n3" && isOld {
				cfg.ReportLevel(0)
			}
			if cfg.ID == "n4" {
				cfg.Join = []string{clustertest.AddressOf("n3")}
			}
		}})
		n1 := transfer(t, c, "n1")
		c.Stop("n3")
		isOld = true
		n3 := c.Start("n3")
		mustAcquire(t, n1, acquire("job", "alice", "1", time.Hour))
		time.Sleep(3 * time.Second)
		if token(n3, "job") != 0 {
			t.Error("the leader has replicated a grant to n3")
		}
		for n, peer := range map[*cluster.Node]string{n1: "n3", n3: "n1"} {
			if slices.ContainsFunc(n.Status().Peers, func(p cluster.PeerStatus) bool { return p.ID == peer && p.Reachable }) {
				t.Errorf("%s counts %s as reachable", n.ID(), peer)
			}
		}

		c.Stop("n1")
		c.Stop("n2")
		c.Add("n4")
		n4 := c.Start("n4")
		c.Until("n4 names the upgrade step", func() bool { return strings.HasSuffix(n4.Status().Waiting, "stop all nodes and upgrade them together") })

		c.Stop("n3")
		isOld = false
		for _, id := range threeNodes {
			c.Start(id)
		}
		c.Until("n3 has the grant", func() bool { return token(c.Node("n3"), "job") != 0 })
		untilMembers(c, "n1 voter, n2 voter, n3 voter, n4 nonvoter")
	})
}
