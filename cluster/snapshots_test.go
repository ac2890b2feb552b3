package cluster_test

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"leasehold/cluster"
	"leasehold/cluster/clustertest"
	"leasehold/lease"
)

// A snapshot that was sent, and lay somewhere until a second one and entries after it
// had overtaken it, takes nothing away from the node that gets it.
func TestCluster_LateSnapshot(t *testing.T) {
	for _, tt := range []struct {
		name      string
		installed bool // the follower has had the same snapshot before, so that its log begins after it
		newer     bool // and a newer one of its own
	}{
		{name: "the log has its last entry"},
		{name: "the log begins behind it", installed: true},
		{name: "the follower has a newer one", newer: true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const threshold = 64
				c := clustertest.New(t, 3, clustertest.Options{Configure: func(cfg *cluster.Config) {
					cfg.SnapshotThreshold, cfg.TrailingLogs, cfg.SnapshotInterval = threshold, 16, 50*time.Millisecond
				}})
				leader := c.Leader()
				fill := func(entries int) {
					for i := range entries {
						mustAcquire(t, leader, acquire(fmt.Sprintf("job/%d.%d", leader.Applied().Index, i), "h", "1", time.Hour))
					}
				}
				follower := c.Follower()
				if tt.installed {
					c.Crash(follower.ID())
				}
				fill(2 * threshold)
				c.Until("the leader has a snapshot", func() bool { return leader.Status().SnapshotIndex > threshold })
				late, err := leader.Snapshot()
				if err != nil {
					t.Fatal(err)
				}
				if tt.installed {
					follower = c.Start(follower.ID())
					c.Until("the follower has it", func() bool { return follower.Status().SnapshotIndex == late.Index() })
				}
				if tt.newer {
					fill(2 * threshold)
					c.Until("the follower has a newer one", func() bool { return follower.Status().SnapshotIndex > late.Index()+16 })
				}
				fill(5)
				c.Until("the follower has all", func() bool { return follower.Applied().Index == leader.Applied().Index })
				before := follower.Status()

				if err := leader.Send(late, follower, leader.Status().Term); err != nil {
					t.Errorf("the leader would send the late snapshot again: %v", err)
				}
				after := follower.Status()
				if after.AppliedIndex < before.AppliedIndex || after.SnapshotIndex < before.SnapshotIndex {
					t.Errorf("the state went back from %+v to %+v", before, after)
				}
				page, err := follower.Log(before.LastIndex, 1)
				if err != nil || len(page.Entries) != 1 || page.Entries[0].Index != before.LastIndex {
					t.Errorf("the entry %d, which it had confirmed, is gone: %+v, %v", before.LastIndex, page.Entries, err)
				}
				fill(5)
				c.Until("it goes on", func() bool { return follower.Applied().Index == leader.Applied().Index })
			})
		})
	}
}

// A node that has just installed a snapshot gets entries that never are committed, since
// their leader dies. It has to drop them and go on with the next leader, without waiting
// for another snapshot.
func TestCluster_InstallSnapshot_ThenTheLeaderDies(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 5, clustertest.Options{Configure: func(cfg *cluster.Config) {
			cfg.SnapshotThreshold, cfg.TrailingLogs = 1<<20, 16 // snapshots are taken below
		}})
		leader, follower := c.Leader(), c.Follower()
		c.Crash(follower.ID())
		rest := others(c, leader.ID())
		snapshot := func(nodes ...string) {
			for i := range 100 {
				mustAcquire(t, leader, acquire(fmt.Sprintf("job/%d/%d", len(nodes), i), "h", "1", time.Hour))
			}
			for _, id := range nodes {
				n := c.Node(id)
				c.Until("the node has all", func() bool { return n.Applied().Index == leader.Applied().Index })
				if err := n.Raft().Snapshot().Error(); err != nil {
					t.Fatal(err)
				}
			}
		}
		snapshot(rest...)
		snapshot(leader.ID()) // a newer one than the others have
		follower = c.Start(follower.ID())
		c.Until("the follower has installed it", func() bool { return follower.Applied().Index == leader.Applied().Index })
		for _, id := range rest {
			c.Cut(leader.ID(), id)
			c.Cut(id, leader.ID())
		}
		if _, err := leader.Acquire(ctx, acquire("ghost", "h", "1", time.Hour)); !isUnknown(err) {
			t.Fatalf("a leader without a majority answers %v", err)
		}
		c.Crash(leader.ID())
		c.Isolate(follower.ID()) // or it may be elected, and the entry committed
		next := c.Leader(rest...)
		c.Heal()
		c.Until("the follower goes on", func() bool { return follower.Applied().Index >= next.Applied().Index })
	})
}

