package cluster_test

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"leasehold/cluster"
	"leasehold/cluster/clustertest"
)

// A leader that shuts down gracefully transfers its leadership immediately. Every request in flight
// is either granted or refused, and none has an unknown outcome.
func TestNode_StepDown_HandsOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		c.DelayAll(5 * time.Millisecond)
		leader := c.Leader()
		rest := others(c, leader.ID())
		var inFlight sync.WaitGroup
		granted, refused := 0, 0
		var mu sync.Mutex
		for i := range 60 {
			inFlight.Go(func() {
				time.Sleep(time.Duration(i/10) * 4 * time.Millisecond) // before, during and after the start of the transfer
				_, err := leader.Acquire(ctx, acquire(fmt.Sprint("job/", i), "h", "1", time.Minute))
				mu.Lock()
				defer mu.Unlock()
				switch {
				case err == nil:
					granted++
				case isUnavailable(err) || isNotLeader(err):
					refused++
				default:
					t.Errorf("request %d returned %v, want a grant, Unavailable or NotLeader", i, err)
				}
			})
		}
		time.Sleep(9 * time.Millisecond)
		begun := time.Now()
		c.Stop(leader.ID())
		next := c.Leader(rest...)
		mustAcquire(t, next, acquire("after", "h", "1", time.Minute))
		if took := time.Since(begun); took > cluster.DefaultConfig().HeartbeatTimeout/2 {
			t.Errorf("the handover took %v, want much less than the heartbeat timeout", took)
		} else {
			t.Logf("handed over in %v with links of 5ms", took)
		}
		inFlight.Wait()
		if granted == 0 || refused == 0 || granted+refused != 60 {
			t.Errorf("%d granted, %d refused, want some of both, 60 together", granted, refused)
		}
		held := 0
		for i := range 60 {
			if token(next, fmt.Sprint("job/", i)) != 0 {
				held++
			}
		}
		if held != granted {
			t.Errorf("%d leases are held, but %d clients received a grant", held, granted)
		}
		c.Start(leader.ID())
	})
}

// The leader does not choose a crashed follower as its successor, even though that follower's log is
// up to date because nothing has been written since the crash.
func TestNode_StepDown_NotToADeadNode(t *testing.T) {
	for _, dead := range []int{0, 1, 2, 3} {
		t.Run(fmt.Sprint("follower ", dead), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := clustertest.New(t, 5, clustertest.Options{})
				leader := c.Leader()
				mustAcquire(t, leader, acquire("a", "h", "1", time.Minute))
				time.Sleep(time.Second)
				c.Crash(others(c, leader.ID())[dead])
				time.Sleep(50 * time.Millisecond)
				rest := others(c, leader.ID())
				begun := time.Now()
				c.Stop(leader.ID())
				c.Leader(rest...)
				if took := time.Since(begun); took > cluster.DefaultConfig().HeartbeatTimeout/2 {
					t.Errorf("the handover took %v, want much less than the heartbeat timeout", took)
				}
			})
		})
	}
}

// A leader also transfers its leadership quickly if the followers have restarted, which has broken
// its pooled connections to them.
func TestNode_StepDown_AfterOthersRestarted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		leader := transfer(t, c, "n3")
		for _, id := range []string{"n1", "n2"} {
			c.Crash(id)
			c.Start(id)
			time.Sleep(3 * time.Second)
		}
		if c.Leader() != leader {
			t.Fatal("the leader changed, so the test checks nothing")
		}
		begun := time.Now()
		if err := leader.StepDown(ctx); err != nil {
			t.Errorf("StepDown failed after %v: %v", time.Since(begun), err)
		}
		c.Close("n3")
		mustAcquire(t, c.Leader("n1", "n2"), acquire("after", "h", "1", time.Minute))
		if took := time.Since(begun); took > cluster.DefaultConfig().HeartbeatTimeout/2 {
			t.Errorf("the handover took %v, want much less than the heartbeat timeout", took)
		}
	})
}

// The target of a leadership transfer still receives the old leader's heartbeats while it saves its
// new term. If the old leader and the third node crash at that moment, the target must forget the
// old leader. Otherwise it would redirect clients to that node forever.
func TestNode_LeaderCrashesDuringTransfer_IsForgotten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.Prepare(t, 3, clustertest.Options{})
		var slow atomic.Bool
		c.Disk("n1").Before = func(w clustertest.Write) error {
			if w == clustertest.WriteTerm && slow.Load() {
				time.Sleep(300 * time.Millisecond)
			}
			return nil
		}
		for _, id := range []string{"n1", "n2", "n3"} {
			c.Start(id)
		}
		leader := transfer(t, c, "n3")
		slow.Store(true)
		leader.Raft().LeadershipTransferToServer("n1", raft.ServerAddress(clustertest.AddressOf("n1")))
		time.Sleep(200 * time.Millisecond) // two heartbeats or more
		c.Crash("n3")
		c.Crash("n2")
		time.Sleep(3 * time.Second)
		_, err := c.Node("n1").Acquire(ctx, acquire("job", "h", "1", time.Minute))
		if !isUnavailable(err, cluster.NoQuorum) {
			t.Errorf("the acquire returned %v, want no_quorum", err)
		}
		slow.Store(false)
		c.Start("n2")
		mustAcquire(t, c.Leader(), acquire("job", "h", "1", time.Minute))
		c.Start("n3")
	})
}
