package expiry

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/lease"
)

func TestKeeper_Begin_RestartsTTLAndLockDelay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newHarness(t)
		const full = time.Minute
		b.acquire("a", full)
		b.apply(lease.Acquire{Name: "b", Holder: "h", RequestID: "r", TTL: time.Hour, LockDelay: full})
		b.apply(lease.Revoke{Name: "b", Token: b.next.Index, Reason: "test"})
		time.Sleep(time.Second)
		b.next.At += time.Second.Milliseconds()
		b.acquire("c", full)

		k := New(nil, nil, nil)
		time.Sleep(clockMaxStep) // a term does not begin at the lease time 0
		k.Begin(harnessTerm+1, b.table.Snapshot())
		k.Arm(t.Context())
		if got := k.Remaining(b.get("a")); got != full {
			t.Errorf("the new leader gives lease a %v, but must give it the full TTL of %v", got, full)
		}
		if got := k.Remaining(b.get("b")); got != full {
			t.Errorf("the new leader gives lease b %v, but must give it the full lock delay of %v", got, full)
		}
	})
}

// An inherited timer ends exactly one full duration after Begin, however much of it had passed.
func TestKeeper_Begin_RestartsTimersExactly(t *testing.T) {
	const full = time.Second
	for _, passed := range []time.Duration{full / 2, time.Millisecond, full - time.Millisecond} {
		t.Run(passed.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := newHarness(t)
				b.acquire("granted", full)
				if err := b.renew("renewed", b.acquire("renewed", time.Hour), full); err != nil {
					t.Fatal(err)
				}
				b.apply(lease.Acquire{Name: "revoked", Holder: "h", RequestID: "r", TTL: time.Hour, LockDelay: full})
				b.apply(lease.Revoke{Name: "revoked", Token: b.next.Index, Reason: "test"})
				b.stop()

				next := New(nil, b.propose, nil)
				time.Sleep(passed)
				b.next.At += passed.Milliseconds()
				b.next.Term++
				b.apply(lease.Lead{Node: "n2"})
				inherited, due := b.table.Snapshot(), time.Now().Add(full)
				b.lead(next)
				time.Sleep(clockTick) // the timers count from Begin, not from Arm
				next.Arm(t.Context())
				time.Sleep(10 * full)
				for l := range inherited.All() {
					b.wantTimerToEndAt(l, due)
				}
			})
		})
	}
}

// A new leader may inherit very many leases, so it serves requests before Arm has set all their
// deadlines. An operation on a lease must see the correct deadline even if Arm has not reached it.
func TestKeeper_Begin_ServesBeforeAllIsArmed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var table lease.Table
		e := lease.Entry{Term: 1}
		apply := func(c lease.Command) lease.Result { e.Index++; return table.Apply(e, c) }
		held := apply(lease.Acquire{Name: "held", Holder: "h", RequestID: "r", TTL: time.Second})
		apply(lease.Acquire{Name: "renewed", Holder: "h", RequestID: "r", TTL: time.Second})
		released := apply(lease.Acquire{Name: "released", Holder: "h", RequestID: "r", TTL: time.Second})

		var mu sync.Mutex
		var proposed []string
		k := New(nil, func(c lease.Command, done func(bool)) {
			mu.Lock()
			defer mu.Unlock()
			proposed = append(proposed, c.(lease.Expire).Name)
			t.Cleanup(func() { done(false) }) // nothing applies the command, so it stays in flight
		}, nil)
		k.Begin(2, table.Snapshot())
		k.Observe(apply(lease.Release{Name: "released", Holder: "h", Token: released.Lease.Grant.Token}))
		t.Log(`entry 1 to 3 grant "held", "renewed" and "released" for 1s; then a new leader begins, and entry 4 releases "released"`)
		for range 10 {
			time.Sleep(clockMaxStep)
			k.clock.Now()
		}
		if got := k.Remaining(held.Lease); got != 0 {
			t.Errorf("Remaining = %v one full TTL after Begin, want 0", got)
		}
		finish := k.Renewing(lease.Renewal{Name: "renewed", Token: 2})
		for _, name := range []string{"held", "renewed", "released", "never held"} {
			k.ProposeIfDue(name)
		}
		k.Arm(t.Context())
		k.proposeDue(t.Context())
		synctest.Wait()
		if len(proposed) != 1 || proposed[0] != "held" {
			t.Errorf("Expire was proposed for %v, want it only for the lease \"held\"", proposed)
		}
		finish()
		k.proposeDue(t.Context())
		synctest.Wait()
		if len(proposed) != 2 || proposed[1] != "renewed" {
			t.Errorf("after the renewal failed, Expire had been proposed for %v, want \"held\" and \"renewed\"", proposed)
		}
	})
}

