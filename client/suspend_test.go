package client

import (
	"context"
	"errors"
	"runtime"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// laptop is a client in a bubble whose machine can be suspended. Its server does not notice that, and
// confirms every renewal, so only the client's own clocks can end a lease.
type laptop struct {
	*Client
	slept   atomic.Int64
	offline atomic.Bool
}

// responseTime is how long the server of a laptop takes to respond.
const responseTime = 7 * time.Millisecond

// onLaptop runs a test. If isExact is false, a suspension looks like a wall clock that was set forward.
func onLaptop(t *testing.T, name string, isExact bool, test func(*testing.T, *laptop)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			m := new(laptop)
			server := replaced(&m.offline, slowBy(responseTime, newGrants().RoundTrip), hang)
			m.Client = clientOf(t, map[string]endpoint{"a:1": server}, "a:1")
			defer m.Close()
			booted := time.Now()
			log := newSuspendLog(func() time.Duration { return time.Since(booted) + time.Duration(m.slept.Load()) })
			m.suspend = suspendClock{since: log.since, isExact: isExact}
			test(t, m)
		})
	})
}

// sleepFor suspends the machine. No virtual time passes, because the monotonic clock stops.
func (m *laptop) sleepFor(d time.Duration) {
	time.Sleep(time.Millisecond)
	synctest.Wait()
	m.slept.Add(int64(d))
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
		onLaptop(t, name, true, func(t *testing.T, m *laptop) {
			l := mustAcquire(t, m.Client, "x", AcquireOptions{})
			longer := mustAcquire(t, m.Client, "y", AcquireOptions{TTL: time.Hour})
			own, set := l.Context(), Leases{longer, l}.Context()
			m.sleepFor(DefaultTTL)
			if !isLost(l, own, set) {
				t.Error("after a suspension for the whole TTL, the first check reports no loss")
			}
			wantState(t, longer, "with a longer TTL", Held)
		})
	}
}

func TestLease_MeasuredSuspension(t *testing.T) {
	onLaptop(t, "ends a context that nobody checks", true, func(t *testing.T, m *laptop) {
		mustAcquire(t, m.Client, "due first", AcquireOptions{TTL: time.Hour})
		done := mustAcquire(t, m.Client, "x", AcquireOptions{TTL: 2 * time.Hour}).Done()
		m.sleepFor(2 * time.Hour)
		if time.Sleep(wakePeriod); !hasFired(done) {
			t.Errorf("the context has not ended %v after the machine woke", wakePeriod)
		}
	})
	onLaptop(t, "adds up", true, func(t *testing.T, m *laptop) {
		l := mustAcquire(t, m.Client, "x", AcquireOptions{})
		m.offline.Store(true)
		for _, want := range []State{Held, Uncertain, Lost} {
			m.sleepFor(4 * time.Second)
			wantState(t, l, "after another 4s without a renewal", want)
		}
	})
	onLaptop(t, "counts against an acquire in flight", true, func(t *testing.T, m *laptop) {
		go func() {
			m.sleepFor(DefaultTTL)
			m.offline.Store(true)
		}()
		if l, err := m.Acquire(t.Context(), "x", AcquireOptions{}); err == nil {
			t.Errorf("Acquire returned a lease that is %v, want an error", l.State())
		}
	})
	onLaptop(t, "counts against a pending change of the TTL", true, func(t *testing.T, m *laptop) {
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
	for want, isExact := range map[State]bool{Lost: true, Uncertain: false} {
		onLaptop(t, want.String(), isExact, func(t *testing.T, m *laptop) {
			l := mustAcquire(t, m.Client, "x", AcquireOptions{})
			go func() {
				m.sleepFor(DefaultTTL)
				m.offline.Store(true)
			}()
			_ = l.SetValue(t.Context(), "v") // the state matters, and not the result of this renewal
			wantState(t, l, "after the late response", want)
		})
	}
}

func TestLease_IsRenewedSoonAfterASuspensionThatItSurvives(t *testing.T) {
	for name, tt := range map[string]struct {
		isExact bool
		length  time.Duration
	}{
		"short suspension":       {true, 8 * time.Second},
		"wall clock set forward": {false, time.Hour},
	} {
		onLaptop(t, name, tt.isExact, func(t *testing.T, m *laptop) {
			l := mustAcquire(t, m.Client, "x", AcquireOptions{})
			for range 3 {
				changed := l.Changed()
				m.sleepFor(tt.length)
				wantState(t, l, "when the machine wakes", Uncertain)
				time.Sleep(wakePeriod + 3*responseTime)
				wantState(t, l, "soon after the machine woke", Held)
				if !hasFired(changed) {
					t.Error("Changed has not reported that the lease was uncertain")
				}
			}
		})
	}
}

func TestSuspendClock_DependsOnThePlatform(t *testing.T) {
	if c, want := newSuspendClock(), runtime.GOOS == "linux"; c.since == nil || c.isExact != want {
		t.Errorf("in real time, the clock is %+v, want it to notice suspensions, with isExact %v", c, want)
	}
	synctest.Test(t, func(t *testing.T) {
		if newSuspendClock().since != nil {
			t.Error("in a bubble, the clock compares virtual time with real time")
		}
	})
}
