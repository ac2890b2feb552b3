package cluster_test

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/cluster"
	"leasehold/cluster/clustertest"
	"leasehold/lease"
)

// Held leases, the records of ended grants and the cluster ID survive a restart of all nodes, and
// tokens continue to increase.
func TestCluster_RestartOfAll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		var top uint64
		for round := range 3 {
			leader := c.Leader()
			held := mustAcquire(t, leader, acquire(fmt.Sprint("held/", round), "h", "1", time.Hour))
			gone := mustAcquire(t, leader, acquire(fmt.Sprint("gone/", round), "h", "1", time.Hour))
			mustRelease(t, leader, fmt.Sprint("gone/", round), gone)
			if held.Token <= top || gone.Token <= held.Token {
				t.Errorf("round %d: got tokens %d and %d, want increasing tokens above %d", round, held.Token, gone.Token, top)
			}
			top = gone.Token
			clusterID := leader.Status().ClusterID
			for i, id := range c.Running() {
				if i%2 == round%2 {
					c.Stop(id)
				} else {
					c.Crash(id)
				}
			}
			for _, id := range []string{"n3", "n1", "n2"} {
				c.Start(id)
			}
			leader = c.Leader()
			for i := range round + 1 {
				name := fmt.Sprint("held/", i)
				if token(leader, name) == 0 {
					t.Errorf("round %d: %s is lost", round, name)
				}
				_, err := leader.Acquire(ctx, acquire(fmt.Sprint("gone/", i), "h", "1", time.Hour))
				if !errors.Is(err, lease.ErrRequestEnded) {
					t.Errorf("round %d: repeating the request of a released grant returned %v, want ErrRequestEnded", round, err)
				}
			}
			if got := leader.Status().ClusterID; got != clusterID {
				t.Errorf("round %d: the cluster ID changed from %s to %s", round, clusterID, got)
			}
		}
	})
}

// A holder that renews every third of its TTL keeps lease and token through 50
// leader crashes in a row.
func TestCluster_FiftyLeaderCrashes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		const ttl = 6 * time.Second
		g := mustAcquire(t, c.Leader(), acquire("job", "h", "1", ttl))
		elapsed := realTime()
		var slowest time.Duration
		crashes := 50
		renewed := time.Now()
		for range crashes {
			crashed := time.Now()
			id := c.Leader().ID()
			c.Crash(id)
			leader := c.Leader()
			slowest = max(slowest, time.Since(crashed))
			c.Start(id)
			if time.Since(renewed) >= ttl/3 {
				mustRenew(t, leader, "job", g)
				renewed = time.Now()
			}
			if got := token(leader, "job"); got != g.Token {
				t.Fatalf("the token is %d, want %d", got, g.Token)
			}
		}
		t.Logf("the slowest of %d failovers took %v of virtual time; each took %v of real time", crashes, slowest, elapsed()/time.Duration(crashes))
		if bound := cluster.DefaultConfig().FailoverBound(); slowest > bound {
			t.Errorf("a failover took %v, the bound is %v", slowest, bound)
		}
	})
}

// Under load, replication to a follower continues after the follower has repeatedly rejected
// entries. A full disk causes the rejections. A real server would exit on that error, but the node in
// this test keeps running.
func TestCluster_FollowerRejectsEntries_CatchesUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		id := c.Follower().ID()
		c.Crash(id)
		var full atomic.Bool
		var refused atomic.Int32
		c.Disk(id).Before = func(w clustertest.Write) error {
			if full.Load() && w == clustertest.WriteLog {
				refused.Add(1)
				return errors.New("no space left on device")
			}
			return nil
		}
		follower := c.Start(id)
		leader := c.Leader()
		c.DelayAll(time.Millisecond)
		var clients sync.WaitGroup
		for i := range 20 {
			clients.Go(func() {
				for n := range 100 {
					leader.Acquire(ctx, acquire(fmt.Sprint("job/", i, "/", n), "h", "1", time.Hour))
				}
			})
		}
		for range 10 {
			time.Sleep(5 * time.Millisecond)
			full.Store(true)
			time.Sleep(15 * time.Millisecond)
			full.Store(false)
		}
		clients.Wait()
		if n := refused.Load(); n < 2 {
			t.Errorf("only %d writes were refused, so the test checks nothing", n)
		}
		last := leader.Status().AppliedIndex
		begun := time.Now()
		c.Until("the follower has caught up", func() bool { return follower.Status().AppliedIndex >= last })
		t.Logf("the follower caught up in %v", time.Since(begun))
	})
}

