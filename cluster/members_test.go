package cluster_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/cluster"
	"leasehold/cluster/clustertest"
)

// suffrages returns the members that a node knows, in the form "n1 voter, n2 nonvoter".
func suffrages(n *cluster.Node) string {
	var all []string
	for _, m := range n.Members().Members {
		all = append(all, m.ID+" "+m.Suffrage)
	}
	slices.Sort(all)
	return strings.Join(all, ", ")
}

func untilMembers(c *clustertest.Cluster, want string) {
	c.Until("the members are "+want, func() bool {
		return !slices.ContainsFunc(c.Running(), func(id string) bool { return suffrages(c.Node(id)) != want })
	})
}

// addNonvoter adds n4 to a cluster of three voters, and waits until n4 follows the leader.
func addNonvoter(c *clustertest.Cluster) *cluster.Node {
	c.Add("n4")
	n4 := c.Start("n4")
	untilMembers(c, "n1 voter, n2 voter, n3 voter, n4 nonvoter")
	time.Sleep(time.Second) // Let the nodes probe each other.
	return n4
}

func mustRemove(t *testing.T, n *cluster.Node, id string) {
	t.Helper()
	if _, err := n.Remove(ctx, id); err != nil {
		t.Fatalf("remove %s: %v", id, err)
	}
}

// startAndAwaitFailure starts a node that is expected to fail, and returns its error. The node may
// fail during its start or afterwards.
func startAndAwaitFailure(t *testing.T, c *clustertest.Cluster, id string) error {
	t.Helper()
	n, err := c.TryStart(id)
	if err != nil {
		return err
	}
	defer c.Close(id)
	return awaitFailure(t, n)
}

// A fourth node joins and remains a nonvoter until a voter is removed. The removed node
// can rejoin only with an empty disk.
func TestMembers_JoinAndReplace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		g := mustAcquire(t, c.Leader(), acquire("a", "h", "1", time.Hour))
		c.Add("n4")
		late := c.Start("n4")
		c.Until("n4 has caught up", func() bool { return token(late, "a") == g.Token })
		time.Sleep(10 * time.Second)
		untilMembers(c, "n1 voter, n2 voter, n3 voter, n4 nonvoter")
		if m := c.Leader().Members(); m.Voters != 3 || m.Majority != 2 {
			t.Errorf("the leader reports %d voters and a majority of %d, want 3 and 2", m.Voters, m.Majority)
		}

		dead := others(c, c.Leader().ID())[0]
		c.Crash(dead)
		time.Sleep(2 * time.Second)
		mustRemove(t, c.Leader(), dead)
		begun := time.Now()
		c.Until("three nodes vote", func() bool { return strings.Count(suffrages(c.Leader()), " voter") == 3 })
		if took := time.Since(begun); took > 5*time.Second {
			t.Errorf("the nonvoter took %v to become a voter, want at most 5s", took)
		}
		mustRenew(t, c.Leader(), "a", g)

		err := startAndAwaitFailure(t, c, dead)
		if removed := (*cluster.RemovedError)(nil); !errors.As(err, &removed) {
			t.Errorf("the removed node %s restarted and stopped with %v, want a RemovedError", dead, err)
		}
		if _, err := c.TryStart(dead); err == nil || !strings.Contains(err.Error(), "empty data directory") {
			t.Errorf("a second restart returned %v, want the advice to use an empty data directory", err)
		}
		c.Wipe(dead)
		c.Start(dead)
		c.Until("the wiped node is a member again", func() bool { return strings.Contains(suffrages(c.Leader()), dead+" nonvoter") })
	})
}

// A node that was removed during a partition learns of its removal soon after the partition heals,
// and causes no election.
func TestMembers_RemovedWhileAway(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		away := others(c, c.Leader().ID())[0]
		c.Isolate(away)
		time.Sleep(3 * time.Second)
		mustRemove(t, c.Leader(), away)
		time.Sleep(10 * time.Second)
		term := c.Leader(others(c, away)...).Status().Term
		c.Heal()
		begun := time.Now()
		err := awaitFailure(t, c.Node(away))
		if removed := (*cluster.RemovedError)(nil); !errors.As(err, &removed) || time.Since(begun) > 5*time.Second {
			t.Errorf("after %v the removed node stopped with %v, want a RemovedError within 5s", time.Since(begun), err)
		}
		c.Add("n4") // A later membership change must not alter the saved index of the removal.
		c.Start("n4")
		time.Sleep(5 * time.Second)
		if now := c.Leader(others(c, away)...).Status().Term; now != term {
			t.Errorf("the term has risen from %d to %d", term, now)
		}
		if saved := c.Disk(away).Identity().RemovedAt; !strings.Contains(err.Error(), fmt.Sprintf("removed at index %d;", saved)) {
			t.Errorf("the node has saved its removal at index %d, but its error is: %v", saved, err)
		}
		c.Close(away)
	})
}

