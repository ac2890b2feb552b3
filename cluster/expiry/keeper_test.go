package expiry

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/lease"
)

// If a lease is not renewed and the process does not pause, the keeper proposes exactly one Expire, at
// the nanosecond when the TTL ends.
func TestKeeper_Deadline_Exact(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newHarness(t)
		ttls := map[string]time.Duration{"a": 1234 * time.Millisecond, "b": 100 * time.Millisecond, "c": 49 * time.Millisecond, "d": time.Hour}
		start := time.Now()
		for name, ttl := range ttls {
			b.acquire(name, ttl)
		}
		time.Sleep(2 * time.Hour)
		for name, ttl := range ttls {
			b.wantExpireAt(name, start.Add(ttl))
			if b.held(name) {
				t.Errorf("%s is still held", name)
			}
		}
	})
}

// A renewal moves the deadline to one full TTL after the time at which the renewal was applied.
func TestKeeper_Renew_MovesDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newHarness(t)
		g := b.acquire("a", time.Second)
		for range 20 {
			time.Sleep(999 * time.Millisecond)
			if err := b.renew("a", g, 0); err != nil {
				t.Fatalf("a renewal before the deadline must succeed, but was refused: %v", err)
			}
		}
		renewed := time.Now()
		time.Sleep(10 * time.Second)
		b.wantExpireAt("a", renewed.Add(time.Second))
	})
}

// A deadline that comes before Run's next regular check wakes Run.
func TestKeeper_EarliestDeadline_WakesRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newHarness(t)
		synctest.Wait() // Run now sleeps for maxSleep.
		want := time.Now().Add(maxSleep / 5)
		b.acquire("short", maxSleep/5)
		time.Sleep(time.Second)
		b.wantExpireAt("short", want)
	})
}

// A shared lease gets an Admit for each waiter that fits, and no proposal while no waiter fits.
func TestKeeper_SharedLease_AdmitsWaitersThatFit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newHarness(t)
		writer := b.acquire("l", time.Hour)
		for _, holder := range []string{"a", "b", "c", "d"} {
			b.apply(lease.Acquire{Name: "l", Holder: holder, RequestID: "r", TTL: time.Hour, Wait: time.Minute, Slots: 3})
		}
		b.apply(lease.Release{Name: "l", Holder: writer.Holder, Token: writer.Token}) // admits the first waiter
		time.Sleep(time.Second)
		if l := b.get("l"); l.Sharing.Held != 3 || l.Waiters != 1 || len(b.others) != 2 {
			t.Errorf("%d slots are held and %d requests wait after %v, want 3 and 1 after two Admits", l.Sharing.Held, l.Waiters, b.others)
		}
	})
}

// A renewal may change the TTL. The new TTL counts from the renewal, whether it is shorter or longer.
func TestKeeper_Renew_OtherTTL(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newHarness(t)
		shorter, longer := b.acquire("shorter", time.Minute), b.acquire("longer", time.Second)
		b.acquire("between", 10*time.Second)
		time.Sleep(900 * time.Millisecond)
		renewed := time.Now()
		if err := b.renew("shorter", shorter, 200*time.Millisecond); err != nil {
			t.Fatal(err)
		}
		if err := b.renew("longer", longer, time.Minute); err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Minute)
		b.wantExpireAt("shorter", renewed.Add(200*time.Millisecond))
		b.wantExpireAt("longer", renewed.Add(time.Minute))
		b.wantExpireAt("between", renewed.Add(10*time.Second-900*time.Millisecond))
	})
}

// A lease does not expire while any of its renewals is in flight. When the last of them has failed,
// the keeper proposes the Expire immediately.
func TestKeeper_RenewalInFlight_HoldsExpiryBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newHarness(t)
		g := b.acquire("a", time.Second)
		start := time.Now()
		time.Sleep(900 * time.Millisecond)
		one, two := b.keeper.Renewing(lease.Renewal{Name: "a", Token: g.Token}), b.keeper.Renewing(lease.Renewal{Name: "a", Token: g.Token})
		time.Sleep(900 * time.Millisecond)
		one()
		time.Sleep(200 * time.Millisecond) // the second renewal is still in flight
		b.keeper.ProposeIfDue("a")
		if got := b.proposals("a"); len(got) != 0 {
			t.Fatalf("an Expire was proposed at %v although a renewal was in flight", got)
		}
		two()
		b.wantExpireAt("a", start.Add(2*time.Second))
	})
}

