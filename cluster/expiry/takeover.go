package expiry

import (
	"context"
	"maps"
	"time"

	"leasehold/lease"
)

// # Taking over from earlier leaders
//
// A node that has just been elected may still have to apply entries of earlier leaders. The
// keeper ignores them. It begins with the state at the first entry of its own term (Begin), gives
// every lease there its full time (Arm), and observes what follows.
//
// With very many leases it takes a while to set all deadlines. Requests are served meanwhile: the
// deadline of a lease that a request is about is set at once.

// takeover is what a keeper has begun with.
type takeover struct {
	begun time.Duration // lease time
	// inherited is the state at the beginning, until all of it is armed, and ended names
	// those of its leases that have ended since.
	inherited *lease.Snapshot
	ended     map[string]struct{}
}

// Begin takes over with the state at the first entry of the term. The next entry to
// be observed is the one after it.
func (k *Keeper) Begin(term uint64, state *lease.Snapshot) {
	now := k.clock.Now()
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.term != 0 {
		return // the first entry is there twice
	}
	k.term, k.begun, k.inherited, k.ended = term, now, state, make(map[string]struct{})
	k.observed = state.Applied.Index
	for w := range state.AllWaiters() {
		k.awaitReturnLocked(w, now)
	}
}

// Arm sets the deadlines of the leases that there were at the beginning.
func (k *Keeper) Arm(ctx context.Context) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.inherited == nil {
		return
	}
	all := make(map[string]*deadline, k.inherited.Leases) // all at once, since growing it takes time
	maps.Copy(all, k.leases)
	k.leases = all
	const chunk = 256
	n := 0
	for l := range k.inherited.All() {
		if n++; n%chunk == 0 { // yield the lock, also to Raft's FSM goroutine
			k.mu.Unlock()
			k.mu.Lock()
			if ctx.Err() != nil {
				return
			}
		}
		k.inheritLocked(l)
	}
	k.inherited, k.ended = nil, nil
}

// inheritLocked gives a lease from before this term its full time since the
// beginning, unless Observe knows better.
func (k *Keeper) inheritLocked(l *lease.Lease) {
	if _, ended := k.ended[l.Name]; !ended {
		k.armLocked(l, k.begun)
	}
}

// deadlineLocked returns the deadline of a lease, nil if it has none.
func (k *Keeper) deadlineLocked(name string) *deadline {
	if k.inherited != nil && k.leases[name] == nil {
		if l := k.inherited.Get(name); l != nil {
			k.inheritLocked(l)
		}
	}
	return k.leases[name]
}
