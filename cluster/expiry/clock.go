package expiry

import (
	"context"
	"sync"
	"time"
)

// The lease clock runs on monotonic time, but only while this process
// demonstrably runs. A ticker reads it every clockTick; the time between two
// readings counts up to clockMaxStep, and what is beyond is dropped, because
// then the process was paused, starved or its machine was stopped. So a leader
// that wakes up from a pause finds that its leases have hardly aged, and its
// clients, whose renewals are waiting in the socket, get to renew first.
//
//	monotonic  ──┬──┬──┬─────── paused ───────┬──┬──
//	lease clock ─┴──┴──┴─ at most clockMaxStep ─┴──┴──
//
// Each reading is both the check for a stall and the time that deadlines are
// compared with. Two readings would leave a gap for a pause to hide in.
const (
	clockTick    = 25 * time.Millisecond
	clockMaxStep = 100 * time.Millisecond
)

// leaseClock measures the time of one leadership.
type leaseClock struct {
	rate    clockRate
	stalled func(time.Duration) // is told what is dropped; may be nil

	mu      sync.Mutex
	read    time.Time     // monotonic
	elapsed time.Duration // lease time at that reading
}

func newLeaseClock(rate clockRate, stalled func(time.Duration)) *leaseClock {
	return &leaseClock{rate: rate, stalled: stalled, read: time.Now()}
}

// Now returns the lease time since the clock was made.
func (c *leaseClock) Now() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	step := now.Sub(c.read)
	if step > clockMaxStep {
		if c.stalled != nil {
			c.stalled(step - clockMaxStep)
		}
		step = clockMaxStep
	}
	c.read = now
	c.elapsed += c.rate.toLease(step)
	return c.elapsed
}

// run keeps the clock going until ctx ends.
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
