package wire

// AcquireRequest is the body of POST /v1/acquire.
type AcquireRequest struct {
	Name      string `json:"name"`
	Holder    string `json:"holder"`
	TTLMillis int64  `json:"ttl_ms"`
	RequestID string `json:"request_id,omitempty"`
	Value     string `json:"value,omitempty"`
	Reclaim   bool   `json:"reclaim,omitempty"`

	// ReclaimToken names the grant that Reclaim replaces. If that grant is not live, the request is
	// an ordinary acquire. A server refuses Reclaim without a token, so the Go client first learns
	// the token if this field is 0.
	ReclaimToken uint64 `json:"reclaim_token,omitempty"`
	// WaitMillis is how long to wait in the queue. 0 means that the request does not wait.
	WaitMillis int64 `json:"wait_ms,omitempty"`
	// LockDelayMillis is how long nobody may acquire the lease after this grant has expired or has
	// been revoked.
	LockDelayMillis int64 `json:"lock_delay_ms,omitempty"`
	// Slots, if not 0, requests any one of the slots Name~1 to Name~Slots instead of the whole lease.
	Slots int `json:"slots,omitempty"`
}

// RenewRequest is the body of POST /v1/renew. A TTLMillis of 0 keeps the grant's TTL, and a nil
// Value keeps its value.
type RenewRequest struct {
	Name      string  `json:"name"`
	Holder    string  `json:"holder"`
	Token     uint64  `json:"token"`
	TTLMillis int64   `json:"ttl_ms,omitempty"`
	Value     *string `json:"value,omitempty"`
}

// ReleaseRequest is the body of POST /v1/release.
type ReleaseRequest struct {
	Name   string `json:"name"`
	Holder string `json:"holder"`
	Token  uint64 `json:"token"`
}

// Grant is the response to an acquire or a renewal.
type Grant struct {
	Name            string `json:"name"`
	Holder          string `json:"holder"`
	Token           uint64 `json:"token"`
	TTLMillis       int64  `json:"ttl_ms"`
	RemainingMillis int64  `json:"remaining_ms"`
	Value           string `json:"value"`
	RequestID       string `json:"request_id"`
	Replayed        bool   `json:"replayed"`
	ClusterID       string `json:"cluster_id"`
	Term            uint64 `json:"term"`  // identifies the log entry that produced this response
	Index           uint64 `json:"index"` // identifies the log entry that produced this response
	// Slot is the number of the granted slot, or 0 for an exclusive grant.
	Slot int `json:"slot,omitempty"`
	// Generation is the same for all simultaneous holders of slots. For an exclusive grant, it equals
	// Token.
	Generation uint64 `json:"generation,omitempty"`
}

// Release is the response to a release.
type Release struct {
	Name    string `json:"name"`
	Token   uint64 `json:"token"`
	Index   uint64 `json:"index"` // index of the entry that ended the grant
	Already bool   `json:"already"`
}

// Lease is the response to a read of a lease. The fields that describe the grant are absent if the
// lease is not held.
type Lease struct {
	Name      string `json:"name"`
	State     string `json:"state"` // "held", "cooling", "shared", "free"
	Holder    string `json:"holder,omitempty"`
	Token     uint64 `json:"token,omitempty"`
	TTLMillis int64  `json:"ttl_ms,omitempty"`
	// LockDelayMillis is the lock delay of the grant or, while the lease is cooling, the lock delay
	// in progress.
	LockDelayMillis int64 `json:"lock_delay_ms,omitempty"`
	// CoolingSince is the index of the entry that began the lock delay.
	CoolingSince uint64 `json:"cooling_since,omitempty"`
	// RemainingMillis is the time left of the TTL or, while the lease is cooling, of the lock
	// delay. Only the leader reports it.
	RemainingMillis *int64 `json:"remaining_ms,omitempty"`
	Value           string `json:"value,omitempty"`
	RequestID       string `json:"request_id,omitempty"`
	GrantedAt       string `json:"granted_at,omitempty"`
	RenewedAt       string `json:"renewed_at,omitempty"`
	Renewals        uint64 `json:"renewals"`
	Waiters         int    `json:"waiters"`
	Last            *Last  `json:"last,omitempty"`
	ClusterID       string `json:"cluster_id,omitempty"`
	Term            uint64 `json:"term,omitempty"`
	Index           uint64 `json:"index,omitempty"` // log index of the state that was read
	// Queue lists the first 20 waiters in order. It is set only in the read of one lease, and only if
	// there are waiters. It is a pointer so that Lease values can be compared with ==.
	Queue *[]Waiter `json:"queue,omitempty"`
	// Generation is set for a slot that is held, and for a shared lease that has such slots.
	Generation uint64 `json:"generation,omitempty"`
	// SlotsHeld is the number of held slots of a shared lease.
	SlotsHeld int `json:"slots_held,omitempty"`
	*StaleRead
}

