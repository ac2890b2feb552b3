// Package faulty applies the link faults of lab mode (--lab) to a node's connections. Outside lab
// mode, connections are not wrapped. The package can wrap any net.Conn, so faults have the same
// effect on TCP and on the in-memory network.
//
//	transport ─▶ Conn ─▶ TCP, or the in-memory network
//	               │ holds back bytes while a fault applies
//	               ▼
//	             Links ─▶ lab.Injector: the active faults
//
// Start reading at [Conn] in conn.go, which wraps one connection. The bytes of one write or read
// form a segment, which waits in a queue of the Conn while a fault holds it back. [Links] tracks
// all connections of a node and their peers.
//
// Faults select peers by node ID, which a peer sends in its Hello. Until a dialed peer has
// responded, its ID is looked up by address, in earlier Hellos or in the list of initial members.
// All HTTP clients share the ID faults.Clients.
package faulty
