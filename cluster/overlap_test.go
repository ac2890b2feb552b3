package cluster_test

import (
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"leasehold/cluster"
	"leasehold/cluster/clustertest"
	"leasehold/fsm"
	"leasehold/lease"
)

// heldFlush is an acquire of the lease "job" whose flush on the leader lasts until the test ends it.
type heldFlush struct {
	index  uint64     // of the acquire's entry
	result chan error // receives the error of the acquire
	end    func(error)
}

// holdFlush returns when the followers have had time to store the entry. The caller must call end,
// with the result of the write. Later calls do nothing.
func holdFlush(c *clustertest.Cluster, leader *cluster.Node) heldFlush {
	var once sync.Once
	var written error
	ended := make(chan struct{})
	f := heldFlush{index: leader.Status().LastIndex + 1, result: make(chan error, 1)}
	f.end = func(err error) {
		once.Do(func() {
			written = err
			close(ended)
		})
	}
	c.Disk(leader.ID()).SetBefore(func(w clustertest.Write) error {
		if w != clustertest.WriteLog {
			return nil
		}
		<-ended
		return written
	})
	go func() {
		_, err := leader.Acquire(ctx, acquire("job", "alice", "1", time.Hour))
		f.result <- err
	}()
	time.Sleep(300 * time.Millisecond)
	return f
}

// withBothLogs runs a test on a new cluster for each kind of log store.
func withBothLogs(t *testing.T, size int, test func(*testing.T, *clustertest.Cluster)) {
	for _, inSegments := range []bool{false, true} {
		t.Run(fmt.Sprintf("%d nodes, segments %v", size, inSegments), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := clustertest.Prepare(t, size, clustertest.Options{Configure: func(cfg *cluster.Config) { cfg.Trace = true }})
				for i := range size {
					id := fmt.Sprint("n", i+1)
					if inSegments {
						c.SetDisk(id, clustertest.NewDiskInSegments(1))
					}
					c.Start(id)
				}
				settledLeader(c)
				test(t, c)
			})
		})
	}
}

func TestOverlap_WriteTakesOneFlushAndOneRoundTrip(t *testing.T) {
	const flush, roundTrip = 5 * time.Millisecond, 10 * time.Millisecond
	withBothLogs(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.Leader()
		c.DelayAll(roundTrip / 2)
		slowDisks(c, flush, c.Running()...)
		mustAcquire(t, leader, acquire("first", "h", "1", time.Hour))
		fastest := time.Hour // A write may also wait for an empty request that is in flight.
		for i := range 10 {
			began := time.Now()
			mustAcquire(t, leader, acquire(fmt.Sprint("job", i), "h", "1", time.Hour))
			fastest = min(fastest, time.Since(began))
		}
		if fastest != flush+roundTrip {
			t.Errorf("the fastest write took %v, want %v", fastest, flush+roundTrip)
		}
	})
}

func TestOverlap_CommitWaitsForTheLeadersFlush(t *testing.T) {
	for _, size := range []int{1, 2, 3} {
		withBothLogs(t, size, func(t *testing.T, c *clustertest.Cluster) {
			leader := c.Leader()
			f := holdFlush(c, leader)
			for _, id := range c.Running() {
				s := c.Node(id).Status()
				if s.CommitIndex >= f.index {
					t.Errorf("%s has committed an entry that the leader has not flushed", id)
				}
				if isStored, want := s.LastIndex >= f.index, id != leader.ID(); isStored != want {
					t.Errorf("%s reports the entry as stored: %v, want %v", id, isStored, want)
				}
			}
			for _, r := range leader.Trace().Read(0, 100_000).Records {
				if r.LastIndex >= f.index {
					t.Errorf("the leader's trace shows the entry as stored during its flush: %+v", r)
					break
				}
			}
			f.end(nil)
			if err := <-f.result; err != nil {
				t.Errorf("acquire after the flush: %v", err)
			}
		})
	}
}

// The only voter is a majority by itself, so withholding the confirmation of a nonvoter would not
// delay the commit.
func TestOverlap_OnlyVoterWithANonvoter_CommitWaitsForTheFlush(t *testing.T) {
	withBothLogs(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.Leader()
		c.Add("n2")
		c.Start("n2")
		untilMembers(c, "n1 voter, n2 nonvoter")
		f := holdFlush(c, leader)
		if got := leader.Status().CommitIndex; got >= f.index {
			t.Errorf("the commit index is %d, although entry %d is not flushed", got, f.index)
		}
		f.end(nil)
		if err := <-f.result; err != nil {
			t.Errorf("acquire after the flush: %v", err)
		}
	})
}

func TestOverlap_LaterTermWaitsForTheFlush(t *testing.T) {
	withBothLogs(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		old := c.Leader()
		term := old.Status().Term
		f := holdFlush(c, old)
		defer f.end(nil)
		c.Isolate(old.ID())
		next := c.Leader(others(c, old.ID())...)
		c.Heal()
		time.Sleep(2 * time.Second)
		if got := old.Status().Term; got != term {
			t.Errorf("the old leader is in term %d before it has flushed its entry of term %d", got, term)
		}
		f.end(nil)
		mustCatchUp(t, old, next, 5*time.Second)
	})
}

