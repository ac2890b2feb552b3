package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"leasehold/cluster"
	"leasehold/cluster/clustertest"
	"leasehold/lease"
)

// A node that is closed under load responds to every request within 2 s, and leaks no goroutine.
// synctest fails the test if a goroutine is left.
func TestNode_Close_UnderLoad(t *testing.T) {
	for name, stop := range map[string]func(*clustertest.Cluster, string){
		"close":               (*clustertest.Cluster).Close,
		"step down":           (*clustertest.Cluster).Stop,
		"crash":               (*clustertest.Cluster).Crash,
		"close while cut off": func(c *clustertest.Cluster, id string) { c.Isolate(id); c.Close(id); c.Heal() },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { closeUnderLoad(t, stop, 0) })
		})
		t.Run(name+" with a slow disk", func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { closeUnderLoad(t, stop, 30*time.Millisecond) })
		})
	}
}

func closeUnderLoad(t *testing.T, stop func(*clustertest.Cluster, string), slow time.Duration) {
	c := clustertest.Prepare(t, 3, clustertest.Options{})
	for _, id := range []string{"n1", "n2", "n3"} {
		c.Disk(id).Before = func(clustertest.Write) error {
			time.Sleep(slow)
			return nil
		}
		c.Start(id)
	}
	c.DelayAll(time.Millisecond)
	leader := c.Leader()
	var clients sync.WaitGroup
	var mu sync.Mutex
	results := make(map[string]int)
	done := make(chan struct{})
	size := 100
	if testing.Short() {
		size = 20
	}
	for i := range size {
		name := fmt.Sprint("job/", i)
		clients.Go(func() {
			for n := 0; ; n++ {
				begun := time.Now()
				var err error
				switch n % 3 {
				case 0:
					_, err = leader.Acquire(ctx, acquire(name, "h", fmt.Sprint(n), 100*time.Millisecond))
				case 1:
					_, err = leader.Renew(ctx, lease.Renew{Name: name, Holder: "h", Token: token(leader, name)})
				case 2:
					_, _, err = leader.Lease(ctx, name, cluster.Linearizable)
				}
				if took := time.Since(begun); took > 2*time.Second {
					t.Errorf("a request took %v and returned %v, want a response within 2s", took, err)
				}
				mu.Lock()
				results[fmt.Sprintf("%T", err)]++
				mu.Unlock()
				select {
				case <-done:
					return
				case <-time.After(time.Duration(1+i%7) * time.Millisecond):
				}
			}
		})
	}
	time.Sleep(300 * time.Millisecond)
	stop(c, leader.ID())
	time.Sleep(time.Second)
	close(done)
	clients.Wait()
	t.Log(results)
	for result := range results {
		switch result {
		case "<nil>", "*cluster.Refusal", "*cluster.Unavailable", "*cluster.NotLeader", "*cluster.Unknown":
		default:
			t.Errorf("a request returned an error of the unexpected type %s", result)
		}
	}
	if results["<nil>"] == 0 {
		t.Error("no request succeeded before the node was stopped")
	}
	c.DelayAll(0)
}

// A node may be closed at any moment of its start.
func TestNode_Close_WhileStarting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for wait := range 40 {
			c := clustertest.Prepare(t, 3, clustertest.Options{})
			c.DelayAll(time.Millisecond)
			for _, id := range []string{"n1", "n2", "n3"} {
				c.Start(id)
			}
			time.Sleep(time.Duration(wait) * 5 * time.Millisecond / 4)
			if wait > 20 { // Close the nodes around the first election.
				time.Sleep(time.Duration(wait) * 25 * time.Millisecond)
			}
			for _, id := range c.Running() {
				c.Close(id)
			}
		}
	})
}

