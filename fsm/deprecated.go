package fsm

import "leasehold/lease"

// Freeze returns an immutable view of the current state.
//
// Deprecated: Use [Machine.State].
func (m *Machine) Freeze() *lease.Snapshot { return m.State() }
