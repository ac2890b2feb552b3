package client

import (
	"sync/atomic"
	"time"

	"leasehold/internal/boottime"
)

// While a machine is suspended, Go's monotonic clock and its timers stop, but the server's clock does
// not. Two other clocks can show a suspension, by jumping ahead of the monotonic clock:
//
//	a jump of                         is            and counts toward
//	the boot time (Linux)             a suspension  the next renewal, the state Uncertain and the deadline
//	the wall clock, over longestStep  a suspension  the same
//	the wall clock, up to that        a gain        only the first two, because it may be a correction
//
// If both clocks jump, only the part that the boot time has not measured is added for the wall clock. In
// a long jump, that part is a presumed suspension, because someone may have set the clock instead.
//
// Reading the boot time takes a system call, whereas time.Now returns the wall clock too, which also
// jumps in a suspension. So a check reads the boot time only if the wall clock has jumped, in either
// direction. Setting the wall clock back counts as nothing. These races are possible:
//
//   - The program checks a lease before any timer has fired. The check notices the jump itself, and
//     wakes the renewer.
//   - The program only waits, or the wall clock was set back by exactly the length of the suspension.
//     The renewer reads the boot time every wakePeriod.
//   - Several goroutines notice a jump. Only one records it, and the others read the clocks again.
//     No goroutine waits for another.
//   - A request is in flight during a jump. It counts from the instant at which it was sent, so its
//     response does not hide the jump.
//   - A jump happens during a reading. The reading is repeated, so it does not split the jump in two.
//   - Two steps happen between two readings, and count as one jump. While the client has a lease, they
//     must come within one wakePeriod, or during a pause of the process.

const (
	// wakePeriod is the longest time for which the renewer sleeps without looking for a jump.
	wakePeriod = 250 * time.Millisecond
	// minJump separates a jump from the noise of reading two clocks. The [margin] covers it.
	minJump = 5 * time.Millisecond
	// longestStep is the longest jump of the wall clock that is not a suspension. A healthy lease with
	// the default TTL always has more time left, so it notices every suspension that outlasts it.
	longestStep = 5 * time.Second
)

// instant is a reading of a [clock]. Only the differences between instants have a meaning.
type instant struct {
	at       time.Duration // the monotonic time plus all suspensions
	presumed time.Duration // the sum of the presumed suspensions, which at includes
	gained   time.Duration // the sum of all gains
}

// since returns how much time has passed between t and now, including suspensions.
func (now instant) since(t instant) time.Duration { return now.at - t.at }

func laterInstant(a, b instant) instant {
	if a.at > b.at {
		return a
	}
	return b
}

// clock is the monotonic clock together with the jumps of the other clocks.
type clock struct {
	wallTime  func(time.Time) int64 // returns the wall clock in a result of time.Now, in nanoseconds
	bootTime  func() time.Duration  // returns 0 on a system that lacks this clock
	isVirtual bool                  // the time comes from testing/synctest, and never jumps

	anchor atomic.Pointer[anchor]
	jumped chan struct{} // tells the renewer that the anchor has been replaced
}

// anchor is the reading of all clocks after their latest jump. It is immutable.
type anchor struct {
	instant
	time time.Time
	wall int64
}

func newSystemClock() *clock {
	if now := time.Now(); now != now.Round(0) { // only virtual time has no monotonic reading
		return newClock(time.Time.UnixNano, boottime.Now)
	}
	c := newClock(time.Time.UnixNano, func() time.Duration { return 0 })
	c.isVirtual = true
	return c
}

func newClock(wallTime func(time.Time) int64, bootTime func() time.Duration) *clock {
	c := &clock{wallTime: wallTime, bootTime: bootTime, jumped: make(chan struct{}, 1)}
	now, wall, boot := c.readAll()
	c.anchor.Store(&anchor{instant{at: boot}, now, wall})
	return c
}

// now reads the clock. It takes no mutex, and makes a system call only after a jump.
func (c *clock) now() instant {
	now := time.Now()
	a := c.anchor.Load()
	elapsed := now.Sub(a.time)
	if wallJump := time.Duration(c.wallTime(now)-a.wall) - elapsed; wallJump.Abs() > minJump {
		a = c.look()
		elapsed = now.Sub(a.time)
	}
	return instant{a.at + elapsed, a.presumed, a.gained}
}

// timeOf converts an instant to a time for timers. Each later suspension makes that time earlier.
func (c *clock) timeOf(t instant) time.Time {
	c.now() // notices a jump
	a := c.anchor.Load()
	return a.time.Add(t.since(a.instant))
}

// look reads all three clocks, and replaces the anchor if a clock has jumped.
func (c *clock) look() *anchor {
	for {
		a := c.anchor.Load()
		now, wall, boot := c.readAll()
		elapsed := now.Sub(a.time)
		slept := boot - (a.at - a.presumed) - elapsed
		if slept <= minJump {
			slept = 0
		}
		wallJump := time.Duration(wall-a.wall) - elapsed
		if slept == 0 && wallJump.Abs() <= minJump {
			return a
		}
		next := &anchor{a.instant, now, wall}
		next.at += elapsed + slept
		if unmeasured := wallJump - slept; wallJump > longestStep && unmeasured > minJump {
			next.at += unmeasured
			next.presumed += unmeasured
		} else {
			next.gained += max(unmeasured, 0)
		}
		if c.anchor.CompareAndSwap(a, next) {
			trySend(c.jumped)
			return next
		}
	}
}

// readAll reads all three clocks. A pause or a suspension between the clocks would hide part of a
// suspension, so the reading is then repeated. The attempts are limited, in case every reading is slow.
func (c *clock) readAll() (now time.Time, wall int64, boot time.Duration) {
	for range 3 {
		begun := time.Now()
		wallBegun := c.wallTime(begun)
		boot = c.bootTime()
		now = time.Now()
		wall = c.wallTime(now)
		if max(now.Sub(begun), time.Duration(wall-wallBegun)) <= minJump {
			break
		}
	}
	return now, wall, boot
}

// trySend sends a signal on a channel with a buffer of one, unless a signal is already waiting there.
func trySend(signal chan<- struct{}) {
	select {
	case signal <- struct{}{}:
	default:
	}
}
