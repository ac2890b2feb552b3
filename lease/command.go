package lease

import (
	"cmp"
	"errors"
	"time"
)

// Entry identifies the log entry that contains a command.
type Entry struct {
	// Index is the Raft log index. Term is the term of the leader that appended the entry.
	Index, Term uint64
	// At is the leader's wall-clock time when it appended the entry, in Unix milliseconds. It is
	// only displayed; no decision depends on it.
	At int64
}

// Command is the content of a log entry. The four basic commands are [Acquire], [Renew], [Release]
// and [Expire]. The others are [RenewMany], [Reopen], [Admit], [Abandon], [Revoke], [Write] and [Lead].
type Command interface {
	// apply executes the command. The method is unexported so that only this package can define
	// what a log may contain.
	apply(t *Table, e Entry) Result

	predictable
}

// Acquire requests a lease.
type Acquire struct {
	Name, Holder string
	// RequestID makes the request safe to retry. The same combination of Name, Holder and RequestID
	// does not get a second grant while the table remembers the first (see [EndedKept]).
	RequestID string
	// TTL is how long the grant lasts without a renewal, in whole milliseconds.
	TTL time.Duration
	// Wait, if not 0, queues the request if the lease cannot be granted immediately. The table has
	// no clock, so the leader decides when the wait ends. Wait is in whole milliseconds and at most
	// [MaxWait].
	Wait time.Duration
	// LockDelay is how long the lease cannot be granted after this grant expires or is revoked. It
	// protects resources that cannot check fencing tokens. LockDelay is in whole milliseconds and
	// at most [MaxLockDelay].
	LockDelay time.Duration
	// Value is published with the grant, for example the holder's address.
	Value string
	// Reclaim replaces a live grant of the same holder with a new grant. It is meant for a process
	// that has restarted under the same holder name.
	Reclaim bool
	// ReclaimToken, if not 0, restricts Reclaim to the grant with that token. If that grant is not
	// live, the command is an ordinary acquire. Without Slots, the field is not stored in the log, so
	// the leader calls [Table.ResolveReclaim] before it proposes the command. The HTTP API accepts
	// no reclaim without the token.
	ReclaimToken uint64
	// Slots, if not 0, requests any one of the lease's slots 1 to Slots instead of the whole lease.
	// See slots.go.
	Slots int
}

// Upper limits for the durations in an [Acquire].
const (
	MaxWait      = 10 * time.Minute
	MaxLockDelay = time.Minute
)

// Check returns a *[FieldError] for the first invalid field, or nil. It checks only the fixed
// limits, which are the same on every node. A command must pass Check before it is proposed.
func (c Acquire) Check() error {
	if c.ReclaimToken != 0 && !c.Reclaim {
		return &FieldError{"reclaim", "must be true if reclaim_token is given"}
	}
	return cmp.Or(CheckName(c.Name), CheckHolder(c.Holder), CheckRequestID(c.RequestID), CheckValue(c.Value),
		checkDuration("wait_ms", c.Wait, MaxWait), checkDuration("lock_delay_ms", c.LockDelay, MaxLockDelay), c.checkSlots())
}

func (c Acquire) request() request { return request{c.Name, c.Holder, c.RequestID} }

// Renew restarts the TTL of a grant.
type Renew struct {
	Name, Holder string
	Token        uint64
	// TTL, if not 0, replaces the TTL of the grant.
	TTL time.Duration
	// Value, if not nil, replaces the published value.
	Value *string
	// UnrenewedSince, if not nil, makes the renewal fail if the grant was renewed after that index.
	// The field is not stored in the log, and the table ignores it: the leader checks the condition
	// and does not propose a renewal that fails it.
	UnrenewedSince *uint64
}

// Release ends a grant at the request of its holder.
type Release struct {
	Name, Holder string
	Token        uint64
}

// Expire ends a grant that was not renewed within its TTL. The leader proposes it.
//
// The leader measures the TTL from the latest renewal of the grant. Renewal is the index of that
// renewal, and Term is the leader's term. The command has no effect if the grant has been renewed
// again. It also has no effect if it is appended in a later term, because a new leader restarts the
// TTL of every grant.
type Expire struct {
	Name    string
	Token   uint64
	Renewal uint64
	Term    uint64
}

