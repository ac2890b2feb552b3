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

// slowReads is a disk that provokes a race with log compaction. A read of the last entry of a range
// that is being deleted blocks until the deletion has finished.
type slowReads struct{ cluster.Disk }

func (d slowReads) Open() (*cluster.Stores, error) {
	s, err := d.Disk.Open()
	if err == nil {
		s.Log = &slowLog{LogStore: s.Log}
	}
	return s, err
}

type slowLog struct {
	raft.LogStore
	deleting atomic.Uint64 // last index of the range that is being deleted, or 0
}

func (l *slowLog) GetLog(i uint64, e *raft.Log) error {
	for i == l.deleting.Load() {
		time.Sleep(20 * time.Microsecond)
	}
	return l.LogStore.GetLog(i, e)
}

func (l *slowLog) DeleteRange(first, last uint64) error {
	l.deleting.Store(last)
	defer l.deleting.Store(0)
	time.Sleep(3 * time.Millisecond)
	return l.LogStore.DeleteRange(first, last)
}

// A leader compacts its log while it reads entries for a follower. It must never send an entry that
// was not in the log: the follower would store that entry permanently and could not apply it.
func TestCluster_Compaction_InventsNoEntry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{Configure: func(cfg *cluster.Config) {
			cfg.SnapshotThreshold, cfg.TrailingLogs, cfg.SnapshotInterval = 8, 2, 5*time.Millisecond
			cfg.Disk = slowReads{cfg.Disk}
		}})
		leader, slow := c.Leader(), c.Follower()
		c.Delay(leader.ID(), slow.ID(), 3*time.Millisecond)
		c.Delay(slow.ID(), leader.ID(), 3*time.Millisecond)
		var clients sync.WaitGroup
		for i := range 20 {
			clients.Go(func() {
				for n := range 100 {
					leader.Acquire(ctx, acquire(fmt.Sprint("l/", i, "/", n), "h", "1", time.Hour))
					time.Sleep(time.Duration(100+i*7) * time.Microsecond)
				}
			})
		}
		clients.Wait()
		for _, id := range c.Running() {
			if err := c.Node(id).Err(); err != nil {
				t.Errorf("%s has stopped: %v", id, err)
			}
		}
	})
}
