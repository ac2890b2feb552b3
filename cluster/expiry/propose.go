package expiry

import (
	"container/heap"
	"context"
	"time"

	"leasehold/lease"
)

// A deadline goes through these states:
//
//	entry applied ──▶ watched ───── due ─────▶ proposed ── applied ──▶ removed
//	                   │   ▲ ▲                    │
//	        due, but a │   │ └── proposal failed ─┘
//	        renewal is │   │     (retry after ProposalRetry)
//	        in flight  │   │
//	                   ▼   │ the renewal has finished
//	                 held back
//
// Only a watched deadline is in the heap. When a renewal is applied, the deadline gets a new time
// and returns to the state watched, whichever state it was in.
const (
	// maxInFlight limits the number of proposals that Run has in flight. The limit is large enough
	// to fill Raft's batches, and small enough that an acquire queued behind these proposals waits
	// for only one or two batches.
	maxInFlight = 512
	// maxSleep is the longest time that Run sleeps between two checks of the deadlines.
	maxSleep = 50 * time.Millisecond
	// ProposalRetry is the delay before a failed proposal is retried.
	ProposalRetry = 50 * time.Millisecond
)

// Run proposes the command of each deadline that becomes due, until ctx ends.
func (k *Keeper) Run(ctx context.Context) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		sleep := k.proposeDue(ctx)
		timer.Reset(sleep)
		select {
		case <-timer.C:
		case <-k.wakeup:
		case <-ctx.Done():
			return
		}
	}
}

// proposeDue proposes the commands of all due deadlines, up to maxInFlight, and returns how long
// Run should sleep.
//
// The loop must check ctx, or it might never end. A failed proposal becomes due again after
// ProposalRetry. If Raft rejects every proposal, and one pass over the deadlines takes longer than
// ProposalRetry, then some deadline is always due.
func (k *Keeper) proposeDue(ctx context.Context) time.Duration {
	for ctx.Err() == nil {
		now := k.clock.Now()
		k.mu.Lock()
		d, sleep := k.popDueLocked(now)
		if d == nil {
			k.mu.Unlock()
			return sleep
		}
		a := k.newAttemptLocked(d)
		k.mu.Unlock()
		k.send(a)
	}
	return maxSleep
}

// popDueLocked removes the next due deadline from the heap and returns it. If no deadline can be
// proposed now, it returns nil and the time to sleep.
func (k *Keeper) popDueLocked(now time.Duration) (*deadline, time.Duration) {
	for k.deadlines.Len() > 0 && k.inFlight < maxInFlight {
		d := k.deadlines[0]
		if d.key > now {
			return nil, min(k.clock.rate.toMonotonic(d.key-now), maxSleep)
		}
		if due := max(d.at, d.notBefore); due > now { // the key is outdated, usually after a renewal
			d.key = due
			heap.Fix(&k.deadlines, 0)
			continue
		}
		if k.hold.covers(d, now) { // because of a leadership transfer; see hold.go
			d.notBefore = now + ProposalRetry
			continue
		}
		heap.Pop(&k.deadlines)
		if d.renewalsInFlight > 0 {
			d.heldBack = true // Keeper.Renewing's callback puts d back in the heap after the last renewal.
			continue
		}
		return d, 0
	}
	return nil, maxSleep
}

// ProposeIfDue proposes the end of the named lease's grant or lock delay if its deadline has
// passed, so that this command precedes the caller's next proposal in the log. If another goroutine
// is already proposing the command, ProposeIfDue waits until the command has been submitted. Like
// [Keeper.Run], it proposes no expiry while a renewal is in flight, or while expiries are suspended
// for a leadership transfer (hold.go).
func (k *Keeper) ProposeIfDue(name string) {
	now := k.clock.Now()
	k.mu.Lock()
	d := k.deadlineLocked(name)
	if d != nil && d.attempt != nil {
		a := d.attempt
		k.mu.Unlock()
		<-a.sent
		return
	}
	if d == nil || d.at > now || d.renewalsInFlight > 0 || k.hold.covers(d, now) {
		k.mu.Unlock()
		return
	}
	k.unwatchLocked(d)
	a := k.newAttemptLocked(d)
	k.mu.Unlock()
	k.send(a)
}

// attempt is one proposal of a deadline's command. Each retry is a new attempt.
type attempt struct {
	command  lease.Command
	deadline *deadline
	sent     chan struct{} // closed when the command has been queued for Raft, or rejected
	done     chan struct{} // closed when the proposal has finished
}

func (k *Keeper) newAttemptLocked(d *deadline) *attempt {
	k.inFlight++
	d.attempt = &attempt{command: d.command(k.term), deadline: d, sent: make(chan struct{}), done: make(chan struct{})}
	return d.attempt
}

// send proposes the command of an attempt. The caller must not hold the keeper's mutex, because
// proposing may block.
func (k *Keeper) send(a *attempt) {
	defer close(a.sent)
	k.propose(a.command, func(applied bool) {
		defer close(a.done)
		now := k.clock.Now()
		k.mu.Lock()
		defer k.mu.Unlock()
		k.inFlight--
		if d := a.deadline; d.attempt == a { // otherwise a later entry has reset the deadline
			d.attempt = nil
			if !applied {
				d.notBefore = now + ProposalRetry
			}
			k.attemptDoneLocked(a, applied)
		}
		k.wake()
	})
}

// attemptDoneLocked handles the outcome of an attempt, and schedules a retry if the attempt failed.
// If the entry was applied, Observe has already processed its result.
func (k *Keeper) attemptDoneLocked(a *attempt, applied bool) {
	d := a.deadline
	switch {
	case d.wait != nil:
		k.abandonDoneLocked(d.wait, applied)
	case k.leases[d.name] != d: // Observe has already removed the deadline
	case applied: // The entry was applied but left the deadline unchanged, so the table refused it.
		k.removeLocked(d)
	default:
		k.watchLocked(d)
	}
}

// wake makes Run check the deadlines again. It never blocks.
func (k *Keeper) wake() {
	select {
	case k.wakeup <- struct{}{}:
	default:
	}
}
