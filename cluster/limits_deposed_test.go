package cluster_test

import (
	"testing"
	"testing/synctest"
	"time"

	"leasehold/cluster"
	"leasehold/cluster/clustertest"
	"leasehold/lease"
)

// The state of a deposed leader is outdated, so it would mistake the retry of a granted acquire for
// a new lease that exceeds the quota. It must report the lack of a quorum instead of the limit.
func TestLimits_DeposedLeaderRefusesNoRetryOfAGrantedAcquire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{Configure: func(cfg *cluster.Config) {
			withLongTimeouts("n1").Configure(cfg)
			cfg.MaxStateBytes = 5000 // one large lease
		}})
		old := transfer(t, c, "n1")
		first := mustAcquire(t, old, acquireLarge("a"))
		c.Isolate("n1")
		leader := c.Leader("n2", "n3")
		mustRelease(t, leader, "a", first)
		request := acquireLarge("b")
		mustAcquire(t, leader, request)

		if _, err := old.Acquire(ctx, request); !isUnavailable(err, cluster.NoQuorum) {
			t.Errorf("the retry returned %v, want no quorum", err)
		}
		answers, err := old.Batch(ctx, []lease.Command{request, request})
		if err != nil {
			t.Fatal(err)
		}
		for _, a := range answers {
			if !isUnavailable(a.Err, cluster.NoQuorum) {
				t.Errorf("the retry in a batch returned %v, want no quorum", a.Err)
			}
		}
		c.Heal()
		time.Sleep(time.Second)
	})
}