// An entry that this version does not know has no effect, and stops each node that learns that it
// is committed. The last node may never learn that, because a failed node sends nothing.
func TestNode_UnknownEntry_Stops(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		leader := c.Leader()
		mustAcquire(t, leader, acquire("job", "h", "1", time.Minute))
		time.Sleep(time.Second)
		applied := leader.Status().AppliedIndex
		if err := leader.Raft().Apply([]byte{1, 77, 0}, time.Second).Error(); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Second)
		failed := 0
		for _, id := range c.Running() {
			n := c.Node(id)
			if n.Err() != nil {
				failed++
			}
			if n.Ready() == nil {
				t.Errorf("%s is ready; its failure is %v", id, n.Err())
			}
			if got := n.Status().AppliedIndex; got != applied {
				t.Errorf("%s has applied entry %d, want none after %d", id, got, applied)
			}
		}
		if failed < 2 {
			t.Errorf("%d nodes have failed, want a majority", failed)
		}
		for _, id := range c.Running() {
			c.Close(id)
		}
	})
}

// When an unknown entry stops a node under load, every request still gets a response, and every node
// can still be closed.
func TestNode_UnknownEntry_UnderLoad(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		leader := c.Leader()
		c.DelayAll(time.Millisecond)
		var load sync.WaitGroup
		unknown := 0
		load.Go(func() {
			errs, slowest := runConcurrently(1000, func(i int) error {
				time.Sleep(time.Duration(i) * time.Millisecond / 10)
				_, err := leader.Acquire(ctx, acquire(fmt.Sprint("job/", i), "h", "1", time.Minute))
				return err
			})
			if slowest > 2100*time.Millisecond {
				t.Errorf("the last response arrived after %v, want at most 2.1s", slowest)
			}
			for _, err := range errs {
				if isUnknown(err) {
					unknown++
				} else if err != nil && !isUnavailable(err) {
					t.Errorf("an acquire returned %v, want a grant, an unknown outcome or Unavailable", err)
				}
			}
		})
		time.Sleep(50 * time.Millisecond)
		load.Go(func() { leader.Raft().Apply([]byte{1, 77, 0}, time.Second).Error() })
		load.Wait()
		if unknown == 0 {
			t.Error("no request was in flight when the node stopped, so the test checks nothing")
		}
		awaitFailure(t, leader) // a failed node sends nothing, so the others may never learn of the commit
		for _, id := range c.Running() {
			c.Close(id)
		}
	})
}

// A node that cannot save its term or its vote stops, instead of voting twice.
func TestNode_VoteNotSaved_Stops(t *testing.T) {
	errFull := errors.New("no space left on device")
	for _, step := range []clustertest.Write{clustertest.WriteTerm, clustertest.WriteVote} {
		t.Run(string(step), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := clustertest.New(t, 3, clustertest.Options{})
				var full atomic.Bool
				leader := c.Leader()
				follower := c.Follower()
				id := follower.ID()
				c.Close(id)
				c.Disk(id).Before = func(w clustertest.Write) error {
					if full.Load() && w == step {
						return errFull
					}
					return nil
				}
				n := c.Start(id)
				c.Leader()
				time.Sleep(time.Second)
				full.Store(true)
				c.Crash(leader.ID()) // This starts an election, in which the follower's write fails.
				err := awaitFailure(t, n)
				if !errors.Is(err, errFull) {
					t.Errorf("the node stopped with %v, want the error of its disk", err)
				}
				// Raft has stopped and no longer reads its queue, so the proposal must fail instead
				// of blocking.
				outcome := n.Propose(lease.Release{Name: "x", Holder: "h", Token: 1})
				synctest.Wait()
				c.Close(id)
				synctest.Wait()
				if err, known := outcome(); !known || !errors.Is(err, raft.ErrNotLeader) {
					t.Errorf("a proposal after Raft had stopped returned %v (known: %v), want ErrNotLeader", err, known)
				}
				full.Store(false)
				c.Start(id)
				c.Leader()
			})
		})
	}
}

