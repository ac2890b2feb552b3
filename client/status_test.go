package client

import (
	"context"
	"maps"
	"runtime"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// ago returns an instant in the past.
func ago(c *Client, age time.Duration) instant {
	now := c.clock.now()
	now.at -= age
	return now
}

// checksOf returns each way of checking a lease. A check reports whether the lease has not ended.
func checksOf(l *Lease) map[string]func() bool {
	own, set := l.Context(), Leases{l}.Context()
	return map[string]func() bool{
		"Err":          func() bool { return l.Err() == nil },
		"State":        func() bool { return l.State() <= Uncertain },
		"WaitHeld":     func() bool { return l.WaitHeld(context.Background()) == nil },
		"WaitHeld.Own": func() bool { return l.WaitHeld(own) == nil },
		"Remaining":    func() bool { return l.Remaining() > 0 },
		"Done":         func() bool { return !hasFired(l.Done()) },
		"Changed":      func() bool { return !hasFired(l.Changed()) },
		"Context.Err":  func() bool { return own.Err() == nil },
		"Context.Done": func() bool { return !hasFired(own.Done()) },
		"Cause":        func() bool { return context.Cause(own) == nil },
		"Set.Err":      func() bool { return set.Err() == nil },
		"Set.Done":     func() bool { return !hasFired(set.Done()) },
	}
}

// readsOf returns the methods that read something that can change, but do not report the end of the lease.
func readsOf(l *Lease) map[string]func() bool {
	return map[string]func() bool{
		"Deadline":   func() bool { return !l.Deadline().IsZero() },
		"TTL":        func() bool { return l.TTL() > 0 },
		"Value":      func() bool { return l.Value() == "" },
		"RenewalErr": func() bool { return l.RenewalErr() == nil },
		"Context":    func() bool { return l.Context() != nil },
	}
}

// A goroutine that waits for a mutex does not count as blocked in a bubble, so this test runs in real time.
func TestLease_Checks_TakeNoMutex(t *testing.T) {
	for state, age := range map[State]time.Duration{Held: 0, Uncertain: 40 * time.Minute} {
		c, _, _ := outage(t, nil)
		l := newLease(c, t.Context(), granted{}.Grant, time.Hour, ago(c, age))
		l.notify()
		checks := checksOf(l)
		maps.Copy(checks, readsOf(l))
		if state == Uncertain { // WaitHeld would block
			delete(checks, "WaitHeld")
			delete(checks, "WaitHeld.Own")
		}
		t.Run(state.String(), func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			l.mu.Lock()
			defer l.mu.Unlock()
			c.renewer.mu.Lock()
			defer c.renewer.mu.Unlock()
			for name, check := range checks {
				result := make(chan bool, 1)
				go func() { result <- check() }()
				select {
				case ok := <-result:
					if !ok {
						t.Errorf("%s reports that the lease has ended", name)
					}
				case <-ctx.Done():
					t.Fatalf("%s waits for a mutex", name)
				}
			}
		})
		l.Drop()
	}
}

func TestLease_Checks_ReadTheBootTimeOnlyOnceAfterAJump(t *testing.T) {
	onLaptop(t, "laptop", false, func(t *testing.T, m *laptop) {
		l := newLease(m.Client, t.Context(), granted{}.Grant, time.Hour, m.clock.now()) // the renewer would read it too
		defer l.Drop()
		checks := checksOf(l)
		maps.Copy(checks, readsOf(l))
		for _, jump := range []time.Duration{0, time.Minute, -time.Hour} {
			m.wallLead.Add(int64(jump))
			m.bootReadings.Store(0)
			for _, check := range checks {
				check()
			}
			if got, want := m.bootReadings.Load(), min(int64(jump.Abs()), 1); got != want {
				t.Errorf("after a jump of %v, the checks read the boot time %d times, want %d", jump, got, want)
			}
		}
	})
}

