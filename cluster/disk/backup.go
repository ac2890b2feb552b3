package disk

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"

	"github.com/hashicorp/raft"

	"leasehold/cluster/internal/raftfix"
)

// Replay reads the state that a stopped node would start with: it calls readSnapshot with the
// newest snapshot, if there is one, and then apply with each later entry. It changes nothing.
//
// The last entries may not be committed, which one node alone cannot know.
func (f *Folder) Replay(readSnapshot func(io.Reader) error, apply func(*raft.Log) error) error {
	if err := f.replay(readSnapshot, apply); err != nil {
		return fmt.Errorf("data folder %s: %w", f.Path, err)
	}
	return nil
}

func (f *Folder) replay(readSnapshot func(io.Reader) error, apply func(*raft.Log) error) error {
	identity, err := readIdentity(f.path(identityFile))
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("it is not that of a node: it has no %s", identityFile)
	}
	if err != nil {
		return err
	}
	state, err := f.readState(identity.Version)
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%s is missing", logFile)
	}
	if err != nil {
		return err
	}
	defer state.Close()
	names, err := f.snapshotNames("")
	if err != nil {
		return err
	}
	var newest SnapshotFile
	if len(names) > 0 {
		newest = f.readSnapshot(filepath.Join(snapshotsDir, names[0]), func(_ SnapshotFile, state io.Reader) error { return readSnapshot(state) })
		if newest.Err != nil {
			return fmt.Errorf("%s: %w", newest.Path, newest.Err)
		}
	}
	return replayLog(state, newest.Index, newest.Term, apply)
}

// replayLog calls apply with the entries that follow a snapshot.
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
