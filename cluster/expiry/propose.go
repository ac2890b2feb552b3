package expiry

import (
	"container/heap"
	"context"
	"time"

	"leasehold/lease"
)

// What the keeper does with a deadline:
//
//	              ┌── renewed ───┐
//	  an entry    ▼              │
//	─ applied ─▶ watched ──due──▶ proposed ──applied──▶ over
//	              │  ▲           │  ▲
//	       due and│  │outcome    └──┘ proposal failed: again after
//	     a renewal▼  │known            ProposalRetry
//	    in flight: held back
const (
	// maxInFlight bounds the keeper's proposals without an outcome. It is large
	// enough to fill Raft's batches and small enough that an acquire queued behind
	// them waits for a batch or two only.
	maxInFlight = 512
	maxSleep    = 50 * time.Millisecond
	// ProposalRetry is how long to wait before a proposal that failed is repeated.
	ProposalRetry = 50 * time.Millisecond
)

// Run proposes what falls due, until ctx ends.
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

// proposeDue proposes everything that is due, up to maxInFlight, and returns how long to sleep.
// It checks ctx each time, or it might never return: if Raft takes no more proposals and many
// are due, the first are due again before the last has been tried.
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

// popDueLocked returns the next deadline that has passed, which is then no longer watched. If
// there is none, it returns how long to sleep.
func (k *Keeper) popDueLocked(now time.Duration) (*deadline, time.Duration) {
	for k.deadlines.Len() > 0 && k.inFlight < maxInFlight {
		d := k.deadlines[0]
		if d.key > now {
			return nil, min(k.clock.rate.toMonotonic(d.key-now), maxSleep)
		}
		if due := max(d.at, d.retryFrom); due > now { // it was renewed meanwhile
			d.key = due
			heap.Fix(&k.deadlines, 0)
			continue
		}
		if k.hold.covers(d, now) {
			d.retryFrom = now + ProposalRetry
			continue
		}
		heap.Pop(&k.deadlines)
		if d.renewals > 0 {
			d.heldBack = true
			continue
		}
		return d, 0
	}
	return nil, maxSleep
}

// ProposeIfDue proposes the end of a grant or lock delay whose deadline has passed, so that it is
// in the log before what the caller proposes next. If another goroutine is proposing it, it waits
// for that.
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
	if d == nil || d.at > now || d.renewals > 0 || k.hold.covers(d, now) {
		k.mu.Unlock()
		return
	}
	k.unwatchLocked(d)
	a := k.newAttemptLocked(d)
	k.mu.Unlock()
	k.send(a)
}

// attempt is one try at having the command of a deadline applied.
type attempt struct {
	command  lease.Command
	deadline *deadline
	sent     chan struct{} // closed when it is in the queue to Raft, or will never be
	done     chan struct{} // closed when its outcome is known
}

func (k *Keeper) newAttemptLocked(d *deadline) *attempt {
	k.inFlight++
	d.attempt = &attempt{command: d.command(k.term), deadline: d, sent: make(chan struct{}), done: make(chan struct{})}
	return d.attempt
}

// send proposes without the lock, since Raft may make the proposer wait.
func (k *Keeper) send(a *attempt) {
	defer close(a.sent)
	k.propose(a.command, func(applied bool) {
		defer close(a.done)
		now := k.clock.Now()
		k.mu.Lock()
		defer k.mu.Unlock()
		k.inFlight--
		if d := a.deadline; d.attempt == a { // else a renewal has moved the deadline
			d.attempt = nil
			if !applied {
				d.retryFrom = now + ProposalRetry
			}
			k.attemptDoneLocked(a, applied)
		}
		k.wake()
	})
}

// attemptDoneLocked repeats an attempt that failed. If its entry was applied, Observe has
// seen what it did.
func (k *Keeper) attemptDoneLocked(a *attempt, applied bool) {
	d := a.deadline
	switch {
	case d.wait != nil:
		k.abandonDoneLocked(d.wait, applied)
	case k.leases[d.name] != d: // the lease has ended
	case applied: // the table refused it, and Observe has set no newer deadline
		k.removeLocked(d)
	default:
		k.watchLocked(d)
	}
}

func (k *Keeper) wake() {
	select {
	case k.wakeup <- struct{}{}:
	default:
	}
}
