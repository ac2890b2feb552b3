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

// The closed form gives what the timers give when they are let run: each follower's
// fires again and again, and the election begins with the one that makes a majority.
func TestFailoverWithin_AsTheTimersRun(t *testing.T) {
	t.Parallel()
	const heartbeat, runs = time.Second, 10_000
	random := rand.New(rand.NewPCG(1, 2))
	noticed := func() time.Duration {
		// The leader dies at 0, long after the timer was first started.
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

// Nobody notices within the heartbeat timeout, everybody within three of them. Without
// its leader a cluster of two never has a majority.
func TestFailoverWithin_Ends(t *testing.T) {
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

// Real nodes take as long as the model says, on average. The mean of 20 failovers misses by
// 0.04 s, and by 0.2 s never. Did the first follower that notices decide, as one might
// think, it would be 0.3 s less.
func TestFailoverWithin_AsNodesDo(t *testing.T) {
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
			synctest.Wait() // every follower has heard of it
			died := time.Now()
			c.Crash(leader.ID())
			c.Leader()
			took += time.Since(died)
			c.Start(leader.ID())
		}
		var want time.Duration // the mean is the integral of the chance that it takes longer
		for d := time.Duration(0); d < 3*heartbeat; d += time.Millisecond {
			want += time.Duration((1 - failoverWithin(d, heartbeat, 3)) * float64(time.Millisecond))
		}
		got := took / time.Duration(kills)
		t.Logf("%v, by the model %v", got, want)
		if (got - want).Abs() > 200*time.Millisecond {
			t.Errorf("a failover took %v on average, want about %v", got, want)
		}
	})
}
