package disk

import (
	"errors"

	"github.com/hashicorp/raft"
)

// compactionStep is the number of entries that one write deletes. Such a write takes a few
// milliseconds.
const compactionStep = 4096

// deleteInSteps calls remove to delete the entries from first to last.
//
// If the range is a prefix of the log, it is deleted in several writes. On a busy node a snapshot
// replaces hundreds of thousands of entries. A single write that deleted them all would block
// appends, and therefore every request. A crash between two steps is harmless, because a log
// without a part of that prefix is still valid.
//
// Any other range (an uncommitted suffix, or the whole log) is deleted atomically.
func deleteInSteps(log raft.LogStore, first, last uint64, remove func(first, last uint64) error) error {
	logFirst, err := log.FirstIndex()
	logLast, lastErr := log.LastIndex()
	if err := errors.Join(err, lastErr); err != nil {
		return err
	}
	if first <= logFirst && last < logLast {
		for first = logFirst; first+compactionStep <= last; first += compactionStep {
			if err := remove(first, first+compactionStep-1); err != nil {
				return err
			}
		}
	}
	return remove(first, last)
}
