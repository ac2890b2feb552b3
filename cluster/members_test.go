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

// suffrages are the members by the log of a node: "n1 voter, n2 nonvoter".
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

func mustRemove(t *testing.T, n *cluster.Node, id string) {
	t.Helper()
	if _, err := n.Remove(ctx, id); err != nil {
		t.Fatalf("remove %s: %v", id, err)
	}
}

// endOf starts a node that is going to stop by itself, and returns why. It may do so before it
// has started.
func endOf(t *testing.T, c *clustertest.Cluster, id string) error {
	t.Helper()
	n, err := c.TryStart(id)
	if err != nil {
		return err
	}
	defer c.Close(id)
	return failure(t, n)
}

// A fourth node joins and stays a spare, until a voter is removed.
func TestMembers_JoinAndReplace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		g := mustAcquire(t, c.Leader(), acquire("a", "h", "1", time.Hour))
		c.Add("n4")
		late := c.Start("n4")
		c.Until("it has caught up", func() bool { return token(late, "a") == g.Token })
		time.Sleep(10 * time.Second)
		untilMembers(c, "n1 voter, n2 voter, n3 voter, n4 nonvoter")

		dead := others(c, c.Leader().ID())[0]
		c.Crash(dead)
		time.Sleep(2 * time.Second)
		mustRemove(t, c.Leader(), dead)
		begun := time.Now()
		c.Until("three nodes vote", func() bool { return strings.Count(suffrages(c.Leader()), " voter") == 3 })
		if took := time.Since(begun); took > 5*time.Second {
			t.Errorf("the spare took %v to become a voter", took)
		}
		mustRenew(t, c.Leader(), "a", g)

		err := endOf(t, c, dead)
		if removed := (*cluster.RemovedError)(nil); !errors.As(err, &removed) {
			t.Errorf("%s came back and ended with %v, want that it was removed", dead, err)
		}
		if _, err := c.TryStart(dead); err == nil || !strings.Contains(err.Error(), "empty data directory") {
			t.Errorf("started again: %v", err)
		}
		c.Wipe(dead)
		c.Start(dead)
		c.Until("it is a member again", func() bool { return strings.Contains(suffrages(c.Leader()), dead+" nonvoter") })
	})
}

// A node that was removed while it was away learns it soon, and disturbs nobody.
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
		err := failure(t, c.Node(away))
		if removed := (*cluster.RemovedError)(nil); !errors.As(err, &removed) || time.Since(begun) > 5*time.Second {
			t.Errorf("after %v: %v", time.Since(begun), err)
		}
		c.Add("n4") // another change of the members, of which it hears until it is closed
		c.Start("n4")
		time.Sleep(5 * time.Second)
		if now := c.Leader(others(c, away)...).Status().Term; now != term {
			t.Errorf("the term has risen from %d to %d", term, now)
		}
		if saved := c.Disk(away).Identity().RemovedAt; !strings.Contains(err.Error(), fmt.Sprintf("removed at index %d;", saved)) {
			t.Errorf("it has saved that it was removed at index %d, and says: %v", saved, err)
		}
		c.Close(away)
	})
}

// A removal after which too few would answer is refused, and the cluster goes on.
func TestMembers_UnsafeRemoval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		leader := c.Leader()
		rest := others(c, leader.ID())
		c.Crash(rest[0]) // only now: the leader has not missed it yet
		_, err := leader.Remove(ctx, rest[1])
		unsafe := (*cluster.Unsafe)(nil)
		want := fmt.Sprintf("after this change, 1 of 2 voters would respond (%s), but a majority is 2: the cluster would stop, and the change could not be undone. Down or behind: %s", leader.ID(), rest[0])
		if !errors.As(err, &unsafe) || err.Error() != want {
			t.Errorf("%v, want %s", err, want)
		}
		if _, err := leader.Remove(ctx, "n9"); !asError(err, new(*cluster.NoMember)) {
			t.Errorf("of a node that is none: %v", err)
		}
		mustAcquire(t, leader, acquire("a", "h", "1", time.Minute))
		mustRemove(t, leader, rest[0])
		c.Add("n4")
		c.Start("n4")
		c.Until("two vote, and one is ready to", func() bool { return strings.Contains(suffrages(leader), "n4 voter") })
	})
}

