package history

import "time"

// Kind is the type of an [Operation].
type Kind string

// The kinds of operations.
const (
	Acquire   Kind = "acquire"
	Renew     Kind = "renew"
	RenewMany Kind = "renew_many" // recorded as one operation per lease, all with the same Batch
	Release   Kind = "release"
	Revoke    Kind = "revoke"
	Get       Kind = "get"
	StaleGet  Kind = "stale_get"
	Write     Kind = "write"
	ReadValue Kind = "read"   // reads a register
	Lookup    Kind = "lookup" // looks up the outcome of an acquire by its request ID
)

// Reads reports whether operations of this kind are read-only.
func (k Kind) Reads() bool { return k == Get || k == StaleGet || k == ReadValue || k == Lookup }

// Outcome is what a client knows about an operation after the call has returned.
type Outcome string

// The outcomes.
const (
	// OK means that the operation was applied. The Answer holds the result.
	OK Outcome = "ok"
	// Refused means that the state of the lease table did not allow the operation (status 409, 410
	// or 412). The operation's Code gives the reason.
	Refused Outcome = "refused"
	// Nothing means that the operation was not applied and never will be. This covers status 400
	// and 429, a 503 without a request ID, and a connection that was refused before anything was
	// sent.
	Nothing Outcome = "nothing"
	// Unknown means that the operation may have been applied, or may be applied later. This covers
	// status 504, a broken connection, a timeout, and a 503 for a request that keeps its position
	// in the queue.
	Unknown Outcome = "unknown"
)

// These codes mark an [Unknown] outcome after which the server has finished handling the request,
// so the request can take effect only if it has already been proposed. After any other unknown
// outcome, the request itself may still be in flight.
const (
	// OutcomeUnknown is the error code of a response with status 504.
	OutcomeUnknown = "outcome_unknown"
	// ConnectionEnded means that the server closed the connection without a response.
	ConnectionEnded = "connection_ended"
)

// Operation is one call as its client saw it. All clients take their times from one monotonic
// clock, which is zero at the start of the run.
type Operation struct {
	// ID is the position of the operation in the history, counted from 1. The [Recorder] sets it.
	ID      int    `json:"id"`
	Client  string `json:"client"`
	Session string `json:"session,omitempty"` // identifies the connection, on which stale reads must not go backward
	Kind    Kind   `json:"kind"`

	// The following fields describe the request.
	Name      string        `json:"name,omitempty"` // name of the lease
	Holder    string        `json:"holder,omitempty"`
	RequestID string        `json:"request_id,omitempty"`
	Token     uint64        `json:"token,omitempty"`
	TTL       time.Duration `json:"ttl_ns,omitempty"` // in a renewal, 0 keeps the grant's TTL
	Wait      time.Duration `json:"wait_ns,omitempty"`
	LockDelay time.Duration `json:"lock_delay_ns,omitempty"`
	Reclaim   bool          `json:"reclaim,omitempty"`
	Value     *string       `json:"value,omitempty"`
	Register  string        `json:"register,omitempty"`
	Guard     string        `json:"lease,omitempty"`  // for a write: the lease of which Token must be the live token
	Reason    string        `json:"reason,omitempty"` // the reason for a revoke
	Batch     string        `json:"batch,omitempty"`  // for renew_many: identical for all leases of one request

	// ReclaimToken is the only grant that a reclaim may end; 0 allows any grant of the holder.
	ReclaimToken uint64 `json:"reclaim_token,omitempty"`
	// Slots is the highest slot that an acquire accepts, or 0 for an exclusive acquire.
	Slots int `json:"slots,omitempty"`

	// Counter is true if the write adds one to the value that its client had read from the
	// register. If two such writes set the same value, an update was lost.
	Counter bool `json:"counter,omitempty"`
	// Probe is true if the call only tests whether the cluster is available. A probe uses its own
	// lease name, so no other client can make it fail.
	Probe bool `json:"probe,omitempty"`

	Call   time.Duration `json:"call_ns"`
	Return time.Duration `json:"return_ns"` // when the client received the response or gave up

	Outcome   Outcome `json:"outcome"`
	Code      string  `json:"code,omitempty"`      // the error code of the response, or ConnectionEnded
	Redirects int     `json:"redirects,omitempty"` // the most redirects that a single attempt followed
	Attempts  int     `json:"attempts,omitempty"`  // number of requests sent, if retries or hedges made it more than one
	Answer    Answer  `json:"answer,omitzero"`
}

// Answer holds the fields of the cluster's response. A field that was absent has its zero value.
type Answer struct {
	Node string `json:"node,omitempty"` // the node that responded
	Term uint64 `json:"term,omitempty"`
	// Index is the index of the operation's entry, or of the state that was read. It comes from the
	// header X-Leasehold-Index, from "index" in the body of a grant, or from "applied_index" in the
	// body of a stale read.
	Index uint64 `json:"index,omitempty"`

	Token  uint64 `json:"token,omitempty"`
	Holder string `json:"holder,omitempty"`
	// State is "held", "cooling", "shared" or "free" for a get. For a lookup it is "granted", "queued"
	// or "ended", or empty if the request is unknown.
	State    string        `json:"state,omitempty"`
	TTL      time.Duration `json:"ttl_ns,omitempty"`
	Value    *string       `json:"value,omitempty"`
	Replayed bool          `json:"replayed,omitempty"` // an acquire returned the existing grant of its request
	Already  bool          `json:"already,omitempty"`  // a release or revoke found that the grant had already ended
	Stale    bool          `json:"stale,omitempty"`    // the response is marked as a stale read

	Slot       int    `json:"slot,omitempty"` // the slot that an acquire was granted
	Generation uint64 `json:"generation,omitempty"`
	SlotsHeld  int    `json:"slots_held,omitempty"`

	RemainingMillis  *int64 `json:"remaining_ms,omitempty"`
	RetryAfterMillis *int64 `json:"retry_after_ms,omitempty"`

	// How and EndedIndex say how and at which index the grant ended.
	How        string `json:"how,omitempty"`
	EndedIndex uint64 `json:"ended_index,omitempty"`

	HighestToken uint64 `json:"highest_token,omitempty"` // the highest token that the register has seen
}

// Attempt identifies an acquire request. All retries of a request have the same lease name, holder
// and request ID.
type Attempt struct{ Name, Holder, RequestID string }

// Attempt returns the identity of the acquire request that o sent.
func (o *Operation) Attempt() Attempt { return Attempt{o.Name, o.Holder, o.RequestID} }

// Answered reports whether the cluster gave a definite response, based on a log entry or on the
// state at some index.
func (o *Operation) Answered() bool { return o.Outcome == OK || o.Outcome == Refused }

// Belief is a period during which a client believed, by its own rules, that it held a lease. The
// period includes any time during which the client was paused.
type Belief struct {
	Client string        `json:"client"`
	Name   string        `json:"name"`
	Token  uint64        `json:"token"`
	From   time.Duration `json:"from_ns"`
	To     time.Duration `json:"to_ns"`
	// Said is true if the Go client library itself reported the lease as held for exactly this
	// period.
	Said bool `json:"said,omitempty"`
	// Against describes information that the client had already received and that contradicts the
	// belief. It is empty if there was none.
	Against string `json:"against,omitempty"`
}
