package client

import (
	"context"
	"sync/atomic"
	"time"
)

// State is the state of a [Lease].
type State int

// The states of a lease. The package documentation has a diagram of the transitions.
const (
	// Held means that the grant cannot have expired at the server yet.
	Held State = iota
	// Uncertain gives the same guarantee as Held, but a renewal is overdue. The lease will be lost
	// soon unless a renewal is confirmed, so do not start new work. A lease is also Uncertain if its
	// renewal is overdue only by steps of the wall clock of up to 5 s each. If those steps were short
	// suspensions of the machine, the grant may have expired.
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
	s, now := l.check()
	return s.state(now)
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
// State, and then wait. After a change, call Changed again for a new channel. The channel may be closed
// a moment after State shows the change, and in rare cases although State is the same as before.
func (l *Lease) Changed() <-chan struct{} {
	channels := l.orNotAcquired().notifier.channels.Load()
	switch state := l.State(); state {
	case Lost, Released:
		return l.Done()
	case channels.state:
		return channels.current
	}
	return channels.next // the notifier has not seen this state yet
}

// stateNotifier notifies the callers of Changed. The state of a lease changes in two ways: time
// passes, which the timer or the renewer notices, or [Lease.update] replaces the status.
//
// Readers compute the state themselves, so they can see a state before the notifier does. A renewal
// must not hide that state. Lease.update therefore passes on every state that a reader can have seen: the
// state of the old status just after it was replaced, and the states of the new status just before and
// after. The state of one status changes only once, from Held to Uncertain, so there are no others.
type stateNotifier struct {
	channels atomic.Pointer[stateChannels] // is replaced under the mutex of the lease
	timer    *time.Timer                   // fires when a renewal is overdue
}

// stateChannels are the channels that the next two changes of the state close.
type stateChannels struct {
	state         State // the latest state that the notifier has seen
	current, next chan struct{}
}

// saw closes the current channel if the state has changed, and both channels if the lease has ended.
func (n *stateNotifier) saw(state State) {
	old := n.channels.Load()
	if state == old.state {
		return
	}
	n.channels.Store(&stateChannels{state, old.next, make(chan struct{})})
	close(old.current)
	if state == Lost || state == Released {
		close(old.next)
	}
}

// follow records the current state, and sets the timer for the next change.
func (n *stateNotifier) follow(s *status, now instant) {
	state := s.state(now)
	n.saw(state)
	if state == Held {
		n.timer.Reset(s.validity.untilOverdue(now))
	} else {
		n.timer.Stop()
	}
}

// startNotifier prepares the notifier of a new lease, so that Changed has nothing to create.
func (l *Lease) startNotifier() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.notifier.channels.Store(&stateChannels{Held, make(chan struct{}), make(chan struct{})})
	l.notifier.timer = time.AfterFunc(l.load().validity.untilOverdue(l.client.clock.now()), l.notify)
}

// notify is called by the timer of the stateNotifier, and by the renewer after a jump of a clock.
func (l *Lease) notify() { l.update(func(*status) {}) }