// At the start of a term, every lease gets its full TTL again. This holds in whichever order the
// inherited state and the entries of the new term reach the keeper.
func TestKeeper_Begin_FullTTL_WhileEntriesAreApplied(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newHarness(t)
		const leases = 5000
		grants := make([]*lease.Grant, leases)
		for i := range leases {
			grants[i] = b.acquire(fmt.Sprint("l/", i), time.Minute)
		}
		time.Sleep(59 * time.Second) // the TTLs almost run out in the old term
		b.stop()

		ctx, cancel := context.WithCancel(t.Context())
		b.keeper = New(nil, b.propose, nil)
		b.proposed = nil
		state := b.table.Snapshot()
		begun := time.Now()
		var running sync.WaitGroup
		b.keeper.Begin(harnessTerm, state)
		running.Go(func() { b.keeper.Arm(ctx) })
		rnd := rand.New(rand.NewPCG(1, 2))
		released := map[int]bool{}
		running.Go(func() {
			for range 1000 { // stands for Raft's FSM goroutine, which runs concurrently with Arm
				i := rnd.IntN(leases)
				if released[i] {
					continue
				}
				if rnd.IntN(2) == 0 {
					released[i] = true
					b.apply(lease.Release{Name: fmt.Sprint("l/", i), Holder: "h", Token: grants[i].Token})
				} else if err := b.renew(fmt.Sprint("l/", i), grants[i], 30*time.Second); err != nil {
					t.Error(err)
				}
			}
		})
		running.Wait()
		running.Go(func() { b.keeper.RunClock(ctx) })
		running.Go(func() { b.keeper.Run(ctx) })
		time.Sleep(2 * time.Minute)
		cancel()
		running.Wait()

		for _, p := range b.proposed {
			i := slices.IndexFunc(grants, func(g *lease.Grant) bool { return g.Token == p.Token })
			ttl := time.Minute
			if p.Renewal != p.Token {
				ttl = 30 * time.Second
			}
			if got := p.at.Sub(begun); got != ttl {
				t.Errorf("%s (released: %v) expired %v after the term began, want %v", p.Name, released[i], got, ttl)
			}
		}
		if left := b.table.Len(); left != 0 {
			t.Errorf("%d leases were never expired", left)
		}
	})
}

// A new leader first applies the remaining entries of earlier terms. Leases that these entries grant
// also get their full TTL, counted from Begin.
func TestKeeper_Begin_RestartsWhatWasAppliedBefore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := New(nil, nil, nil)
		var table lease.Table
		k.Observe(table.Apply(lease.Entry{Index: 7, Term: 1}, lease.Acquire{Name: "a", Holder: "h", RequestID: "r", TTL: time.Second}))
		time.Sleep(70 * time.Millisecond) // time to apply the remaining entries
		k.Begin(2, table.Snapshot())
		if got := k.Remaining(table.Get("a")); got != time.Second {
			t.Errorf("Remaining = %v at the beginning of the term, want the full TTL", got)
		}
	})
}

// A leader that steps down must not wait until Arm has visited all inherited leases.
func TestKeeper_Arm_EndsWithItsContext(t *testing.T) {
	const leases = 1000
	var table lease.Table
	for i := range uint64(leases) {
		table.Apply(lease.Entry{Index: i + 1, Term: 1}, lease.Acquire{Name: fmt.Sprint(i), Holder: "h", RequestID: "r", TTL: time.Second})
	}
	k := New(nil, nil, nil)
	k.Begin(2, table.Snapshot())
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	k.Arm(ctx)
	if len(k.leases) == leases {
		t.Errorf("Arm has set all %d deadlines although its context had ended", leases)
	}
}