// A removal is refused if it would leave fewer than a majority of the voters reachable. The cluster
// continues to serve.
func TestMembers_UnsafeRemoval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		leader := c.Leader()
		rest := others(c, leader.ID())
		c.Crash(rest[0]) // The leader has not noticed this crash when the removal arrives.
		_, err := leader.Remove(ctx, rest[1])
		unsafe := (*cluster.Unsafe)(nil)
		want := fmt.Sprintf("after this change, 1 of 2 voters would respond (%s), but a majority is 2: the cluster would stop, and the change could not be undone. Down or behind: %s", leader.ID(), rest[0])
		if !errors.As(err, &unsafe) || err.Error() != want {
			t.Errorf("the removal returned %v, want %s", err, want)
		}
		if _, err := leader.Remove(ctx, "n9"); !asError(err, new(*cluster.NoMember)) {
			t.Errorf("removing an unknown node returned %v, want a NoMember error", err)
		}
		mustAcquire(t, leader, acquire("a", "h", "1", time.Minute))
		mustRemove(t, leader, rest[0])
		c.Add("n4")
		c.Start("n4")
		c.Until("n4 is a voter", func() bool { return strings.Contains(suffrages(leader), "n4 voter") })
	})
}

// A leader that is asked to remove itself transfers its leadership, and redirects the client to the
// new leader.
func TestMembers_RemoveLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		old := c.Leader()
		_, err := old.Remove(ctx, old.ID())
		next := (*cluster.NotLeader)(nil)
		if !errors.As(err, &next) {
			t.Fatalf("the removal of the leader returned %v, want a redirect to the next leader", err)
		}
		mustRemove(t, c.Leader(others(c, old.ID())...), old.ID())
		if err := awaitFailure(t, old); !asError(err, new(*cluster.RemovedError)) {
			t.Errorf("the old leader stopped with %v, want a RemovedError", err)
		}
		c.Close(old.ID())
	})
}

// If two clients remove the leader concurrently, both are redirected. The other nodes may already
// ignore the old leader when it handles the second request, and it must not conclude that they are
// down and refuse the removal as unsafe.
func TestMembers_RemoveLeader_Twice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		old := c.Leader()
		errs, _ := runConcurrently(2, func(int) error {
			_, err := old.Remove(ctx, old.ID())
			if next, ok := errors.AsType[*cluster.NotLeader](err); ok {
				// Following a redirect takes time. Without any delay, the request could arrive
				// before the successor has processed Raft's notification that it is the leader.
				time.Sleep(time.Millisecond)
				_, err = c.Node(next.Leader.ID).Remove(ctx, old.ID())
			}
			return err
		})
		for _, err := range errs {
			if err != nil && !asError(err, new(*cluster.NoMember)) {
				t.Errorf("the removal returned %v, want success or a NoMember error", err)
			}
		}
		awaitFailure(t, old)
		c.Close(old.ID())
	})
}

// The only voter refuses to transfer its leadership, even if there is a nonvoter. When it
// shuts down, it does not attempt a transfer.
func TestTransfer_OnlyVoter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 1, clustertest.Options{})
		c.Leader()
		c.Add("n2")
		c.Start("n2")
		untilMembers(c, "n1 voter, n2 nonvoter")
		if _, err := c.Leader().Transfer(ctx, ""); !asError(err, new(*cluster.Unsafe)) {
			t.Errorf("Transfer returned %T: %v; want an Unsafe error", err, err)
		}
		if err := c.Leader().StepDown(ctx); err != nil {
			t.Errorf("StepDown returned %v, want no error", err)
		}
	})
}

// The only voter cannot be removed. A second node remains a nonvoter until a third node joins, and
// then both become voters.
func TestMembers_OneBecomesThree(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 1, clustertest.Options{})
		_, err := c.Leader().Remove(ctx, "n1")
		if err == nil || !strings.Contains(err.Error(), "the only voter") {
			t.Errorf("removing the only voter returned %v, want a refusal", err)
		}
		c.Add("n2")
		c.Start("n2")
		time.Sleep(10 * time.Second)
		untilMembers(c, "n1 voter, n2 nonvoter")
		c.Add("n3")
		c.Start("n3")
		untilMembers(c, "n1 voter, n2 voter, n3 voter")
	})
}

// A joining node may crash repeatedly at any of its disk writes. It still becomes a member exactly
// once.
func TestMembers_CrashDuringJoin_JoinsOnce(t *testing.T) {
	for _, w := range []clustertest.Write{clustertest.WriteIncarnation, clustertest.WriteJoined, clustertest.WriteLog, clustertest.WriteFormed, clustertest.WriteTerm} {
		t.Run(string(w), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := clustertest.New(t, 3, clustertest.Options{})
				c.Leader()
				c.Add("n4")
				for range 5 {
					c.Disk("n4").Before = func(now clustertest.Write) error {
						if now == w {
							return errNoPower
						}
						return nil
					}
					if n, err := c.TryStart("n4"); err == nil {
						select {
						case <-n.Failed():
						case <-time.After(3 * time.Second): // The node did not perform that kind of write.
						}
						c.Crash("n4")
					}
				}
				c.Disk("n4").Before = nil
				c.Start("n4")
				untilMembers(c, "n1 voter, n2 voter, n3 voter, n4 nonvoter")
			})
		})
	}
}