// A leader that was replaced still sends to a node that was down, and its snapshot is by now
// of the next term. Whatever becomes of that, the node can be started again.
func TestCluster_SnapshotOfADeposedLeader_LeavesTheNodeWhole(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{Configure: func(cfg *cluster.Config) {
			cfg.SnapshotThreshold, cfg.TrailingLogs = 1<<20, 16 // a snapshot is taken below
		}})
		c.DelayAll(200 * time.Microsecond)
		down := c.Follower().ID()
		c.Crash(down)
		old := c.Leader()
		term := old.Status().Term
		next := raft.ServerID(others(c, old.ID())[0])
		if err := old.Raft().LeadershipTransferToServer(next, raft.ServerAddress(clustertest.AddressOf(string(next)))).Error(); err != nil {
			t.Fatal(err)
		}
		leader := c.Leader()
		for i := range 50 {
			mustAcquire(t, leader, acquire(fmt.Sprint("job/", i), "h", "1", time.Hour))
		}
		c.Until("the old leader has all", func() bool { return old.Applied().Index == leader.Applied().Index })
		if err := old.Raft().Snapshot().Error(); err != nil {
			t.Fatal(err)
		}
		snapshot, err := old.Snapshot()
		if err != nil {
			t.Fatal(err)
		}
		c.Cut(leader.ID(), down) // or it would hear of the next term before
		again := c.Start(down)
		for range 4 { // connections from before the crash fail first
			if old.SendThroughShim(snapshot, again, term) == nil {
				break
			}
		}
		c.Crash(down)
		if err := c.Disk(down).OpensAsFolder(); err != nil {
			t.Error(err)
		}
		c.Start(down)
	})
}

// A follower that missed more than the leader's log still holds comes back by
// its snapshot, and has the same state.
func TestCluster_InstallSnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{Configure: func(cfg *cluster.Config) {
			cfg.SnapshotThreshold, cfg.TrailingLogs, cfg.SnapshotInterval = 64, 16, 50*time.Millisecond
		}})
		away := c.Follower().ID()
		c.Crash(away)
		leader := c.Leader()
		held := mustAcquire(t, leader, acquire("held", "h", "1", time.Hour))
		for i := range 300 {
			g := mustAcquire(t, leader, acquire(fmt.Sprint("job/", i), "h", "1", time.Hour))
			if i%3 == 0 {
				mustRelease(t, leader, fmt.Sprint("job/", i), g)
			}
			time.Sleep(5 * time.Millisecond)
		}
		last := leader.Status().AppliedIndex
		const missed = 100 // an entry of those that the node missed
		if page, err := leader.Log(1, 1); err != nil || page.First <= missed {
			t.Fatalf("the leader's log still begins at %d (%v); this test shows nothing", page.First, err)
		}
		back := c.Start(away)
		c.Until("the node has caught up", func() bool { return back.Status().AppliedIndex >= last })
		page, err := back.Log(missed, 1)
		if err != nil || len(page.Entries) > 0 && page.Entries[0].Index == missed || back.Status().SnapshotIndex <= missed {
			t.Errorf("%s has entry %d (%+v, %v) or no snapshot, so it did not come back by one", away, missed, page.Entries, err)
		}
		hash, known := leader.Machine().HashAt(last)
		c.Until("both are at the same entry", func() bool {
			return back.Status().AppliedIndex == leader.Status().AppliedIndex
		})
		if got := back.Status().StateHash; !known || got != leader.Status().StateHash || got != hash {
			t.Errorf("state %016x, want %016x", got, hash)
		}
		// What came by the snapshot is a state to lead from.
		next := transfer(t, c, away)
		mustRenew(t, next, "held", held)
		if _, err := next.Acquire(ctx, acquire("job/0", "h", "1", time.Hour)); !errors.Is(err, lease.ErrRequestEnded) {
			t.Errorf("the ended grants did not come with it: %v", err)
		}
		c.Crash(away)
		c.Start(away) // from its own snapshot
		c.Leader()
	})
}

