package client

import (
	"context"
	"errors"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// laptop is a client in a bubble whose machine can be suspended. Its server does not notice that, and
// confirms every renewal, so only the client's own clocks can end a lease.
type laptop struct {
	*Client
	wallLead, bootLead atomic.Int64 // how far these clocks are ahead of the monotonic clock
	bootReadings       atomic.Int64
	isMeasured         bool
	offline            atomic.Bool
}

// responseTime is how long the server of a laptop takes to respond.
const responseTime = 7 * time.Millisecond

// onLaptop runs a test. A suspension always moves the wall clock, and also the boot time if isMeasured
// is true. Otherwise it looks like a wall clock that was set forward, as in a paused virtual machine.
func onLaptop(t *testing.T, name string, isMeasured bool, test func(*testing.T, *laptop)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			m := &laptop{isMeasured: isMeasured}
			server := replaced(&m.offline, slowBy(responseTime, newGrants().RoundTrip), hang)
			m.Client = clientOf(t, map[string]endpoint{"a:1": server}, "a:1")
			defer m.Close()
			booted := time.Now()
			wallTime := func(now time.Time) int64 { return now.UnixNano() + m.wallLead.Load() }
			m.clock = newClock(wallTime, func() time.Duration {
				m.bootReadings.Add(1)
				return time.Since(booted) + time.Duration(m.bootLead.Load())
			})
			test(t, m)
		})
	})
}

// sleepFor suspends the machine. No virtual time passes, because the monotonic clock stops.
func (m *laptop) sleepFor(d time.Duration) {
	time.Sleep(time.Millisecond)
	synctest.Wait()
	if m.isMeasured {
		m.bootLead.Add(int64(d))
	}
	m.wallLead.Add(int64(d))
}

// step moves only the wall clock, in steps that the client sees one by one.
func (m *laptop) step(steps ...time.Duration) {
	for _, d := range steps {
		time.Sleep(time.Microsecond)
		synctest.Wait()
		m.wallLead.Add(int64(d))
		m.clock.now()
	}
}

// onBothLaptops runs a test with and without a boot time that measures the suspensions.
func onBothLaptops(t *testing.T, name string, test func(*testing.T, *laptop)) {
	onLaptop(t, name+"/measured", true, test)
	onLaptop(t, name+"/presumed", false, test)
}

func wantLoss(t *testing.T, l *Lease, namesJump bool) {
	t.Helper()
	if err := l.Err(); !errors.Is(err, ErrLost) || strings.Contains(err.Error(), "jump of the wall clock") != namesJump {
		t.Errorf("the error is %v, want a loss; it should name a jump of the wall clock: %t", err, namesJump)
	}
}

