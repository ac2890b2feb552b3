package expiry

import (
	"context"
	"sync"
	"time"
)

// The lease clock follows monotonic time, but it counts only the time during which this process is
// running. A ticker reads the clock every clockTick. A gap of more than clockMaxStep between two
// readings means that the process was paused or starved of CPU, or that its machine was suspended.
// The clock counts such a gap as clockMaxStep and drops the rest:
//
//	monotonic  ──┬──┬──┬─────── paused ───────┬──┬──
//	lease clock ─┴──┴──┴─ at most clockMaxStep ─┴──┴──
//
// A leader that resumes after a pause therefore finds that its leases have hardly aged. The
// renewals that are waiting in its sockets are processed before the leases expire. Dropping time is
// safe, because it can only make an expiry later.
//
// The clock checks for a pause and advances the lease time with the same call of time.Now. If it
// checked first and then read the time again, a pause between those two steps would count in full.
const (
	clockTick    = 25 * time.Millisecond
	clockMaxStep = 100 * time.Millisecond
)

// leaseClock measures lease time for one leadership. It is safe for concurrent use.
type leaseClock struct {
	rate    clockRate
	stalled func(time.Duration) // called with the time dropped from a pause; may be nil

	mu       sync.Mutex    // guards the fields below
	lastRead time.Time     // monotonic time of the latest reading
	elapsed  time.Duration // lease time at the latest reading
}

func newLeaseClock(rate clockRate, stalled func(time.Duration)) *leaseClock {
	return &leaseClock{rate: rate, stalled: stalled, lastRead: time.Now()}
}

// Now advances the clock and returns the lease time, which starts at 0 when the clock is created.
func (c *leaseClock) Now() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	step := now.Sub(c.lastRead)
	if step > clockMaxStep {
		if c.stalled != nil {
			c.stalled(step - clockMaxStep)
		}
		step = clockMaxStep
	}
	c.lastRead = now
	c.elapsed += c.rate.toLease(step)
	return c.elapsed
}

// run reads the clock every clockTick until ctx ends, so that an idle period is not mistaken for a
// pause.
func (c *leaseClock) run(ctx context.Context) {
	tick := time.NewTicker(clockTick)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			c.Now()
		case <-ctx.Done():
			return
		}
	}
}

// clockRate converts durations between monotonic time and lease time.
type clockRate interface {
	toLease(monotonic time.Duration) time.Duration
	toMonotonic(leaseTime time.Duration) time.Duration
}

// trueRate is the rate of a correct clock: lease time passes as fast as monotonic time.
type trueRate struct{}

func (trueRate) toLease(d time.Duration) time.Duration     { return d }
func (trueRate) toMonotonic(d time.Duration) time.Duration { return d }
