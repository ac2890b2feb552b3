package expiry

import (
	"context"
	"sync"
	"time"

	"leasehold/faults/lab"
	"leasehold/lease"
)

// The keeper proposes one of four commands when a deadline passes (propose.go):
//
//	subject                   command   deadline
//	a grant                   Expire    one TTL after the grant or its latest renewal
//	a lock delay              Reopen    one lock delay after the grant ended
//	a waiter in a queue       Abandon   when its client no longer waits (wait.go)
//	a shared lease            Admit     immediately, while a slot is free for its first waiter
//
// A TTL or lock delay counts from the moment at which this node applies the log entry that starts
// it. A client counts its TTL from the moment at which it sent the request, which is earlier. So
// the client considers its lease lost before the leader expires it.
//
// # Races and their outcomes
//
//   - A renewal is in flight when the deadline passes. The keeper holds the expiry back until the
//     outcome of the renewal is known. So a renewal that arrives after the deadline still succeeds
//     if the Expire has not been proposed yet. A renewal that follows the Expire in the log is
//     refused.
//   - A renewal enters the log ahead of an Expire, or the Expire is appended in a later term. Every
//     Expire names the renewal and the term for which its deadline was set. The table refuses the
//     Expire if the grant has been renewed again, or if the Expire's log entry has a different
//     term.
//   - An acquire arrives after the deadline, but before Run has noticed the deadline. ProposeIfDue
//     proposes the Expire (or Reopen) first, so the old grant does not block the acquire.
//   - The node loses its leadership. The keeper stops, and the next leader restarts every TTL and
//     every lock delay at its full length (takeover.go).

// Keeper tracks the deadlines of one leadership and proposes a command for each deadline that
// passes. It is safe for concurrent use.
//
// The leader runs [Keeper.RunClock] for the whole leadership. It calls [Keeper.Begin] when the
// first entry of its term is applied, and then runs [Keeper.Arm] and [Keeper.Run] concurrently.
type Keeper struct {
	clock *leaseClock
	// propose submits a command to Raft; see New.
	propose func(c lease.Command, done func(applied bool))
	wakeup  chan struct{} // tells Run to check the deadlines again; has a buffer of 1

	mu        sync.Mutex           // guards the fields below, and every deadline and wait
	term      uint64               // Raft term of the leadership; 0 until Begin is called
	observed  uint64               // index of the last entry that the deadlines reflect
	leases    map[string]*deadline // deadline of each grant or lock delay, by lease name
	waits     map[requestKey]*wait // acquire requests that are queued or may have to queue
	deadlines deadlineHeap         // the deadlines that Run watches, earliest first
	inFlight  int                  // number of proposals whose outcome is not known yet
	hold      expiryHold
	takeover
}

// New returns a keeper, which ignores log entries until [Keeper.Begin] is called.
//
// The keeper calls propose, without holding a lock, to submit a command to Raft. The propose
// function must call done exactly once. It passes true if the command was applied, even if the
// table refused the command, and false if the proposal failed or its outcome is unknown.
//
// The injector supplies clock faults in lab mode (--lab), and is nil otherwise. If stalled is not
// nil, the lease clock calls it after each pause of the process. Its argument is the time that was
// not counted.
func New(injector *lab.Injector, propose func(c lease.Command, done func(applied bool)), stalled func(time.Duration)) *Keeper {
	return &Keeper{
		clock: newLeaseClock(rateFor(injector), stalled), propose: propose,
		wakeup: make(chan struct{}, 1),
		leases: make(map[string]*deadline),
		waits:  make(map[requestKey]*wait),
	}
}

// RunClock keeps the lease clock running until ctx ends.
func (k *Keeper) RunClock(ctx context.Context) { k.clock.run(ctx) }

// Observe updates the deadlines from the result of an applied log entry. It must be called for
// every entry of the term, in log order. It runs on the goroutine on which Raft applies entries to
// the state machine, so it must be fast.
func (k *Keeper) Observe(r lease.Result) {
	now := k.clock.Now()
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.term == 0 {
		return // Begin has not been called: the entry is from before this leadership
	}
	k.observed = r.Entry.Index
	k.observeLocked(r, now)
	for _, item := range r.Each { // an entry can concern several leases
		k.observeLocked(item, now)
	}
}

// observeLocked updates the deadline and the waits of the lease that a result concerns.
func (k *Keeper) observeLocked(r lease.Result, now time.Duration) {
	if r.Name == "" {
		return
	}
	k.updateLocked(r.Name, r.Lease, now)
	for _, l := range r.Others {
		k.updateLocked(l.Name, l, now)
	}
	k.observeWaitsLocked(r, now)
}