// Waiter is a request in the queue of a lease.
type Waiter struct {
	Holder string `json:"holder"`
	Index  uint64 `json:"index"` // index of the entry that queued the request
	Slots  int    `json:"slots,omitempty"`
}

// Last says how a lease's previous grant ended.
type Last struct {
	Token  uint64 `json:"token"`
	Holder string `json:"holder"`
	How    string `json:"how"` // "released", "expired", "reclaimed", "revoked"
	Reason string `json:"reason,omitempty"`
	By     string `json:"by,omitempty"` // for a revoke, the name of the operator's key
	Index  uint64 `json:"index"`
	At     string `json:"at,omitempty"`
	Why    string `json:"why"`
}

// StaleRead marks a response that may be out of date.
type StaleRead struct {
	Stale             bool   `json:"stale"` // always true
	AppliedIndex      uint64 `json:"applied_index"`
	Leader            *Node  `json:"leader"`          // null while no leader is known
	LastContactMillis *int64 `json:"last_contact_ms"` // null if the node has never heard from a leader
}

// Leases is a page of GET /v1/leases.
type Leases struct {
	Leases []Lease `json:"leases"`
	Next   string  `json:"next"` // the after parameter for the next page; empty on the last page
	Index  uint64  `json:"index"`
	*StaleRead
}

// Request is one item in the response to GET /v1/requests/{request_id}.
type Request struct {
	Name   string `json:"name"`
	Holder string `json:"holder"`
	State  string `json:"state"` // "granted", "queued", "ended"
	Token  uint64 `json:"token"` // 0 while the request is queued
	How    string `json:"how,omitempty"`
	Reason string `json:"reason,omitempty"` // for a revoke, the operator's reason
	By     string `json:"by,omitempty"`     // for a revoke, the name of the operator's key
	Index  uint64 `json:"index"`            // index of the entry that granted, queued or ended the request
}

// RenewManyRequest is the body of POST /v1/renew-many. All grants must belong to Holder, and each
// lease may appear only once.
type RenewManyRequest struct {
	Holder   string    `json:"holder"`
	Renewals []Renewal `json:"renewals"`
}

// Renewal names a grant to be renewed.
type Renewal struct {
	Name  string `json:"name"`
	Token uint64 `json:"token"`
}

// RenewMany is the response to POST /v1/renew-many. It has one result for each renewal, in the
// order of the request.
type RenewMany struct {
	Results []RenewResult `json:"results"`
	Term    uint64        `json:"term"`
	Index   uint64        `json:"index"` // index of the entry that contains all the renewals
}

// RenewResult is the result of one renewal. For a refused renewal, it contains the same details as
// the problem that POST /v1/renew would have returned.
type RenewResult struct {
	Name            string `json:"name"`
	Token           uint64 `json:"token"`
	Renewed         bool   `json:"renewed"`
	TTLMillis       int64  `json:"ttl_ms,omitempty"`
	RemainingMillis int64  `json:"remaining_ms,omitempty"`
	Code            string `json:"code,omitempty"`
	Detail          string `json:"detail,omitempty"`
	How             string `json:"how,omitempty"`
	By              string `json:"by,omitempty"`    // for a revoke, the name of the operator's key
	Index           uint64 `json:"index,omitempty"` // index of the entry that ended the grant
}

// RevokeRequest is the body of POST /v1/revoke.
type RevokeRequest struct {
	Name   string `json:"name"`
	Token  uint64 `json:"token"`
	Reason string `json:"reason"`
}

// Revoke is the response to a revoke.
type Revoke struct {
	Name    string `json:"name"`
	Token   uint64 `json:"token"`
	Index   uint64 `json:"index"` // index of the entry that ended the grant
	Already bool   `json:"already"`
}

// MaxCalls is the maximum number of calls in one batch.
const MaxCalls = 256

// BatchRequest is the body of POST /v1/batch.
type BatchRequest struct {
	Calls []BatchCall `json:"calls"`
}

// BatchCall is one call in a batch. Exactly one field is set, and it holds the body that the call
// would have as a separate request. An acquire in a batch must not wait.
type BatchCall struct {
	Acquire *AcquireRequest `json:"acquire,omitempty"`
	Renew   *RenewRequest   `json:"renew,omitempty"`
	Release *ReleaseRequest `json:"release,omitempty"`
}

// Batch is the response to POST /v1/batch. It has one result for each call, in the order of the
// request.
type Batch struct {
	Results []BatchResult `json:"results"`
}

// BatchResult is the result of one call. Exactly one field is set, and it holds the response or the
// problem that the call would have received as a separate request.
type BatchResult struct {
	Acquire *Grant   `json:"acquire,omitempty"`
	Renew   *Grant   `json:"renew,omitempty"`
	Release *Release `json:"release,omitempty"`
	Problem *Problem `json:"problem,omitempty"`
}