// Once any check, or a channel that was obtained earlier, has shown the end of a lease, every check does.
func TestLease_Checks_AgreeAboutTheEnd(t *testing.T) {
	c, _, _ := outage(t, nil)
	for i := range 2000 {
		l := newLease(c, t.Context(), granted{}.Grant, time.Hour, c.clock.now())
		checks, done := checksOf(l), l.Done()
		checks["an earlier channel"] = func() bool { return !hasFired(done) }
		names := slices.Sorted(maps.Keys(checks))
		first, next := names[i%len(names)], names[i/len(names)%len(names)]
		go l.Drop()
		for spins := 1; checks[first](); spins++ {
			if spins%1000 == 0 { // rarely, since the race needs both goroutines to run in parallel
				runtime.Gosched()
			}
		}
		if checks[next]() {
			t.Fatalf("round %d: %s has shown the end of the lease, but %s does not", i, first, next)
		}
	}
}

// interruptClock makes the next reading of the client's clock call interrupt, just before it returns.
func interruptClock(c *Client, interrupt func()) {
	synctest.Wait()
	var hasInterrupted atomic.Bool
	wallTime := c.clock.wallTime
	c.clock.wallTime = func(now time.Time) int64 {
		wall := wallTime(now)
		if !hasInterrupted.Swap(true) {
			interrupt()
		}
		return wall
	}
}

func TestLease_CheckThatIsOvertaken_UsesTheNewStatus(t *testing.T) {
	for want, overtake := range map[State]func(*Lease){
		Held:     func(l *Lease) { l.renewed(renewalResult{sent: l.client.clock.now()}) },
		Released: (*Lease).Drop,
	} {
		synctest.Test(t, func(t *testing.T) {
			c, _, _ := outage(t, nil)
			l := newLease(c, t.Context(), granted{}.Grant, time.Second, c.clock.now())
			defer l.Drop()
			if want == Held {
				backdate(l, time.Minute) // the status that the check loads is past its deadline
			}
			interruptClock(c, func() { overtake(l) })
			wantState(t, l, "when a check was overtaken", want)
		})
	}
}

// The lease becomes uncertain, and a reader sees that, while a renewal is about to replace the status.
func TestLease_Changed_ReportsAStateThatAroseDuringAnUpdate(t *testing.T) {
	onLaptop(t, "laptop", false, func(t *testing.T, m *laptop) {
		l := newLease(m.Client, t.Context(), granted{}.Grant, DefaultTTL, m.clock.now())
		defer l.Drop()
		changed, afterGain := l.Changed(), m.clock.now()
		afterGain.gained += longestStep
		interruptClock(m.Client, func() {
			m.wallLead.Add(int64(longestStep))
			wantState(t, l, "during the update", Uncertain)
		})
		l.renewed(renewalResult{sent: afterGain})
		wantState(t, l, "after the update", Held)
		if !hasFired(changed) {
			t.Error("the lease is held again, but the channel of Changed is open")
		}
	})
}

// BenchmarkCheck measures each way of checking a held lease, and time.Now for comparison.
func BenchmarkCheck(b *testing.B) {
	c, err := New(Config{Servers: []string{"127.0.0.1:1"}}) // The client sends no request.
	if err != nil {
		b.Fatal(err)
	}
	all := make(Leases, 1000)
	for i := range all {
		all[i] = newLease(c, b.Context(), granted{}.Grant, time.Hour, c.clock.now())
		defer all[i].Drop()
	}
	checks, set := checksOf(all[0]), all.Context()
	maps.Copy(checks, readsOf(all[0]))
	checks["Set1000.Done"] = func() bool { return !hasFired(set.Done()) }
	checks["time.Now"] = func() bool { return !time.Now().IsZero() }
	for _, name := range slices.Sorted(maps.Keys(checks)) {
		b.Run(name, func(b *testing.B) {
			for check := checks[name]; b.Loop(); {
				if !check() {
					b.Fatal("the lease has ended")
				}
			}
		})
	}
}
