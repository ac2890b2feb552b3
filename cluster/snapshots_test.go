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

// A snapshot is delayed in the network, and arrives after the follower has received later entries or
// a newer snapshot. The follower must not roll back its state or lose entries that it has
// acknowledged.
func TestCluster_LateSnapshot(t *testing.T) {
	for _, tt := range []struct {
		name      string
		installed bool // The follower has already installed the same snapshot, so its log begins after it.
		newer     bool // The follower has taken a newer snapshot of its own.
	}{
		{name: "the log contains the last entry of the snapshot"},
		{name: "the log begins after the snapshot", installed: true},
		{name: "the follower has a newer snapshot", newer: true},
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
					c.Until("the follower has installed the snapshot", func() bool { return follower.Status().SnapshotIndex == late.Index() })
				}
				if tt.newer {
					fill(2 * threshold)
					c.Until("the follower has a newer snapshot", func() bool { return follower.Status().SnapshotIndex > late.Index()+16 })
				}
				fill(5)
				c.Until("the follower has applied all entries", func() bool { return follower.Applied().Index == leader.Applied().Index })
				before := follower.Status()

				if err := leader.Send(late, follower, leader.Status().Term); err != nil {
					t.Errorf("sending the late snapshot returned %v, want success so that the leader does not retry", err)
				}
				after := follower.Status()
				if after.AppliedIndex < before.AppliedIndex || after.SnapshotIndex < before.SnapshotIndex {
					t.Errorf("the state went back from %+v to %+v", before, after)
				}
				page, err := follower.Log(before.LastIndex, 1)
				if err != nil || len(page.Entries) != 1 || page.Entries[0].Index != before.LastIndex {
					t.Errorf("entry %d, which the follower had acknowledged, is gone: %+v, %v", before.LastIndex, page.Entries, err)
				}
				fill(5)
				c.Until("the follower has applied the new entries", func() bool { return follower.Applied().Index == leader.Applied().Index })
			})
		})
	}
}

// A follower has just installed a snapshot, and then receives an entry that is never committed
// because the leader crashes. The follower must discard that entry and follow the next leader,
// without needing another snapshot.
func TestCluster_InstallSnapshot_ThenTheLeaderCrashes(t *testing.T) {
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
				c.Until("the node has applied all entries", func() bool { return n.Applied().Index == leader.Applied().Index })
				if err := n.Raft().Snapshot().Error(); err != nil {
					t.Fatal(err)
				}
			}
		}
		snapshot(rest...)
		snapshot(leader.ID()) // newer than the snapshots of the other nodes
		follower = c.Start(follower.ID())
		c.Until("the follower has installed the snapshot", func() bool { return follower.Applied().Index == leader.Applied().Index })
		for _, id := range rest {
			c.Cut(leader.ID(), id)
			c.Cut(id, leader.ID())
		}
		if _, err := leader.Acquire(ctx, acquire("ghost", "h", "1", time.Hour)); !isUnknown(err) {
			t.Fatalf("a leader without a majority returned %v, want an unknown outcome", err)
		}
		c.Crash(leader.ID())
		c.Isolate(follower.ID()) // Otherwise it could be elected and commit the entry.
		next := c.Leader(rest...)
		c.Heal()
		c.Until("the follower has caught up with the new leader", func() bool { return follower.Applied().Index >= next.Applied().Index })
	})
}

// A deposed leader still sends requests of its old term to a node that was down, but its snapshot
// now contains entries of the next term. Whether or not that snapshot arrives, the node must be able
// to restart from its disk.
func TestCluster_SnapshotOfADeposedLeader_LeavesTheNodeRestartable(t *testing.T) {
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
		c.Until("the old leader has applied all entries", func() bool { return old.Applied().Index == leader.Applied().Index })
		if err := old.Raft().Snapshot().Error(); err != nil {
			t.Fatal(err)
		}
		snapshot, err := old.Snapshot()
		if err != nil {
			t.Fatal(err)
		}
		c.Cut(leader.ID(), down) // Otherwise the node would learn the new term first.
		again := c.Start(down)
		for range 4 { // connections from before the crash fail first
			if old.SendThroughShim(snapshot, again, term) == nil {
				break
			}
		}
		c.Crash(down)
		if err := c.Disk(down).OpensAsFolder(); err != nil {
			t.Errorf("the node's data can no longer be opened: %v", err)
		}
		c.Start(down)
	})
}