// Five nodes tolerate two crashes. After a third crash, the remaining nodes fail every request
// within 2 s. Their error reports the lack of a quorum and lists the reachable nodes.
func TestCluster_FiveNodes_Quorum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 5, clustertest.Options{})
		g := mustAcquire(t, c.Leader(), acquire("job", "h", "1", time.Hour))
		c.Crash(c.Leader().ID())
		c.Crash(c.Leader().ID())
		leader := c.Leader()
		mustRenew(t, leader, "job", g)

		gone := others(c, leader.ID())[0]
		c.Crash(gone)
		left := c.Running()
		begun := time.Now()
		for time.Since(begun) < 4*time.Second {
			for _, id := range left {
				errs, took := runConcurrently(2, func(i int) error {
					if i == 0 {
						_, err := c.Node(id).Acquire(ctx, acquire("other", id, time.Now().String(), time.Hour))
						return err
					}
					_, _, err := c.Node(id).Lease(ctx, "job", cluster.Linearizable)
					return err
				})
				if took > 2*time.Second {
					t.Errorf("%s responded after %v, want at most 2s", id, took)
				}
				for _, err := range errs {
					if err == nil {
						t.Fatalf("%s served without a quorum", id)
					}
					if time.Since(begun) > 2*time.Second && !isUnavailable(err, cluster.NoQuorum) {
						t.Errorf("%v after the third crash, %s returned %v, want no_quorum", time.Since(begun), id, err)
					}
					if isUnavailable(err, cluster.NoQuorum) && !strings.Contains(err.Error(), fmt.Sprint(left)) {
						t.Errorf("the error of %s does not list the reachable nodes %v: %v", id, left, err)
					}
				}
			}
			time.Sleep(100 * time.Millisecond)
		}
		c.Start(gone)
		mustRenew(t, c.Leader(), "job", g)
	})
}

// An acquire makes only one grant, however often it is retried and whichever node is the leader.
// After that grant has ended, a retry is refused with ErrRequestEnded.
func TestCluster_SameRequest_AcrossFailover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		request := acquire("job", "h", "once", time.Hour)
		g := mustAcquire(t, c.Leader(), request)
		crashed := c.Leader().ID()
		c.Crash(crashed)
		leader := c.Leader()
		out, err := leader.Acquire(ctx, request)
		if err != nil || !out.Result.Replayed || out.Result.Lease.Grant.Token != g.Token {
			t.Fatalf("the retry returned %+v, %v; want a replay of token %d", out, err, g.Token)
		}
		mustRelease(t, leader, "job", g)
		c.Start(crashed)
		leader = transfer(t, c, crashed)
		_, err = leader.Acquire(ctx, request)
		var refused *cluster.Refusal
		if !errors.Is(err, lease.ErrRequestEnded) || !errors.As(err, &refused) || refused.Result.Ended.Token != g.Token || refused.Result.Ended.How != lease.Released {
			t.Errorf("the retry after the release returned %v, want ErrRequestEnded with the release of token %d", err, g.Token)
		}
		out, err = leader.Release(ctx, lease.Release{Name: "job", Holder: "h", Token: g.Token})
		if err != nil || !out.Result.Already {
			t.Errorf("a second release returned %+v, %v; want success with Already set", out, err)
		}
	})
}

