package raftfix

import (
	"strconv"

	"github.com/hashicorp/raft"
)

// Campaign makes this node start an election now, if it is a follower in the given term. The caller
// must have checked that this node is a voter. If the result is false, nothing has happened and the
// caller may retry.
//
// The library has no such call, but its TimeoutNow request has that effect, and the votes for such a
// candidate are granted even by followers that still know a leader. In the paper an election may
// start at any time (section 5.2), so this is always safe.
//
// TimeoutNow carries no term. If the request waited for Raft's main goroutine while that goroutine
// votes for another candidate, the request would depose the new leader. So it is delivered only if
// the main goroutine is idle.
func (s *Shim) Campaign(term uint64) bool {
	rpc := raft.RPC{
		Command:  &raft.TimeoutNowRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}},
		RespChan: make(chan raft.RPCResponse, 1),
	}
	if s.role() != (role{raft.Follower, term}) {
		return false
	}
	select {
	case s.rpcs <- rpc:
		return true
	default:
		return false
	}
}

// LastEntry returns the term and index by which Raft compares this node's log with that of a
// candidate. The library reports the term only as text.
func (s *Shim) LastEntry() (term, index uint64) {
	stats := s.raft.Load().Stats()
	number := func(key string) uint64 {
		n, _ := strconv.ParseUint(stats[key], 10, 64)
		return n
	}
	if number("last_snapshot_index") > number("last_log_index") {
		return number("last_snapshot_term"), number("last_snapshot_index")
	}
	return number("last_log_term"), number("last_log_index")
}
