package cluster_test

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/cluster/clustertest"
	"leasehold/lease"
)

// To limit memory use during a replay, the node pauses Raft's reading of large entries until the
// state machine has applied an earlier entry. It must not wait for an entry that a snapshot already
// covers.
func TestReplay_DoesNotWaitForEntriesOfTheSnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 1, clustertest.Options{})
		n := c.Leader()
		g := mustAcquire(t, n, acquire("l", "h", "r", time.Hour))
		small := lease.Renew{Name: "l", Holder: "h", Token: g.Token}
		if _, err := n.Batch(ctx, slices.Repeat([]lease.Command{small}, 1100)); err != nil {
			t.Fatal(err)
		}
		if err := n.Raft().Snapshot().Error(); err != nil {
			t.Fatal(err)
		}
		large := lease.RenewMany{Holder: "h"}
		for i := range 240 {
			large.Renewals = append(large.Renewals, lease.Renewal{Name: fmt.Sprintf("%0250d", i), Token: g.Token})
		}
		for range 300 { // 18 MB
			if _, _, err := n.RenewMany(ctx, large); err != nil {
				t.Fatal(err)
			}
		}
		last := n.Applied().Index
		c.Crash(n.ID())
		n = c.Start(n.ID())
		c.Until("the log is committed", func() bool { return n.Raft().CommitIndex() >= last })
		synctest.Wait()
		if applied := n.Applied().Index; applied < last {
			t.Errorf("the replay has paused at index %d of %d", applied, last)
		}
	})
}
