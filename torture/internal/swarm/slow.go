package swarm

import (
	"time"

	"leasehold/lease"
)

// This file has the faults that slow a machine or its links down without stopping them.

// slowness is what these faults have done to a machine. Its zero value is a healthy machine. Faults
// can overlap, so each adds its amount and later subtracts it.
type slowness struct {
	diskDelay    time.Duration // added to each flush
	applyDelay   time.Duration // added to each entry that the machine applies as the leader
	rate         int           // in bytes per second, for each link from or to the machine
	requestLimit int           // the size at which a request from or to the machine breaks its connection
	blackHoles   int           // the entries that the machine sends are lost unless this is 0
}

// cannotLead reports whether a leader on the machine may be unable to serve writes.
func (s slowness) cannotLead() bool { return s.diskDelay > 0 || s.blackHoles > 0 }

// slowestFlush is less than the time after which a node takes its disk for broken.
const slowestFlush = 8 * time.Second

func (a *act) slowLink() bool {
	here, others := a.sides()
	delay, inbound := logUniform(a.rand, 5*time.Millisecond, 3*time.Second), a.rand.IntN(2) == 0
	a.logf("  by %v, inbound: %v", delay.Round(time.Millisecond), inbound)
	return a.during(func(delta int) {
		d := a.plan.Latency
		if delta > 0 {
			d += delay
		}
		for _, other := range others {
			if inbound {
				a.net.Delay(other, here, d)
			} else {
				a.net.Delay(here, other, d)
			}
		}
		a.slowDown(delta, 2*delay)
	})
}

// slowDown suspends or resumes the claim of liveness. What is in flight stays slow for a while.
func (w *world) slowDown(delta int, lingers time.Duration) {
	w.live.suspended += delta
	w.live.calmSince = max(w.live.calmSince, w.now()+lingers)
}

func (a *act) narrowLink() bool {
	rate := logUniform(a.rand, 16<<10, 256<<10) // On a slower link, one large entry can cause an election.
	a.logf("  to %d bytes per second", rate)
	return a.during(func(delta int) { a.target.rate += delta * rate })
}

// isNarrow reports whether a fault limits the rate of the connection's link. The caller holds world.mu.
func (c *conn) isNarrow() bool { return c.p.machine.rate > 0 || c.peer != nil && c.peer.rate > 0 }

// link is what all connections from one process to another share. While it is narrow, their writes wait
// in one queue. It is guarded by world.mu.
type link struct {
	last    chan struct{} // closed when the latest write has left the queue; nil if the queue is empty
	brokeAt time.Duration // when the fragile link last broke a request; 0 once a new request has followed
}

// enqueue waits until all earlier writes have left a narrow link. It returns the function with which
// the caller's write leaves the link.
func (c *conn) enqueue() (leave func()) {
	w, left := c.p.world, make(chan struct{})
	var previous chan struct{}
	w.locked(func() {
		if c.isNarrow() {
			previous, c.link.last = c.link.last, left
		}
	})
	if previous != nil {
		<-previous
	}
	return func() {
		close(left)
		w.locked(func() {
			if c.link.last == left {
				c.link.last = nil
			}
		})
	}
}

// rate returns the bytes per second that the connection can carry. As in TCP, the latency limits it
// too. The caller holds world.mu.
func (c *conn) rate() int {
	const fastest, window = 100 << 20, 32 << 10
	rate := min(fastest, int(window/max(c.p.world.plan.Latency.Seconds(), 1e-6)))
	for _, m := range []*machine{c.p.machine, c.peer} {
		if m != nil && m.rate > 0 {
			rate = min(rate, m.rate)
		}
	}
	return rate
}

func (a *act) fragileLink() bool {
	limit := logUniform(a.rand, 32<<10, 256<<10)
	a.logf("  after %d bytes", limit)
	return a.during(func(delta int) { a.target.requestLimit += delta * limit })
}

// limit returns the size at which a request breaks the connection, or 0. The caller holds world.mu.
func (c *conn) limit() int {
	if c.peer != nil && c.peer.requestLimit > 0 {
		return c.peer.requestLimit
	}
	return c.p.machine.requestLimit
}

// isTooLarge reports whether the current request breaks the connection. A snapshot never does, because
// Raft cannot send it in parts.
func (c *conn) isTooLarge() bool {
	return c.limit() > 0 && c.request.bytes > c.limit() && !c.request.isSnapshot
}

// blackHole imitates a path with a wrong MTU. A request that is lost at the end still has to time out.
func (a *act) blackHole() bool {
	return a.during(func(delta int) {
		if a.target.blackHoles += delta; delta < 0 {
			a.slowDown(0, requestTimeout)
		}
	})
}

// requestTimeout is how long a node waits for the response to a Raft request, plus the longest pause
// before the next attempt.
const requestTimeout = 6 * time.Second

func (a *act) slowDisk() bool {
	return a.during(a.delayFlushes(pick(a.rand, logUniform(a.rand, 5*time.Millisecond, time.Second), logUniform(a.rand, time.Second, slowestFlush/2))))
}

// delayFlushes returns the function that slows the target's disk down and restores it.
func (a *act) delayFlushes(delay time.Duration) func(delta int) {
	a.logf("  each flush takes %v longer", delay.Round(time.Millisecond))
	return func(delta int) {
		if delta < 0 { // A flush that has begun stays slow.
			a.slowDown(0, min(a.target.diskDelay, slowestFlush))
		}
		a.target.diskDelay += time.Duration(delta) * delay
	}
}

// stall leaves a deposed leader in place. Raft steps down on the goroutine that also writes to the
// disk, so a leader that waits for a flush goes on believing that it leads.
func (a *act) stall() bool {
	cut, delay := a.split(), a.delayFlushes(min(a.step.For, slowestFlush))
	return a.during(func(delta int) {
		cut(delta)
		delay(delta)
	})
}

// slowApply lets the followers apply entries before their leader does.
func (a *act) slowApply() bool {
	delay := logUniform(a.rand, time.Millisecond, 500*time.Millisecond)
	a.logf("  by %v", delay.Round(time.Millisecond))
	return a.during(func(delta int) {
		a.slowDown(delta, a.target.applyDelay+delay)
		a.target.applyDelay += time.Duration(delta) * delay
	})
}

// meter is the cluster.Meter of a process. A leader calls Led on the goroutine that applies entries.
type meter struct{ p *process }

func (m meter) Led(lease.Result) {
	var delay time.Duration
	_ = m.p.ifAlive(func() error { delay = m.p.machine.applyDelay; return nil }) // a killed process does not wait
	time.Sleep(delay)
}

func (meter) Proposed(_, _ time.Duration) {}
func (meter) Written(time.Duration)       {}
func (meter) Stalled(time.Duration)       {}