// A follower that has missed entries that the leader has already compacted catches up from a
// snapshot, and then has the same state as the leader.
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
		const missed = 100 // index of one of the entries that the follower missed
		if page, err := leader.Log(1, 1); err != nil || page.First <= missed {
			t.Fatalf("the leader's log still begins at %d (%v), so the test checks nothing", page.First, err)
		}
		back := c.Start(away)
		c.Until("the node has caught up", func() bool { return back.Status().AppliedIndex >= last })
		page, err := back.Log(missed, 1)
		if err != nil || len(page.Entries) > 0 && page.Entries[0].Index == missed || back.Status().SnapshotIndex <= missed {
			t.Errorf("%s has entry %d (%+v, %v) or no snapshot, so it did not catch up from a snapshot", away, missed, page.Entries, err)
		}
		hash, known := leader.Machine().HashAt(last)
		c.Until("both are at the same entry", func() bool {
			return back.Status().AppliedIndex == leader.Status().AppliedIndex
		})
		if got := back.Status().StateHash; !known || got != leader.Status().StateHash || got != hash {
			t.Errorf("the follower has the state hash %016x, want %016x", got, hash)
		}
		// The snapshot contains everything that the node needs as a leader.
		next := transfer(t, c, away)
		mustRenew(t, next, "held", held)
		if _, err := next.Acquire(ctx, acquire("job/0", "h", "1", time.Hour)); !errors.Is(err, lease.ErrRequestEnded) {
			t.Errorf("a retry of a released request returned %v, want ErrRequestEnded from the snapshot's ended grants", err)
		}
		c.Crash(away)
		c.Start(away) // The node starts from the snapshot on its disk.
		c.Leader()
	})
}

// A deposed leader has uncommitted entries in its log, and then catches up from a snapshot that
// covers their indexes. It must delete those entries. Otherwise, if it became the leader again, it
// would send them to a lagging follower as committed entries. They must also be gone if the deletion
// failed during the installation and the node restarted.
func TestCluster_InstallSnapshot_DeletesUncommittedEntries(t *testing.T) {
	t.Run("first deletion fails", func(t *testing.T) { testInstallDeletesOldEntries(t, true) })
	if testing.Short() {
		return
	}
	t.Run("installed", func(t *testing.T) { testInstallDeletesOldEntries(t, false) })
}

func testInstallDeletesOldEntries(t *testing.T, deletionFails bool) {
	const (
		kept  = 700 // more entries than the deposed leader has, so that compaction deletes none of them
		batch = 512 // maximum number of entries in one AppendEntries request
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
		c.Until("the follower has applied 100 entries", func() bool { return behind.Applied().Index >= 100 })
		next := behind.Applied().Index + 1 // first index that this follower lacks
		c.Crash(behind.ID())
		// The uncommitted entry will be the last entry of the first batch that this follower needs.
		fill(leader, next+batch-2)
		c.Isolate(leader.ID())
		if _, err := leader.Acquire(ctx, acquire("ghost", "h", "1", time.Hour)); !isUnknown(err) {
			t.Fatalf("the isolated leader returned %v, want an unknown outcome", err)
		}
		c.Crash(leader.ID())
		rest := c.Running()
		c.Leader(rest...) // Elect a leader first, so that delayed messages of the old leader are rejected.
		c.Heal()
		fill(c.Leader(rest...), next+batch+kept+200)
		c.Until("the new leader has compacted the entries that the old leader lacks", func() bool {
			page, err := c.Leader(rest...).Log(1, 1)
			return err == nil && page.First > next+batch
		})
		if view, _, err := c.Leader(rest...).Lease(ctx, "ghost", cluster.Linearizable); err != nil || view.Lease != nil {
			t.Fatalf("the entry was committed (%v), so the test checks nothing", err)
		}
		// The leader holds a request with the next entries for each node that is down. A new term
		// discards these requests, so that only a snapshot can help.
		transfer(t, c, others(c, c.Leader(rest...).ID())[0])
		time.Sleep(time.Second)
		if deletionFails {
			keepsAll = true
			leader = c.Start(leader.ID())
			<-leader.Failed()
			c.Crash(leader.ID())
			keepsAll = false
		}
		leader = c.Start(leader.ID())
		c.Until("the old leader has installed a snapshot", func() bool { return leader.Status().SnapshotIndex > next+batch })
		if page, err := leader.Log(next+batch-1, 1); err != nil || len(page.Entries) > 0 && page.Entries[0].Index < next+batch {
			t.Errorf("the old leader's log still has entries from before the snapshot, such as %+v (%v)", page.Entries[0], err)
		}
		transfer(t, c, leader.ID())
		c.DelayAll(20 * time.Millisecond) // so that the test can observe the follower's state after each batch
		back := c.Start(behind.ID())
		c.Until("the follower has caught up", func() bool {
			if view, read, err := back.Lease(ctx, "ghost", cluster.Stale); err == nil && view.Lease != nil {
				t.Fatalf("at index %d the follower shows a grant that was never committed", read.Index)
			}
			return back.Applied().Index >= leader.Applied().Index
		})
	})
}

// deletesNothing is a disk on which every deletion of log entries fails.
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
