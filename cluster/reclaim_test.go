package cluster_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/cluster/clustertest"
	"leasehold/lease"
)

func reclaim(name, holder, requestID string, token uint64) lease.Acquire {
	c := acquire(name, holder, requestID, time.Hour)
	c.Reclaim, c.ReclaimToken = true, token
	return c
}

func TestNode_ReclaimToken_GoesAheadOfQueueAndLockDelay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := clustertest.New(t, 3, clustertest.Options{}).Leader()
		first := acquire("l", "a", "1", time.Hour)
		first.LockDelay = time.Minute
		old := mustAcquire(t, n, first)
		b := wait(n, waitFor("l", "b", time.Hour, time.Minute))
		defer b.disconnect()

		out, err := n.Acquire(ctx, reclaim("l", "a", "2", old.Token))
		if err != nil || out.Result.Ended.Token != old.Token || out.Result.Ended.How != lease.Reclaimed {
			t.Fatalf("got %+v, %v; want token %d to be reclaimed", out.Result, err, old.Token)
		}
		b.waits(t)
		if g := mustAcquire(t, n, reclaim("l", "a", "2", old.Token)); g.Token != out.Result.Lease.Grant.Token {
			t.Errorf("the retry got token %d, want %d again", g.Token, out.Result.Lease.Grant.Token)
		}
	})
}

func TestNode_ReclaimToken_OtherwiseAnOrdinaryAcquire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := clustertest.New(t, 3, clustertest.Options{}).Leader()
		g := mustAcquire(t, n, reclaim("l", "a", "1", 1)) // the lease is free
		for _, c := range []lease.Acquire{reclaim("l", "a", "2", g.Token-1), reclaim("l", "b", "2", g.Token)} {
			if _, err := n.Acquire(ctx, c); !errors.Is(err, lease.ErrHeld) {
				t.Errorf("%+v: got %v, want held", c, err)
			}
		}
		patient := reclaim("l", "a", "3", g.Token-1)
		patient.Wait = time.Minute
		defer wait(n, patient).disconnect()
		if q := queueOf(n, "l"); !slices.Equal(q, []string{"a"}) || token(n, "l") != g.Token {
			t.Errorf("the queue is %v and token %d is live, want a in the queue behind token %d", q, token(n, "l"), g.Token)
		}
	})
}

// A delayed duplicate of a reclaim may arrive after the table has forgotten its request ID. It must
// not replace the holder's newer grant.
func TestNode_ReclaimToken_LateCopyLeavesSuccessor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := clustertest.New(t, 1, clustertest.Options{}).Leader()
		late := reclaim("l", "a", "2", mustAcquire(t, n, acquire("l", "a", "1", time.Hour)).Token)
		successor := mustAcquire(t, n, reclaim("l", "a", "3", mustAcquire(t, n, late).Token))
		for i := range lease.EndedKept {
			mustRelease(t, n, "other", mustAcquire(t, n, acquire("other", "b", fmt.Sprint(i), time.Hour)))
		}
		if _, err := n.Acquire(ctx, late); !errors.Is(err, lease.ErrHeld) || token(n, "l") != successor.Token {
			t.Errorf("got %v, and token %d is live; want held, and token %d", err, token(n, "l"), successor.Token)
		}
	})
}

// A reclaim's token is compared with the state just before its own entry, not with the state before
// its batch.
func TestNode_ReclaimToken_SeesEarlierEntriesOfItsBatch(t *testing.T) {
	for name, endGrant := range map[string]func(token uint64) lease.Command{
		"reclaim": func(token uint64) lease.Command { return reclaim("l", "a", "2", token) },
		"release": func(token uint64) lease.Command { return lease.Release{Name: "l", Holder: "a", Token: token} },
		"revoke":  func(token uint64) lease.Command { return lease.Revoke{Name: "l", Token: token, Reason: "test"} },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := clustertest.New(t, 3, clustertest.Options{}).Leader()
				old := mustAcquire(t, n, acquire("l", "a", "1", time.Hour))
				defer wait(n, waitFor("l", "a", time.Hour, time.Minute)).disconnect() // the same holder is next
				results, err := n.Batch(ctx, []lease.Command{endGrant(old.Token), reclaim("l", "a", "3", old.Token)})
				if err != nil || results[0].Err != nil {
					t.Fatalf("the batch returned %+v, %v; want its first command to succeed", results, err)
				}
				successor := results[0].Result.Lease.Grant.Token
				if !errors.Is(results[1].Err, lease.ErrHeld) || token(n, "l") != successor {
					t.Errorf("got %v, and token %d is live; want held, and token %d", results[1].Err, token(n, "l"), successor)
				}
			})
		})
	}
}

// Each reclaim in the batch follows another request for the same lease. If the leader committed that
// request before checking each reclaim, the batch would need 128 commits, and a concurrent renewal
// would time out.
func TestReclaim_ManyInOneBatch_DoNotDelayOtherWrites(t *testing.T) {
	for _, isCurrent := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			c := clustertest.New(t, 3, clustertest.Options{})
			leader := c.Leader()
			job := mustAcquire(t, leader, acquire("job", "alice", "1", time.Hour))
			var commands []lease.Command
			for i := range 128 {
				g := mustAcquire(t, leader, acquire(fmt.Sprint(i), "bob", "1", time.Hour))
				reclaim := acquire(fmt.Sprint(i), "bob", "2", time.Hour)
				reclaim.Reclaim, reclaim.ReclaimToken = true, job.Token
				if isCurrent {
					reclaim.ReclaimToken = g.Token
				}
				commands = append(commands, acquire(reclaim.Name, "carol", "3", time.Hour), reclaim)
			}
			slowDisks(c, 20*time.Millisecond, c.Running()...)
			go leader.Batch(ctx, commands)
			time.Sleep(time.Millisecond)
			mustRenew(t, leader, "job", job)
		})
	}
}
