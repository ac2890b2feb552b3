package wire

// KeyHeader carries a client's API key. The server also accepts the standard Authorization header.
// However, curl -L and most other clients drop that header when they follow a redirect to another
// host or port, such as the redirect to the leader.
const KeyHeader = "X-Leasehold-Key"

// These are the kinds of an [Event].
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

// These values say how a grant ended, in [Last], [Request] and [Problem].
const (
	HowReleased  = "released"
	HowExpired   = "expired"
	HowReclaimed = "reclaimed"
	HowRevoked   = "revoked"
)

// These are the states of a [Lease]. A lease is cooling during its lock delay, and shared while any of
// its slots is held or cooling.
const (
	StateHeld    = "held"
	StateCooling = "cooling"
	StateShared  = "shared"
	StateFree    = "free"
)

// These are the [Problem] codes for which package client has no error value. Use errors.Is with the
// errors of package client to recognize the other codes.
const (
	CodeForbidden        = "forbidden"
	CodeNotFound         = "not_found"
	CodeInternal         = "internal"
	CodeTooManyLeases    = "too_many_leases"
	CodeTooManyWaiters   = "too_many_waiters"
	CodeTooManyRegisters = "too_many_registers"
	CodeQuotaExceeded    = "quota_exceeded"
	CodeNotUpgraded      = "not_upgraded"
)
