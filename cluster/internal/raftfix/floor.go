package raftfix

import (
	"errors"
	"slices"

	"github.com/hashicorp/raft"
)

// A member moves when it gets a new address. It may then run on a copy of its data directory, and
// so may lack entries that it acknowledged from the original directory, including changes of the
// voters. The library compares a candidate's log only with this node's own log, so this node could
// complete a majority of an outdated configuration. In the paper a server never forgets what it has
// acknowledged, and refuses every candidate that lacks those entries (section 5.4.1).
//
// So this node does not vote for a candidate whose log ends before the move, and does not campaign
// while its own log does. The log position of the move is called the floor. The check only refuses
// messages, and it delays no legitimate leader, because the move is committed.
//
// A candidate whose log ends in a later term can pass this check without having the move (figure 8
// of the paper). But that candidate's configuration differs from the configuration at the time of
// the move by at most one voter. So every majority that the candidate could win includes another
// voter that has committed the move, and that voter refuses.

var errBelowFloor = errors.New("the candidate's log ends before the move of this node")

// checkFloor returns an error if a log that ends with the given entry is older than Config.Floor.
func (s *Shim) checkFloor(lastTerm, lastIndex uint64) error {
	if term, index := s.cfg.Floor(); term != 0 && (lastTerm < term || lastTerm == term && lastIndex < index) {
		return errBelowFloor
	}
	return nil
}

var errOnlyVoter = errors.New("this data directory is an outdated copy: it lacks entries from the time when this node was the only voter; replace the node")

// checkNotOnlyVoter refuses an encoded configuration from before the move in which this node is the
// only voter. The node would elect itself without a message, so checkFloor could not stop it.
//
// When this node became the only voter, it was the leader and appended that configuration itself.
// So if another node sends the configuration, this data directory must be an outdated copy. The
// copy stays behind until it is sent a snapshot with a later configuration.
func (s *Shim) checkNotOnlyVoter(configuration []byte, index uint64) error {
	if term, floor := s.cfg.Floor(); term == 0 || index >= floor {
		return nil
	}
	isOtherVoter := func(server raft.Server) bool { return server.Suffrage == raft.Voter && server.ID != s.id }
	if !slices.ContainsFunc(raft.DecodeConfiguration(configuration).Servers, isOtherVoter) {
		return errOnlyVoter
	}
	return nil
}
