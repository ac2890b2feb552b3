package disk

import (
	"errors"
	"fmt"

	"github.com/hashicorp/raft"

	"leasehold/cluster/internal/raftfix"
)

// Recover completes the updates that a crash has interrupted. Call it before Raft reads the stores.
func Recover(s *Stores) error {
	if err := raftfix.DropReplaced(s.Log, s.Snapshots); err != nil {
		return s.Wrap(fmt.Errorf("delete the log entries that a snapshot has replaced: %w", err))
	}
	if err := adoptVote(s.Stable); err != nil {
		return s.Wrap(fmt.Errorf("save the term of the latest vote: %w", err))
	}
	return nil
}

// adoptVote raises the saved term to the term of the latest vote. Older releases may have left the
// saved term lower, because they allowed a late heartbeat from an old leader to decrease it.
func adoptVote(s raft.StableStore) error {
	term, err := readUint64(s, termKey)
	voteTerm, voteErr := readUint64(s, voteTermKey)
	if err := errors.Join(err, voteErr); err != nil || voteTerm <= term {
		return err
	}
	return s.SetUint64([]byte(termKey), voteTerm)
}

// readUint64 returns the number that a stable store holds under key, or 0 if the key is absent.
// Like hashicorp/raft, it recognizes an absent key by the text of the error.
func readUint64(s raft.StableStore, key string) (uint64, error) {
	n, err := s.GetUint64([]byte(key))
	if err != nil && err.Error() == "not found" {
		return 0, nil
	}
	return n, err
}
