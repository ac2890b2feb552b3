package wire

// AcquireRequest is the body of POST /v1/acquire.
type AcquireRequest struct {
	Name      string `json:"name"`
	Holder    string `json:"holder"`
	TTLMillis int64  `json:"ttl_ms"`
	RequestID string `json:"request_id,omitempty"`
	Value     string `json:"value,omitempty"`
	Reclaim   bool   `json:"reclaim,omitempty"`

	// ReclaimToken limits Reclaim to the grant of that token. If that grant is not live, the
	// request is an ordinary acquire.
	ReclaimToken uint64 `json:"reclaim_token,omitempty"`
	// WaitMillis is how long to wait in the queue, 0 for not at all.
	WaitMillis int64 `json:"wait_ms,omitempty"`
	// LockDelayMillis keeps the lease closed after the grant has expired or was
	// revoked.
	LockDelayMillis int64 `json:"lock_delay_ms,omitempty"`
}

// RenewRequest is the body of POST /v1/renew. A TTLMillis of 0 and a nil Value
// leave those of the grant as they are.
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

// Grant answers an acquire and a renew.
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
	Term            uint64 `json:"term"`  // of the entry that answered
	Index           uint64 `json:"index"` // of the entry that answered
}

// Release answers a release.
type Release struct {
	Name    string `json:"name"`
	Token   uint64 `json:"token"`
	Index   uint64 `json:"index"` // of the entry that ended the grant
	Already bool   `json:"already"`
}

// Lease is a lease as a reader sees it. The fields of its grant are absent when
// nobody holds it.
type Lease struct {
	Name            string `json:"name"`
	State           string `json:"state"` // "held", "cooling", "free"
	Holder          string `json:"holder,omitempty"`
	Token           uint64 `json:"token,omitempty"`
	TTLMillis       int64  `json:"ttl_ms,omitempty"`
	LockDelayMillis int64  `json:"lock_delay_ms,omitempty"` // of the grant; while cooling, the one that runs
	CoolingSince    uint64 `json:"cooling_since,omitempty"` // index of the entry that began it
	RemainingMillis *int64 `json:"remaining_ms,omitempty"`  // of the TTL, while cooling of the lock delay; leader only
	Value           string `json:"value,omitempty"`
	RequestID       string `json:"request_id,omitempty"`
	GrantedAt       string `json:"granted_at,omitempty"`
	RenewedAt       string `json:"renewed_at,omitempty"`
	Renewals        uint64 `json:"renewals"`
	Waiters         int    `json:"waiters"`
	Last            *Last  `json:"last,omitempty"`
	ClusterID       string `json:"cluster_id,omitempty"`
	Term            uint64 `json:"term,omitempty"`
	Index           uint64 `json:"index,omitempty"` // of the state read
	*StaleRead
}

// Last says how a lease's previous grant ended.
type Last struct {
	Token  uint64 `json:"token"`
	Holder string `json:"holder"`
	How    string `json:"how"` // "released", "expired", "reclaimed", "revoked"
	Reason string `json:"reason,omitempty"`
	By     string `json:"by,omitempty"` // of a revoke, the name of the operator's key
	Index  uint64 `json:"index"`
	At     string `json:"at,omitempty"`
	Why    string `json:"why"`
}

// StaleRead labels an answer that may be old.
type StaleRead struct {
	Stale             bool   `json:"stale"` // always true
	AppliedIndex      uint64 `json:"applied_index"`
	Leader            *Node  `json:"leader"`          // null while none is known
	LastContactMillis *int64 `json:"last_contact_ms"` // null if it never heard from a leader
}

// Leases is a page of GET /v1/leases.
type Leases struct {
	Leases []Lease `json:"leases"`
	Next   string  `json:"next"` // the after of the next page, empty at the end
	Index  uint64  `json:"index"`
	*StaleRead
}

// Request is one item of GET /v1/requests/{request_id}.
type Request struct {
	Name   string `json:"name"`
	Holder string `json:"holder"`
	State  string `json:"state"` // "granted", "queued", "ended"
	Token  uint64 `json:"token"` // 0 while it is queued
	How    string `json:"how,omitempty"`
	Reason string `json:"reason,omitempty"` // of a revoke
	By     string `json:"by,omitempty"`     // of a revoke, the name of the operator's key
	Index  uint64 `json:"index"`            // of the entry that granted, queued or ended it
}

// RenewManyRequest is the body of POST /v1/renew-many: grants of one holder, of
// leases with distinct names.
type RenewManyRequest struct {
	Holder   string    `json:"holder"`
	Renewals []Renewal `json:"renewals"`
}

// Renewal names a grant to be renewed.
type Renewal struct {
	Name  string `json:"name"`
	Token uint64 `json:"token"`
}

// RenewMany answers POST /v1/renew-many, one result for each renewal, in order.
type RenewMany struct {
	Results []RenewResult `json:"results"`
	Term    uint64        `json:"term"`
	Index   uint64        `json:"index"` // of the one entry that renewed them
}

// RenewResult is the result of one renewal. One that was refused says why, in the
// words of the problem that POST /v1/renew would have answered.
type RenewResult struct {
	Name            string `json:"name"`
	Token           uint64 `json:"token"`
	Renewed         bool   `json:"renewed"`
	TTLMillis       int64  `json:"ttl_ms,omitempty"`
	RemainingMillis int64  `json:"remaining_ms,omitempty"`
	Code            string `json:"code,omitempty"`
	Detail          string `json:"detail,omitempty"`
	How             string `json:"how,omitempty"`
	By              string `json:"by,omitempty"`    // of a revoke, the name of the operator's key
	Index           uint64 `json:"index,omitempty"` // of the entry that ended the grant
}

// RevokeRequest is the body of POST /v1/revoke.
type RevokeRequest struct {
	Name   string `json:"name"`
	Token  uint64 `json:"token"`
	Reason string `json:"reason"`
}

// Revoke answers a revoke.
type Revoke struct {
	Name    string `json:"name"`
	Token   uint64 `json:"token"`
	Index   uint64 `json:"index"` // of the entry that ended the grant
	Already bool   `json:"already"`
}

// MaxCalls bounds the calls of one batch.
const MaxCalls = 256

// BatchRequest is the body of POST /v1/batch.
type BatchRequest struct {
	Calls []BatchCall `json:"calls"`
}

// BatchCall is one call of a batch: one field is set, named like the call that would be made
// alone, and with the body of that. An acquire may not wait.
type BatchCall struct {
	Acquire *AcquireRequest `json:"acquire,omitempty"`
	Renew   *RenewRequest   `json:"renew,omitempty"`
	Release *ReleaseRequest `json:"release,omitempty"`
}

// Batch answers POST /v1/batch, one result for each call, in order.
type Batch struct {
	Results []BatchResult `json:"results"`
}

// BatchResult has one field: the answer that the call would have got alone, or its problem.
type BatchResult struct {
	Acquire *Grant   `json:"acquire,omitempty"`
	Renew   *Grant   `json:"renew,omitempty"`
	Release *Release `json:"release,omitempty"`
	Problem *Problem `json:"problem,omitempty"`
}
