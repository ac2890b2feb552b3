package stopwatch

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/cluster"
	"leasehold/cluster/clustertest"
	"leasehold/lease"
)

// The formula must match a simulation of the followers' heartbeat timers. Each timer fires
// repeatedly at random intervals. The election begins when a majority of the voters has noticed
// that the leader is gone.
func TestFailoverWithin_MatchesSimulatedTimers(t *testing.T) {
	t.Parallel()
	const heartbeat, runs = time.Second, 10_000
	random := rand.New(rand.NewPCG(1, 2))
	noticed := func() time.Duration {
		// The leader crashes at time 0, long after the timer was first started.
		at := -20*heartbeat - time.Duration(random.Int64N(int64(3*heartbeat)))
		for at < heartbeat {
			at += heartbeat + time.Duration(random.Int64N(int64(heartbeat)))
		}
		return at
	}
	for _, voters := range []int{3, 4, 5, 7} {
		begins := make([]time.Duration, runs)
		for i := range begins {
			left := make([]time.Duration, voters-1)
			for j := range left {
				left[j] = noticed()
			}
			slices.Sort(left)
			begins[i] = left[voters/2]
		}
		slices.Sort(begins)
		for i, at := range begins {
			got, want := failoverWithin(at, heartbeat, voters), float64(i)/runs
			if math.Abs(got-want) > 0.02 {
				t.Fatalf("%d voters: within %v with the probability %.3f, want %.3f", voters, at, got, want)
			}
		}
	}
}

// No follower notices a crash within one heartbeat timeout, and every follower notices it within
// three. A cluster of one or two voters has no majority without its leader.
func TestFailoverWithin_BoundaryCases(t *testing.T) {
	for _, tt := range []struct {
		d      time.Duration
		voters int
		want   float64
	}{
		{0, 3, 0},
		{500 * time.Millisecond, 3, 0},
		{1500 * time.Millisecond, 3, 1},
		{time.Hour, 5, 1},
		{time.Hour, 2, 0},
		{time.Hour, 1, 0},
	} {
		if got := failoverWithin(tt.d, 500*time.Millisecond, tt.voters); math.Abs(got-tt.want) > 1e-9 {
			t.Errorf("%d voters within %v: %v, want %v", tt.voters, tt.d, got, tt.want)
		}
	}
}

// The mean failover time of real nodes must match the model. The mean of 20 failovers typically
// deviates by 0.04 s, so the tolerance of 0.2 s is safe. The tolerance still rules out a model in
// which the first follower to notice starts the election, which would predict 0.3 s less.
func TestFailoverWithin_MatchesRealNodes(t *testing.T) {
	t.Parallel()
	kills := 40
	if testing.Short() {
		kills = 20
	}
	synctest.Test(t, func(t *testing.T) {
		heartbeat := cluster.DefaultConfig().HeartbeatTimeout
		c := clustertest.New(t, 3, clustertest.Options{Configure: func(cfg *cluster.Config) { cfg.FastFailover = false }})
		var took time.Duration
		for i := range kills {
			time.Sleep(2*heartbeat + rand.N(2*heartbeat))
			leader := c.Leader()
			command := lease.Acquire{Name: fmt.Sprint("job/", i), Holder: "h", RequestID: "1", TTL: time.Minute}
			if _, err := leader.Acquire(t.Context(), command); err != nil {
				t.Fatal(err)
			}
			synctest.Wait() // let the entry reach every follower
			crashed := time.Now()
			c.Crash(leader.ID())
			c.Leader()
			took += time.Since(crashed)
			c.Start(leader.ID())
		}
		var want time.Duration // the mean is the integral over d of P(failover takes longer than d)
		for d := time.Duration(0); d < 3*heartbeat; d += time.Millisecond {
			want += time.Duration((1 - failoverWithin(d, heartbeat, 3)) * float64(time.Millisecond))
		}
		got := took / time.Duration(kills)
		t.Logf("measured mean %v, predicted mean %v", got, want)
		if (got - want).Abs() > 200*time.Millisecond {
			t.Errorf("a failover took %v on average, want about %v", got, want)
		}
	})
}
