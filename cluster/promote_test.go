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

// untilVotes returns how long it takes until a member is a voter.
func untilVotes(c *clustertest.Cluster, leader *cluster.Node, id string) time.Duration {
	begun := time.Now()
	c.Until(id+" votes", func() bool { return strings.Contains(suffrages(leader), id+" voter") })
	return time.Since(begun)
}

// A spare that was away lacks what came meanwhile. That it had everything before does not
// count.
func TestPromote_AfterAbsence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		leader := c.Leader()
		c.Add("n4")
		c.Start("n4")
		time.Sleep(10 * time.Second)
		c.Isolate("n4")
		time.Sleep(10 * time.Second)
		mustAcquire(t, leader, acquire("a", "h", "1", time.Hour))
		mustRemove(t, leader, others(c, leader.ID())[0])
		c.Heal()
		if took := untilVotes(c, leader, "n4"); took < 3*time.Second {
			t.Errorf("it is a voter %v after its return, before it has kept up for 3 s", took)
		}
	})
}

// A spare with an empty folder is not taken for the one whose id and place it has.
func TestPromote_AnotherFolder(t *testing.T) {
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
			c.Start("n4")
			started := time.Now()
			mustRemove(t, leader, others(c, leader.ID())[0])
			untilVotes(c, leader, "n4")
			if took := time.Since(started); took < 3*time.Second {
				t.Errorf("it is a voter %v after it began with nothing", took)
			}
		})
	}
}

// What a node lacks after it was away is known with its first answer: it is not asked to lead.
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
		errs, _ := answers(3000, func(i int) error {
			_, err := leader.Acquire(ctx, acquire(fmt.Sprint(i), "h", "1", time.Hour))
			return err
		})
		if err := errors.Join(errs...); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second) // a question from before the writes is given up
		c.Heal()
		c.Until("it answers", func() bool {
			return slices.ContainsFunc(leader.Members().Members, func(m cluster.MemberStatus) bool { return m.ID == away && m.Reachable })
		})
		if _, err := leader.Transfer(ctx, away); !asError(err, new(*cluster.Unsafe)) || !strings.Contains(err.Error(), "entries behind") {
			t.Errorf("%v, want that it is behind", err)
		}
	})
}

// The leader is lost just after it has made a voter, which one of the others has not heard of.
// Those two are a majority, and elect a leader.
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
			t.Fatalf("n3 knows of %s", knows)
		}
		c.Leader()
	})
}