func hasFired(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

func wantState(t *testing.T, l *Lease, when string, want State) {
	t.Helper()
	if got := l.State(); got != want {
		t.Fatalf("%s, the lease is %v (%v), want %v", when, got, l.Err(), want)
	}
}

func TestLease_FirstCheckAfterALongSuspensionReportsTheLoss(t *testing.T) {
	for name, isLost := range map[string]func(l *Lease, own, set context.Context) bool{
		"State":         func(l *Lease, _, _ context.Context) bool { return l.State() == Lost },
		"Err":           func(l *Lease, _, _ context.Context) bool { return errors.Is(l.Err(), ErrLost) },
		"WaitHeld":      func(l *Lease, _, _ context.Context) bool { return l.WaitHeld(context.Background()) != nil },
		"Remaining":     func(l *Lease, _, _ context.Context) bool { return l.Remaining() == 0 },
		"Deadline":      func(l *Lease, _, _ context.Context) bool { return l.Deadline().Before(time.Now()) },
		"Done":          func(l *Lease, _, _ context.Context) bool { return hasFired(l.Done()) },
		"Context.Err":   func(_ *Lease, own, _ context.Context) bool { return own.Err() != nil },
		"Context.Done":  func(_ *Lease, own, _ context.Context) bool { return hasFired(own.Done()) },
		"Err of a set":  func(_ *Lease, _, set context.Context) bool { return set.Err() != nil },
		"Done of a set": func(_ *Lease, _, set context.Context) bool { return hasFired(set.Done()) },
	} {
		onBothLaptops(t, name, func(t *testing.T, m *laptop) {
			l := mustAcquire(t, m.Client, "x", AcquireOptions{})
			longer := mustAcquire(t, m.Client, "y", AcquireOptions{TTL: time.Hour})
			own, set := l.Context(), Leases{longer, l}.Context()
			m.sleepFor(DefaultTTL)
			if !isLost(l, own, set) {
				t.Error("after a suspension for the whole TTL, the first check reports no loss")
			}
			wantLoss(t, l, !m.isMeasured)
			wantState(t, longer, "with a longer TTL", Held)
		})
	}
}

func TestLeases_Context_UsesTheClockOfEachClient(t *testing.T) {
	onLaptop(t, "laptop", true, func(t *testing.T, m *laptop) {
		other, _, _ := outage(t, nil)
		set := Leases{mustAcquire(t, other, "x", AcquireOptions{}), mustAcquire(t, m.Client, "y", AcquireOptions{})}.Context()
		if m.sleepFor(DefaultTTL); set.Err() == nil {
			t.Error("the set is alive, although the clock of its second lease has passed the deadline")
		}
	})
}

func TestLease_Suspension(t *testing.T) {
	onBothLaptops(t, "ends a context that nobody checks", func(t *testing.T, m *laptop) {
		mustAcquire(t, m.Client, "due first", AcquireOptions{TTL: time.Hour})
		done := mustAcquire(t, m.Client, "x", AcquireOptions{TTL: 2 * time.Hour}).Done()
		m.sleepFor(2 * time.Hour)
		if time.Sleep(wakePeriod); !hasFired(done) {
			t.Errorf("the context has not ended %v after the machine woke", wakePeriod)
		}
	})
	onLaptop(t, "adds up if it is measured", true, func(t *testing.T, m *laptop) {
		l := mustAcquire(t, m.Client, "x", AcquireOptions{})
		m.offline.Store(true)
		for _, want := range []State{Held, Uncertain, Lost} {
			m.sleepFor(4 * time.Second)
			wantState(t, l, "after another 4s without a renewal", want)
		}
	})
	onBothLaptops(t, "counts against an acquire in flight", func(t *testing.T, m *laptop) {
		go func() {
			m.sleepFor(DefaultTTL)
			m.offline.Store(true)
		}()
		if l, err := m.Acquire(t.Context(), "x", AcquireOptions{}); err == nil {
			t.Errorf("Acquire returned a lease that is %v, want an error", l.State())
		}
	})
	onBothLaptops(t, "counts against a pending change of the TTL", func(t *testing.T, m *laptop) {
		l := mustAcquire(t, m.Client, "x", AcquireOptions{TTL: time.Hour})
		m.offline.Store(true)
		l.requestTTL(time.Minute)
		m.sleepFor(40 * time.Second)
		wantState(t, l, "after 40s of 60s", Uncertain)
		l.requestTTL(time.Minute)
		wantState(t, l, "after a repetition of that change", Uncertain)
		time.Sleep(15 * time.Second)
		l.requestTTL(10 * time.Second)
		if left := l.Remaining(); left > 5*time.Second {
			t.Errorf("after 55s of 60s and a second change, the lease has %v left", left)
		}
	})
}

func TestLease_RenewalInFlightDoesNotHideASuspension(t *testing.T) {
	onBothLaptops(t, "SetValue", func(t *testing.T, m *laptop) {
		l := mustAcquire(t, m.Client, "x", AcquireOptions{})
		go func() {
			m.sleepFor(DefaultTTL)
			m.offline.Store(true)
		}()
		_ = l.SetValue(t.Context(), "v") // the state matters, and not the result of this renewal
		wantLoss(t, l, !m.isMeasured)
	})
}

func TestLease_IsRenewedSoonAfterASuspensionThatItSurvives(t *testing.T) {
	onBothLaptops(t, "8s", func(t *testing.T, m *laptop) {
		l := mustAcquire(t, m.Client, "x", AcquireOptions{})
		for range 3 {
			changed := l.Changed()
			m.sleepFor(8 * time.Second)
			wantState(t, l, "when the machine wakes", Uncertain)
			time.Sleep(wakePeriod + 3*responseTime)
			wantState(t, l, "soon after the machine woke", Held)
			if !hasFired(changed) {
				t.Error("Changed has not reported that the lease was uncertain")
			}
		}
	})
}

func TestLease_WallClockThatWasSetBack_HidesNoSuspension(t *testing.T) {
	onBothLaptops(t, "before a suspension", func(t *testing.T, m *laptop) {
		l := mustAcquire(t, m.Client, "x", AcquireOptions{})
		m.wallLead.Add(int64(-time.Hour))
		wantState(t, l, "after the wall clock was set back", Held)
		m.sleepFor(time.Minute)
		wantState(t, l, "when the machine wakes", Lost)
	})
	onLaptop(t, "as the machine wakes", true, func(t *testing.T, m *laptop) {
		l := mustAcquire(t, m.Client, "x", AcquireOptions{})
		m.sleepFor(time.Minute)
		m.wallLead.Add(int64(-time.Hour))
		wantState(t, l, "at the first check", Lost)
	})
	onLaptop(t, "by exactly the length of the suspension", true, func(t *testing.T, m *laptop) {
		done := mustAcquire(t, m.Client, "x", AcquireOptions{}).Done()
		m.sleepFor(time.Minute)
		m.wallLead.Store(0)
		if time.Sleep(wakePeriod); !hasFired(done) {
			t.Errorf("the context has not ended %v after the machine woke", wakePeriod)
		}
	})
}

func TestLease_GainOfTheWallClock(t *testing.T) {
	onLaptop(t, "costs one round trip", false, func(t *testing.T, m *laptop) {
		l := mustAcquire(t, m.Client, "x", AcquireOptions{})
		m.sleepFor(longestStep)
		begun := time.Now()
		if err := l.WaitHeld(within(t, time.Second)); err != nil || time.Since(begun) != responseTime {
			t.Errorf("WaitHeld returned %v after %v, want nil after %v", err, time.Since(begun), responseTime)
		}
	})
	onLaptop(t, "is noticed without a check", false, func(t *testing.T, m *laptop) {
		l := mustAcquire(t, m.Client, "x", AcquireOptions{})
		changed := l.Changed()
		m.offline.Store(true) // a renewal would close the channel too
		m.sleepFor(longestStep)
		if time.Sleep(wakePeriod); !hasFired(changed) {
			t.Error("Changed has not reported that the lease is uncertain")
		}
	})
	onLaptop(t, "during an acquire is followed by a renewal", false, func(t *testing.T, m *laptop) {
		go m.sleepFor(time.Hour)
		wantState(t, mustAcquire(t, m.Client, "x", AcquireOptions{}), "after the acquire", Held)
	})
	onLaptop(t, "during a renewal is followed by another renewal", false, func(t *testing.T, m *laptop) {
		l := mustAcquire(t, m.Client, "x", AcquireOptions{})
		m.sleepFor(longestStep)
		wantState(t, l, "after the first gain", Uncertain)
		m.sleepFor(longestStep)
		if err := l.WaitHeld(within(t, 3*responseTime)); err != nil {
			t.Errorf("after the second gain, WaitHeld returned %v, want nil within two round trips", err)
		}
	})
	onLaptop(t, "does not move the deadline", false, func(t *testing.T, m *laptop) {
		l := mustAcquire(t, m.Client, "x", AcquireOptions{})
		end := l.Deadline()
		m.offline.Store(true)
		for range 100 {
			m.step(3400*time.Millisecond, 4100*time.Millisecond, longestStep)
		}
		time.Sleep(time.Until(end) - time.Millisecond)
		wantState(t, l, "just before the deadline", Uncertain)
		if !l.Deadline().Equal(end) || l.Context().Err() != nil {
			t.Errorf("the deadline has moved by %v, and the context has the error %v", l.Deadline().Sub(end), l.Context().Err())
		}
		time.Sleep(2 * time.Millisecond)
		wantLoss(t, l, false)
	})
	onLaptop(t, "counts until a renewal is confirmed", false, func(t *testing.T, m *laptop) {
		l := mustAcquire(t, m.Client, "x", AcquireOptions{TTL: time.Minute})
		m.offline.Store(true)
		m.step(slices.Repeat([]time.Duration{longestStep}, 12)...)
		wantState(t, l, "after steps for a whole TTL", Uncertain)
		m.wallLead.Store(0)
		wantState(t, l, "after the wall clock was set back again", Uncertain)
		l.requestTTL(10 * time.Second)
		wantState(t, l, "after a request for a shorter TTL", Uncertain)
	})
	onLaptop(t, "is not counted again if it was measured", true, func(t *testing.T, m *laptop) {
		l := mustAcquire(t, m.Client, "x", AcquireOptions{})
		m.sleepFor(4 * time.Second)
		wantState(t, l, "after 4s of 10s", Held)
	})
	onLaptop(t, "before an acquire does not count", false, func(t *testing.T, m *laptop) {
		m.sleepFor(time.Hour)
		begun := time.Now()
		wantState(t, mustAcquire(t, m.Client, "x", AcquireOptions{}), "after the acquire", Held)
		if took := time.Since(begun); took != responseTime {
			t.Errorf("Acquire took %v, want one round trip of %v", took, responseTime)
		}
	})
}

func TestLease_JumpOfTheWallClock(t *testing.T) {
	onLaptop(t, "counts once, however much of it was measured", false, func(t *testing.T, m *laptop) {
		const jump = 8 * time.Second
		l := mustAcquire(t, m.Client, "x", AcquireOptions{TTL: time.Hour})
		for _, measured := range []time.Duration{0, jump, jump / 4, jump / 2, jump - time.Second, 0} {
			end := l.Deadline()
			synctest.Wait()
			m.bootLead.Add(int64(measured))
			m.wallLead.Add(int64(jump))
			time.Sleep(2 * wakePeriod)
			if moved := end.Sub(l.Deadline()); moved != jump {
				t.Errorf("a jump of %v with %v measured has moved the deadline by %v", jump, measured, moved)
			}
		}
	})
	onLaptop(t, "hides no later measured suspension", true, func(t *testing.T, m *laptop) {
		m.step(time.Hour)
		l := mustAcquire(t, m.Client, "x", AcquireOptions{TTL: 3 * time.Second})
		m.sleepFor(3 * time.Second)
		wantLoss(t, l, false)
	})
	onLaptop(t, "is named if it has used up part of the TTL", false, func(t *testing.T, m *laptop) {
		l := mustAcquire(t, m.Client, "x", AcquireOptions{})
		done := l.Done()
		m.offline.Store(true)
		m.step(longestStep + time.Millisecond)
		if time.Sleep(DefaultTTL - longestStep); !hasFired(done) {
			t.Error("the context has not ended at the earlier deadline")
		}
		wantLoss(t, l, true)
	})
	onLaptop(t, "is not named after a renewal", false, func(t *testing.T, m *laptop) {
		l := mustAcquire(t, m.Client, "x", AcquireOptions{})
		m.step(8 * time.Second)
		time.Sleep(time.Second)
		m.offline.Store(true)
		time.Sleep(DefaultTTL)
		wantLoss(t, l, false)
	})
	onLaptop(t, "is not named if the measured part was enough", true, func(t *testing.T, m *laptop) {
		l := mustAcquire(t, m.Client, "x", AcquireOptions{})
		m.sleepFor(time.Minute)
		m.wallLead.Add(int64(8 * time.Second))
		wantLoss(t, l, false)
	})
}

func TestClock_PauseBetweenTheClocks_HidesNoSuspension(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var slept, pause time.Duration
		booted := time.Now()
		c := newClock(func(now time.Time) int64 { return now.Add(slept).UnixNano() }, func() time.Duration {
			uptime := time.Since(booted) + slept
			time.Sleep(pause)
			pause = 0
			return uptime
		})
		slept, pause = time.Minute, 20*time.Second
		if now := c.now(); now != (instant{at: time.Minute}) {
			t.Errorf("the clock has advanced by %v and gained %v, want 1m and nothing", now.at, now.gained)
		}
	})
}

func TestSystemClock_JumpsOnlyInRealTime(t *testing.T) {
	if c := newSystemClock(); c.isVirtual || (c.bootTime() > 0) != (runtime.GOOS == "linux") {
		t.Errorf("in real time on %s, isVirtual is %v and the boot time is %v", runtime.GOOS, c.isVirtual, c.bootTime())
	}
	synctest.Test(t, func(t *testing.T) {
		if c := newSystemClock(); !c.isVirtual || c.bootTime() != 0 {
			t.Error("in a bubble, the clock compares virtual time with real time")
		}
	})
}
