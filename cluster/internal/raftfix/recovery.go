package raftfix

import (
	"errors"

	"github.com/hashicorp/raft"
)

// DropReplaced deletes the entries that a leader's snapshot has replaced. Call it before Raft starts.
//
// The library saves the snapshot and then empties the log (logStore.IsMonotonic). After a crash
// between these steps, it uses the new snapshot together with the old log. In the paper they are
// one step (figure 13). Entries that continue the snapshot without a gap are kept; all other
// entries are covered by the snapshot or were never committed:
//
//	log        1 2 3 ▒ ▒ ▒ ▒ 8 9     a gap before the snapshot ends: 1 to 3 are deleted
//	snapshot   ─────────── 7
//
//	log        1 2 3 4               ends before the snapshot does: all are deleted
//	log        1 2 3 4 5 6 7'8'9'    has a different entry 7: all are deleted
func DropReplaced(log raft.LogStore, snapshots raft.SnapshotStore) error {
	kept, err := snapshots.List() // newest first
	if err != nil || len(kept) == 0 {
		return err
	}
	first, err := log.FirstIndex()
	if err != nil {
		return err
	}
	replaced, err := LastReplaced(log, kept[0].Index, kept[0].Term)
	if err != nil || replaced < first || replaced == 0 {
		return err
	}
	return log.DeleteRange(first, replaced)
}

// LastReplaced returns the index of the last log entry that a snapshot has replaced. The arguments
// index and term identify the last entry that the snapshot covers. If the snapshot has replaced no
// entry, the result is less than the first index of the log.
func LastReplaced(log raft.LogStore, index, term uint64) (uint64, error) {
	first, err := log.FirstIndex()
	last, lastErr := log.LastIndex()
	if err := errors.Join(err, lastErr); err != nil || last < index {
		return last, err
	}
	replaced := index
	for i := index; i >= first; i-- {
		var entry raft.Log
		err := log.GetLog(i, &entry)
		if errors.Is(err, raft.ErrLogNotFound) {
			break
		}
		if err != nil {
			return 0, err
		}
		if i == index && entry.Term != term {
			return last, nil
		}
		replaced = i - 1
	}
	return replaced, nil
}
