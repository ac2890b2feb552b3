package raftfix

import "github.com/hashicorp/raft"

// NetworkTransport is the part of the library's raft.NetworkTransport that the shim uses.
type NetworkTransport interface {
	raft.Transport
	raft.WithPreVote
	raft.WithClose
	CloseStreams()
}

// Tap observes the messages between the shim and the network. It is not a workaround, and it must
// neither change a message nor block. [Manual] is the only exception.
type Tap interface {
	// Wrap returns the transport that the shim uses instead of the given one.
	Wrap(NetworkTransport) NetworkTransport
	// Started is called with Raft and its last entry, before the first call of Received.
	Started(r *raft.Raft, lastTerm, lastIndex uint64)
	// Received is called with each request from the transport's Consumer channel, before a
	// workaround changes the request.
	Received(raft.RPC)
}