// If a renewal is in flight at the deadline and then succeeds, the lease lasts another full TTL.
func TestKeeper_RenewalInFlight_Succeeds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newHarness(t)
		g := b.acquire("a", time.Second)
		time.Sleep(999 * time.Millisecond)
		finish := b.keeper.Renewing(lease.Renewal{Name: "a", Token: g.Token})
		time.Sleep(700 * time.Millisecond)
		if err := b.renew("a", g, 0); err != nil {
			t.Fatal(err)
		}
		renewed := time.Now()
		finish()
		time.Sleep(10 * time.Second)
		b.wantExpireAt("a", renewed.Add(time.Second))
	})
}

// A renewal of a grant that has ended does not delay the expiry of the next grant. Its completion is
// harmless too.
func TestKeeper_RenewalInFlight_OfAnotherGrant(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newHarness(t)
		old := b.acquire("a", time.Second)
		finish := b.keeper.Renewing(lease.Renewal{Name: "a", Token: old.Token})
		b.apply(lease.Release{Name: "a", Holder: "h", Token: old.Token})
		b.acquire("a", time.Second)
		start := time.Now()
		b.keeper.Renewing(lease.Renewal{Name: "a", Token: old.Token}) // a late renewal with the stale token
		b.keeper.Renewing(lease.Renewal{Name: "never held", Token: 1})()
		time.Sleep(1500 * time.Millisecond)
		b.wantExpireAt("a", start.Add(time.Second))
		finish()
	})
}

// If an Expire does not reach the log, the keeper proposes it again until it does.
func TestKeeper_FailedProposal_IsRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newHarness(t)
		b.failing, b.delay = true, 7*time.Millisecond
		b.acquire("a", time.Second)
		start := time.Now()
		time.Sleep(2 * time.Second)
		attempts := b.proposals("a")
		if want := int(time.Second / (ProposalRetry + b.delay)); len(attempts) < want || len(attempts) > want+1 {
			t.Errorf("%d attempts in one second, want about %d", len(attempts), want)
		}
		for i, at := range attempts {
			if want := start.Add(time.Second + time.Duration(i)*(ProposalRetry+b.delay)); !at.Equal(want) {
				t.Errorf("attempt %d was at %v, want %v", i+1, at, want)
			}
		}
		b.mu.Lock()
		b.failing = false
		b.mu.Unlock()
		time.Sleep(time.Second)
		if b.held("a") {
			t.Error("the lease is still held")
		}
		after := len(b.proposals("a"))
		time.Sleep(time.Second)
		if again := len(b.proposals("a")); again != after {
			t.Errorf("%d more Expire entries were proposed after one was applied, want none", again-after)
		}
	})
}

// The keeper stops retrying a failed Expire once a renewal has been applied.
func TestKeeper_FailedProposal_IsNotRepeatedAfterARenewal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newHarness(t)
		b.failing, b.delay = true, 20*time.Millisecond
		g := b.acquire("a", time.Second)
		time.Sleep(time.Second + 10*time.Millisecond) // an Expire is now in flight
		if err := b.renew("a", g, 0); err != nil {
			t.Fatal(err)
		}
		renewed := time.Now()
		tried := len(b.proposals("a"))
		b.mu.Lock()
		b.failing = false
		b.mu.Unlock()
		time.Sleep(time.Second - time.Nanosecond)
		if got := len(b.proposals("a")); got != tried {
			t.Errorf("%d Expire entries were proposed before the new deadline, want none", got-tried)
		}
		time.Sleep(time.Nanosecond)
		if got := b.proposals("a"); len(got) != tried+1 || !got[tried].Equal(renewed.Add(time.Second)) {
			t.Errorf("after the renewal, Expire was proposed at %v, want once, at %v", got[tried:], renewed.Add(time.Second))
		}
	})
}

