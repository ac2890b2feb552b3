package lease

import (
	"errors"
	"fmt"
)

// These errors are the refusals that [Result.Err] can contain. A refused command does not change
// any lease. A refused [Write] is counted and recorded by its register, but does not change the
// value.
var (
	// ErrHeld means that the lease has a live grant that belongs to another request.
	ErrHeld = errors.New("lease is held")
	// ErrCooling means that the lock delay of the lease's last grant has not ended yet.
	ErrCooling = errors.New("lease is cooling")
	// ErrNotHolder means that the token is live but belongs to another holder.
	ErrNotHolder = errors.New("token belongs to another holder")
	// ErrLost means that the token's grant has ended or never existed.
	ErrLost = errors.New("lease is lost")
	// ErrRequestEnded means that the request was granted earlier and that its grant has ended.
	ErrRequestEnded = errors.New("request has ended")
	// ErrOtherSlots means that a retry does not match the [Acquire.Slots] of the original request.
	ErrOtherSlots error = &FieldError{"request_id", "belongs to an earlier request with another value of slots; use a new request ID"}

	// ErrStaleToken means that the register has accepted a higher token.
	ErrStaleToken = errors.New("token is stale")
	// ErrNotLive means that the token does not belong to the live grant of [Write.Lease].
	ErrNotLive = errors.New("token is not live")

	// The remaining errors refuse an [Expire], [Reopen], [Abandon] or [Admit] that was already
	// outdated when it was applied. ErrLost can refuse an Expire for the same reason. Only the leader
	// proposes these commands, so no client request fails with these errors.
	ErrRenewed    = errors.New("grant was renewed")
	ErrOldTerm    = errors.New("deadline was set in another term")
	ErrNotCooling = errors.New("lease is not cooling")
	ErrNotQueued  = errors.New("request is not queued")
	ErrNotReady   = errors.New("no slot is free for a waiter")
)

// ErrTokenRequired is the refusal of [Table.RequireToken]. The refused write has no log entry.
var ErrTokenRequired = errors.New("token is missing")

// FieldError reports an invalid field in a request.
type FieldError struct {
	Field  string // name of the field in the HTTP API
	Detail string // what is wrong and which values are valid
}

func (e *FieldError) Error() string { return fmt.Sprintf("%s: %s", e.Field, e.Detail) }
