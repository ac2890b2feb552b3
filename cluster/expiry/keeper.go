package expiry

import (
	"context"
	"sync"
	"time"

	"leasehold/faults/lab"
	"leasehold/lease"
)

// The keeper watches deadlines and proposes what they call for (propose.go):
//
//	a grant that is not renewed      Expire    its TTL after the last renewal
//	a lock delay                     Reopen    the delay after the grant's end
//	a waiter that nobody waits for   Abandon   see wait.go
//
// All of them count from when the entry that started them was applied here.
//
// # Races, and who wins
//
//   - A renewal is in flight when the deadline passes. The expiry waits for its outcome (held
//     back). A renewal that arrives after the deadline, but before the Expire is proposed, is
//     still in time; one that arrives later is refused.
//   - An Expire is in the log behind a renewal, or comes from an earlier term. The table refuses
//     it.
//   - An acquire arrives after the deadline. ProposeIfDue proposes the Expire (or Reopen) before
//     it, so the acquire finds the lease free.
//   - Leadership is lost. The keeper ends with it, and the next leader gives every lease its full
//     TTL, and every lock delay its full time.

// Keeper watches deadlines for one leadership.
type Keeper struct {
	clock *leaseClock
	// propose proposes a command and calls done when Raft is done with it. Applied is false if it
	// did not get into the log, or nobody knows.
	propose func(c lease.Command, done func(applied bool))
	wakeup  chan struct{} // buffered 1: look at the deadlines again

	mu        sync.Mutex // guards what follows
	term      uint64     // 0 until it has begun
	observed  uint64     // index of the last entry that the deadlines reflect
	leases    map[string]*deadline
	waits     map[requestKey]*wait
	deadlines deadlineHeap // those that are watched
	inFlight  int          // proposals without an outcome
	hold      expiryHold
	takeover
}

// New returns a keeper that has not begun yet. It calls propose without holding a lock, and
// propose calls done, as in [Keeper]. In a lab the injector makes the lease clock wrong; otherwise
// it is nil. The clock calls stalled, unless that is nil, with the time that it does not count.
func New(injector *lab.Injector, propose func(c lease.Command, done func(applied bool)), stalled func(time.Duration)) *Keeper {
	return &Keeper{
		clock: newLeaseClock(rateFor(injector), stalled), propose: propose,
		wakeup: make(chan struct{}, 1),
		leases: make(map[string]*deadline),
		waits:  make(map[requestKey]*wait),
	}
}

// RunClock keeps the lease clock going until ctx ends.
func (k *Keeper) RunClock(ctx context.Context) { k.clock.run(ctx) }

// Observe sets deadlines by what an entry did. It is called for every entry of the term, in
// order, on Raft's FSM goroutine.
func (k *Keeper) Observe(r lease.Result) {
	now := k.clock.Now()
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.term == 0 {
		return // Begin has not been called: the entry is from before this leadership
	}
	k.observed = r.Entry.Index
	k.observeLocked(r, now)
	for _, one := range r.Each {
		k.observeLocked(one, now)
	}
}

func (k *Keeper) observeLocked(r lease.Result, now time.Duration) {
	if r.Name == "" {
		return
	}
	if r.Lease != nil {
		k.armLocked(r.Lease, now)
	} else {
		if d := k.leases[r.Name]; d != nil {
			k.removeLocked(d)
		}
		if k.inherited != nil {
			k.ended[r.Name] = struct{}{}
		}
	}
	k.observeWaitsLocked(r, now)
}

// armLocked sets the deadline of a lease from now, unless it has been set by the same
// entry or a later one.
func (k *Keeper) armLocked(l *lease.Lease, now time.Duration) {
	version, lasts := timerOf(l)
	d := k.leases[l.Name]
	if d == nil {
		d = &deadline{name: l.Name, heapIndex: notWatched}
		k.leases[l.Name] = d
	} else if d.version >= version {
		return
	}
	d.version, d.cooling, d.token = version, l.Grant == nil, tokenOf(l)
	d.at = addTime(now, lasts)
	d.attempt, d.heldBack = nil, false // an attempt that is under way was at the old one
	k.watchLocked(d)
}

// timerOf returns how long a grant or a lock delay lasts, and which entry started it.
func timerOf(l *lease.Lease) (version uint64, lasts time.Duration) {
	if l.Grant != nil {
		return l.Grant.Renewal, l.Grant.TTL
	}
	return l.Cooldown.Since, l.Cooldown.Delay
}

// tokenOf returns the token of a grant, or of the grant that a lock delay follows.
func tokenOf(l *lease.Lease) uint64 {
	if l.Grant != nil {
		return l.Grant.Token
	}
	return l.Cooldown.Token
}

func (k *Keeper) removeLocked(d *deadline) {
	delete(k.leases, d.name)
	k.unwatchLocked(d)
}

// Renewing delays the expiry of grants while their renewals are in flight. The caller calls done
// when the outcome is known, whatever it is.
func (k *Keeper) Renewing(renewals ...lease.Renewal) (done func()) {
	k.mu.Lock()
	defer k.mu.Unlock()
	renewed := make([]*deadline, 0, len(renewals))
	for _, r := range renewals {
		if d := k.deadlineLocked(r.Name); d != nil && !d.cooling && d.token == r.Token {
			d.renewals++
			renewed = append(renewed, d)
		}
	}
	return func() {
		k.mu.Lock()
		defer k.mu.Unlock()
		for _, d := range renewed {
			d.renewals--
			if d.heldBack && d.renewals == 0 && k.leases[d.name] == d {
				d.heldBack = false
				k.watchLocked(d)
				k.wake()
			}
		}
	}
}

// Remaining returns how long a grant or a lock delay has left, from 0 to its full time. Later
// entries may have been applied since l was taken from the table, and Remaining takes them into
// account: it returns 0 for a grant that has ended.
func (k *Keeper) Remaining(l *lease.Lease) time.Duration {
	now := k.clock.Now()
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.remainingLocked(l, now)
}

// RemainingEach is Remaining for the lease of each result, all at one time.
func (k *Keeper) RemainingEach(results []lease.Result) []time.Duration {
	each := make([]time.Duration, len(results))
	now := k.clock.Now()
	k.mu.Lock()
	defer k.mu.Unlock()
	for i, r := range results {
		each[i] = k.remainingLocked(r.Lease, now)
	}
	return each
}

func (k *Keeper) remainingLocked(l *lease.Lease, now time.Duration) time.Duration {
	if l.State() == lease.Free {
		return 0
	}
	version, full := timerOf(l)
	if version > k.observed {
		return full // Observe is about to start it
	}
	d := k.deadlineLocked(l.Name)
	if d == nil || d.cooling != (l.Grant == nil) || d.token != tokenOf(l) {
		return 0 // it has ended
	}
	return min(max(d.at-now, 0), full)
}