// A leader that was cut off has entries in its log that were never committed. When
// it comes back by a snapshot, which passes over them, they must be gone: as the
// leader that it may become again it would send them to a follower that is still
// further behind, together with the news that they are committed. So must they be if
// they could not be deleted, or the node died before that.
func TestCluster_InstallSnapshot_NothingOldIsLeft(t *testing.T) {
	t.Run("cut off", func(t *testing.T) { nothingOldIsLeft(t, true) })
	if testing.Short() {
		return
	}
	t.Run("installed", func(t *testing.T) { nothingOldIsLeft(t, false) })
}

func nothingOldIsLeft(t *testing.T, cutOff bool) {
	const (
		kept  = 700 // more entries than the deposed leader has, so that it throws none away
		batch = 512 // entries that a follower is sent at once
	)
	synctest.Test(t, func(t *testing.T) {
		keepsAll := false
		c := clustertest.New(t, 5, clustertest.Options{Configure: func(cfg *cluster.Config) {
			cfg.SnapshotThreshold, cfg.TrailingLogs, cfg.SnapshotInterval = 64, kept, 50*time.Millisecond
			if keepsAll {
				cfg.Disk = deletesNothing{cfg.Disk}
			}
		}})
		c.DelayAll(2 * time.Millisecond)
		leader := c.Leader()
		fill := func(n *cluster.Node, upto uint64) {
			for i := n.Applied().Index; i < upto; i++ {
				mustAcquire(t, n, acquire(fmt.Sprint("job/", i), "h", "1", time.Hour))
			}
		}
		fill(leader, 100)
		behind := c.Follower()
		c.Until("the follower is there", func() bool { return behind.Applied().Index >= 100 })
		next := behind.Applied().Index + 1 // that it will be sent
		c.Crash(behind.ID())
		// The last batch before the gap in its log ends with what is never committed.
		fill(leader, next+batch-2)
		c.Isolate(leader.ID())
		if _, err := leader.Acquire(ctx, acquire("ghost", "h", "1", time.Hour)); !isUnknown(err) {
			t.Fatalf("a leader that is cut off answers %v", err)
		}
		c.Crash(leader.ID())
		rest := c.Running()
		c.Leader(rest...) // so that what still comes of it comes from an older term
		c.Heal()
		fill(c.Leader(rest...), next+batch+kept+200)
		c.Until("the others have thrown away what it would need", func() bool {
			page, err := c.Leader(rest...).Log(1, 1)
			return err == nil && page.First > next+batch
		})
		if view, _, err := c.Leader(rest...).Lease(ctx, "ghost", cluster.Linearizable); err != nil || view.Lease != nil {
			t.Fatalf("the entry was committed (%v); this test shows nothing", err)
		}
		// The leader holds a request with the next entries for each node that is down. A new term
		// discards these requests, so that only a snapshot can help.
		transfer(t, c, others(c, c.Leader(rest...).ID())[0])
		time.Sleep(time.Second)
		if cutOff {
			keepsAll = true
			leader = c.Start(leader.ID())
			<-leader.Failed()
			c.Crash(leader.ID())
			keepsAll = false
		}
		leader = c.Start(leader.ID())
		c.Until("it has come back by a snapshot", func() bool { return leader.Status().SnapshotIndex > next+batch })
		if page, err := leader.Log(next+batch-1, 1); err != nil || len(page.Entries) > 0 && page.Entries[0].Index < next+batch {
			t.Errorf("its log still has entries from before the snapshot, such as %+v (%v)", page.Entries[0], err)
		}
		transfer(t, c, leader.ID())
		c.DelayAll(20 * time.Millisecond) // so that each step can be seen
		back := c.Start(behind.ID())
		c.Until("the follower is back", func() bool {
			if view, read, err := back.Lease(ctx, "ghost", cluster.Stale); err == nil && view.Lease != nil {
				t.Fatalf("at index %d the follower has a lease held that was never granted", read.Index)
			}
			return back.Applied().Index >= leader.Applied().Index
		})
	})
}

// deletesNothing is a disk that takes everything but a deletion.
type deletesNothing struct{ cluster.Disk }

func (d deletesNothing) Open() (*cluster.Stores, error) {
	s, err := d.Disk.Open()
	if err == nil {
		s.Log = keptLog{s.Log}
	}
	return s, err
}

type keptLog struct{ raft.LogStore }

func (keptLog) DeleteRange(uint64, uint64) error { return errors.New("nothing can be deleted") }