// If a renewal reaches the log before an Expire that is already in flight, the Expire has no effect.
// The keeper must still remember the deadline that the renewal set.
func TestKeeper_OvertakenExpiry_KeepsNewerDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newHarness(t)
		b.delay = 300 * time.Millisecond
		g := b.acquire("a", time.Second)
		time.Sleep(1100 * time.Millisecond) // an Expire is now in flight
		if err := b.renew("a", g, 0); err != nil {
			t.Fatal(err)
		}
		renewed := time.Now()
		time.Sleep(900 * time.Millisecond)
		if !b.held("a") {
			t.Fatal("the Expire ended the grant although a renewal was applied first")
		}
		if b.keeper.Remaining(b.get("a")) != 100*time.Millisecond {
			t.Errorf("Remaining = %v, want 100ms until the deadline of the renewal", b.keeper.Remaining(b.get("a")))
		}
		time.Sleep(10 * time.Second)
		if got := b.proposals("a"); len(got) != 2 || !got[1].Equal(renewed.Add(time.Second)) {
			t.Errorf("Expire was proposed at %v, want twice, the second time at %v", got, renewed.Add(time.Second))
		}
		if b.held("a") {
			t.Error("the lease is still held long after the deadline of the renewal")
		}
	})
}

// After the deadline, ProposeIfDue proposes the Expire before it returns, and further calls do not
// propose it again. Before the deadline, it proposes nothing.
func TestKeeper_ProposeIfDue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newHarness(t)
		b.stop() // from here on, only ProposeIfDue can propose
		b.delay = 10 * time.Millisecond
		b.acquire("a", 50*time.Millisecond)
		b.keeper.ProposeIfDue("a")
		b.keeper.ProposeIfDue("unheard of")
		time.Sleep(50*time.Millisecond - 1)
		b.keeper.ProposeIfDue("a")
		if len(b.proposed) != 0 {
			t.Fatalf("proposed %v before the deadline", b.proposed)
		}
		time.Sleep(1 * time.Nanosecond)
		for range 5 {
			b.keeper.ProposeIfDue("a")
			if len(b.proposed) != 1 {
				t.Fatalf("%d proposals when ProposeIfDue returned, want 1", len(b.proposed))
			}
		}
		time.Sleep(20 * time.Millisecond)
		if b.held("a") {
			t.Error("the lease is still held")
		}
	})
}

// If the keeper is in the middle of proposing the Expire, ProposeIfDue waits for it. Otherwise the
// caller's acquire would reach the log before the Expire and be refused.
func TestKeeper_ProposeIfDue_WaitsForTheProposalInProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var order []string
		var k *Keeper
		var mu sync.Mutex
		note := func(what string) { mu.Lock(); defer mu.Unlock(); order = append(order, what) }
		k = New(nil, func(c lease.Command, done func(bool)) {
			time.Sleep(10 * time.Millisecond) // Raft's queue is full
			note("expire")
			go done(true)
		}, nil)
		k.Begin(1, new(lease.Table).Snapshot())
		k.Observe(lease.Result{Name: "a", Lease: &lease.Lease{Name: "a", Grant: &lease.Grant{Token: 5, Renewal: 5, TTL: 50 * time.Millisecond}}})
		time.Sleep(50 * time.Millisecond)
		go k.proposeDue(t.Context())
		synctest.Wait() // the keeper is now blocked in its propose function
		k.ProposeIfDue("a")
		note("acquire")
		if !slices.Equal(order, []string{"expire", "acquire"}) {
			t.Errorf("the order is %v, want expire before acquire", order)
		}
		synctest.Wait()
	})
}

// When many leases reach their deadline together, at most maxInFlight Expire entries are in flight at
// a time, and every lease expires.
func TestKeeper_Storm_BoundedInFlight(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newHarness(t)
		b.delay = 5 * time.Millisecond
		const leases = 5000
		for i := range leases {
			b.acquire(fmt.Sprint("l/", i), time.Second)
		}
		time.Sleep(5 * time.Second)
		b.mu.Lock()
		defer b.mu.Unlock()
		if b.maxPending != maxInFlight {
			t.Errorf("up to %d expiries were in flight concurrently, want %d", b.maxPending, maxInFlight)
		}
		if b.table.Len() != 0 || len(b.proposed) != leases {
			t.Errorf("%d leases are left after %d proposals, want 0 and %d", b.table.Len(), len(b.proposed), leases)
		}
	})
}

