package wire

import "leasehold/faults"

// FaultRequest is the body of POST /v1/faults.
type FaultRequest struct{ faults.Fault }

// Fault is a fault that is active on a node, or that has just been healed.
type Fault struct {
	ID              string `json:"id"`
	RemainingMillis int64  `json:"remaining_ms"` // time until the fault ends automatically
	faults.Fault
}

// Faults is the response to GET /v1/faults, which lists the active faults, and to DELETE
// /v1/faults, which lists the healed faults.
type Faults struct {
	Node   string  `json:"node"` // ID of the node that has the faults
	Faults []Fault `json:"faults"`
	// HeldBack is the number of messages, of both nodes and clients, that network faults have held
	// back since the node started.
	HeldBack uint64 `json:"held_back,omitempty"`
}
