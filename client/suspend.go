package client

import (
	"slices"
	"sync"
	"time"

	"leasehold/internal/boottime"
)

// While a machine is suspended, Go's monotonic clock and its timers stop, but the server's clock does
// not. The client keeps all its times on the monotonic clock. Whenever it uses the time at which a
// request was sent, it subtracts how long the machine has been suspended since then.
//
//	clock                   a suspension is   and moves
//	CLOCK_BOOTTIME (Linux)  measured          the next renewal, the state Uncertain and the deadline
//	the wall clock          suspected         only the first two, because someone may have set the clock
//	testing/synctest        impossible        nothing
//
// These races are possible:
//
//   - The program checks a lease before any timer has fired. Every check reads the clock itself.
//   - The program only waits. The renewer looks for a suspension every wakePeriod, and then ends or
//     renews the leases whose timers are late.
//   - A request is in flight during the suspension. It was sent before the suspension, so its response
//     gains the lease no more time than it would have after a pause of the process.
//   - A request is sent after the machine wakes, but before the client notices that. The suspension is
//     subtracted from this request too, which costs at most one more renewal.
//   - The machine is suspended repeatedly. All suspensions since the request add up.

const (
	// wakePeriod is the longest time for which the renewer sleeps without looking for a suspension.
	wakePeriod = 250 * time.Millisecond
	// minSuspension separates a suspension from the noise of reading two clocks. The [margin] covers it.
	minSuspension = 10 * time.Millisecond
)

// suspendClock tells how long the machine has been suspended. The zero value reports no suspensions.
type suspendClock struct {
	since   func(time.Time) time.Duration
	isExact bool // since does not depend on the wall clock
}

func newSuspendClock() suspendClock {
	switch now := time.Now(); {
	case now == now.Round(0): // only the virtual time of a bubble has no monotonic reading
		return suspendClock{}
	case boottime.Now() == 0:
		return suspendClock{since: wallClockGain}
	}
	return suspendClock{since: newSuspendLog(boottime.Now).since, isExact: true}
}

// measured returns how long the machine has certainly been suspended since t.
func (c suspendClock) measured(t time.Time) time.Duration {
	if !c.isExact {
		return 0
	}
	return c.since(t)
}

// suspected returns how long the machine may have been suspended since t, if that cannot be measured.
func (c suspendClock) suspected(t time.Time) time.Duration {
	if c.isExact || c.since == nil {
		return 0
	}
	return max(c.since(t), 0)
}

// wallClockGain returns how much further the wall clock has advanced since t than the monotonic clock.
// The result is negative if the wall clock was set back.
func wallClockGain(t time.Time) time.Duration {
	now := time.Now()
	return now.Round(0).Sub(t) - now.Sub(t)
}

// suspendLog records when the boot time has jumped ahead of the monotonic clock.
type suspendLog struct {
	bootTime func() time.Duration

	mu     sync.Mutex // guards the fields below
	booted time.Time  // the monotonic time minus the boot time; each suspension makes it earlier
	wakes  []wake     // oldest first
}

type wake struct {
	noticed time.Time
	slept   time.Duration
}

func newSuspendLog(bootTime func() time.Duration) *suspendLog {
	uptime := bootTime()
	return &suspendLog{bootTime: bootTime, booted: time.Now().Add(-uptime)}
}

// since returns the total length of the suspensions that were noticed after t.
func (s *suspendLog) since(t time.Time) (total time.Duration) {
	uptime := s.bootTime() // read first, so that a pause of the process does not look like a suspension
	s.mu.Lock()
	defer s.mu.Unlock()
	if slept := uptime - time.Since(s.booted); slept > minSuspension {
		s.booted = s.booted.Add(-slept)
		s.wakes = append(s.wakes, wake{time.Now(), slept})
	}
	for _, w := range slices.Backward(s.wakes) {
		if !w.noticed.After(t) {
			break
		}
		total += w.slept
	}
	return total
}