// The same bound applies when many lock delays end together, and when many waiters do not reconnect to
// a new leader. Each lock delay gets one Reopen entry, and each waiter one Abandon entry.
func TestKeeper_Storm_BoundsReopenAndAbandon(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newHarness(t)
		const each = 3000
		for i := range each {
			cooling, waited := fmt.Sprint("c/", i), fmt.Sprint("w/", i)
			b.apply(lease.Acquire{Name: cooling, Holder: "h", RequestID: "r", TTL: time.Hour, LockDelay: 2 * time.Second})
			b.apply(lease.Revoke{Name: cooling, Token: b.next.Index, Reason: "test"})
			b.acquire(waited, time.Hour)
			b.apply(lease.Acquire{Name: waited, Holder: "gone", RequestID: "r", TTL: time.Hour, Wait: time.Minute})
		}
		b.stop()

		ctx, cancel := context.WithCancel(t.Context())
		b.keeper = New(nil, b.propose, nil)
		b.delay, b.maxPending, b.others = 5*time.Millisecond, 0, nil
		begun := time.Now()
		b.keeper.Begin(harnessTerm, b.table.Snapshot())
		b.keeper.Arm(ctx)
		var running sync.WaitGroup
		running.Go(func() { b.keeper.RunClock(ctx) })
		running.Go(func() { b.keeper.Run(ctx) })
		time.Sleep(20 * time.Second)
		cancel()
		running.Wait()
		b.proposing.Wait()

		if b.maxPending != maxInFlight {
			t.Errorf("up to %d proposals were in flight concurrently, want %d", b.maxPending, maxInFlight)
		}
		if b.table.Len() != each || b.table.Waiters() != 0 || len(b.proposed) != 0 {
			t.Errorf("%d leases and %d waiters are left and %d expiries were proposed, want %d, 0 and 0", b.table.Len(), b.table.Waiters(), len(b.proposed), each)
		}
		kinds := map[string]int{}
		for _, p := range b.others {
			kind, due := fmt.Sprintf("%T", p.Command), WaitGrace
			if kind == "lease.Reopen" {
				due = 2 * time.Second
			}
			if after := p.at.Sub(begun); after < due || after > due+time.Second {
				t.Fatalf("%+v was proposed after %v, want %v", p.Command, after, due)
			}
			kinds[kind]++
		}
		if kinds["lease.Reopen"] != each || kinds["lease.Abandon"] != each || len(kinds) != 2 {
			t.Errorf("the proposals were %v, want %d each of Reopen and Abandon", kinds, each)
		}
	})
}

// Run returns when the leadership ends, even if it is busy retrying many expiries that fail because
// Raft no longer accepts proposals.
func TestKeeper_Run_EndsInAStormOfFailures(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := New(nil, func(_ lease.Command, done func(bool)) {
			time.Sleep(time.Millisecond) // simulates the CPU time of an attempt
			done(false)
		}, nil)
		k.Begin(1, new(lease.Table).Snapshot())
		for i := range uint64(100) { // 100 attempts take longer than ProposalRetry
			name := fmt.Sprint(i)
			k.Observe(lease.Result{Name: name, Lease: &lease.Lease{Name: name, Grant: &lease.Grant{Token: i + 1, Renewal: i + 1, TTL: time.Millisecond}}})
		}
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan struct{})
		go func() { defer close(ended); k.Run(ctx) }()
		time.Sleep(time.Second)
		cancel()
		select {
		case <-ended:
		case <-time.After(time.Second):
			t.Fatal("the keeper still runs a second after its leadership ended")
		}
	})
}

// A pause of the whole process uses up at most clockMaxStep of a TTL. Renewals that waited in the
// sockets during the pause can therefore be applied before their leases expire.
func TestKeeper_Pause_DoesNotExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newHarness(t)
		b.stop() // simulates the pause: no goroutine reads the clock
		b.acquire("a", time.Second)
		time.Sleep(time.Hour)
		if sleep := b.keeper.proposeDue(t.Context()); len(b.proposed) != 0 || sleep > maxSleep {
			t.Errorf("after the pause, proposeDue proposed %d expiries and returned a sleep of %v, want none and at most %v", len(b.proposed), sleep, maxSleep)
		}
		if got, want := b.keeper.Remaining(b.get("a")), time.Second-clockMaxStep; got != want {
			t.Errorf("Remaining = %v, want %v", got, want)
		}
	})
}