// RenewMany renews several grants of one holder in a single log entry, so that the renewals share
// the cost of the entry. Each renewal has the same effect as a separate [Renew].
type RenewMany struct {
	Holder   string
	Renewals []Renewal // at most [MaxRenewals], with distinct names
}

// Renewal identifies one grant in a [RenewMany].
type Renewal struct {
	Name  string
	Token uint64
}

// MaxRenewals is the maximum number of renewals in a [RenewMany].
const MaxRenewals = 512

// Reopen ends the lock delay that followed the grant with the given token. The leader proposes it
// when the delay has elapsed.
type Reopen struct {
	Name  string
	Token uint64
}

// Admit grants a free slot to the first waiter of a lease. The leader proposes it while
// [Sharing.Ready] is set.
type Admit struct{ Name string }

// Abandon removes a waiter from its queue because the client is no longer waiting.
//
// The leader always sets the reason [WaitOver]. Such an Abandon never ends a grant.
//
// Earlier versions also used the reasons [ClientGone] and [NotBack]. If the waiter has received a
// grant in the meantime, an Abandon with one of these reasons releases the grant, unless
// [Grant.Taken] is set. This rule must stay, so that old logs replay to the same state.
type Abandon struct {
	Name, Holder, RequestID string
	// Place is the index of the entry that queued the waiter. An abandoned request may be queued
	// again, and a late Abandon for its old position must not remove it from the new one.
	Place  uint64
	Reason Reason
}

// Reason explains why a waiter was removed from its queue. It is worded as the end of a sentence.
type Reason string

// The reasons for an [Abandon]. ClientGone and NotBack occur only in entries written by earlier
// versions.
//
// Do not reword these strings. They are stored in log entries and snapshots, they enter the state
// hash, and Abandon.apply compares a stored reason with WaitOver.
const (
	WaitOver   Reason = "its wait was over"
	ClientGone Reason = "its client closed the connection"
	NotBack    Reason = "its client did not come back"
)

// Revoke ends a grant at the request of an operator. It includes the token so that it cannot end a
// later grant by accident. Reason is reported to the former holder.
type Revoke struct {
	Name   string
	Token  uint64
	Reason string
	By     string // name of the operator's API key; empty if the node does not require keys
}

// Check returns a *[FieldError] for the first invalid field, or nil.
func (c Revoke) Check() error { return cmp.Or(CheckNameOrSlot(c.Name), CheckReason(c.Reason)) }

// Write stores a value in a [Register], unless the register refuses the token.
type Write struct {
	Register, Value string
	// Token, if not 0, must be at least the highest token that the register has accepted.
	Token uint64
	// Lease, if not empty, names a lease. The write is then refused unless Token is the live token
	// of that lease.
	Lease string
	// Unfenced says that the write has no token on purpose. The field is not stored in the log, and
	// applying a write ignores it: the leader calls [Table.RequireToken] before it proposes the write.
	Unfenced bool
}

// OmitsToken reports whether c has no token and does not say that this is intended.
func (c Write) OmitsToken() bool { return c.Token == 0 && !c.Unfenced }

// Check returns a *[FieldError] for the first invalid field, or nil.
func (c Write) Check() error {
	switch {
	case c.Unfenced && (c.Token != 0 || c.Lease != ""):
		return &FieldError{"unfenced", "must not be true in a write that has a token or names a lease"}
	case c.Lease == "":
		return cmp.Or(CheckName(c.Register), CheckValue(c.Value))
	case c.Token == 0:
		return &FieldError{"token", "is missing; a write that names a lease must have the token of its grant"}
	}
	if bad, ok := errors.AsType[*FieldError](CheckNameOrSlot(c.Lease)); ok {
		return &FieldError{"lease", bad.Detail}
	}
	return cmp.Or(CheckName(c.Register), CheckValue(c.Value))
}

// Lead is the first command that a new leader proposes in its term. Once it is applied, all earlier
// entries have been applied too, so the leader can start to serve requests.
type Lead struct {
	// Node and Address are the leader's node ID and network address.
	Node, Address string
	// ClusterID becomes the ID of the cluster if the cluster does not have an ID yet.
	ClusterID string
}
