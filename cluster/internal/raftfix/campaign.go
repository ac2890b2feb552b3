package raftfix

import (
	"strconv"
	"time"

	"github.com/hashicorp/raft"
)

// rivalGrace is how long a candidate that has received a pre-vote request waits for the vote
// request that follows if the rival's pre-vote succeeds.
const rivalGrace = 100 * time.Millisecond

// Campaign makes this node start an election without a pre-vote, if the given term is still its
// current term and it does not lead. The caller must have checked that this node is a voter, and
// should repeat the call until the term changes. If the result is false, nothing has happened.
//
// The library has no such call, but its TimeoutNow request has that effect, and the votes for such a
// candidate are granted even by followers that still know a leader. In the paper an election may
// start at any time (section 5.2), so this is always safe.
//
// TimeoutNow carries no term. If the request waited for Raft's main goroutine while that goroutine
// votes for another candidate, the request would depose the new leader. So it is delivered only if
// the main goroutine is idle.
//
// If Raft's own timer has already fired, the node is waiting for pre-votes, and TimeoutNow does not
// end that wait. So Campaign also overrules the refusals (see awaitCampaign). But such a node grants
// pre-votes too, and would split the vote with a rival whose pre-vote has just succeeded. So the
// rival goes first.
func (s *Shim) Campaign(term uint64) bool {
	rpc := raft.RPC{
		Command:  &raft.TimeoutNowRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}},
		RespChan: make(chan raft.RPCResponse, 1),
	}
	if r := s.role(); r != (role{raft.Follower, term}) && (r != role{raft.Candidate, term} || s.hasRival()) {
		return false
	}
	select {
	case s.rpcs <- rpc:
	default:
		return false
	}
	for {
		select {
		case s.overrule <- struct{}{}:
		default:
			return true
		}
	}
}

// awaitCampaign delays the refusal of a pre-vote by a voter that still knows a leader, for an
// election timeout at most. If Campaign is called in that time, the pre-vote counts as granted.
//
// The delay costs nothing, because the library waits for its election timeout after a refusal
// anyway. A pre-vote is not saved and elects nobody, so overruling it is as safe as skipping it.
func (s *Shim) awaitCampaign(request *raft.RequestPreVoteRequest, response *raft.RequestPreVoteResponse) {
	if response.Granted || response.Term >= request.Term { // The voter objects to the log or the term.
		return
	}
	select {
	case <-s.overrule:
		response.Granted = true
	case <-time.After(s.cfg.ElectionTimeout):
	case <-s.closing.Done():
	}
}

// noteRival must be called for each pre-vote request that Raft receives.
func (s *Shim) noteRival() {
	if s.role().state == raft.Candidate {
		s.rivalSeen.Store(new(time.Now()))
	}
}

func (s *Shim) hasRival() bool {
	seen := s.rivalSeen.Load()
	return seen != nil && time.Since(*seen) < rivalGrace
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
