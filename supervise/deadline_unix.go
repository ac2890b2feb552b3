//go:build unix

package supervise

import (
	"cmp"
	"fmt"
	"syscall"
	"time"

	"leasehold/client"
	"leasehold/internal/boottime"
)

// The lease is lost at the deadline D, which each renewal moves. Nothing may be alive
// after it:
//
//	        TTL/4 before D       TTL/20            TTL/40
//	──────────┬──────────────────────┬─────────────────┬─────────┬──────
//	          TERM: about to be      KILL, by the      the same  D     the server
//	          lost                   guard, as exec    without         may grant it
//	                                 orders            an order
const (
	termShare  = 4
	killShare  = 20
	guardShare = 40
)

// validity is the TTL and the deadline of a lease at one moment.
type validity struct {
	ttl       time.Duration
	end       time.Time
	suspended bool // a suspension of more than a second has moved the deadline since the latest renewal
}

// update records the current values. With the same TTL, only a suspension makes the deadline earlier.
func (v *validity) update(ttl time.Duration, end time.Time) {
	if ttl != v.ttl || end.After(v.end) {
		v.suspended = false
	} else if v.end.Sub(end) > time.Second {
		v.suspended = true
	}
	v.ttl, v.end = ttl, end
}

// enforce ends the job in time if its lease is lost or about to be, or if its grace period has
// ended. It returns when to look again, and whether the guard should have killed all by now.
func (j *job) enforce(now time.Time) (next time.Time, late bool) {
	ttl, end := j.lease.TTL(), j.lease.Deadline()
	j.seen.update(ttl, end)
	next = now.Add(max(min(ttl/killShare, time.Second), 5*time.Millisecond))
	if j.lost == nil && !j.finished {
		if err := j.lease.Err(); err != nil {
			j.lose(now, err)
		} else if risk := end.Add(-ttl / termShare); !now.Before(risk) {
			j.lose(now, j.renewalError())
		} else {
			next = earlier(risk, next)
		}
	}
	if j.killed.IsZero() {
		next = j.enforceGrace(now, next)
		switch {
		case j.killAt.IsZero():
		case now.Before(j.killAt):
			next = earlier(j.killAt, next)
		default:
			j.kill()
		}
		return next, false
	}
	timeout := guardTimeout
	if j.lost != nil {
		timeout = min(ttl/guardShare, guardTimeout)
	}
	end = j.killed.Add(timeout)
	return earlier(end, next), !now.Before(end)
}

// renewalError is why a command is ended before its lease is lost.
func (j *job) renewalError() error {
	err := fmt.Errorf("%w: no renewal of %s, token %d, was confirmed, and the deadline is near", client.ErrLost, j.lease.Name(), j.lease.Token())
	if j.seen.suspended {
		err = fmt.Errorf("%w after a suspension of the machine or a jump of its wall clock", err)
	}
	if why := j.lease.RenewalErr(); why != nil {
		err = fmt.Errorf("%w; last attempt: %w", err, why)
	}
	return err
}

// lose terminates a job whose lease is lost or about to be lost. Its processes have a fifth of the
// TTL, or less if the deadline is nearer.
func (j *job) lose(now time.Time, why error) {
	j.lost, j.lostInGrace = why, j.ended()
	ttl := j.lease.TTL()
	j.terminate(earlier(j.lease.Deadline().Add(-ttl/killShare), now.Add(ttl/termShare-ttl/killShare)))
}

// terminate sends TERM to all processes of the job, unless it has done so before, and ensures that
// KILL follows no later than killAt.
func (j *job) terminate(killAt time.Time) {
	if !j.killAt.IsZero() {
		j.killAt = earlier(j.killAt, killAt)
		return
	}
	j.killAt = killAt
	j.order(orderAll, int64(syscall.SIGTERM))
	j.order(orderAll, int64(syscall.SIGCONT)) // one that is stopped would not see it
	j.resumeHelpers()
}

// sendDeadline tells the guard when to kill all, if that has changed.
func (j *job) sendDeadline() {
	now := bootTime() // read first, so that a pause or a suspension makes the deadline earlier, not later
	end := j.lease.Deadline()
	if end.Equal(j.deadline) {
		return
	}
	j.deadline = end
	at := now + time.Until(end.Add(-j.lease.TTL()/guardShare))
	j.order(orderUntil, int64(at))
}

// bootTime is the time in which the guard's deadlines are given. It keeps counting while this machine
// is suspended, as the servers' clocks do. Outside Linux, it is the wall clock that MachineTime reads.
func bootTime() time.Duration { return cmp.Or(boottime.Now(), MachineTime()) }
