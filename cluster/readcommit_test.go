package cluster_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"leasehold/cluster"
	"leasehold/cluster/clustertest"
	"leasehold/lease"
)

// A follower may apply a grant, and report it as an event, before the leader applies it. The leader
// must therefore apply all committed entries before it serves a read or checks a token.
func TestNode_Read_WaitsForTheCommitIndex(t *testing.T) {
	for name, use := range map[string]func(*testing.T, *cluster.Node, uint64){
		"read": func(t *testing.T, leader *cluster.Node, token uint64) {
			if view, read, err := leader.Lease(ctx, "job", cluster.Linearizable); err != nil || view.Lease == nil {
				t.Errorf("a read at index %d misses the grant of index %d (%v)", read.Index, token, err)
			}
		},
		"register": func(t *testing.T, leader *cluster.Node, token uint64) {
			if _, err := leader.Write(ctx, lease.Write{Register: "r", Value: "v", Token: token}); err != nil {
				t.Errorf("write with token %d: %v", token, err)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				meter := &stuckMeter{resume: make(chan struct{})}
				c := clustertest.New(t, 3, clustertest.Options{Configure: func(cfg *cluster.Config) { cfg.Meter = meter }})
				leader, follower := c.Leader(), c.Follower()
				c.DelayAll(time.Millisecond)
				meter.stick.Store(true)
				go leader.Batch(ctx, []lease.Command{acquire("first", "h", "1", time.Hour), acquire("job", "h", "1", time.Hour)})
				c.Until("the follower has the grant", func() bool { return token(follower, "job") != 0 })
				if token(leader, "job") != 0 {
					t.Error("the leader's state machine does not lag")
				}
				time.AfterFunc(300*time.Millisecond, func() { close(meter.resume) })
				use(t, leader, token(follower, "job"))
				<-meter.resume
			})
		})
	}
}

// The entry at the commit index may be a membership change, which the lease table never applies. A
// read must not wait for it.
func TestNode_Read_AfterAChangeOfMembers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		leader := clustertest.New(t, 3, clustertest.Options{}).Leader()
		if err := leader.Raft().AddNonvoter("n4~1", "n4:8000", 0, 0).Error(); err != nil {
			t.Fatal(err)
		}
		if _, _, err := leader.Lease(ctx, "job", cluster.Linearizable); err != nil {
			t.Errorf("the read after a membership change failed: %v", err)
		}
	})
}

// The old leader acknowledges a grant and crashes before the followers learn that it is committed.
// Slow disks then delay the first commit of the next leader, but not the probes of a read.
func TestNode_Read_OnNewLeader_SeesWritesOfEarlierTerms(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		n1 := transfer(t, c, "n1")
		time.Sleep(time.Second)
		c.DelayAll(time.Millisecond)
		g := mustAcquire(t, n1, acquire("job", "alice", "1", time.Hour))
		c.Crash("n1")
		slowDisks(c, 50*time.Millisecond, "n2", "n3")
		defer slowDisks(c, 0, "n2", "n3")
		var next *cluster.Node
		c.Until("a follower wins the election", func() bool {
			next = c.Node("n2")
			if next.Raft().State() != raft.Leader {
				next = c.Node("n3")
			}
			return next.Raft().State() == raft.Leader
		})
		synctest.Wait() // The node has now noticed that it is the leader.
		if token(next, "job") != 0 {
			t.Fatal("the new leader has applied the grant before the read")
		}
		view, _, err := next.Lease(ctx, "job", cluster.Linearizable)
		if err != nil || view.Lease == nil || view.Lease.Grant.Token != g.Token {
			t.Errorf("the read returned %+v, %v; want the grant with token %d", view, err, g.Token)
		}
	})
}
