package cluster_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/cluster"
	"leasehold/cluster/clustertest"
	"leasehold/transport"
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

// No node can join while a member runs the first released version. That also holds while the member
// is down, and after every other node has restarted.
func TestJoin_OlderMemberIsDown_Waits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		transfer(t, c, "n1")
		c.Stop("n3")
		id := c.Disk("n3").Identity()
		older := impostor(t, c, id.Address, transport.Hello{
			ID: "n3", Address: id.Address, Incarnation: id.Incarnation, Founders: id.Founders, Formed: true, Running: true,
		})
		time.Sleep(2 * time.Second)
		older.Close()
		for _, id := range []string{"n1", "n2"} {
			c.Crash(id)
			c.Start(id)
		}
		c.Leader()
		c.Add("n4")
		n4 := c.Start("n4")
		time.Sleep(5 * time.Second)
		if s := n4.Status(); s.Role != cluster.Starting || !strings.Contains(s.Waiting, "n3 runs a version") {
			t.Errorf("n4 has the status %+v, want it to wait for the upgrade of n3", s)
		}
		c.Start("n3")
		untilMembers(c, "n1 voter, n2 voter, n3 voter, n4 nonvoter")
	})
}
