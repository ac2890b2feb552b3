package disk

import (
	"fmt"
	"sync"

	"github.com/hashicorp/raft"

	"leasehold/internal/dirsync"
	"leasehold/internal/oserr"
)

// A missing snapshot usually leaves a gap before the log. If the log is empty, however, the node would
// start from an older snapshot, and forget entries that it has acknowledged. So raft.db records the
// index of the newest snapshot. A new snapshot passes through these steps:
//
//	write ──▶ rename ──▶ fsync the name ──▶ record the index ──▶ Raft deletes entries, or acknowledges
//
// A crash between any two steps leaves a record that is at most the index of a durable snapshot. An
// older version, which ignores the record, does the same. Only a record that is ahead of the data
// therefore shows damage.

// snapshotKey is the optional key of the record in raft.db.
const snapshotKey = "SnapshotIndex"

// snapshotRecord saves the index of the newest durable snapshot.
type snapshotRecord struct {
	// mu keeps the index from falling if Raft installs a snapshot while it finishes an older one.
	mu     sync.Mutex
	stable raft.StableStore
}

func (r *snapshotRecord) raise(index uint64) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	recorded, err := readUint64(r.stable, snapshotKey)
	if err == nil && index > recorded {
		err = r.stable.SetUint64([]byte(snapshotKey), index)
	}
	if err != nil {
		return fmt.Errorf("save the index of a snapshot in %s: %w", databaseFile, cause(err))
	}
	return nil
}

// settleSnapshots makes the newest snapshot durable, deletes old snapshots, and records the newest. It takes
// the index from the directory, because Raft's Close also succeeds for a snapshot that was canceled.
func (f *Folder) settleSnapshots(record *snapshotRecord) error {
	newest, err := f.newestSnapshot() // before the fsync, because another goroutine may be renaming a snapshot
	if err != nil || newest == nil {
		return err
	}
	if err := dirsync.Flush(f.path(snapshotsDir)); err != nil { // Raft omits this on Windows.
		return fmt.Errorf("fsync %s: %w", snapshotsDir, cause(err))
	}
	f.removeOldSnapshots() // On a full disk, this makes room for the record.
	return record.raise(newest.Index)
}

// checkRecord verifies that the log or the newest snapshot reaches the recorded index.
func checkRecord(state *raftState, snapshotIndex uint64) error {
	recorded, err := state.readUint64(snapshotKey)
	if err != nil {
		return err
	}
	last, err := state.LastIndex()
	if err != nil {
		return oserr.Unusable(state.file(), err)
	}
	if end := max(last, snapshotIndex); end < recorded {
		return oserr.Damagef("%s/ lacks the snapshot up to entry %d that %s records, and the remaining data ends at entry %d", snapshotsDir, recorded, databaseFile, end)
	}
	return nil
}