// Without a quorum, the leader fails every write and linearizable read within 2 s, and expires no
// lease. Stale reads still work and are marked as stale. After the partition has healed, the lease
// gets its full TTL again.
func TestCluster_NoQuorum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		leader := c.Leader()
		g := mustAcquire(t, leader, acquire("job", "h", "1", 2*time.Second))
		time.Sleep(200 * time.Millisecond) // followers learn a little later that it is committed
		for _, id := range c.Running() {
			c.Isolate(id)
		}
		cut := time.Now()
		unknown := 0
		for time.Since(cut) < 5*time.Second {
			errs, slowest := runConcurrently(4, func(i int) (err error) {
				switch i {
				case 0:
					_, err = leader.Acquire(ctx, acquire("other", "h", time.Now().String(), time.Second))
				case 1:
					_, err = leader.Renew(ctx, lease.Renew{Name: "job", Holder: "stranger", Token: g.Token})
				case 2:
					_, err = leader.Release(ctx, lease.Release{Name: "job", Holder: "stranger", Token: g.Token})
				case 3:
					_, _, err = leader.Lease(ctx, "job", cluster.Linearizable)
				}
				return err
			})
			if slowest > 2*time.Second {
				t.Errorf("a response took %v, want at most 2s", slowest)
			}
			for i, err := range errs {
				if isUnknown(err) && i < 3 {
					unknown++
				} else if !isUnavailable(err) {
					t.Errorf("%v after the partition began, request %d returned %v; want Unavailable, or an unknown outcome for a write", time.Since(cut), i, err)
				}
			}
			time.Sleep(50 * time.Millisecond)
		}
		if unknown == 0 {
			t.Error("no write was in flight when the leader stepped down, so the test did not cover unknown outcomes")
		}
		for _, id := range c.Running() {
			view, read, err := c.Node(id).Lease(ctx, "job", cluster.Stale)
			if err != nil || view.Lease == nil || view.Lease.Grant.Token != g.Token {
				t.Errorf("%s: %+v, %v, want the lease still held", id, view, err)
			}
			if read.Consistency != cluster.Stale || view.Remaining >= 0 || read.Index == 0 || read.LastContact < 3*time.Second {
				t.Errorf("%s: the read is %+v with %v remaining; want it marked as stale, with an unknown remaining time", id, read, view.Remaining)
			}
		}
		c.Heal()
		healed := time.Now()
		next := c.Leader()
		serving := time.Now()
		ended := untilFree(t, next, "job")
		if ended.Sub(healed) < 2*time.Second || ended.Sub(serving) > 2100*time.Millisecond {
			t.Errorf("the lease ended %v after the partition healed and %v after the new leader began to serve; want its full TTL of 2s", ended.Sub(healed), ended.Sub(serving))
		}
	})
}

// An isolated leader cannot expire a lease, although the deadline passes. The majority elects a new
// leader, which gives the lease its full TTL, expires it and grants it again. After the partition
// has healed, the old leader adopts the state of the majority.
func TestCluster_IsolatedLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		leader := c.Leader()
		rest := others(c, leader.ID())
		g := mustAcquire(t, leader, acquire("job", "h", "1", time.Second))
		kept := mustAcquire(t, leader, acquire("kept", "h", "1", time.Minute))
		time.Sleep(900 * time.Millisecond)
		c.Isolate(leader.ID())
		cut := time.Now()
		next := c.Leader(rest...)
		if serving := time.Since(cut); serving > cluster.DefaultConfig().FailoverBound() {
			t.Errorf("the majority served after %v, want at most the failover bound", serving)
		}
		if ended := untilFree(t, next, "job").Sub(cut); ended < time.Second {
			t.Errorf("the lease ended %v after the change of leader, want its full TTL", ended)
		}
		after := mustAcquire(t, next, acquire("job", "other", "2", time.Minute))
		mustRenew(t, next, "kept", kept)
		if got := token(leader, "job"); got != g.Token {
			t.Errorf("the node that was cut off shows token %d, want the old one, %d", got, g.Token)
		}
		c.Heal()
		c.Until("the old leader has the new state", func() bool { return token(leader, "job") == after.Token })
		if _, err := next.Renew(ctx, lease.Renew{Name: "job", Holder: "h", Token: g.Token}); !errors.Is(err, lease.ErrLost) {
			t.Errorf("the old holder's renewal returned %v, want ErrLost", err)
		}
	})
}
