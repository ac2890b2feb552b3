package wire

// KeyHeader carries the key of a client. The usual Authorization is taken too, but curl -L
// and most clients drop that on the way to another host or port, which is where a redirect
// to the leader leads.
const KeyHeader = "X-Leasehold-Key"

// Kinds of an [Event].
const (
	KindLeader    = "leader"
	KindGranted   = "granted"
	KindRenewed   = "renewed"
	KindReleased  = "released"
	KindExpired   = "expired"
	KindReclaimed = "reclaimed"
	KindRevoked   = "revoked"
	KindQueued    = "queued"
	KindAbandoned = "abandoned"
	KindCooling   = "cooling"
	KindReopened  = "reopened"
	KindWritten   = "written"
	KindRefused   = "refused"
)

// How a grant ended, in [Last], [Request] and [Problem].
const (
	HowReleased  = "released"
	HowExpired   = "expired"
	HowReclaimed = "reclaimed"
	HowRevoked   = "revoked"
)

// States of a [Lease].
const (
	StateHeld    = "held"
	StateCooling = "cooling"
	StateFree    = "free"
)

// Codes of a [Problem] that package client has no error for; the others are told apart by
// errors.Is.
const (
	CodeForbidden        = "forbidden"
	CodeNotFound         = "not_found"
	CodeInternal         = "internal"
	CodeTooManyLeases    = "too_many_leases"
	CodeTooManyWaiters   = "too_many_waiters"
	CodeTooManyRegisters = "too_many_registers"
	CodeQuotaExceeded    = "quota_exceeded"
)
