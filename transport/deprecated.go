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
