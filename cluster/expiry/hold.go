package expiry

import (
	"time"

	"leasehold/lease"
)

// A leader refuses renewals while it transfers its leadership. If the transfer fails, the same
// keeper continues, and a client must not lose its lease because its renewals were refused. So the
// leader holds back all expiries. This suspension is called a hold, and is unrelated to holding a
// lease:
//
//	renewals   accepted ├── refused ──┤ accepted
//	expiries   proposed ├── held back ─────────────────┤ proposed
//	                                  ├─ RenewalGrace ─┤
//
// The deadlines do not move, so an overdue grant that has still not been renewed expires when the
// hold ends. A hold does not affect lock delays or waits.

// RenewalGrace is how long expiries are still held back after renewals are accepted again. It
// exceeds the longest time that a client waits before it retries.
const RenewalGrace = 1500 * time.Millisecond

// expiryHold is the state of [Keeper.HoldExpiries]. The keeper's mutex guards it.
type expiryHold struct {
	count int           // number of holds that have not been released
	until time.Duration // lease time at which the latest grace period ends
}

// covers reports whether the hold prevents the keeper from proposing a deadline that is due.
func (h expiryHold) covers(d *deadline, now time.Duration) bool {
	return d.state == lease.Held && (h.count > 0 || now < h.until)
}

// HoldExpiries prevents all grants from expiring until [RenewalGrace] after release is called. Call
// HoldExpiries before the first renewal is refused, and call release exactly once.
func (k *Keeper) HoldExpiries() (release func()) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.hold.count++
	return func() {
		now := k.clock.Now()
		k.mu.Lock()
		defer k.mu.Unlock()
		k.hold.count--
		k.hold.until = max(k.hold.until, now+RenewalGrace)
	}
}