// Only the old leader has the entry, so the next leader replaces it.
func TestOverlap_UnflushedEntry_IsReplaced(t *testing.T) {
	withBothLogs(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		old := c.Leader()
		c.Isolate(old.ID())
		f := holdFlush(c, old)
		defer f.end(nil)
		next := c.Leader(others(c, old.ID())...)
		g := mustAcquire(t, next, acquire("job", "bob", "2", time.Hour))
		c.Heal()
		time.Sleep(2 * time.Second)
		f.end(nil)
		mustCatchUp(t, old, next, 5*time.Second)
		if err := <-f.result; err == nil || token(old, "job") != g.Token {
			t.Errorf("the old leader returned %v and shows the token %d, want an error and %d", err, token(old, "job"), g.Token)
		}
	})
}

// Without its follower, the leader would be a majority by itself.
func TestOverlap_ChangeOfMembersWaitsForTheFlush(t *testing.T) {
	withBothLogs(t, 2, func(t *testing.T, c *clustertest.Cluster) {
		leader, follower := c.Leader(), c.Follower()
		f := holdFlush(c, leader)
		defer f.end(nil)
		demotion := leader.Raft().DemoteVoter(raft.ServerID(follower.ID()), 0, 0)
		time.Sleep(300 * time.Millisecond)
		if got := leader.Status().CommitIndex; got >= f.index {
			t.Errorf("the commit index is %d, although entry %d is not flushed", got, f.index)
		}
		f.end(nil)
		if err := errors.Join(<-f.result, demotion.Error()); err != nil {
			t.Errorf("after the flush: %v", err)
		}
	})
}

func TestOverlap_TransferWaitsForTheFlush(t *testing.T) {
	withBothLogs(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		old := c.Leader()
		f := holdFlush(c, old)
		time.AfterFunc(200*time.Millisecond, func() { f.end(nil) })
		c.Stop(old.ID())
		if err := <-f.result; err != nil {
			t.Errorf("the acquire during a graceful stop failed: %v", err)
		}
		if got := token(c.Leader(), "job"); got != f.index {
			t.Errorf("the next leader shows the token %d, want %d", got, f.index)
		}
	})
}

// An operator moves the leadership away from a slow disk. The followers must not seem to be down.
func TestOverlap_TransferDuringASlowFlush_Succeeds(t *testing.T) {
	withBothLogs(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		old, next := c.Leader(), c.Follower()
		f := holdFlush(c, old)
		time.AfterFunc(1300*time.Millisecond, func() { f.end(nil) })
		if _, err := old.Transfer(ctx, next.ID()); err != nil {
			t.Errorf("transfer: %v", err)
		}
	})
}

// A commit needs two flushes here, which together exceed the time after which a leader counts as stalled.
func TestOverlap_EndOfAFlush_CountsAsProgress(t *testing.T) {
	withBothLogs(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.Leader()
		term := leader.Status().Term
		slowDisks(c, 9*time.Second, c.Running()...)
		defer slowDisks(c, 0, c.Running()...)
		for range 2 {
			leader.Raft().Apply(fsm.EncodeCommand(lease.Release{Name: "absent", Holder: "h", Token: 1}), 0)
			synctest.Wait()
		}
		time.Sleep(20 * time.Second)
		if s := leader.Status(); s.Term != term || s.Role != cluster.Leader {
			t.Errorf("the leader of term %d is now a %s in term %d", term, s.Role, s.Term)
		}
	})
}

func TestOverlap_LeaderWithTheSlowestDisk_IsReplaced(t *testing.T) {
	withBothLogs(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		old := c.Leader()
		slowDisks(c, 800*time.Millisecond, c.Running()...)
		slowDisks(c, 2*time.Second, old.ID())
		defer slowDisks(c, 0, c.Running()...)
		for i := 0; old.Status().Role == cluster.Leader; i++ {
			if i == 10 {
				t.Fatal("the node still leads after 10 writes have timed out")
			}
			old.Acquire(ctx, floodAcquire(i))
			time.Sleep(200 * time.Millisecond)
		}
	})
}

// The followers have an entry that the old leader lacks.
func TestOverlap_FailedFlush_StopsTheLeader(t *testing.T) {
	withBothLogs(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		old := c.Leader()
		f := holdFlush(c, old)
		errDisk, failedAt := errors.New("input/output error"), time.Now()
		f.end(errDisk)
		if err := <-f.result; !isUnknown(err) || time.Since(failedAt) > 0 {
			t.Errorf("the acquire returned %v after %v, want an unknown outcome immediately", err, time.Since(failedAt))
		}
		if s := old.Status(); !errors.Is(old.Err(), errDisk) || s.CommitIndex >= f.index || s.LastIndex >= f.index {
			t.Errorf("the old leader has the error %v and the status %+v, want a stop without entry %d", old.Err(), s, f.index)
		}
		c.Crash(old.ID())
		c.Disk(old.ID()).SetBefore(nil)
		next := c.Leader()
		restarted := c.Start(old.ID())
		mustCatchUp(t, restarted, next, 5*time.Second)
		if got := token(restarted, "job"); got != f.index {
			t.Errorf("the restarted node shows the token %d, want %d", got, f.index)
		}
	})
}

func TestOverlap_CloseWaitsForTheFlush(t *testing.T) {
	withBothLogs(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		const flush = 5 * time.Second
		old := c.Leader()
		f := holdFlush(c, old)
		began := time.Now()
		time.AfterFunc(flush, func() { f.end(nil) })
		c.Crash(old.ID())
		if took := time.Since(began); took < flush {
			t.Errorf("the node has closed its disk after %v, during a write", took)
		}
		if err := <-f.result; !isUnknown(err) {
			t.Errorf("the acquire returned %v, want an unknown outcome", err)
		}
	})
}
