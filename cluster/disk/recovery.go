package disk

import (
	"errors"
	"fmt"

	"github.com/hashicorp/raft"

	"leasehold/cluster/internal/raftfix"
)

// Recover finishes what a process was about to write when it ended. Call it before Raft
// reads any of it.
func Recover(s *Stores) error {
	if err := raftfix.DropReplaced(s.Log, s.Snapshots); err != nil {
		return s.Wrap(fmt.Errorf("what a snapshot has replaced cannot be removed from the log: %w", err))
	}
	if err := adoptVote(s.Stable); err != nil {
		return s.Wrap(fmt.Errorf("the term of the latest vote cannot be saved: %w", err))
	}
	return nil
}

// adoptVote raises the term to that of the latest vote. Released versions may have left it
// lower, because they let a late heartbeat of an old leader set it back.
func adoptVote(s raft.StableStore) error {
	term, err := number(s, termKey)
	voteTerm, voteErr := number(s, voteTermKey)
	if err := errors.Join(err, voteErr); err != nil || voteTerm <= term {
		return err
	}
	return s.SetUint64([]byte(termKey), voteTerm)
}

// number returns the number that a stable store has under a key, 0 if there is none. Raft,
// too, recognises that case by the text of the error.
func number(s raft.StableStore, key string) (uint64, error) {
	n, err := s.GetUint64([]byte(key))
	if err != nil && err.Error() == "not found" {
		return 0, nil
	}
	return n, err
}
