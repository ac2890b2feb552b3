package cluster_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/cluster/clustertest"
	"leasehold/faults"
)

// Leader and followers flush at the same time, and a commit waits for both.
func TestReplication_FlushesOverlap(t *testing.T) {
	for _, flush := range []struct{ leader, follower int64 }{{100, 100}, {100, 30}, {30, 100}} {
		synctest.Test(t, func(t *testing.T) {
			c := clustertest.New(t, 3, clustertest.Options{Lab: true})
			leader := c.Leader()
			time.Sleep(time.Second) // until all have the whole log
			begin(t, c, leader.ID(), faults.Fault{Kind: faults.SlowFsync, DelayMillis: flush.leader})
			for _, id := range others(c, leader.ID()) {
				begin(t, c, id, faults.Fault{Kind: faults.SlowFsync, DelayMillis: flush.follower})
			}
			for i := range 3 {
				start := time.Now()
				mustAcquire(t, leader, acquire(fmt.Sprint("job/", i), "h", "1", time.Hour))
				if took := time.Since(start); took != 100*time.Millisecond {
					t.Errorf("flushes of %+v ms: commit %d took %v, want 100ms", flush, i, took)
				}
			}
		})
	}
}

// An entry that the followers have, and that the leader then fails to write, is not applied under
// that leader. Its outcome is unknown, and the next leader commits it.
func TestReplication_LeaderFailsToWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{Lab: true})
		old := c.Leader()
		time.Sleep(time.Second)
		begin(t, c, old.ID(), faults.Fault{Kind: faults.SlowFsync, DelayMillis: 200})
		begin(t, c, old.ID(), faults.Fault{Kind: faults.DiskFull})
		request, index := acquire("l", "h", "1", time.Hour), old.Status().LastIndex+1
		if _, err := old.Acquire(ctx, request); !isUnknown(err) {
			t.Fatalf("got %v, want an unknown outcome", err)
		}
		for _, id := range others(c, old.ID()) {
			if s := c.Node(id).Status(); s.LastIndex != index || s.CommitIndex >= index {
				t.Errorf("entry %d: the log of %s ends at %d, committed up to %d", index, id, s.LastIndex, s.CommitIndex)
			}
		}
		c.Crash(old.ID())
		if g := mustAcquire(t, c.Leader(), request); g.Token != index {
			t.Errorf("the repeated request has token %d, want %d", g.Token, index)
		}
		back := c.Start(old.ID())
		c.Until("the old leader has the grant", func() bool { return holderOf(back, "l") == "h" })
	})
}
