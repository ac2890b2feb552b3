package expiry

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

// If the clock is read at least once per clockMaxStep, it matches monotonic time to the nanosecond.
func TestLeaseClock_Exact(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		var dropped time.Duration
		clock := newLeaseClock(trueRate{}, func(d time.Duration) { dropped += d })
		for _, step := range []time.Duration{0, 1, time.Millisecond, clockTick, clockMaxStep - 1, clockMaxStep, 3, 0} {
			time.Sleep(step)
			if got, want := clock.Now(), time.Since(start); got != want {
				t.Fatalf("after a step of %v, Now = %v, want %v", step, got, want)
			}
		}
		if dropped != 0 {
			t.Errorf("the clock dropped %v, want 0", dropped)
		}
	})
}

// While its ticker runs, the clock stays exact, however rarely other goroutines read it.
func TestLeaseClock_Run_Exact(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		start := time.Now()
		clock := newLeaseClock(trueRate{}, nil)
		go clock.run(ctx)
		for range 5 {
			time.Sleep(17*time.Minute + 13*time.Microsecond)
			if got, want := clock.Now(), time.Since(start); got != want {
				t.Fatalf("Now = %v, want %v", got, want)
			}
		}
		cancel()
		synctest.Wait()
	})
}

// A pause of the process advances the clock by at most clockMaxStep. Afterwards the clock runs
// normally.
func TestLeaseClock_Pause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var dropped time.Duration
		clock := newLeaseClock(trueRate{}, func(d time.Duration) { dropped += d })
		time.Sleep(10 * time.Millisecond)
		clock.Now()
		for _, pause := range []time.Duration{clockMaxStep + 1, time.Second, time.Hour} {
			before, droppedBefore := clock.Now(), dropped
			time.Sleep(pause)
			if got := clock.Now() - before; got != clockMaxStep {
				t.Errorf("a pause of %v advanced the clock by %v, want %v", pause, got, clockMaxStep)
			}
			if got := dropped - droppedBefore; got != pause-clockMaxStep {
				t.Errorf("in a pause of %v the clock dropped %v, want %v", pause, got, pause-clockMaxStep)
			}
			after := clock.Now()
			time.Sleep(30 * time.Millisecond)
			if got := clock.Now() - after; got != 30*time.Millisecond {
				t.Errorf("30ms after a pause, the clock had advanced by %v, want 30ms", got)
			}
		}
	})
}
