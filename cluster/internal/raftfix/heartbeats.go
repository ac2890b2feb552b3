package raftfix

import "github.com/hashicorp/raft"

// SetHeartbeatHandler implements raft.Transport.
//
// The library changes its state on one main goroutine, which a slow disk may block for a long time.
// To keep such a follower from looking dead, it processes heartbeats on the goroutine that received
// them. There it does everything that an AppendEntries may ask for, concurrently with the main
// goroutine, although the paper's servers handle one request at a time:
//
//   - An old leader adopts a newer term while its main goroutine is about to append a client's
//     entry. The entry gets the newer term, so two different entries have the same index and term.
//   - A candidate returns to the term of its old leader, although its main goroutine has saved the
//     next term and has voted in it.
//
// So a heartbeat bypasses the main goroutine only if it changes neither state nor term: on a
// follower that is already in the leader's term. All other heartbeats are merely delayed.
func (s *Shim) SetHeartbeatHandler(process func(raft.RPC)) {
	s.NetworkTransport.SetHeartbeatHandler(func(rpc raft.RPC) {
		if !s.bypass(rpc, process) {
			s.deliver(rpc)
		}
	})
}

// bypass processes a heartbeat on the calling goroutine, unless that would change state or term.
func (s *Shim) bypass(rpc raft.RPC, process func(raft.RPC)) (processed bool) {
	s.heartbeats.RLock()
	defer s.heartbeats.RUnlock()
	request, ok := rpc.Command.(*raft.AppendEntriesRequest)
	if !ok || s.role() != (role{raft.Follower, request.Term}) {
		return false
	}
	process(rpc)
	return true
}

// awaitHeartbeats returns when no heartbeat is bypassing the main goroutine. That goroutine calls it
// before a new term begins, since the node may have become a candidate after the check in bypass.
func (s *Shim) awaitHeartbeats() {
	s.heartbeats.Lock()
	defer s.heartbeats.Unlock()
}
