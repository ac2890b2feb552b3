package lease

import (
	"fmt"
	"time"
)

// Grant is one period during which a client holds a lease.
//
// A Grant in the table is immutable. A renewal replaces it with an updated copy, so snapshots and
// readers can keep using the old value.
type Grant struct {
	// Token is the fencing token: the index of the entry that made this grant.
	Token uint64
	// Term is the Raft term of the entry that made this grant.
	Term uint64
	// Renewal is the index of the last entry that renewed the grant. It equals Token until the
	// first renewal.
	Renewal uint64
	// Renewals is the number of times that the grant has been renewed.
	Renewals uint64
	// Generation is 0 unless the lease is a slot. It is then the token of the latest grant that was
	// made while no slot of the same lease was held, so all simultaneous holders have the same
	// generation. A resource that they have in common checks it in place of the token.
	Generation uint64

	Holder    string
	RequestID string
	Value     string
	// TTL is how long the grant lasts after its last renewal.
	TTL time.Duration
	// LockDelay is how long the lease cannot be granted after this grant expires or is revoked.
	LockDelay time.Duration
	// Place is the index of the entry that queued the request. It equals Token if the request was
	// granted immediately.
	Place uint64
	// Taken records that the client is assumed to know about the grant. A renewal sets it, and so
	// does an [Acquire] without a wait, whether that is the first attempt or a retry. Its only use
	// is to protect the grant from an [Abandon] written by an earlier version.
	Taken bool

	// GrantedAt and RenewedAt are the [Entry.At] times of the entries at Token and Renewal. They
	// are only displayed.
	GrantedAt, RenewedAt int64
}

// Cooldown is a lock delay in progress.
type Cooldown struct {
	Token uint64 // token of the grant that requested the delay
	Since uint64 // index of the entry that ended the grant
	Delay time.Duration
	At    int64 // [Entry.At] of the entry that ended the grant
}

// Lease is a named lock with a time limit. The table stores a lease only while it is not
// free, so a free lease uses no memory. A free lease never has waiters, because the entry that
// would free a lease grants it to the first waiter instead.
type Lease struct {
	Name string
	// Exactly one of Grant, Cooldown and Sharing is set in a lease that is in the table.
	Grant    *Grant    // set while the lease is held
	Cooldown *Cooldown // set while the lease is cooling
	Sharing  *Sharing  // set while the lease is shared
	Waiters  int       // number of waiters in the queue
}

// State is the state of a lease.
type State string

// The states of a lease. Do not change these strings: they enter the state hash and are part of the
// HTTP API.
const (
	Free    State = "free"
	Held    State = "held"
	Cooling State = "cooling" // in a lock delay: the lease has no holder and cannot be granted yet
	Shared  State = "shared"  // some of the lease's slots are held or cooling
)

// State returns the state of the lease. A nil lease is free.
func (l *Lease) State() State {
	switch {
	case l == nil:
		return Free
	case l.Grant != nil:
		return Held
	case l.Cooldown != nil:
		return Cooling
	case l.Sharing != nil:
		return Shared
	}
	return Free
}

// Live returns the live grant of the lease if that grant has the given token. Otherwise it returns
// nil.
func (l *Lease) Live(token uint64) *Grant {
	if l.State() != Held || l.Grant.Token != token {
		return nil
	}
	return l.Grant
}

// HeldBy reports whether the live grant of the lease belongs to the given request.
func (l *Lease) HeldBy(holder, requestID string) bool {
	return l.State() == Held && l.Grant.Holder == holder && l.Grant.RequestID == requestID
}

// How describes how a grant ended.
type How string

// The ways in which a grant can end. Do not change these strings: they are stored in snapshots and
// enter the state hash.
const (
	Released  How = "released"  // the holder released the grant
	Expired   How = "expired"   // the holder did not renew the grant within its TTL
	Reclaimed How = "reclaimed" // the holder replaced the grant; see [Acquire.Reclaim]
	Revoked   How = "revoked"   // an operator revoked the grant
)

// Ended records the end of a grant.
type Ended struct {
	Name      string
	Token     uint64
	Holder    string
	RequestID string
	How       How
	Reason    string // a [SignedReason] after a [Revoke], a [Reason] after an [Abandon]
	Index     uint64 // index of the entry that ended the grant
	At        int64  // [Entry.At] of the entry that ended the grant
}

// matches reports whether a grant of the named lease ended in the given way. It is false if e is nil.
func (e *Ended) matches(name string, how How) bool {
	return e != nil && e.Name == name && e.How == how
}

// Why explains in one sentence how the grant ended. The text is neither stored nor hashed.
func (e *Ended) Why() string {
	switch e.How {
	case Released:
		if e.Reason != "" {
			return fmt.Sprintf("it was released at index %d because its waiter had left: %s", e.Index, e.Reason)
		}
		return fmt.Sprintf("%s released it at index %d", e.Holder, e.Index)
	case Expired:
		return fmt.Sprintf("%s did not renew it within its TTL; it expired at index %d", e.Holder, e.Index)
	case Reclaimed:
		return fmt.Sprintf("%s reclaimed the lease and got a newer token at index %d", e.Holder, e.Index)
	case Revoked:
		return fmt.Sprintf("an operator revoked it at index %d: %s", e.Index, PlainReason(e.Reason))
	}
	return fmt.Sprintf("it ended (%s) at index %d", e.How, e.Index)
}
