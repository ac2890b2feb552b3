package expiry

import (
	"time"

	"leasehold/faults"
	"leasehold/faults/lab"
	"leasehold/lease"
)

// This file serves lab mode (--lab) only. You can skip it when you follow an expiry.

// forever stands for the time until a deadline while a fault has stopped the lease clock.
const forever = 24 * time.Hour

// rateFor returns the rate of the lease clock. The injector is nil outside lab mode.
func rateFor(injector *lab.Injector) clockRate {
	if injector == nil {
		return trueRate{}
	}
	return faultyRate{injector}
}

// faultyRate is a clockRate that follows the active clock faults of an injector.
type faultyRate struct{ injector *lab.Injector }

// percent returns the speed of the lease clock in percent of monotonic time, or 0 if the clock is
// stopped. If several rate faults are active, the latest one applies.
func (r faultyRate) percent() time.Duration {
	for range r.injector.On(faults.ClockStall) {
		return 0
	}
	percent := int64(100)
	for a := range r.injector.On(faults.ClockRate) {
		percent = a.Fault.Percent
	}
	return time.Duration(percent)
}

func (r faultyRate) toLease(d time.Duration) time.Duration { return d * r.percent() / 100 }

func (r faultyRate) toMonotonic(d time.Duration) time.Duration {
	percent := r.percent()
	switch percent {
	case 100:
		return d
	case 0:
		return forever
	}
	return (min(d, forever)*100 + percent - 1) / percent // rounded up
}

// PlannedExpiries returns the Expire command for every grant that has a deadline. A fault in lab
// mode proposes these commands after the leadership has ended, to show that the table refuses them.
func (k *Keeper) PlannedExpiries() (all []lease.Command) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, d := range k.leases {
		if d.state == lease.Held {
			all = append(all, d.command(k.term))
		}
	}
	return all
}
