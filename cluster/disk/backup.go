package disk

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"

	"github.com/hashicorp/raft"

	"leasehold/cluster/internal/raftfix"
	"leasehold/internal/oserr"
)

// Replay reads the state with which a stopped node would start. It calls readSnapshot with the
// newest snapshot, if there is one, and then calls apply with each later log entry. It changes
// nothing.
//
// The last entries may be uncommitted. The data of a single node does not show which entries are
// committed.
func (f *Folder) Replay(readSnapshot func(io.Reader) error, apply func(*raft.Log) error) error {
	if err := f.replay(readSnapshot, apply); err != nil {
		return fmt.Errorf("data directory %s: %w", f.Path, err)
	}
	return nil
}

func (f *Folder) replay(readSnapshot func(io.Reader) error, apply func(*raft.Log) error) error {
	state, err := f.stateToReplay()
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%s is missing", databaseFile)
	}
	if err != nil {
		return err
	}
	defer state.Close()
	if err := f.checkFormat(state); err != nil {
		return err
	}
	names, err := f.snapshotNames("")
	if err != nil {
		return err
	}
	var newest SnapshotFile
	if len(names) > 0 {
		newest = f.readSnapshot(filepath.Join(snapshotsDir, names[0]), func(_ SnapshotFile, state io.Reader) error { return readSnapshot(state) })
		if newest.Err == nil {
			_, newest.Err = f.checkSnapshot(names[0]) // Wrong metadata would make replayLog skip entries.
		}
		if newest.Err != nil {
			return fmt.Errorf("%s: %w", newest.Path, newest.Err)
		}
	}
	if err := checkRecord(state, newest.Index); err != nil {
		return err
	}
	return replayLog(state, newest.Index, newest.Term, apply)
}

// stateToReplay opens the log store that has entries. It does not rely on node.json alone, because
// damage to that file must not cost the only copy of the data.
func (f *Folder) stateToReplay() (*raftState, error) {
	switch identity, err := readIdentity(f.path(identityFile)); {
	case err == nil && identity.Version == versionDatabase && !f.hasSegments():
		return f.readState(versionDatabase)
	case errors.Is(err, fs.ErrNotExist):
		if !f.hasRaftFiles() {
			return nil, fmt.Errorf("does not belong to a node: %s is missing", identityFile)
		}
	case err != nil && !oserr.IsDamage(err):
		return nil, err
	}
	state, err := f.readState(versionDatabase)
	if err != nil {
		return nil, err
	}
	if last, err := state.LastIndex(); err == nil && last > 0 {
		return state, nil
	}
	state.Close()
	return f.readState(versionSegments)
}

// replayLog calls apply with each entry that follows the snapshot with the given index and term.
func replayLog(log raft.LogStore, index, term uint64, apply func(*raft.Log) error) error {
	last, err := log.LastIndex()
	if err != nil {
		return err
	}
	replaced := uint64(0)
	if index > 0 {
		if replaced, err = raftfix.LastReplaced(log, index, term); err != nil {
			return err
		}
	}
	for i := max(index, replaced) + 1; i <= last; i++ {
		var entry raft.Log
		if err := log.GetLog(i, &entry); err != nil {
			return fmt.Errorf("entry %d: %w", i, err)
		}
		if err := apply(&entry); err != nil {
			return err
		}
	}
	return nil
}
