// Package memory implements an in-memory network for tests. To a program it behaves like TCP: a
// write returns before the bytes are delivered, a writer blocks only when the buffer is full, and
// bytes written before Close still arrive. (net.Pipe is unsuitable because it has no buffer, so
// each write waits for a reader.)
//
// Start reading at [Network] in network.go, which connects addresses and injects faults. A [Host]
// is the view of the network from one address, and implements transport.Network.
//
// Faults apply to a link, which is one direction between two addresses. While a link is cut, its
// bytes and EOFs are held back. After the link heals they all arrive, just as TCP would retransmit
// them. Opening a connection needs both directions, like a TCP handshake.
//
// The package starts no goroutines and blocks only on condition variables, so it works inside a
// testing/synctest bubble. All types are safe for concurrent use.
package memory
