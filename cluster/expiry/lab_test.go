package expiry

import (
	"testing"
	"testing/synctest"
	"time"

	"leasehold/faults"
	"leasehold/faults/lab"
	"leasehold/lease"
)

func TestLeaseClock_FollowsInjectedFaults(t *testing.T) {
	const step = 40 * time.Millisecond
	rate := func(percent int64) faults.Fault {
		return faults.Fault{Kind: faults.ClockRate, Percent: percent, DurationMillis: 60_000}
	}
	stall := faults.Fault{Kind: faults.ClockStall, DurationMillis: 60_000}
	for _, tc := range []struct {
		name    string
		faults  []faults.Fault
		counted time.Duration // lease time that passes in step
		sleep   time.Duration // monotonic time until the clock has advanced by step
	}{
		{"no fault", nil, step, step},
		{"slow", []faults.Fault{rate(50)}, step / 2, 2 * step},
		{"fast, the sleep is rounded up", []faults.Fault{rate(150)}, 3 * step / 2, 2*step/3 + 1},
		{"the latest rate applies", []faults.Fault{rate(50), rate(200)}, 2 * step, step / 2},
		{"a stall overrides a rate", []faults.Fault{stall, rate(200)}, 0, forever},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				injector := lab.New(nil, 1)
				defer injector.Close()
				clock := New(injector, nil, nil).clock
				for _, f := range tc.faults {
					if _, err := injector.Begin(f); err != nil {
						t.Fatal(err)
					}
				}
				time.Sleep(step)
				if got := clock.Now(); got != tc.counted {
					t.Errorf("%v counted as %v, want %v", step, got, tc.counted)
				}
				if got := clock.rate.toMonotonic(step); got != tc.sleep {
					t.Errorf("%v of lease time take %v, want %v", step, got, tc.sleep)
				}
				injector.HealAll()
				time.Sleep(step)
				if got := clock.Now(); got != tc.counted+step {
					t.Errorf("after healing the clock reads %v, want %v", got, tc.counted+step)
				}
			})
		})
	}
}

func TestKeeper_PlannedExpiries_ListsOnlyGrants(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newHarness(t)
		g := b.acquire("held", time.Hour)
		cooling := b.apply(lease.Acquire{Name: "cooling", Holder: "h", RequestID: "r", TTL: time.Hour, LockDelay: time.Minute})
		b.apply(lease.Revoke{Name: "cooling", Token: cooling.Lease.Grant.Token})
		want := lease.Expire{Name: "held", Token: g.Token, Renewal: g.Renewal, Term: harnessTerm}
		if got := b.keeper.PlannedExpiries(); len(got) != 1 || got[0] != want {
			t.Errorf("PlannedExpiries returned %+v, want only %+v", got, want)
		}
	})
}