// updateLocked sets or removes the deadline of a lease whose state is now l.
func (k *Keeper) updateLocked(name string, l *lease.Lease, now time.Duration) {
	if hasTimer(l) {
		k.armLocked(l, now)
		return
	}
	if d := k.leases[name]; d != nil {
		k.removeLocked(d)
	}
	if k.inherited != nil { // Arm has not finished; see takeover.go
		k.freed[name] = struct{}{}
	}
}

// hasTimer reports whether a lease needs a deadline.
func hasTimer(l *lease.Lease) bool {
	return l.State() != lease.Free && (l.Sharing == nil || l.Sharing.Ready != 0)
}

// armLocked starts the timer of a grant or lock delay at the lease time now. It does nothing if the
// timer was already started for the same log entry or a later entry.
func (k *Keeper) armLocked(l *lease.Lease, now time.Duration) {
	startIndex, duration := timerOf(l)
	d := k.leases[l.Name]
	if d == nil {
		d = &deadline{name: l.Name, heapIndex: notWatched}
		k.leases[l.Name] = d
	} else if d.startIndex >= startIndex {
		return
	}
	d.startIndex, d.state, d.token = startIndex, l.State(), tokenOf(l)
	d.at = addTime(now, duration)
	d.attempt, d.heldBack = nil, false // an attempt in flight belongs to the old deadline
	k.watchLocked(d)
}

// timerOf returns the index of the log entry that started the lease's current TTL or lock delay,
// and the full duration of that TTL or delay. The timer of a shared lease has no duration.
func timerOf(l *lease.Lease) (startIndex uint64, duration time.Duration) {
	switch {
	case l.Grant != nil:
		return l.Grant.Renewal, l.Grant.TTL
	case l.Cooldown != nil:
		return l.Cooldown.Since, l.Cooldown.Delay
	}
	return l.Sharing.Ready, 0
}

// tokenOf returns the fencing token of the current grant or, during a lock delay, of the grant that
// ended before the delay. It returns 0 for a shared lease.
func tokenOf(l *lease.Lease) uint64 {
	switch {
	case l.Grant != nil:
		return l.Grant.Token
	case l.Cooldown != nil:
		return l.Cooldown.Token
	}
	return 0
}

// removeLocked deletes the deadline of a lease.
func (k *Keeper) removeLocked(d *deadline) {
	delete(k.leases, d.name)
	k.unwatchLocked(d)
}

// Renewing holds back the expiry of the given grants while their renewals are in flight. The caller
// calls Renewing before it proposes the renewals, and calls done when the proposal has finished,
// whether or not it succeeded.
//
// The order of the proposals alone does not protect a renewal. While the leader's queue is full, an
// Expire can get ahead of a renewal that waits for room behind the other commands of its batch.
func (k *Keeper) Renewing(renewals ...lease.Renewal) (done func()) {
	k.mu.Lock()
	defer k.mu.Unlock()
	renewed := make([]*deadline, 0, len(renewals))
	for _, r := range renewals {
		if d := k.deadlineLocked(r.Name); d != nil && d.state == lease.Held && d.token == r.Token {
			d.renewalsInFlight++
			renewed = append(renewed, d)
		}
	}
	return func() {
		k.mu.Lock()
		defer k.mu.Unlock()
		for _, d := range renewed {
			d.renewalsInFlight--
			if d.heldBack && d.renewalsInFlight == 0 && k.leases[d.name] == d {
				d.heldBack = false
				k.watchLocked(d)
				k.wake()
			}
		}
	}
}

// Remaining returns the time until a grant or lock delay ends, between 0 and its full duration.
// Later entries may have been applied since l was read from the table, and Remaining takes them
// into account: it returns 0 for a grant that has ended.
func (k *Keeper) Remaining(l *lease.Lease) time.Duration {
	now := k.clock.Now()
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.remainingLocked(l, now)
}

// RemainingEach returns [Keeper.Remaining] for the lease of each result, using a single reading of
// the clock.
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
	startIndex, full := timerOf(l)
	if startIndex > k.observed {
		return full // the entry is applied, but Observe has not started its timer yet
	}
	d := k.deadlineLocked(l.Name)
	if d == nil || d.state != l.State() || d.token != tokenOf(l) {
		return 0 // the grant or lock delay has ended
	}
	return min(max(d.at-now, 0), full)
}
