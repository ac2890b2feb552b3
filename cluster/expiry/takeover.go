package expiry

import (
	"context"
	"maps"
	"time"

	"leasehold/lease"
)

// # Taking over from earlier leaders
//
// Deadlines are not replicated, and the clocks of different nodes cannot be compared. A new leader
// therefore does not know how much of a TTL or lock delay has passed. It restarts every timer at
// its full duration, which can make an expiry late but never early.
//
// A newly elected leader may still have to apply entries of earlier terms, and the keeper ignores
// those entries. Begin receives the state as of the first entry of the new term. Arm sets a
// deadline for every lease in that state (the inherited leases), and Observe handles all later
// entries.
//
// With many leases Arm takes a while, and the leader serves requests in the meantime. If a request
// concerns an inherited lease that Arm has not reached yet, deadlineLocked sets the deadline of
// that lease on demand.

// takeover holds the state that a keeper inherits from earlier leaders. The keeper's mutex guards
// it.
type takeover struct {
	beganAt time.Duration // lease time at which Begin was called
	// inherited is the state that was passed to Begin. It is nil once Arm has finished.
	inherited *lease.Snapshot
	// freed holds the names of the leases that have lost their timer since Begin, so that Arm does
	// not set deadlines for them. It is nil once Arm has finished.
	freed map[string]struct{}
}

// Begin starts the keeper with the state as of the first entry of the leader's term. From then on,
// [Keeper.Observe] must be called for every later entry. Each inherited waiter keeps its queue
// position for [WaitGrace], so that its client can reconnect.
func (k *Keeper) Begin(term uint64, state *lease.Snapshot) {
	now := k.clock.Now()
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.term != 0 {
		return // the leader retried its first entry, and both copies were applied
	}
	k.term, k.beganAt, k.inherited, k.freed = term, now, state, make(map[string]struct{})
	k.observed = state.Applied.Index
	for w := range state.AllWaiters() {
		k.awaitReconnectLocked(w, now)
	}
}

// Arm sets the deadlines of all leases in the state that was passed to [Keeper.Begin]. It returns
// early if ctx ends.
func (k *Keeper) Arm(ctx context.Context) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.inherited == nil {
		return
	}
	all := make(map[string]*deadline, k.inherited.Leases) // preallocated, because growing is slow
	maps.Copy(all, k.leases)
	k.leases = all
	const chunk = 256
	n := 0
	for l := range k.inherited.All() {
		if n++; n%chunk == 0 { // let requests and Observe take the mutex
			k.mu.Unlock()
			k.mu.Lock()
			if ctx.Err() != nil {
				return
			}
		}
		k.inheritLocked(l)
	}
	k.inherited, k.freed = nil, nil
}

// inheritLocked gives an inherited lease its full TTL or lock delay, counted from the call of
// Begin. It does nothing if Observe has already seen the lease end or has restarted its timer.
func (k *Keeper) inheritLocked(l *lease.Lease) {
	if _, freed := k.freed[l.Name]; !freed && hasTimer(l) {
		k.armLocked(l, k.beganAt)
	}
}

// deadlineLocked returns the deadline of the named lease, or nil if the lease has none. It first
// sets the deadline of an inherited lease that Arm has not reached yet.
func (k *Keeper) deadlineLocked(name string) *deadline {
	if k.inherited != nil && k.leases[name] == nil {
		if l := k.inherited.Get(name); l != nil {
			k.inheritLocked(l)
		}
	}
	return k.leases[name]
}