// A voter that has lost its disk must not take part in Raft, because it has forgotten its log and
// its vote. Its status tells the operator to remove it. After the removal, it joins automatically as
// a new member.
func TestMembers_LostDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		lost := others(c, c.Leader().ID())[0]
		c.Crash(lost)
		c.Wipe(lost)
		n := c.Start(lost)
		time.Sleep(5 * time.Second)
		if s := n.Status(); s.Role != cluster.Starting || !strings.Contains(s.Waiting, "leasehold members remove "+lost) {
			t.Fatalf("the wiped node has the status %+v, want it to wait for its removal", s)
		}
		mustRemove(t, c.Leader(others(c, lost)...), lost)
		untilMembers(c, "n1 voter, n2 voter, n3 voter")
	})
}

// n2 is removed, wiped and joins again as a new member. It must not vote for n1, whose outdated
// configuration still lists the old n2. Otherwise those two nodes would elect a second leader.
func TestMembers_RejoinedNode_DoesNotVoteAsItsFormerSelf(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		leader := transfer(t, c, "n3")
		c.Isolate("n1")
		time.Sleep(2 * time.Second)
		for _, id := range []string{"n4", "n5"} {
			c.Add(id)
			c.Start(id)
		}
		c.Until("five nodes vote", func() bool { return strings.Count(suffrages(leader), " voter") == 5 })
		transfer(t, c, "n3") // A promotion can cause an election; see changer.commit.
		mustRemove(t, leader, "n2")
		awaitFailure(t, c.Node("n2"))
		c.Close("n2")

		c.Wipe("n2")
		c.Disk("n2").Before = func(w clustertest.Write) error {
			if w == clustertest.WriteJoined { // The leader has accepted the join, and n2 has no log yet.
				c.Heal()
				for _, one := range []string{"n1", "n2"} {
					for _, other := range []string{"n3", "n4", "n5"} {
						c.Cut(one, other)
						c.Cut(other, one)
					}
				}
			}
			return nil
		}
		n2 := c.Start("n2")
		g := mustAcquire(t, leader, acquire("a", "h", "1", time.Hour))
		watched := 30 * time.Second
		if testing.Short() {
			watched = 10 * time.Second // about ten elections
		}
		for end := time.Now().Add(watched); time.Now().Before(end); {
			time.Sleep(100 * time.Millisecond)
			if s := c.Node("n1").Status(); s.Role == cluster.Leader {
				t.Fatalf("n1 is a second leader in term %d, in addition to %s; the status of n2 is %+v", s.Term, leader.ID(), n2.Status())
			}
		}
		if s := n2.Status(); s.Role != cluster.Follower {
			t.Errorf("n2 has not joined: %+v", s)
		}
		c.Heal()
		mustRenew(t, c.Leader(), "a", g)
	})
}

// A member that has moved to another address becomes a voter again.
func TestMembers_Moved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c *clustertest.Cluster
		at := clustertest.AddressOf("n3")
		c = clustertest.New(t, 3, clustertest.Options{Configure: func(cfg *cluster.Config) {
			if cfg.ID == "n3" && at != cfg.Address {
				cfg.Address, cfg.Founders, cfg.Network = at, nil, c.Net.Host(at)
			}
		}})
		transfer(t, c, "n1")
		c.Stop("n3")
		at = "moved:8000"
		c.Start("n3")
		c.Until("n2 lists the new address of n3", func() bool {
			return slices.ContainsFunc(c.Node("n2").Members().Members, func(m cluster.MemberStatus) bool { return m.ID == "n3" && m.Address == at })
		})
		untilMembers(c, "n1 voter, n2 voter, n3 voter")
	})
}

// If all members move at the same time, there is no leader to accept the new addresses. Each node's
// status then explains how to recover. The advice disappears when the nodes return to their old
// addresses.
func TestMembers_AllMoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c *clustertest.Cluster
		away := false
		c = clustertest.New(t, 3, clustertest.Options{Configure: func(cfg *cluster.Config) {
			if away {
				cfg.Address, cfg.Founders = cfg.ID+"-moved:8000", nil
				cfg.Network = c.Net.Host(cfg.Address)
			}
		}})
		transfer(t, c, "n1")
		for _, away = range []bool{true, false} {
			ids := c.Running()
			for _, id := range ids {
				c.Stop(id)
			}
			for _, id := range ids {
				c.Start(id)
			}
			time.Sleep(5 * time.Second)
			for _, id := range ids {
				said := c.Node(id).Status().Waiting
				for _, hint := range []string{"--address " + clustertest.AddressOf(id) + ";", "leasehold snapshot --help"} {
					if strings.Contains(said, hint) != away {
						t.Errorf("moved is %t, and %s waits for %q; want the hint %q only after the move", away, id, said, hint)
					}
				}
			}
		}
	})
}