// A leader that is to be removed hands over first, and says to whom.
func TestMembers_RemoveLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		old := c.Leader()
		_, err := old.Remove(ctx, old.ID())
		next := (*cluster.NotLeader)(nil)
		if !errors.As(err, &next) {
			t.Fatalf("%v, want the next leader", err)
		}
		mustRemove(t, c.Leader(others(c, old.ID())...), old.ID())
		if err := failure(t, old); !asError(err, new(*cluster.RemovedError)) {
			t.Errorf("it ends with %v", err)
		}
		c.Close(old.ID())
	})
}

// Of two who remove the leader at the same time, the second is sent on as the first is. The old
// leader, which nobody answers any more by then, does not take the others for dead.
func TestMembers_RemoveLeader_Twice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		old := c.Leader()
		errs, _ := answers(2, func(int) error {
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
				t.Errorf("%v, want that it is removed, or no member any more", err)
			}
		}
		failure(t, old)
		c.Close(old.ID())
	})
}

// The only voter says that nobody else can lead, also if there is a spare.
func TestTransfer_OnlyVoter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 1, clustertest.Options{})
		c.Leader()
		c.Add("n2")
		c.Start("n2")
		untilMembers(c, "n1 voter, n2 nonvoter")
		if _, err := c.Leader().Transfer(ctx, ""); !asError(err, new(*cluster.Unsafe)) {
			t.Errorf("%T: %v", err, err)
		}
	})
}

// One voter gets two more at once.
func TestMembers_OneBecomesThree(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 1, clustertest.Options{})
		_, err := c.Leader().Remove(ctx, "n1")
		if err == nil || !strings.Contains(err.Error(), "the only voter") {
			t.Errorf("the only voter: %v", err)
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

// Whoever joins may die at any of its writes, and lose any answer: it becomes one member.
func TestMembers_JoinIsCutOff(t *testing.T) {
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
						case <-time.After(3 * time.Second): // it writes no such thing any more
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

// A voter whose disk was lost takes no part under its old name: it says what has to be done,
// and joins by itself when that is done.
func TestMembers_LostDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		lost := others(c, c.Leader().ID())[0]
		c.Crash(lost)
		c.Wipe(lost)
		n := c.Start(lost)
		time.Sleep(5 * time.Second)
		if s := n.Status(); s.Role != cluster.Starting || !strings.Contains(s.Waiting, "leasehold members remove "+lost) {
			t.Fatalf("%+v", s)
		}
		mustRemove(t, c.Leader(others(c, lost)...), lost)
		untilMembers(c, "n1 voter, n2 voter, n3 voter")
	})
}

// A voter that was removed, wiped and has joined anew does not vote for a node that still
// counts on its old folder: the two would elect a second leader.
func TestMembers_NoVoteUnderAnOldName(t *testing.T) {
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
		transfer(t, c, "n3") // A promotion can cause an election; see membership.commit.
		mustRemove(t, leader, "n2")
		failure(t, c.Node("n2"))
		c.Close("n2")

		c.Wipe("n2")
		c.Disk("n2").Before = func(w clustertest.Write) error {
			if w == clustertest.WriteJoined { // the leader has said yes, and n2 has no log yet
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
			watched = 10 * time.Second // some ten elections
		}
		for end := time.Now().Add(watched); time.Now().Before(end); {
			time.Sleep(100 * time.Millisecond)
			if s := c.Node("n1").Status(); s.Role == cluster.Leader {
				t.Fatalf("n1 leads in term %d, beside %s: %+v", s.Term, leader.ID(), n2.Status())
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
		c.Until("the others know", func() bool {
			return slices.ContainsFunc(c.Node("n2").Members().Members, func(m cluster.MemberStatus) bool { return m.ID == "n3" && m.Address == at })
		})
		untilMembers(c, "n1 voter, n2 voter, n3 voter")
	})
}

// Members that have all moved at once find no leader who could agree. They say what can be
// done, and serve again at their old addresses.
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
						t.Errorf("away %t: %s says %q", away, id, said)
					}
				}
			}
		}
	})
}
