package expiry

import "time"

// While a leader transfers its leadership it refuses renewals. If the transfer fails, the same
// keeper continues, and a holder must not lose its lease to a refusal that it could not avoid:
//
//	renewals   accepted ├── refused ──┤ accepted
//	expiries   proposed ├── held back ─────────────────┤ proposed
//	                                  ├─ RenewalGrace ─┤
//
// Deadlines do not move, so a grant that is still not renewed expires when the hold ends. Lock
// delays and waits are not affected.

// RenewalGrace is how long expiries are still held back after renewals are accepted again. It
// exceeds the longest time that a client waits before it retries.
const RenewalGrace = 1500 * time.Millisecond

// expiryHold is the state of [Keeper.HoldExpiries]. The keeper's mutex guards it.
type expiryHold struct {
	count int           // holds that have not been released
	until time.Duration // lease time at which the latest grace period ends
}

// covers reports whether a deadline that has passed must wait.
func (h expiryHold) covers(d *deadline, now time.Duration) bool {
	isGrant := d.wait == nil && !d.cooling
	return isGrant && (h.count > 0 || now < h.until)
}

// HoldExpiries keeps every grant from expiring until [RenewalGrace] after release is called. Call
// it before the first renewal is refused, and call release once.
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