// Requests may fail while the leader's disk stalls, but each gets a response within 2 s.
func TestNode_SlowDisk_RespondsWithin2s(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		leader := c.Leader()
		id := leader.ID()
		c.Close(id)
		var stall atomic.Int64 // nanoseconds
		c.Disk(id).Before = func(w clustertest.Write) error {
			time.Sleep(time.Duration(stall.Load()))
			return nil
		}
		c.Start(id)
		time.Sleep(time.Second)
		leader = transfer(t, c, id)
		for i := range 20 { // their deadlines pass while the disk stalls
			mustAcquire(t, leader, acquire(fmt.Sprint("due/", i), "h", "1", 100*time.Millisecond+time.Duration(i)*time.Millisecond))
		}
		stall.Store(int64(1500 * time.Millisecond))
		errs, slowest := runConcurrently(2000, func(i int) error {
			time.Sleep(time.Duration(i) * time.Millisecond)
			begun := time.Now()
			_, err := leader.Acquire(ctx, acquire(fmt.Sprint("due/", i%40), fmt.Sprint(i), "1", time.Second))
			if took := time.Since(begun); took > 2*time.Second {
				return fmt.Errorf("request %d took %v: %v", i, took, err)
			}
			return nil
		})
		slow := 0
		for _, err := range errs {
			if err != nil {
				if slow++; slow < 4 {
					t.Error(err)
				}
			}
		}
		t.Logf("%d of %d requests took more than 2s; the whole run took %v", slow, len(errs), slowest)
		stall.Store(0)
		time.Sleep(20 * time.Second)
	})
}

// A new leader responds within 2 s even if its first entries take a long time to commit.
func TestNode_SlowTakeover_RespondsWithin2s(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		leader := c.Leader()
		next := others(c, leader.ID())[0]
		c.DelayAll(170 * time.Millisecond)
		time.Sleep(time.Second)
		done := make(chan struct{})
		go func() {
			defer close(done)
			leader.Raft().LeadershipTransferToServer(raft.ServerID(next), raft.ServerAddress(clustertest.AddressOf(next))).Error()
		}()
		errs, _ := runConcurrently(150, func(i int) error {
			time.Sleep(time.Duration(i) * 20 * time.Millisecond)
			begun := time.Now()
			var err error
			if i%2 == 0 {
				_, err = c.Node(next).Acquire(ctx, acquire(fmt.Sprint(i), "h", "1", time.Minute))
			} else {
				_, _, err = c.Node(next).Lease(ctx, "x", cluster.Linearizable)
			}
			if took := time.Since(begun); took > 2*time.Second {
				return fmt.Errorf("request %d took %v: %v", i, took, err)
			}
			return nil
		})
		<-done
		for _, err := range errs {
			if err != nil {
				t.Error(err)
			}
		}
	})
}

// busyMeter delays a leader's state machine by 10 s per entry while busy is set.
type busyMeter struct {
	cluster.Meter
	busy *atomic.Bool
}

func (busyMeter) Proposed(_, _ time.Duration) {}
func (busyMeter) Written(time.Duration)       {}
func (busyMeter) Stalled(time.Duration)       {}
func (m busyMeter) Led(lease.Result) {
	if m.busy.Load() {
		time.Sleep(10 * time.Second)
	}
}

// A node is closed while a membership change is committed but not yet applied. Raft may then never
// report the outcome of the change, and Close must not wait for it.
func TestClose_DuringMembershipChange_Returns(t *testing.T) {
	rounds := 10
	if testing.Short() {
		rounds = 2
	}
	for range rounds {
		synctest.Test(t, func(t *testing.T) {
			var busy atomic.Bool
			c := clustertest.New(t, 5, clustertest.Options{Configure: func(cfg *cluster.Config) { cfg.Meter = busyMeter{busy: &busy} }})
			leader := c.Leader()
			busy.Store(true)
			go leader.Acquire(ctx, acquire("a", "h", "1", time.Hour))
			time.Sleep(100 * time.Millisecond)
			ctx, cancel := context.WithTimeout(ctx, time.Second)
			defer cancel()
			gone := others(c, leader.ID())[0]
			if _, err := leader.Remove(ctx, gone); !isUnknown(err) {
				t.Errorf("the removal returned %v, want an unknown outcome", err)
			}
			busy.Store(false)
			begun := time.Now()
			c.Close(leader.ID())
			if took := time.Since(begun); took > 15*time.Second {
				t.Errorf("Close took %v, want at most 15s", took)
			}
			c.Close(gone)
		})
	}
}
