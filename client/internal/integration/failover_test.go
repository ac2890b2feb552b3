package integration

import (
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/client"
)

// A lease with a TTL of 1 s would not survive an election by Raft's timers, so this test depends on
// fast failover.
func TestClient_ShortLease_SurvivesLeaderCrashes(t *testing.T) {
	crashes := 20
	if testing.Short() {
		crashes = 4
	}
	synctest.Test(t, func(t *testing.T) {
		c, _ := newCluster(t)
		c.DelayAll(time.Millisecond)
		c.Leader()
		l, err := holder(t, c, "a").Acquire(t.Context(), "job", client.AcquireOptions{TTL: time.Second})
		if err != nil {
			t.Fatal(err)
		}
		random := rand.New(rand.NewPCG(1, 2))
		for crash := 1; crash <= crashes; crash++ {
			time.Sleep(time.Second + time.Duration(random.Int64N(int64(time.Second))))
			leader := c.Leader().ID()
			c.Crash(leader)
			time.Sleep(time.Second)
			if err := l.Err(); err != nil {
				t.Fatalf("after crash %d, the lease ended with %v", crash, err)
			}
			c.Start(leader)
		}
	})
}
