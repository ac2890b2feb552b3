package client

import (
	"context"
	"time"
)

// State is the state of a [Lease].
type State int

// The states of a lease. The package documentation has a diagram of the transitions.
const (
	// Held means that the grant cannot have expired at the server yet.
	Held State = iota
	// Uncertain gives the same guarantee as Held, but a renewal is overdue. The lease will be lost
	// soon unless a renewal is confirmed, so do not start new work. On systems other than Linux, a
	// lease is also Uncertain after a suspension of the machine, during which the grant may have expired.
	Uncertain
	// Lost means that the lease is permanently lost. Stop the work that it protects. Either the deadline
	// has passed, or a renewal, a read, a list, an event or another acquire has shown that the grant has
	// ended. If the client itself reclaims or revokes the grant, it is lost before that request is sent.
	Lost
	// Released means that this process has ended the lease with [Lease.Release] or [Lease.Drop].
	Released
)

func (s State) String() string {
	switch s {
	case Held:
		return "held"
	case Uncertain:
		return "uncertain"
	case Lost:
		return "lost"
	case Released:
		return "released"
	}
	return "unknown"
}

// State returns the state of the lease at this moment.
func (l *Lease) State() State {
	l = l.orNotAcquired()
	_ = l.Err() // ends the lease if its deadline has passed
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.stateLocked()
}

func (l *Lease) stateLocked() State {
	switch {
	case is(l.endCause, ErrReleased):
		return Released
	case l.endCause != nil:
		return Lost
	case l.untilOverdueLocked() <= 0:
		return Uncertain
	}
	return Held
}

// stateNotifier notifies the callers of Changed. The state of a lease changes in two ways: time
// passes, which the timer notices, or [Lease.update] changes the lease.
//
// The timer may be late, so a caller can see the state Uncertain before the notifier has noticed
// it. Lease.update therefore checks the state both before and after its change. Otherwise a renewal
// would hide that the lease was uncertain.
type stateNotifier struct {
	changed chan struct{} // nil if Changed has not been called since the last change
	seen    State         // the state when the channel was made
	timer   *time.Timer   // fires when a renewal is overdue
}

// WaitHeld returns nil as soon as the lease is [Held]. Call it before each step of the work: it
// blocks while the lease is [Uncertain], because a renewal may still be confirmed.
//
// If the lease is lost or released, WaitHeld returns [Lease.Err]. If ctx has ended, it returns an
// error that wraps the error and the cause of ctx, even if the lease is held.
func (l *Lease) WaitHeld(ctx context.Context) error {
	for {
		state := l.State()
		switch {
		case state == Lost, state == Released:
			return l.Err()
		case ctx.Err() != nil:
			return cancelled(ctx)
		case state == Held:
			return nil
		}
		if changed := l.Changed(); l.State() == Uncertain {
			select {
			case <-changed:
			case <-ctx.Done():
			}
		}
	}
}

// Changed returns a channel that is closed when State changes: when the lease becomes uncertain,
// when it is held again, and when it ends. To miss no change, get the channel first, then call
// State, and then wait. After a change, call Changed again for a new channel.
func (l *Lease) Changed() <-chan struct{} {
	l = l.orNotAcquired()
	_ = l.Err() // ends the lease if its deadline has passed
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.endCause != nil {
		return l.ctx.Done()
	}
	if l.notifier.changed == nil {
		l.notifier = stateNotifier{make(chan struct{}), l.stateLocked(), time.AfterFunc(l.untilOverdueLocked(), l.notify)}
	}
	return l.notifier.changed
}

func (l *Lease) untilOverdueLocked() time.Duration {
	from, ttl := l.validity.basis()
	return time.Until(overdue(from, ttl)) - l.client.suspend.suspected(from)
}

// update calls change with the mutex held. Everything that can change the state goes through it.
func (l *Lease) update(change func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.notifyLocked()
	change()
	l.notifyLocked()
}

// notify is called by the timer of the stateNotifier, and by the renewer after a suspension.
func (l *Lease) notify() {
	_ = l.Err()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.notifyLocked()
}

// notifyLocked closes the channel of Changed if the state has changed.
func (l *Lease) notifyLocked() {
	w := &l.notifier
	if w.changed == nil {
		return
	}
	switch state := l.stateLocked(); {
	case state != w.seen:
		w.timer.Stop()
		close(w.changed)
		w.changed = nil
	case state == Held:
		w.timer.Reset(l.untilOverdueLocked())
	}
}
