package cluster_test

import (
	"fmt"
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"leasehold/cluster"
	"leasehold/cluster/clustertest"
	"leasehold/cluster/disk"
)

// A follower is still writing its own snapshot when it installs a newer snapshot from the leader.
// The newer snapshot must win, whether the older snapshot is delayed in Create or in Close.
func TestCluster_InstallSnapshot_OvertakesOwnSnapshot(t *testing.T) {
	for _, step := range []string{"Create", "Close"} {
		t.Run(step+"/memory", func(t *testing.T) { synctest.Test(t, func(t *testing.T) { overtakeSnapshot(t, step, "") }) })
		t.Run(step+"/folder", func(t *testing.T) { synctest.Test(t, func(t *testing.T) { overtakeSnapshot(t, step, t.TempDir()) }) })
	}
}

func overtakeSnapshot(t *testing.T, slowStep, dir string) {
	var delay atomic.Int64
	c := clustertest.New(t, 3, clustertest.Options{Configure: func(cfg *cluster.Config) {
		cfg.SnapshotThreshold, cfg.TrailingLogs = 1<<20, 4 // no automatic snapshots; the test requests them
		if dir != "" {
			cfg.Disk = &disk.Folder{Path: filepath.Join(dir, cfg.ID), Logger: cfg.Logger}
		}
		cfg.Disk = slowSnapshotDisk{cfg.Disk, func(step string) {
			if step == slowStep {
				time.Sleep(time.Duration(delay.Swap(0)))
			}
		}}
	}})
	leader, follower := c.Leader(), c.Follower()
	fill := func() {
		for range 10 {
			mustAcquire(t, leader, acquire(fmt.Sprint("job/", leader.Applied().Index), "h", "1", time.Hour))
		}
	}
	hasAll := func() bool { return follower.Applied().Index == leader.Applied().Index }
	fill()
	c.Until("the follower has applied all entries", hasAll)
	delay.Store(int64(40 * time.Second))
	own := follower.Raft().Snapshot()
	c.Until("the follower has begun its snapshot", func() bool { return delay.Load() == 0 })

	c.Isolate(follower.ID())
	time.Sleep(time.Second) // so that no pending request carries the next entries to the follower
	fill()
	if err := leader.Raft().Snapshot().Error(); err != nil {
		t.Fatal(err)
	}
	newer := leader.Status().SnapshotIndex
	c.Heal()
	c.Until("the follower has received the leader's snapshot", func() bool { return follower.Status().SnapshotIndex == newer })
	_ = own.Error() // Wait for the follower's own snapshot, whatever its result.
	synctest.Wait() // The installation may have been waiting for that snapshot.
	if got := follower.Status(); got.SnapshotIndex != newer || got.LastIndex < newer {
		t.Errorf("the follower's snapshot ends at %d and its log at %d, want %d", got.SnapshotIndex, got.LastIndex, newer)
	}

	fill()
	c.Until("the follower has applied the new entries", hasAll)
	c.Crash(follower.ID())
	follower = c.Start(follower.ID())
	c.Until("the restarted follower has caught up", hasAll)
}

// slowSnapshotDisk is a disk that calls pause before it creates or closes a snapshot.
type slowSnapshotDisk struct {
	cluster.Disk
	pause func(step string)
}

func (d slowSnapshotDisk) Open() (*cluster.Stores, error) {
	s, err := d.Disk.Open()
	if err == nil {
		s.Snapshots = slowSnapshots{s.Snapshots, d.pause}
	}
	return s, err
}

type slowSnapshots struct {
	raft.SnapshotStore
	pause func(step string)
}

func (s slowSnapshots) Create(v raft.SnapshotVersion, index, term uint64, c raft.Configuration, configIndex uint64, trans raft.Transport) (raft.SnapshotSink, error) {
	s.pause("Create")
	sink, err := s.SnapshotStore.Create(v, index, term, c, configIndex, trans)
	return slowSink{sink, s.pause}, err
}

type slowSink struct {
	raft.SnapshotSink
	pause func(step string)
}

func (s slowSink) Close() error {
	s.pause("Close")
	return s.SnapshotSink.Close()
}
