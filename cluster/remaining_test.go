package cluster_test

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/cluster"
	"leasehold/cluster/clustertest"
	"leasehold/cluster/expiry"
	"leasehold/lease"
)

// A retry and a refused acquire arrive just before the deadline, and share a batch with the
// expiry. Their responses are built after the grant has ended.
func TestNode_Remaining_IsZeroAfterTheExpiry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		n := c.Leader()
		c.DelayAll(10 * time.Millisecond)
		alice := acquire("job", "alice", "a1", 10*time.Second)
		mustAcquire(t, n, alice)
		time.Sleep(alice.TTL - 10*time.Millisecond)
		startWaiting(n, acquire("other", "carol", "c1", time.Minute)) // occupies the previous batch
		time.Sleep(5 * time.Millisecond)

		results, err := n.Batch(ctx, []lease.Command{alice, acquire("job", "bob", "b1", time.Minute)})
		if err != nil {
			t.Fatal(err)
		}
		refusal, refused := errors.AsType[*cluster.Refusal](results[1].Err)
		if !results[0].Result.Replayed || !refused || holderOf(n, "job") != "" {
			t.Fatalf("the race did not happen: %+v", results)
		}
		if results[0].Remaining != 0 || refusal.Remaining != 0 || refusal.RetryAfter != expiry.ProposalRetry {
			t.Errorf("the expired grant has %v left for alice and %v for bob, with RetryAfter %v; want 0, 0 and %v", results[0].Remaining, refusal.Remaining, refusal.RetryAfter, expiry.ProposalRetry)
		}
	})
}
