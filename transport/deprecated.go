package transport

import "leasehold/transport/memory"

// Memory is an in-memory network for tests.
//
// Deprecated: Use [memory.Network].
type Memory = memory.Network

// NewMemory returns an in-memory network without faults.
//
// Deprecated: Use [memory.New].
func NewMemory() *Memory { return memory.New() }

// PendingMove describes an uncommitted log entry that changes a member's address.
//
// Deprecated: A node that moves joins as a new member, so no such entry exists.
type PendingMove struct {
	Index    uint64   `json:"index"`
	Term     uint64   `json:"term"`
	StoredBy []string `json:"stored_by"`
	Majority int      `json:"majority"`
}
